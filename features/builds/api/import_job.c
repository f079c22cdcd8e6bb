/* SPDX-License-Identifier: Apache-2.0
 * Serves the worker of an import: has the VMs of its plan created, connects it to their volumes and to no others, and
 * waits for the replicas. An attempt trusts nothing that an earlier one has written. */
#include "features/builds/api/feature.h"

#include "agent/job/attempt.h"
#include "base/derive.h"
#include "base/helper.h"
#include "base/node_import.h"
#include "store/backups/restore.h"
#include "volume/nbd/nbd_wire.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LOOK_EVERY  (100 * USEC_PER_MS)
#define READY_WAIT  (60 * USEC_PER_SEC)
#define STALL_MAX   (300 * USEC_PER_SEC) /* of a replica that catches up */
#define KEEP_SOURCE "keep the source until kedge volume ls shows no problem"

/* The job's volumes, as this node sees them. */
struct survey {
	size_t n;
	bool is_served;
	uint64_t need;                   /* bytes that replicas lack */
	char behind[2 * NAME_BYTES_MAX]; /* "VOLUME on NODE" of a reachable replica that is not in sync */
	char lacking[NAME_BYTES_MAX];    /* a volume with fewer replicas in sync than it should have */
};

struct import_job {
	struct job_attempt *attempt;
	struct api *api;
	int directory;
	struct import_call *call;
	struct buf plan;
	struct unpack opened;
	bool has_volumes;
	/* of a call on the loop */
	struct err *error;
	struct survey survey;
	char volume[NAME_BYTES_MAX];
};

/* ---- on the loop ---- */

static int is_clean_cb(void *arg)
{
	const struct import_job *j = arg;
	struct store_restoring rows[VM_DISKS_MAX];

	return store_restoring(j->api->store, j->attempt->job.id, rows) == 0 ? 0 : -EEXIST;
}

static bool is_reachable(struct api *api, node_id_t node)
{
	struct node_peer_status peer;

	node_peer_status(api->node, node, &peer);
	return net_peer_is_up(api->net, node) && (!peer.heard || peer.info.has_engine);
}

static void survey_replicas(struct api *api, const struct store_volume *v, struct survey *ret)
{
	struct store_node hosts[NODES_MAX], node;
	struct engine_status status;
	size_t in_sync = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++) {
		if (store_replica_is_good(r))
			in_sync++;
		else if (!r->leaving && is_reachable(api, r->node) && store_node(api->store, r->node, &node))
			(void)snprintf(ret->behind, sizeof ret->behind, "%.60s on %.60s", v->name, node.name);
	}
	if (in_sync < v->replicas && in_sync < store_hosts(api->store, hosts, NODES_MAX))
		memcpy(ret->lacking, v->name, sizeof ret->lacking);
	if (node_volume_status(api->node, v, &status))
		ret->need += status.need;
}

/* Fails if what was written may be lost, or unless j->volume, if it is set, is one of the job's. */
static int survey_cb(void *arg)
{
	struct import_job *j = arg;
	struct store_restoring rows[VM_DISKS_MAX];
	bool is_found = !j->volume[0];
	char vm[NAME_BYTES_MAX] = "";
	struct store_volume v;

	j->survey = (struct survey){.is_served = true};
	for (size_t n; (n = store_restoring_after(j->api->store, j->attempt->job.id, vm, rows)) > 0;) {
		memcpy(vm, rows[0].vm, sizeof vm);
		for (size_t i = 0; i < n; i++) {
			if (import_find_volume(j->api->store, &rows[i], &v, j->error) < 0)
				return -EINVAL;
			if (v.primary_since != IMPORT_FIRST_EPOCH)
				return err_set(j->error, -EAGAIN, "volume '%s' got another primary during the import",
					       v.name);
			is_found |= strcmp(v.name, j->volume) == 0;
			j->survey.n++;
			j->survey.is_served &= core_serves_volume(j->attempt->config->core, &v);
			survey_replicas(j->api, &v, &j->survey);
		}
	}
	return is_found ? 0 : err_set(j->error, -EINVAL, "volume '%s' is not one of the import's", j->volume);
}

/* ---- on the job's thread ---- */

static int survey(struct import_job *j, const char *volume, struct err *e)
{
	j->error = e;
	text_fit(j->volume, sizeof j->volume, volume);
	return job_on_loop(j->attempt->gate, survey_cb, j, e);
}

