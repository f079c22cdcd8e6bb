/* SPDX-License-Identifier: Apache-2.0
 * The standby checks of load balancers, VPNs and the management address.
 *
 * The thread of the services already finds out on every node whether it could hold each of them, and a trial reads
 * that. For a load balancer, it then probes the backends. A standby must reach as many as the holder does, so a backend
 * that is down for everyone is no fault of the standby. The leader predicts the next holder as a failover chooses it.
 */
#include "agent/api/standby/checks.h"
#include "features/load_balancers/api/feature.h"
#include "features/load_balancers/api/services.h"
#include "features/load_balancers/kinds/load_balancer.h"
#include "features/load_balancers/kinds/management.h"
#include "features/load_balancers/kinds/vpn.h"
#include "features/load_balancers/lan/trial.h"

#include "base/codec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define PERIOD    (30 * USEC_PER_SEC)
#define RETRY_MAX (8 * USEC_PER_SEC)
#define PARALLEL  8

static bool has_kind(const struct service_entry *entry, const char *kind)
{
	return strcmp(entry->key.kind, kind) == 0;
}

uint64_t service_check_inputs(const struct service_entry *entry)
{
	const uint64_t inputs[] = {entry->revision, has_kind(entry, BALANCER_KIND) ? entry->status.up : 0};

	return fnv64(FNV64_START, inputs, sizeof inputs);
}

static void list(struct api *api, const char *kind, struct standby_objects *objects)
{
	const struct services *all = balancer_follow(api);

	for (size_t i = 0; all && i < all->n; i++)
		if (has_kind(&all->entries[i], kind) && !all->entries[i].is_dormant)
			standby_add(objects, all->entries[i].key.name, service_check_inputs(&all->entries[i]));
}

/* The index of a listed service. */
static size_t index_of(const struct services *all, const char *kind, const char *name)
{
	size_t i = 0;

	while (i < all->n && !(has_kind(&all->entries[i], kind) && strcmp(all->entries[i].key.name, name) == 0))
		i++;
	CHECK(i < all->n);
	return i;
}

/* ---- trials ---- */

struct own_state {
	const struct lan_service *plan;
	bool is_known;
	char error[REASON_BYTES_MAX];
};

static void read_state_cb(void *core_api, void *arg)
{
	const struct services *all = balancer_state(core_api)->services;
	struct lan_service_state state;
	struct own_state *own = arg;

	for (size_t i = 0; all && all->lan && !own->is_known && lan_services_state(all->lan, i, &state); i++) {
		own->is_known = state.is_vpn == own->plan->is_vpn && strcmp(state.name, own->plan->name) == 0;
		memcpy(own->error, state.error, sizeof own->error);
	}
}

struct probing {
	uv_work_t work;
	struct standby_trial *trial;
	struct balancer_trial request;
	struct err error;
	int rc;
};

static void probe_work(uv_work_t *work)
{
	struct probing *p = work->data;

	p->rc = balancer_try(&p->request, &p->error);
}

static void probed_cb(uv_work_t *work, int)
{
	struct probing *p = work->data;

	standby_trial_end(p->trial, p->rc < 0 ? REHEARSAL_FAILED : REHEARSAL_PASSED, p->rc < 0 ? p->error.text : NULL);
	free(p);
}

static void probe_backends(struct standby_trial *t, struct service_entry entry, const struct lan_service *plan)
{
	struct probing *p = xcalloc(1, sizeof *p);

	p->work.data = p;
	p->trial = t;
	p->request = (struct balancer_trial){*plan, t->api->listen, entry.status.up, entry.status.down > 0, &t->cancel};
	backends_select(t->api, &entry, &p->request.plan.balancer);
	CHECK(service_queue_work(t->api->loop, &p->work, probe_work, probed_cb) == 0);
}

static void begin(struct standby_trial *t)
{
	const struct services *all = balancer_state(t->api)->services;
	size_t i = index_of(all, t->kind, t->name);
	const struct service_entry *entry = &all->entries[i];
	struct own_state own = {.plan = &all->plans[i]};
	char cause[2 * REASON_BYTES_MAX];

	api_call_core(t->api, read_state_cb, &own);
	(void)snprintf(cause, sizeof cause, CANNOT_HOLD "%s", own.error);
	if (!own.is_known)
		standby_trial_end(t, REHEARSAL_PENDING, NULL);
	else if (own.error[0])
		standby_trial_end(t, REHEARSAL_FAILED, cause);
	else if (!has_kind(entry, BALANCER_KIND) || entry->status.up == 0 || entry->status.holder == t->api->self)
		standby_trial_end(t, REHEARSAL_PASSED, NULL);
	else
		probe_backends(t, *entry, own.plan);
}

/* ---- the leader's answer ---- */

/* The node's report is more recent than its record. */
static void judge_node(const struct standby_question *q, const struct service_entry *entry, node_id_t node)
{
	char error[REASON_BYTES_MAX], cause[2 * REASON_BYTES_MAX];

	if (service_error_on(q->api, &entry->key, node, error)) {
		(void)snprintf(cause, sizeof cause, CANNOT_HOLD "%s", error);
		standby_refuse(q, node, cause);
	} else if (entry->is_avoided[node] && !entry->is_avoided[entry->status.holder]) {
		standby_refuse(q, node, "has HTTP off, and would serve only the CLI (kedge web-server ls)");
	} else {
		standby_require_all(q, node_set_of(node));
	}
}

static void judge(const struct standby_question *q)
{
	const struct services *all = balancer_state(q->api)->services;
	size_t i = index_of(all, q->kind, q->name);
	const struct service_entry *entry = &all->entries[i];
	uint64_t holder = entry->status.holder;
	char error[REASON_BYTES_MAX];
	node_id_t next;

	if (holder == 0 || holder > NODES_MAX || !(q->failed & node_set_of((node_id_t)holder)) ||
	    service_error_on(q->api, &entry->key, (node_id_t)holder, error))
		return;
	next = service_successor(q->api, &all->plans[i], q->failed);
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (next ? node == next : (q->survivors & node_set_of(node)) != 0)
			judge_node(q, entry, node);
	if (!next && q->survivors)
		promise_limit(q->promise, PROMISE_UNVERIFIED, q->kind, q->name, 0,
			      "no other node has offered to hold %s %s yet", q->kind, q->name);
}

#define SERVICE_CHECK(kind) {kind, PERIOD, RETRY_MAX, PARALLEL, .list = list, .begin = begin, .judge = judge}
const struct standby_check service_checks[] = {
	SERVICE_CHECK(BALANCER_KIND),
	SERVICE_CHECK(VPN_KIND),
	SERVICE_CHECK(MANAGEMENT_KIND),
	{0},
};
