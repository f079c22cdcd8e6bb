/* SPDX-License-Identifier: Apache-2.0
 * Load balancers, VPNs and the management address: services that one node holds under its lease (L50 to L54).
 * Everything is [loop]. */
#ifndef KEDGE_API_SERVICES_H
#define KEDGE_API_SERVICES_H

#include "agent/api/objects/controller.h"
#include "features/load_balancers/holder.h"
#include "store/vms/patching.h"

struct readiness;
struct trouble_list;

struct service_entry {
	struct resource_key key;
	uint64_t uid, revision;
	struct service_status status;
	usec_t drain, revised_at;
	char network[NAME_BYTES_MAX], backend_network[NAME_BYTES_MAX]; /* "": @revision is not loaded yet */
	uint64_t selected_at; /* store_any_vm_stamp() when the backends were selected for @revision, or 0 */
	size_t n_selected;    /* may exceed BACKENDS_MAX */
	bool is_dormant;      /* no node holds it, but each reports whether it could */
	bool is_management, has_partial_check;
	bool needs_patched;             /* on the holder: no backend is up but those that patching drains */
	bool is_avoided[NODES_MAX + 1]; /* like a draining node */
	usec_t failing_since;           /* of a VPN, on this node; or 0 */
	/* On the leader: */
	uint64_t seen_term, seen_epoch;
	usec_t seen_since, next_status;
};

/* A copy of the applied state. The core loop's drives the kernel and fails over; the service loop's is for views. */
struct services {
	struct lan_services *lan;
	uint64_t changes;
	bool is_sent;
	usec_t next_faults;
	size_t n, cursor;
	struct service_entry entries[HELD_MAX];
	struct lan_service plans[HELD_MAX];
	char patched[PATCH_PLANS_MAX][NAME_BYTES_MAX]; /* see store_drained_for_patching() */
};

/* ---- services.c ---- */

bool services_exist(struct api *api);
struct services *services_open(struct api *api);
void services_step(struct api *api);
/* Into the open map of this node's report. */
void services_pack_report(struct api *api, struct pack *p);

/* ---- kinds/ ---- */

void management_plan(struct api *api, struct service_entry *entry, struct lan_service *plan);
/* Refuse a new object whose @address the cluster already uses. 0 or mistake_set(). */
int balancer_claim_address(const struct plan *plan, const char *address, struct mistake *m);
/* Refuse a load balancer that has another's address without sharing it, or one of its ports. Likewise. */
int balancer_check_sharing(const struct plan *plan, struct mistake *m);

/* ---- service_backends.c ---- */

void backends_select(struct api *api, struct service_entry *entry, struct lan_balancer *b);
/* On the core loop. Updates @needs_patched. */
void backends_follow_probes(struct services *all);

/* Over all load balancers that select a VM. Leader only. */
struct backend_verdict {
	bool is_down, is_unknown;
	bool is_used; /* for new connections */
	bool is_selected;
	bool is_last; /* one of them may depend on it: no other backend is up and undrained */
	usec_t drain;
};
struct backend_verdict backend_verdict(struct api *api, const char *vm);
/* The same over those that have further backends. Only this sets @is_last. */
struct backend_verdict backend_verdict_if_shared(struct api *api, const char *vm);

/* ---- service_holders.c ---- */

/* The holder's report of its current assignment, or NULL. */
const struct msgpack_object *service_report(struct api *api, const struct resource_key *key,
					    const struct service_status *status);
/* Whether that @report gives a backend or peer this @state. */
bool service_target_is(const struct msgpack_object *report, const char *target, const char *state);
/* True: @node reports that it cannot serve it, for the reason @ret. */
bool service_error_on(struct api *api, const struct resource_key *key, node_id_t node, char ret[REASON_BYTES_MAX]);
/* On the leader: the node that would hold it if its holder were among the nodes that have @failed; 0: none. */
node_id_t service_successor(struct api *api, const struct lan_service *plan, node_set_t failed);
/* On a settled leader. True: it has proposed an entry. */
bool service_lead(struct api *api, struct service_entry *entry, const struct lan_service *plan);

/* ---- service_checks.c ---- */

/* What a node's standby check of the service depends on. */
uint64_t service_check_inputs(const struct service_entry *entry);

/* ---- service_view.c ---- */

struct holder_row {
	const char *state;
	const struct service_status *status;
	struct store_node node;
	const char *detail;
};

extern const struct result service_holder_result, balancer_status_result, vpn_status_result;

struct holder_row service_describe_holder(struct api *api, const struct service_status *s);
void service_pack_status(struct api *api, const char *kind, const char *name, struct pack *p);
void service_judge(struct api *api, const char *kind, const char *name, struct readiness *r);
void services_find_alerts(struct trouble_list *l);
/* Does another object of @own's kind have this @value in @field, in the store or in the flat @documents? */
bool service_value_is_taken(struct api *api, const struct msgpack_object *documents, const struct resource_key *own,
			    const char *field, const char *value);

#endif