static int rest(const struct import_job *j, struct err *e)
{
	int rc = helper_poll(NULL, 0, clock_boottime() + LOOK_EVERY, &j->attempt->control.cancel);

	return rc == -ECANCELED ? err_set(e, rc, "cancelled") : 0;
}

/* A refusal is final. */
static int request(struct import_job *j, const char *method, const struct arg *args,
		   const struct msgpack_object **ret_result, struct err *e)
{
	struct job_attempt *a = j->attempt;
	const struct job_client client = {a->gate, a->config->caller, &j->call->pending, &a->control.cancel};
	const struct arg *all =
		ARGS(ARG_STR("name", a->job.id), ARG_U64("attempt", a->job.attempt), ARG_ALL(args), ARG_NEW_SESSION);
	int rc;

	do
		rc = job_call(&client, method, all, ret_result, e);
	while (call_is_transient(rc) && rest(j, e) == 0);
	return rc < 0 ? -EINVAL : 0;
}

static int discard_earlier(struct import_job *j, struct err *e)
{
	const struct msgpack_object *result = NULL;
	int rc = job_on_loop(j->attempt->gate, is_clean_cb, j, e);

	if (rc != -EEXIST)
		return rc;
	rc = request(j, "import.begin", NULL, &result, e);
	while (rc == 0 && (rc = job_on_loop(j->attempt->gate, is_clean_cb, j, e)) == -EEXIST)
		rc = rest(j, e);
	return rc;
}

/* A replica that joins before the first write has nothing to copy. One that is late is awaited at the end. */
static int await_volumes(struct import_job *j, struct err *e)
{
	usec_t end = clock_boottime() + READY_WAIT;
	const struct survey *s = &j->survey;
	int rc;

	while ((rc = survey(j, "", e)) == 0) {
		bool is_late = clock_boottime() >= end;

		if (s->n > 0 && s->is_served && (is_late || !s->behind[0]))
			return 0;
		if (is_late)
			return err_set(e, -EAGAIN, "the volumes did not become available (kedge volume ls)");
		if (rest(j, e) < 0)
			return -ECANCELED;
	}
	return rc;
}

static int await_replicas(struct import_job *j, struct err *e)
{
	uint64_t before = UINT64_MAX;
	usec_t end = USEC_INFINITY;
	int rc;

	while ((rc = survey(j, "", e)) == 0 && j->survey.behind[0]) {
		if (j->survey.need < before)
			end = clock_boottime() + STALL_MAX;
		before = j->survey.need;
		if (clock_boottime() >= end)
			return err_set(e, -EINVAL, "the replica of %s does not catch up; check that node's disks",
				       j->survey.behind);
		if (rest(j, e) < 0)
			return -ECANCELED;
	}
	return rc;
}

/* This node cannot be the primary. Images reach any node, but are plain during an upgrade. */
static int divert(struct import_job *j, const struct msgpack_object *result, struct err *e)
{
	bool is_encrypted = false;

	(void)unpack_bool(unpack_key(result, "encrypted"), &is_encrypted);
	if (is_encrypted)
		return err_set(e, -EAGAIN,
			       "%s cannot run the VM, whose disks are encrypted; use another node, or kedge import",
			       j->api->name);
	(void)snprintf(j->attempt->result, sizeof j->attempt->result,
		       "%.63s cannot run the VM, so its disks are copied from images; " KEEP_SOURCE, j->api->name);
	return 0;
}

static int begin(struct import_job *j, struct err *e)
{
	const struct msgpack_object *result = NULL;
	int rc;

	builds_read_plan(j->directory, &j->plan);
	if (unpack_open(&j->opened, j->plan.data, j->plan.len) < 0)
		return err_set(e, -EINVAL, "the definition is too large for a node; use kedge import");
	rc = discard_earlier(j, e);
	if (rc == 0)
		rc = request(j, "import.begin", ARGS(ARG_COPY("plan", j->opened.root)), &result, e);
	if (rc < 0)
		return rc;
	if (unpack_key(result, "elsewhere"))
		return divert(j, result, e);
	j->has_volumes = true;
	return await_volumes(j, e);
}

