/* SPDX-License-Identifier: Apache-2.0
 * Tests a backup target from every node. One node keeps a file on the target while the other nodes look for that file,
 * which reveals a directory that is not shared. The first node then lists the target as a rebuild would. The leader
 * tests each new or changed target, and repeats the test while the target has an alert or is in use. */
#include "features/backup/internal.h"
#include "features/planning/planning.h"
#include "store/backups/verified.h"
#include "features/backup/results.h"
#include "features/backup/target_rules.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#define TEST_EVERY  (3600 * USEC_PER_SEC)
#define RETRY_AFTER (60 * USEC_PER_SEC)
#define USAGE_VALID (2 * TEST_EVERY)
#define OTHERS_FOR  (5 * USEC_PER_SEC) /* the time limit for listing other clusters' directories */
#define BIN_REMEDY  "turn it off on the NAS, then remove or rename its directory"

struct hosts {
	struct store_node v[NODES_MAX];
	size_t n;
	node_set_t up;
	bool has_newcomer; /* a node has just joined, and does not know its own name yet */
};

struct findings {
	const struct hosts *hosts;
	struct repository_space space;
	struct err other_cluster; /* the first error from listing another cluster's directory */
};

static void load_hosts(const struct backups_config *config, struct hosts *ret)
{
	ret->n = store_hosts(config->store, ret->v, NODES_MAX);
	ret->up = 0;
	ret->has_newcomer = false;
	for (size_t i = 0; i < ret->n; i++)
		if (ret->v[i].node == config->self || net_peer_is_up(config->net, ret->v[i].node))
			ret->up |= node_set_of(ret->v[i].node);
}

/* Returns the index of @target in b->targets, or BACKUP_TARGETS_MAX if it is not there. */
static size_t slot_of(const struct backups *b, const char *target)
{
	size_t i = 0;

	while (i < BACKUP_TARGETS_MAX && strcmp(b->targets[i].name, target) != 0)
		i++;
	return i;
}

/* ---- space on targets ---- */

const struct target_usage *backups_usage_at(const struct backups *b, size_t i)
{
	const struct target_usage *usage = &b->usages[i];
	struct store_resource row;

	return usage->name[0] && store_resource(b->config.store, BACKUP_TARGET_KIND, usage->name, &row) &&
			       row.revision == usage->revision
		       ? usage
		       : NULL;
}

const struct target_usage *backups_usage_of(const struct backups *b, const char *target)
{
	for (size_t i = 0; i < BACKUP_TARGETS_MAX; i++)
		if (strcmp(b->usages[i].name, target) == 0 && backups_usage_at(b, i))
			return &b->usages[i];
	return NULL;
}

float backup_used_share(const struct repository_space *space)
{
	return space->total_bytes ? 1 - (float)space->free_bytes / (float)space->total_bytes : NAN;
}

bool backup_describe_bin(const struct repository_space *space, char ret[BACKUP_TEXT_BYTES_MAX])
{
	(void)snprintf(ret, BACKUP_TEXT_BYTES_MAX,
		       space->is_bin_unproven
			       ? "the recycle bin '%s' cannot be checked; if it is on, retention frees no space"
			       : "the recycle bin '%s' keeps deleted files, so retention frees no space",
		       space->recycle_bin);
	return space->recycle_bin[0] != '\0';
}

#define S struct repository_space
static const struct result_key target_space_keys[] = {
	{"total_bytes", RESULT_INTEGER | OR_ABSENT, FROM(total_bytes),
	 .help = "absent if the target does not report it"},
	{"free_bytes", RESULT_INTEGER, FROM(free_bytes), WHEN(total_bytes)},
	{"recycle_bin", RESULT_STRING | OR_NULL, FROM(recycle_bin)},
	{"bucket", RESULT_OBJECT, FROM(bucket), WHEN(bucket.is_known), .of = &bucket_rules_result,
	 .help = "on S3 and Azure"},
	{0},
};
#undef S
const struct result target_space_result = {"TargetSpace", target_space_keys};

