/* SPDX-License-Identifier: Apache-2.0
 * The methods vm.encrypt and volume.encrypt. One entry gives each plain volume an encrypted successor and a job that
 * fills it, so whatever lacks space or quota is refused before anything is copied. */
#include "features/encryption/api/convert.h"

#include "agent/api/apply/apply_place.h"
#include "agent/api/apply/apply_volume.h"
#include "agent/api/kinds.h"
#include "agent/api/objects/effects.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "base/derive.h"
#include "base/overwrite.h"
#include "features/encryption/api/encryption.h"
#include "features/encryption/api/feature.h"
#include "store/volumes/successor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct param params_vm_encrypt[] = {
	{"name", PARAM_STRING, "the VM, which must be stopped", .required = true},
	{0},
};

const struct param params_volume_encrypt[] = {
	{"name", PARAM_STRING, "the volume, which must not be in use", .required = true},
	{0},
};

/* One volume, with its VM if it has one; or, without a volume, all those of the VM. */
struct selection {
	char volume[NAME_BYTES_MAX], vm[NAME_BYTES_MAX];
};

/* The successor gets the nodes of the original's replicas, with the primary first. */
static int pack_nodes(struct api *api, const struct store_volume *v, struct pack *p, struct err *e)
{
	uint32_t nodes[REPLICAS_MAX] = {v->primary};
	size_t n = 0;

	for (const struct store_replica *r = v->members; r < v->members + v->n_members; r++)
		if (!r->leaving)
			place_add_beside(nodes, r->node);
	pack_key(p, "nodes");
	pack_array(p);
	for (; n < REPLICAS_MAX && nodes[n]; n++) {
		struct node_peer_status peer;
		struct store_node node = {0};

		node_peer_status(api->node, nodes[n], &peer);
		if (!store_node(api->store, nodes[n], &node) || !peer.lease)
			return err_set(e, PROTO_E_CONFLICT,
				       "volume '%s' has a replica on a node that is down; try again when that is back",
				       v->name);
		pack_str(p, node.name);
	}
	pack_end(p);
	pack_kv_u64(p, "replicas", n);
	return 0;
}

static int add_successor(struct api *api, const struct store_volume *v, const char *name, struct apply_places *places,
			 struct change *c, struct err *e)
{
	struct buf doc = {0};
	struct pack p = {.out = &doc};
	const char *action;
	struct unpack u;
	int rc;

	if (store_volume(api->store, name, &(struct store_volume){0}))
		return err_set(e, PROTO_E_CONFLICT,
			       "volume '%s' is already being encrypted, as volume '%s' (kedge job ls)", v->name, name);
	pack_map(&p);
	pack_kv_str(&p, "name", name);
	pack_kv_u64(&p, "size", v->size);
	pack_kv_bool(&p, "encrypted", true);
	pack_kv_str(&p, "pool", pool_shown(v->pool));
	rc = pack_nodes(api, v, &p, e);
	if (rc == 0) {
		pack_end(&p);
		rc = apply_volume(api, kind_open(&u, &doc), "the encrypted copy", places, c, &action, e);
		unpack_free(&u);
	}
	buf_free(&doc);
	return rc;
}

/* kedge vm rename waits for a job whose summary begins with the VM's name. */
static void add_job(struct api *api, const struct store_volume *v, const char *id, struct change *c)
{
	struct command_job_create job = {.kind = CONVERT_JOB};
	char stamp[SUCCESSOR_STAMP_BYTES];
	struct buf spec = {0};
	struct pack p = {.out = &spec};

	store_volume_stamp(api->store, v, stamp);
	pack_map(&p);
	pack_kv_str(&p, "volume", v->id);
	pack_kv_str(&p, "stamp", stamp);
	pack_end(&p);
	text_fit(job.id, sizeof job.id, id);
	memcpy(job.object, v->name, sizeof job.object);
	(void)snprintf(job.summary, sizeof job.summary, "%.63s%svolume %.63s", v->vm, v->vm[0] ? " " : "", v->name);
	job.spec = (struct message_bin){spec.data, spec.len};
	change_add(c, &command_job_create_type, &job);
	buf_free(&spec);
}

static int add_conversion(struct api *api, const struct store_volume *v, const char *id, struct apply_places *places,
			  struct change *c, struct err *e)
{
	struct command_successor_begin begin = {0};

	if (store_check_replaceable(api->store, v, e) < 0)
		return e->code;
	text_fit(begin.job, sizeof begin.job, id);
	(void)name_derive(begin.name, sizeof begin.name, "%s-encrypting", v->name);
	(void)store_project_of(api->store, "volume", v->name, places->project);
	scope_enter(places->project, c);
	if (add_successor(api, v, begin.name, places, c, e) < 0)
		return e->code;
	add_job(api, v, id, c);
	change_add(c, &command_successor_begin_type, &begin);
	effect_add(c->effects, EFFECT_REPLACE, "volume", v->name,
		   "is replaced by an encrypted copy, and overwritten once that is verified and in sync");
	return 0;
}

static void derive_job_id(const struct msgpack_object *params, size_t i, char ret[NAME_BYTES_MAX])
{
	char base[NAME_BYTES_MAX];

	jobs_derive_id(params, base);
	(void)snprintf(ret, NAME_BYTES_MAX, "%.8s%02x", base, (unsigned)i);
}

/* ---- the result ---- */

struct job_row {
	char id[NAME_BYTES_MAX], volume[NAME_BYTES_MAX];
	const char *overwrite;
};

