/* SPDX-License-Identifier: Apache-2.0
 * Policies in the control API. Everything is [loop]. */
#ifndef KEDGE_API_POLICIES_H
#define KEDGE_API_POLICIES_H

#include "agent/api/kinds.h"
#include "features/policy/kinds/policy.h"
#include "features/policy/policy.h"

struct trouble_list;

enum compliance_result { COMPLIANCE_PASSED, COMPLIANCE_VIOLATED, COMPLIANCE_EXEMPTED, COMPLIANCE_RESULTS };

struct policy {
	struct policy_spec spec;
	uint64_t revision;
	bool is_counted;          /* by this leader */
	uint64_t counted_changes; /* of the store, when that scan began */
	uint32_t counts[COMPLIANCE_RESULTS];
};

struct policies {
	uint64_t changes; /* of the store, when they were loaded */
	size_t n;
	struct policy *v[POLICIES_MAX];

	struct compliance_scan { /* the leader's, in progress */
		size_t policy;
		uint64_t changes; /* of the store, when the scan of @policy began */
		char after[NAME_BYTES_MAX];
		uint32_t counts[COMPLIANCE_RESULTS];
		bool has_selected; /* an object up to @after */
	} scan;
	usec_t next_step;
	bool is_reading_packages;
};

/* ---- policies.c ---- */

/* The current ones, by name. */
struct policies *policies_of(struct api *api);
/* NULL: there is none. */
struct policy *policies_find(struct api *api, const char *name);

/* Does a policy with @effect apply to @k in this change? */
bool policies_apply(struct api *api, const struct change *c, const struct kind *k, const char *effect);

/* For @o->attached, and to be freed. It omits the volumes that are among the disks of @o->spec. May be NULL. */
struct vm_spec *policies_load_attached(struct api *api, const struct policy_object *o);

/* Has policies_admit() anything to do? */
bool policies_judge(struct api *api, const struct change *c, const struct kind *k);
/* PROTO_E_DENIED if a policy refuses @spec, which is completed with @project. NULL is the project that it has. */
[[nodiscard]] int policies_admit(struct api *api, const struct change *c, const struct kind_ops *ops, void *spec,
				 const char *project, struct err *e);

/* Pack @doc with its defaults into @ret, or nothing if no policy sets any. */
void policies_fill_defaults(struct api *api, const struct change *c, const struct kind_ops *ops,
			    const struct msgpack_object *doc, const char *name, struct buf *ret);

/* Load an object into @spec. The result points into @row, and has no spec if the object does not exist. */
struct policy_object policies_load(struct api *api, const struct kind_ops *ops, const char *name,
				   struct store_resource *row, void *spec);

/* ---- compliance.c ---- */

extern const struct param params_compliance[];
extern const struct result compliance_summary_result, compliance_results_result, policy_status_result;

int method_compliance_summary(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_compliance_results(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* A standby is judged at its own site, and a disk with its VM. */
bool compliance_judges(struct api *api, const struct kind_ops *ops, const char *name);
void compliance_pack_status(struct api *api, const char *name, struct pack *p);
void compliance_find_alerts(struct trouble_list *l);

/* ---- fixes.c ---- */

extern const struct param params_fixes[];
extern const struct result fix_list_result;

int method_compliance_fixes(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
void fixes_step(struct api *api, usec_t now);
void fixes_find_alerts(struct trouble_list *l);

/* ---- packages.c ---- */

extern const struct result node_packages_result;

void method_node_packages(struct api *api, struct request *r);

#endif