/* Stores the space that a probe has measured, from the struct repository_result @arg, unless the target has changed
 * since. */
static int note_usage_cb(struct task *t, void *arg)
{
	const struct target_usage *known = backups_usage_of(t->backups, t->query.target);
	size_t i = known ? (size_t)(known - t->backups->usages) : 0;
	const struct repository_result *result = arg;
	struct store_resource row;

	if (known && known->expires > t->deadline + USAGE_VALID) /* a later test has already stored its result */
		return 0;
	while (!known && i < BACKUP_TARGETS_MAX && backups_usage_at(t->backups, i))
		i++;
	if (i == BACKUP_TARGETS_MAX || (result->outcome != REPOSITORY_OK && result->outcome != REPOSITORY_FULL) ||
	    !store_resource(t->backups->config.store, BACKUP_TARGET_KIND, t->query.target, &row) ||
	    row.revision > t->query.index)
		return 0;
	t->backups->usages[i] = (struct target_usage){.revision = row.revision,
						      .measured = clock_cluster(),
						      .expires = t->deadline + USAGE_VALID,
						      .space = result->space};
	memcpy(t->backups->usages[i].name, t->query.target, NAME_BYTES_MAX);
	return 0;
}

/* Closes the probe @op, and stores the space that it has measured. Returns @rc, or -ECANCELED if kedged is stopping. */
static int end_probe(struct operation *op, int rc)
{
	bool has_result = op->is_over;

	operation_close(op);
	return has_result && task_call(op->task, note_usage_cb, &op->result) < 0 ? -ECANCELED : rc;
}

/* ---- one test ---- */

/* The task body of backup.probe: checks that this node can use the target, and sees the testing node's file there. */
static void probe_run(struct task *t)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_PROBE, .path = ""};
	struct pack p = {.out = &t->answer};

	if (task_await_entry(t, t->query.index) < 0) {
		(void)err_set(&t->error, PROTO_E_CONFLICT, "it is still catching up with the cluster; try again");
		return;
	}
	t->spec.source.key = repository_key(t->query.target, "");
	text_fit(op.request.previous, sizeof op.request.previous, t->query.at);
	if (end_probe(&op, operation_run(&op)) == 0) {
		pack_map(&p);
		pack_end(&p);
	} else {
		t->error.code = PROTO_E_CONFLICT;
	}
}

static int hosts_cb(struct task *t, void *arg)
{
	struct hosts *hosts = arg;

	t->query.index = store_applied(t->backups->config.store);
	load_hosts(&t->backups->config, hosts);
	if (!(hosts->up & node_set_of(t->backups->config.self)))
		return err_set(&t->error, PROTO_E_CONFLICT, "a witness uses no backup targets; ask another node");
	return 0;
}

static int ask_node(struct task *t, const char *node, const char *token)
{
	const struct msgpack_object *result;

	return task_request(t, t->backups->config.caller, "backup.probe",
			    ARGS(ARG_STR("node", node), ARG_STR("name", t->query.target), ARG_STR("token", token),
				 ARG_U64("index", t->query.index)),
			    &result);
}

/* Asks every other host that is up to probe the target, and to find the file with @token there. */
static int ask_others(struct task *t, struct hosts *hosts, const char *token)
{
	for (const struct store_node *host = hosts->v; host < hosts->v + hosts->n; host++) {
		bool is_asked = host->node != t->backups->config.self && hosts->up & node_set_of(host->node);
		int rc = is_asked ? ask_node(t, host->name, token) : 0;

		hosts->has_newcomer |= rc == PROTO_E_NOT_FOUND;
		if (rc < 0)
			return err_wrap(&t->error, PROTO_E_CONFLICT, "node %s", host->name);
	}
	return 0;
}

