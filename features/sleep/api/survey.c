/* SPDX-License-Identifier: Apache-2.0
 * Gathers the input of the leader's decisions about sleep. */
#include "features/sleep/api/sleep.h"

#include "agent/api/cluster/members.h"
#include "agent/api/vms/holds.h"
#include "agent/job/job.h"
#include "features/encryption/plan.h"
#include "features/encryption/report.h"
#include "features/metrics/api/feature.h"
#include "features/updates/api/updates.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RENEW_BEFORE (60 * USEC_PER_SEC * 86400) /* earlier than the alert about a certificate */

/* ---- maintenance ---- */

/* A node must wrap its key again while the previous providers and their keys still exist. */
static bool has_outdated_key(struct store *store, const struct store_node *node)
{
	struct encryption_plan *plan = node->node ? encryption_plan_load(store, node->name) : NULL;
	struct encryption_report report;
	bool is_current;

	if (!plan)
		return false;
	encryption_report_load(store, node, &report);
	is_current = report.state == ENCRYPTION_ENCRYPTED && report.follows_policy &&
		     strcmp(report.digest, plan->digest) == 0;
	(void)encryption_plan_free(plan);
	return !is_current;
}

static node_set_t nodes_to_update(struct api *api)
{
	struct store_node rows[NODES_MAX];
	struct update all[UPDATES_MAX];
	node_set_t nodes = 0;

	for (size_t i = 0, n = updates_load(api, all); i < n; i++)
		for (size_t k = all[i].status.phase < UPDATE_DONE ? update_nodes(api, &all[i], rows) : 0; k > 0; k--)
			nodes |= node_set_of(rows[k - 1].node);
	return nodes;
}

static const char *duty_of_all(struct api *api, const struct sleep_survey *s, const struct store_pki *pki)
{
	for (node_id_t id = 1; id <= NODES_MAX; id++)
		if (s->rows[id].leaving)
			return "a node is being removed";
	if (store_level(api->store) < CLUSTER_LEVEL)
		return "the cluster is being upgraded";
	return pki->phase != PKI_STABLE ? "the CA is being rotated" : NULL;
}

static void add_duties(struct api *api, struct sleep_survey *s)
{
	node_set_t outdated = nodes_to_update(api);
	struct store_pki pki;

	store_pki(api->store, &pki);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct store_pki_member *member = store_pki_member(&pki, s->rows[id].number);
		struct sleep_node *n = &s->in.nodes[id];

		if (outdated & node_set_of(id))
			n->duty = "a host update is waiting for it";
		else if (member && member->expires < s->in.wall + RENEW_BEFORE)
			n->duty = "its certificate must be renewed";
		else if (has_outdated_key(api->store, &s->rows[id]))
			n->duty = "it must apply the encryption settings";
		else
			n->duty = duty_of_all(api, s, &pki);
	}
}

/* ---- progress ---- */

/* True: a migration is running, which has a time limit of its own. */
static bool describe_drain(struct api *api, node_id_t node, char ret[ANSWER_BYTES_MAX])
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	text_fit(ret, ANSWER_BYTES_MAX, "it still has replicas (kedge volume ls)");
	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		bool is_migrating = migration_is_active(&vm->migration);

		if (vm->owner != node)
			continue;
		(void)snprintf(ret, ANSWER_BYTES_MAX, "vm %s %s", vm->spec.name,
			       is_migrating ? "is migrating" : "has not migrated (kedge vm move)");
		if (is_migrating)
			return true;
	}
	return false;
}

/* Elsewhere it would start again from its first byte. */
static bool describe_job(struct api *api, node_id_t node, char ret[ANSWER_BYTES_MAX])
{
	size_t n;
	const struct store_job *jobs = jobs_all(api->jobs, &n);

	for (const struct store_job *job = jobs; job < jobs + n; job++)
		if (job->state == JOB_RUNNING && job->node == node)
			return snprintf(ret, ANSWER_BYTES_MAX, "job %s is running (kedge job ls)", job->id) > 0;
	return false;
}