/* Afterwards, the engine greets again, and opens only j->volume. */
static bool bind_socket(const struct import_job *j, int fd)
{
	uint8_t bytes[NBD_CLIENT_FLAGS_BYTES + NBD_OPTION_HEAD_BYTES + NAME_BYTES_MAX], *p = bytes;
	size_t n = strlen(j->volume);

	p = nbd_put64(nbd_put32(p, NBD_FLAG_FIXED_NEWSTYLE), NBD_MAGIC_OPTION);
	p = nbd_put32(nbd_put32(p, NBD_OPT_KEDGE_BIND), (uint32_t)n);
	memcpy(p, j->volume, n);
	return helper_send(fd, bytes, (size_t)(p - bytes) + n) == 0 &&
	       helper_poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, clock_boottime() + READY_WAIT,
			   &j->attempt->control.cancel) == 0 &&
	       recv(fd, bytes, NBD_GREETING_BYTES, MSG_WAITALL) == NBD_GREETING_BYTES;
}

static int connect_disk(struct import_job *j, struct node_import_request *r, int *ret_fd, struct err *e)
{
	const struct msgpack_object *doc = unpack_at(unpack_key(j->opened.root, "documents"), r->machine);
	char vm[NAME_BYTES_MAX], volume[NAME_BYTES_MAX], path[PATH_BYTES_MAX];
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int rc;

	r->disk[sizeof r->disk - 1] = '\0';
	if (!unpack_str(unpack_key(doc, "name"), vm, sizeof vm) || !name_of_disk(vm, r->disk, volume) ||
	    !name_is_valid(volume))
		return err_set(e, -EINVAL, "the conversion asks for a disk that is not in its plan");
	rc = survey(j, volume, e);
	if (rc < 0)
		return rc;
	volumes_socket(j->api->config->dir, path);
	text_fit(address.sun_path, sizeof address.sun_path, path);
	*ret_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (*ret_fd < 0 || connect(*ret_fd, (struct sockaddr *)&address, sizeof address) < 0 ||
	    !bind_socket(j, *ret_fd))
		return err_set(e, -EAGAIN, "the volume engine on %s is not ready", j->api->name);
	return 0;
}

/* The first request, from the worker itself, announces the plan. */
static int serve_cb(void *ctx, int channel, struct err *e)
{
	struct import_job *j = ctx;
	struct node_import_request r = {0};
	int fd = -1, rc;

	if (recv(channel, &r, sizeof r, MSG_DONTWAIT) < 0)
		return 0;
	if (j->has_volumes)
		rc = connect_disk(j, &r, &fd, e);
	else
		rc = j->opened.root ? err_set(e, -EINVAL, "the conversion has a second plan") : begin(j, e);
	if (rc == 0 && fdpass_send(channel, &(uint8_t){j->has_volumes}, 1, fd) < 0)
		rc = err_set(e, -EPIPE, "the worker exited unexpectedly");
	if (fd >= 0)
		(void)close(fd);
	return rc;
}

static int end(struct import_job *j, struct err *e)
{
	const struct msgpack_object *result = NULL;
	char warning[JOB_TEXT_BYTES_MAX] = "";
	int rc = await_replicas(j, e);

	if (rc < 0)
		return rc;
	if (j->survey.lacking[0])
		(void)snprintf(warning, sizeof warning,
			       "volume %s lacks a replica, because a node is unavailable; " KEEP_SOURCE,
			       j->survey.lacking);
	return request(j, "import.end", ARGS(ARG_BIN("plan", j->plan.data, j->plan.len), ARG_STR("warning", warning)),
		       &result, e);
}

int import_job_run(struct job_attempt *a, struct job_process *p, bool *ret_is_complete, struct err *e)
{
	struct import_job j = {.attempt = a, .api = a->config->ctx, .directory = p->input};
	struct builds_state *state = feature_state(j.api, builds_feature);
	int rc;

	for (j.call = state->calls; atomic_exchange(&j.call->is_taken, true); j.call++)
		CHECK(j.call + 1 < state->calls + JOBS_PER_NODE);
	p->serve = serve_cb;
	p->ctx = &j;
	rc = job_run_worker(p, e);
	p->ctx = NULL;
	if (rc == 0 && j.has_volumes)
		rc = end(&j, e);
	*ret_is_complete = j.has_volumes;
	j.call->is_taken = false;
	unpack_free(&j.opened);
	buf_free(&j.plan);
	return rc;
}