static int has_points_cb(struct task *t, void *ret)
{
	*(bool *)ret = store_target_has_points(t->backups->config.store, t->query.target);
	return 0;
}

static int list_cluster(struct task *t, const char *cluster)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_BROWSE, .path = cluster};
	int rc = operation_run(&op);

	operation_close(&op);
	return rc;
}

/* Lists the target as a rebuild would, and checks that this cluster's backups are found. Only a test that a user has
 * started also lists other clusters' directories, because hundreds of sites may share a target. */
static int list_as_rebuild(struct task *t, struct findings *found)
{
	struct operation op = {
		.task = t, .request = {.operation = REPOSITORY_BROWSE, .lists_clusters = true}, .path = ""};
	const char *own = t->backups->config.cluster;
	usec_t until = clock_boottime() + OTHERS_FOR;
	bool has_points = false, has_own = false;
	int rc = task_call(t, has_points_cb, &has_points);

	if (rc == 0)
		rc = operation_run(&op);
	for (size_t i = 0; rc == 0 && i < op.n_entries; i++) {
		if (strcmp(op.entries[i].name, own) == 0) {
			has_own = true;
			rc = list_cluster(t, own);
		} else if (!t->query.is_scheduled && !found->other_cluster.code && clock_boottime() < until &&
			   list_cluster(t, op.entries[i].name) < 0) {
			(void)err_set(&found->other_cluster, -EAGAIN,
				      "a restore on a new cluster will need --cluster %.8s: %s", own, t->error.text);
		}
	}
	operation_close(&op);
	if (rc == 0 && has_points && !has_own)
		return err_suggest(
			&t->error,
			err_set(&t->error, -ENOENT,
				"the storage lacks this cluster's backups; check that the right one is mounted"),
			"backup-target.reset", t->query.target,
			"; to start afresh on it, run `kedge backup-target reset %s`", t->query.target);
	return rc < 0 ? err_wrap(&t->error, rc, "a rebuild would find no backups") : 0;
}

/* Runs one complete test: this node's probe, the other nodes' probes, and the listing. */
static int test(struct task *t, struct hosts *hosts, struct findings *found)
{
	struct operation op = {.task = t, .request.operation = REPOSITORY_PROBE, .path = ""};
	char loss[BACKUP_TEXT_BYTES_MAX];
	int rc, others = 0;

	t->spec.source.key = repository_key(t->query.target, "");
	(void)snprintf(op.request.point, sizeof op.request.point, "%016llx", (unsigned long long)random_u64());
	rc = operation_open(&op);
	if (rc == 0)
		rc = operation_await_ready(&op);
	if (rc == 0) {
		others = ask_others(t, hosts, op.request.point);
		rc = operation_send(&op, &repository_start_type, &(struct repository_point){0}, -1);
	}
	if (rc == 0)
		rc = operation_finish(&op);
	rc = end_probe(&op, rc);
	found->space = op.result.space;
	if (rc == 0 && bucket_describe_loss(&found->space.bucket, loss))
		return err_set(&t->error, -EINVAL, "%s", loss);
	if (rc == 0 && others == 0)
		rc = list_as_rebuild(t, found);
	if (rc == -ECANCELED)
		(void)err_set(&t->error, rc, "the test timed out");
	for (size_t i = 0; rc < 0 && i < hosts->n; i++)
		if (hosts->v[i].node == t->backups->config.self)
			(void)err_wrap(&t->error, rc, "node %s", hosts->v[i].name);
	return rc < 0 ? rc : others;
}

struct outcome {
	int rc;
	const struct hosts *asked;
};

/* Records the struct outcome @arg as the target's health. A failure while a node was joining or going down says nothing
 * about the target, so the test is then repeated instead. */