static void add_progress(struct api *api, const struct store_node *row, struct sleep_watch *w, struct sleep_node *n)
{
	char text[ANSWER_BYTES_MAX] = "";
	bool is_moving = false;

	if (row->sleep == SLEEP_ARMING)
		text_fit(text, sizeof text, "it has not enabled Wake-on-LAN yet");
	if (row->sleep == SLEEP_COPYING || row->sleep == SLEEP_DRAINING)
		n->is_copied = method_node_is_copied(api, row, text);
	if (n->is_copied)
		is_moving = describe_drain(api, row->node, text);
	if (n->is_copied && !is_moving)
		n->has_job = describe_job(api, row->node, text);
	if (is_moving || w->revision != n->record.revision || w->boot != n->boot || strcmp(text, w->progress) != 0)
		w->progressed_at = clock_boottime();
	w->revision = n->record.revision;
	w->boot = n->boot;
	n->progress = memcpy(w->progress, text, sizeof text);
	n->stalled = clock_boottime() - w->progressed_at;
	if (w->arming.answered == n->record.revision) {
		n->macs = w->arming.macs;
		n->unarmed = w->arming.problem[0] ? w->arming.problem : NULL;
	}
}

/* ---- as a whole ---- */

/* A new leader clears info.wall. A witness sends no reports. */
static void add_node(struct api *api, const struct store_node *row, struct sleep_node *n)
{
	struct node_peer_status s;

	node_peer_status(api->node, row->node, &s);
	store_sleep(api->store, row->node, &n->record);
	n->name = row->name;
	if (store_node_is_witness(row))
		n->boot = s.lease;
	else if (s.lease && s.heard && s.info.wall)
		n->boot = s.info.boot;
	n->is_down = s.silent >= node_timing(api->node)->takeover;
	n->is_draining = s.info.draining;
	n->is_ready = s.info.has_engine && (s.info.runs_vms || s.info.memory_bytes == 0);
	if (!s.info.can_power)
		n->obstacle = "kedge-power.socket of the kedge package is not running there";
	else if (features_lock_of(api->store, row).cannot_unlock)
		n->obstacle = "it would stay locked (kedge encryption status)";
}

static void add_cluster(struct api *api, size_t n_nodes, struct sleep_survey *s)
{
	const struct placement_policy_spec *policy = node_policy(api->node);
	struct balance_input *c = &s->in.cluster;
	struct consensus_view raft;
	hold_set_t holds = holds_of(api, NULL);

	c->view = node_view_to_explain(api->node);
	c->volumes = s->volumes = balance_volumes(api->node, &c->n_volumes);
	c->threshold = (float)policy->balance_threshold / 100;
	c->tolerance = (float)policy->balance_tolerance / 100;
	consensus_view(api->consensus, &raft);
	for (size_t i = 0; i < raft.n_members; i++)
		if (raft.members[i].role == CONSENSUS_VOTER || raft.members[i].was_voter)
			c->voters |= node_set_of(raft.members[i].node);
	s->in.voters_wanted = policy->voters == 5 && n_nodes >= 5 ? 5 : 3;
	if (strcmp(policy->balancing, "automatic") == 0 && strcmp(policy->balance_strategy, "pack") == 0)
		s->in.sleep_after = policy->sleep_after;
	s->in.is_shutting_down = holds & HOLD_BIT(HOLD_SITE);
	s->in.is_rebooting = hold_obstacle(ACTOR_HOSTS_QUEUE, holds, NULL, 0) > HOLD_SITE;
	s->in.wall = clock_cluster();
}

static void add_outlook(struct api *api, bool has_changed, struct sleep_input *in)
{
	struct balance_outlook outlook = balance_outlook(metrics_state(api)->metrics);
	usec_t now = clock_boottime();

	in->load = outlook.load;
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		struct sleep_watch *w = &sleep_of(api)->watches[id];

		if (has_changed || !(outlook.spare & node_set_of(id)))
			w->spare_since = now;
		in->nodes[id].spare_for = now - w->spare_since;
	}
}

struct sleep_survey *sleep_survey_new(struct api *api)
{
	struct sleep_survey *s = xcalloc(1, sizeof *s);
	struct sleep *own = sleep_of(api);
	bool has_changed = false;
	size_t n_nodes = 0;

	if (!own->watches)
		own->watches = xcalloc(NODES_MAX + 1, sizeof *own->watches);
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		struct sleep_watch *w = &own->watches[id];
		struct sleep_node *n = &s->in.nodes[id];

		if (own->term != api->controllers->term)
			w->revision = 0;
		if (!store_node(api->store, id, &s->rows[id]))
			continue;
		n_nodes++;
		add_node(api, &s->rows[id], n);
		has_changed |= w->revision != n->record.revision || (n->is_down && !store_node_is_off(&s->rows[id]));
		add_progress(api, &s->rows[id], w, n);
	}
	own->term = api->controllers->term;
	add_cluster(api, n_nodes, s);
	add_duties(api, s);
	add_outlook(api, has_changed, &s->in);
	return s;
}

void sleep_survey_free(struct sleep_survey *s)
{
	free(s->volumes);
	free(s);
}
