/* SPDX-License-Identifier: Apache-2.0
 * Maintains the members that a recovery plan selects by stack or label (docs/internals/sites.md, S16). Everything is
 * [loop]. */
#ifndef KEDGE_BACKUP_SITE_SELECTION_H
#define KEDGE_BACKUP_SITE_SELECTION_H

#include "features/second_site/objects.h"
#include "features/second_site/site.h"

/* Appends the commands that add this site's matching active VMs to @plan, and that remove the members which no longer
 * match. */
void selection_follow_own(const struct backups_config *config, const struct recovery_plan_spec *plan, struct buf *ret);
/* Appends to t->effect the commands that update the plan's selected members from the other site's configuration. @carry
 * is the state of an object sync. */
int selection_follow_peer_cb(struct task *t, void *carry);
/* Sets the element of @ret for each of the @n @vms that a plan lists, or that its stacks or labels match, even if the
 * VM is not a member yet. */
void selection_find_vms(struct store *store, const struct store_vm *vms, size_t n, bool *ret);
/* Adds to a partial configuration the plans on @target and what they name. Their VMs come last, without their needs. */
void selection_add_needs(const char *target, struct needed *needed);

typedef void (*selection_visit)(void *ctx, const char *vm, const char *problem);

/* Calls @visit for each active VM that a failover of @plan would miss: a selected VM for which the plan is too full, or
 * a new service of a stack whose other services the plan names. A service that is older than the plan is taken to be
 * left out on purpose. */
void selection_find_gaps(const struct backups_config *config, const struct site_plans *plans,
			 const struct recovery_plan_spec *plan, selection_visit visit, void *ctx);

#endif