static int record_cb(struct task *t, void *arg)
{
	size_t slot = slot_of(t->backups, t->query.target);
	struct target_health *health = t->backups->targets + slot;
	const struct outcome *outcome = arg;
	bool has_failed = outcome->rc < 0;
	struct hosts now;

	if (slot == BACKUP_TARGETS_MAX || health->deadline > t->deadline)
		return 0;
	health->deadline = t->deadline;
	load_hosts(&t->backups->config, &now);
	if (has_failed && (outcome->asked->has_newcomer || outcome->asked->up & ~(now.up & health->nodes))) {
		health->nodes = 0;
		return 0;
	}
	text_fit(health->error, sizeof health->error, has_failed ? t->error.text : "");
	health->tested_index = t->query.index;
	health->next = clock_boottime() + (has_failed ? RETRY_AFTER : TEST_EVERY);
	return 0;
}

struct node_row {
	const char *name;
	bool is_tested;
};

#define S struct node_row
static const struct result_key node_keys[] = {
	{"node", RESULT_STRING, FROM(name)},
	{"tested", RESULT_BOOLEAN, FROM(is_tested), .help = "false if the node is down"},
	{0},
};
#undef S
static const struct result node_result = {"TargetTestNode", node_keys};

static void put_nodes(const void *row, struct result_out *out)
{
	const struct hosts *hosts = ((const struct findings *)row)->hosts;

	for (const struct store_node *host = hosts->v; host < hosts->v + hosts->n; host++)
		result_put_row(out, &(struct node_row){host->name, hosts->up & node_set_of(host->node)});
}

static void put_warnings(const void *row, struct result_out *out)
{
	char bin[BACKUP_TEXT_BYTES_MAX], text[sizeof bin + sizeof BIN_REMEDY + 2];
	const struct findings *found = row;

	if (backup_describe_bin(&found->space, bin)) {
		(void)snprintf(text, sizeof text, "%s; " BIN_REMEDY, bin);
		result_put_text(out, text);
	}
	if (bucket_describe_waste(&found->space.bucket, bin))
		result_put_text(out, bin);
	if (bucket_describe_risk(&found->space.bucket, bin))
		result_put_text(out, bin);
	if (found->other_cluster.code)
		result_put_text(out, found->other_cluster.text);
}

#define S struct findings
static const struct result_key target_test_keys[] = {
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &node_result},
	{"", RESULT_KEYS, FROM(space), .of = &target_space_result},
	{"warnings", RESULT_STRING | AS_LIST, .put = put_warnings},
	{0},
};
#undef S
const struct result target_test_result = {"TargetTest", target_test_keys};

/* The task body of backup-target.test: tests the target, records its health, and answers with the findings. */
static void test_run(struct task *t)
{
	struct hosts hosts;
	struct findings found = {.hosts = &hosts};
	int rc = task_call(t, hosts_cb, &hosts);

	if (rc < 0)
		return;
	rc = test(t, &hosts, &found);
	if (task_call(t, record_cb, &(struct outcome){rc, &hosts}) < 0 || rc < 0) {
		(void)err_wrap(&t->error, PROTO_E_CONFLICT, "backup-target '%s'", t->query.target);
		t->error.code = PROTO_E_CONFLICT;
		return;
	}
	result_encode(&target_test_result, &found, &t->answer);
}

void backups_test_target(struct backups *b, struct request *r, const struct backup_query *query)
{
	backups_start_query(b, r, query, test_run);
}

void backups_probe(struct backups *b, struct request *r, const struct backup_query *query)
{
	backups_start_query(b, r, query, probe_run);
}

/* ---- the leader's schedule ---- */

/* Returns the revision of the last change of @target or of its secret, or 0 if the target does not exist. */
static uint64_t revision_of(const struct backups *b, const char *target)
{
	struct store_resource own, secret = {0};
	char name[NAME_BYTES_MAX];
	struct buf stored = {0};
	struct unpack u = {0};

	if (!store_resource(b->config.store, BACKUP_TARGET_KIND, target, &own))
		return 0;
	if (unpack_str(unpack_key(definition_open_spec(b->config.store, BACKUP_TARGET_KIND, target, &stored, &u),
				  "secret"),
		       name, sizeof name))
		(void)store_resource(b->config.store, "secret", name, &secret);
	unpack_free(&u);
	buf_free(&stored);
	return own.revision > secret.revision ? own.revision : secret.revision;
}

