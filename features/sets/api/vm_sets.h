/* SPDX-License-Identifier: Apache-2.0
 * VM sets (docs/guides/vm-sets.md). Everything is [loop]. */
#ifndef KEDGE_API_VM_SETS_H
#define KEDGE_API_VM_SETS_H

#include "agent/api/objects/controller.h"
#include "agent/api/apply/apply.h"
#include "features/sets/kinds/vm_set.h"
#include "features/sets/sets.h"

struct trouble_list;

/* ---- vm_set_template.c ---- */

/* The write-only part of a set. */
struct vm_set_private {
	uint64_t version;                    /* a hash of the template and its files */
	uint32_t cluster_role, project_role; /* of the template's author */
	bool has_secrets;                    /* they were delegated to the author, a hub */
	bool has_node_files;                 /* the author, a permanent admin, has named boot files on the nodes */
	char kernel[DIGEST_BYTES_MAX], initrd[DIGEST_BYTES_MAX];
	struct buf user_data; /* the caller frees it */
};

void vm_set_load_private(struct api *api, const char *name, struct vm_set_private *ret);
/* The hooks of vm_set_ops. */
int vm_set_validate(struct plan *plan, struct mistake *m);
void vm_set_pack_references(const struct plan *plan, struct pack *p);
/* Plan a new member into the empty @c as the template's author. 0 or a PROTO_E_*. */
int vm_set_plan_member(struct api *api, const struct vm_set_spec *set, uint32_t number, struct change *c,
		       struct err *e);
/* Would that member be accepted once @old is removed? 0 or a PROTO_E_*. */
int vm_set_try_replacement(struct api *api, const struct vm_set_spec *set, uint32_t number, const struct store_vm *old,
			   struct err *e);

/* ---- vm_set_plan.c ---- */

/* What one member needs. */
struct member_needs {
	struct vm_proposal proposal;
	uint64_t amounts[QUOTAS];
};

/* Of the member that @a has planned. */
struct member_needs member_needs_of(const struct applying *a);
/* Add what the removal of a member frees to @ret. */
void member_count_freed(struct api *api, const struct vm_set_spec *set, const struct store_vm *vm,
			uint64_t ret[QUOTAS]);
/* Would the project of @places exceed its quota? The store cannot try this: a deleted VM counts until it has stopped.
 */
int vm_set_check_quotas(struct api *api, const struct apply_places *places, const uint64_t needed[QUOTAS],
			const uint64_t freed[QUOTAS], struct err *e);
/* Does the template's hard anti-affinity leave a place for so many members? */
int vm_set_check_spread(struct api *api, const struct vm_set_spec *set, size_t members, struct err *e);
/* Add the members that a definition with the template @version removes to its effects. True: it creates some. */
bool vm_set_predict_removals(const struct plan *plan, uint64_t version);
/* Add what would keep it from creating them. */
void vm_set_predict_obstacles(const struct plan *plan, uint64_t version, const struct member_needs *needs);
/* Can the set grow by itself beyond its minimum? */
bool vm_set_may_grow(const struct plan *plan);
/* Add a warning if it could not reach its largest size. */
void vm_set_predict_limit(const struct plan *plan, uint64_t version, const struct member_needs *needs);

/* ---- vm_set_members.c ---- */

struct member_vm {
	const struct store_vm *vm; /* valid until the next node_step() */
	struct member_status status;
	enum set_condition condition;
	bool is_lost, is_running;
	char reason[REASON_BYTES_MAX]; /* why it is not passing */
};

size_t vm_set_members(struct api *api, const char *set, struct member_vm ret[GROUP_VMS_MAX]);
void member_add_status(struct change *c, const struct resource_key *set, const char *vm,
		       const struct member_status *status);
/* Does its removal wait for vm-set.drained? */
bool member_awaits_drain(const struct vm_set_spec *set, const struct member_vm *m);
extern const struct method sets_methods[];
/* The next number after @last that neither a VM nor a volume uses. */
uint32_t member_next_number(struct api *api, const char *set, uint32_t last);
bool member_disk_is_disposable(struct api *api, const struct vm_set_spec *set, const struct store_volume *disk);
void member_add_deletion(struct api *api, const struct vm_set_spec *set, const struct store_vm *vm, struct change *c);
/* Erase one disk of a deleted member. False: there is none. */
bool vm_set_erase_disk(struct api *api, const struct vm_set_spec *set, struct change *c, struct resource_key *ret);
/* Add what must precede the deletion of a set. */
void vm_set_release(struct api *api, const char *name, struct change *c);

/* ---- vm_set_demand.c ---- */

/* When the next period of the schedule begins, or USEC_INFINITY. */
usec_t vm_set_next_period(const struct vm_set_scale *scale, usec_t wall);
/* The predicted load, in members like the newest one; NaN without a forecast. */
double vm_set_forecast(struct api *api, const char *set, const struct member_vm *members, size_t n);
void vm_set_demand(struct api *api, const struct vm_set_spec *set, const struct member_vm *members, size_t n,
		   struct set_demand *ret);

/* ---- vm_sets.c ---- */

bool vm_sets_exist(struct api *api);
void vm_sets_step(struct api *api);
/* Has this leader seen the set limited for its scale.out-after? */
bool vm_set_stays_limited(struct api *api, const char *name);

/* ---- kinds/vm_set.c ---- */

void vm_sets_find_alerts(struct trouble_list *l);

#endif
