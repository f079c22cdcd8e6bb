/* SPDX-License-Identifier: Apache-2.0
 * Imports of unused files (V72), and what becomes of kept replicas (V73). Everything is [loop], on the leader. */
#ifndef KEDGE_FEATURES_DISKS_API_IMPORT_H
#define KEDGE_FEATURES_DISKS_API_IMPORT_H

#include "agent/api/feature.h"
#include "store/volumes/absent.h"

/* import.c */
extern const struct param import_params[];
extern const struct result pool_import_result;
int import_method(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* The replicas that the store has recorded need no administrator. */
void import_plan_recorded(struct api *api, node_id_t node, struct change *c);
/* A volume around @f, under a name that is free. */
void import_plan_volume(struct api *api, node_id_t node, const struct unused_files *f, struct change *c,
			char ret_name[NAME_BYTES_MAX]);
/* node_told_unused(), without the files that were imported since that report. */
bool import_next(struct api *api, node_id_t node, size_t *cursor, struct unused_files *ret);

/* kept.c */
extern const struct param kept_params[];
extern const struct result kept_discard_result;
int kept_method_discard(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void kept_plan_set_aside(struct api *api, node_id_t node, usec_t now, struct change *c);
/* The scheduler wants free space for a volume's size. Beside files that were set aside, space for its data suffices. */
void kept_plan_rebuild(struct api *api, node_id_t node, struct change *c);

#endif
