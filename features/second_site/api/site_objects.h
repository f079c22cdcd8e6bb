/* SPDX-License-Identifier: Apache-2.0
 * Reports the networks, secrets and other objects that recovery plans need, in listings and dry runs. Everything is
 * [loop]. */
#ifndef KEDGE_API_SITE_OBJECTS_H
#define KEDGE_API_SITE_OBJECTS_H

#include "features/second_site/objects.h"

/* Handles the parameter `adopt`, given in @object as KIND/NAME: marks that object of this site as a copy, so that @plan
 * overwrites it with the other site's version. Does nothing if the parameter is missing. */
int site_objects_adopt(struct api *api, const struct msgpack_object *object, const char *plan, struct change *c,
		       struct err *e);
/* Adds to a dry run's @effects what @job would do to the plan's objects, and to disks without backups. Does nothing if
 * @effects is NULL. */
void site_objects_add_effects(struct api *api, const struct recovery_plan_spec *plan, const struct backup_job *job,
			      struct buf *effects);

#endif