#define S struct job_row
static const struct result_key job_keys[] = {
	{"id", RESULT_STRING, FROM(id)},
	{"volume", RESULT_STRING, FROM(volume)},
	{"overwrite", RESULT_STRING | OR_ABSENT, FROM(overwrite), .values = "in-place|flash|copy-on-write|unknown",
	 .help = "what overwriting the plain replicas achieves, on the least favorable disk"},
	{0},
};
#undef S
static const struct result job_result = {"EncryptionJob", job_keys};

struct jobs_row {
	struct buf jobs; /* struct job_row each */
	const char *plain_snapshots;
};

static void put_jobs(const void *row, struct result_out *out)
{
	const struct buf *jobs = &((const struct jobs_row *)row)->jobs;

	for (size_t at = 0; at < jobs->len; at += sizeof(struct job_row))
		result_put_row(out, jobs->data + at);
}

#define S struct jobs_row
static const struct result_key jobs_keys[] = {
	{"jobs", RESULT_OBJECT | AS_LIST, .put = put_jobs, .of = &job_result, .help = "one for each plain volume"},
	{"unencrypted_snapshots", RESULT_STRING | OR_NULL, FROM(plain_snapshots),
	 .help = "the VM, if it has such snapshots"},
	{0},
};
#undef S
const struct result encryption_jobs_result = {"EncryptionJobs", jobs_keys};

/* Nodes report only the disk of their default pool. */
static const char *find_reach(struct api *api, const char *volume)
{
	static const char *const names[OVERWRITE_REACHES] = {"unknown", "in-place", "flash", "copy-on-write"};
	enum overwrite_reach worst = OVERWRITE_UNKNOWN;
	struct encryption_report report;
	struct store_volume v;
	struct store_node node;

	if (!store_volume(api->store, volume, &v) || v.pool[0])
		return names[OVERWRITE_UNKNOWN];
	for (const struct store_replica *r = v.members; r < v.members + v.n_members; r++) {
		if (!store_node(api->store, r->node, &node))
			continue;
		encryption_report_load(api->store, &node, &report);
		if (report.readable.reach == OVERWRITE_UNKNOWN)
			return names[OVERWRITE_UNKNOWN];
		worst = report.readable.reach > worst ? report.readable.reach : worst;
	}
	return names[worst];
}

static void list_job(struct api *api, const char *id, const char *volume, struct jobs_row *list)
{
	struct job_row row = {.overwrite = find_reach(api, volume)};

	text_fit(row.id, sizeof row.id, id);
	text_fit(row.volume, sizeof row.volume, volume);
	buf_append(&list->jobs, &row, sizeof row);
}

/* ---- the methods ---- */

/* A repeated request finds its jobs, whatever has become of the volumes. */
static bool list_earlier_jobs(struct api *api, const struct msgpack_object *params, struct jobs_row *list)
{
	char id[NAME_BYTES_MAX];
	struct store_job job;

	for (size_t i = 0;; i++) {
		derive_job_id(params, i, id);
		if (!store_job(api->store, id, &job))
			return i > 0;
		list_job(api, id, job.object, list);
	}
}

static int add_conversions(struct api *api, const struct msgpack_object *params, const struct selection *s,
			   struct change *c, struct jobs_row *list, struct err *e)
{
	struct apply_places *places = xcalloc(1, sizeof *places);
	size_t n, n_jobs = 0;
	const struct store_volume *all = node_volumes(api->node, &n);
	int rc = 0;

	apply_places_begin(api, places);
	for (const struct store_volume *v = all; rc == 0 && v < all + n; v++) {
		char id[NAME_BYTES_MAX];

		if (v->encrypted || (s->volume[0] ? strcmp(v->name, s->volume) : strcmp(v->vm, s->vm)) != 0)
			continue;
		derive_job_id(params, n_jobs++, id);
		list_job(api, id, v->name, list);
		rc = add_conversion(api, v, id, places, c, e);
	}
	place_repeat_if_awaiting(places, c);
	free(places);
	return rc;
}

static int encrypt_selection(struct api *api, const struct msgpack_object *params, const struct selection *s,
			     struct change *c, struct err *e)
{
	struct jobs_row list = {};
	bool has_snapshots;

	if (!store_encryption_is_active(api->store))
		return err_detail(e,
				  err_set(e, PROTO_E_CONFLICT,
					  "encryption at rest is not active; run kedge encryption enable first"),
				  DETAIL_ENCRYPTION_OFF);
	if (!list_earlier_jobs(api, params, &list) && add_conversions(api, params, s, c, &list, e) < 0) {
		buf_free(&list.jobs);
		return e->code;
	}
	has_snapshots = encryption_has_plain_snapshots(api, s->vm);
	if (has_snapshots)
		effect_add(c->effects, EFFECT_WARNING, "vm", s->vm,
			   "keeps snapshots that are not encrypted, and gets no new ones until you delete them all");
	list.plain_snapshots = has_snapshots ? s->vm : NULL;
	result_encode(&encryption_jobs_result, &list, &c->result);
	buf_free(&list.jobs);
	return 0;
}

int method_vm_encrypt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct selection s = {0};

	if (!unpack_str(unpack_key(params, "name"), s.vm, sizeof s.vm) ||
	    !store_resource(api->store, "vm", s.vm, &(struct store_resource){0}))
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", s.vm);
	return encrypt_selection(api, params, &s, c, e);
}

int method_volume_encrypt(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct selection s = {0};
	struct store_volume v;

	if (!unpack_str(unpack_key(params, "name"), s.volume, sizeof s.volume) ||
	    !store_volume(api->store, s.volume, &v))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found (kedge volume ls)", s.volume);
	memcpy(s.vm, v.vm, sizeof s.vm);
	return encrypt_selection(api, params, &s, c, e);
}