const char *backups_target_error(const struct backups *b, const char *target)
{
	size_t slot = slot_of(b, target);

	return slot < BACKUP_TARGETS_MAX && b->targets[slot].error[0] ? b->targets[slot].error : NULL;
}

bool backups_target_is_tested(const struct backups *b, const char *target)
{
	size_t slot = slot_of(b, target);
	uint64_t revision = revision_of(b, target);

	return slot < BACKUP_TARGETS_MAX && revision && b->targets[slot].tested_index >= revision;
}

bool backups_target_has_passed(const struct backups *b, const char *target)
{
	return backups_target_is_tested(b, target) && !backups_target_error(b, target);
}

static bool is_used(const struct backups *b, const char *target)
{
	for (size_t i = 0; i < b->plan.n_policies; i++)
		if (strcmp(b->plan.policies[i].target, target) == 0)
			return true;
	return false;
}

static bool has_alert(const struct backups *b, const struct target_health *health)
{
	const struct target_usage *usage = backups_usage_of(b, health->name);
	char text[BACKUP_TEXT_BYTES_MAX];

	return health->error[0] ||
	       (usage && (usage->space.recycle_bin[0] || backup_used_share(&usage->space) >= DISK_LIMIT ||
			  bucket_describe_waste(&usage->space.bucket, text) ||
			  bucket_describe_risk(&usage->space.bucket, text)));
}

static bool is_being_tested(const struct backups *b, const char *target)
{
	for (const struct task *t = b->tasks; t; t = t->next)
		if (t->run == test_run && strcmp(t->query.target, target) == 0)
			return true;
	return false;
}

/* Starts a test of @target if one is due. That is immediately the case when the target or its secret has changed, or
 * when a node joins or returns, since that node may lack the target's mount. */
static void test_if_due(struct backups *b, const char *target, usec_t now)
{
	size_t slot = slot_of(b, target) < BACKUP_TARGETS_MAX ? slot_of(b, target) : slot_of(b, "");
	struct target_health *health = b->targets + slot;
	struct backup_query query = {.is_scheduled = true};
	uint64_t revision = revision_of(b, target);
	struct hosts hosts;

	if (slot == BACKUP_TARGETS_MAX || !revision)
		return;
	load_hosts(&b->config, &hosts);
	health->nodes &= hosts.up;
	if (is_being_tested(b, target))
		return;
	if ((now < health->next || !(has_alert(b, health) || is_used(b, target))) && health->revision == revision &&
	    health->nodes == hosts.up)
		return;
	text_fit(health->name, sizeof health->name, target);
	health->revision = revision;
	health->nodes = hosts.up;
	health->next = now + RETRY_AFTER;
	text_fit(query.target, sizeof query.target, target);
	backups_test_target(b, NULL, &query);
}

void probes_step(struct backups *b, usec_t now)
{
	char names[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	bool leads = node_leads(b->config.node);
	struct store_resource row;
	size_t n;

	if (now < b->next_probes)
		return;
	b->next_probes = now + USEC_PER_SEC;
	for (struct target_health *health = b->targets; health < b->targets + BACKUP_TARGETS_MAX; health++)
		if (health->name[0] &&
		    !(leads && store_resource(b->config.store, BACKUP_TARGET_KIND, health->name, &row)))
			*health = (struct target_health){0};
	n = leads ? store_resource_names(b->config.store, BACKUP_TARGET_KIND, "", names, BACKUP_TARGETS_MAX) : 0;
	for (size_t i = 0; i < n; i++)
		test_if_due(b, names[i], now);
}
