/* SPDX-License-Identifier: Apache-2.0
 * Approvals and retries. They are stored among the write-only values of a rollout, so that a file, a source or
 * Terraform sees no difference. */
#include "features/fleet/api/fleet.h"

#include "features/fleet/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const struct param params_fleet_approve[] = {
	{"name", PARAM_STRING, .help = "the rollout's name", .required = true},
	{0},
};

const struct param params_fleet_retry[] = {
	{"name", PARAM_STRING, .help = "the rollout's name", .required = true},
	{"site", PARAM_STRING, .help = "the site that applies it again", .required = true},
	{0},
};

struct stored_rollout {
	char name[NAME_BYTES_MAX];
	struct store_resource row;
	struct buf spec, secret, status;
	struct unpack opened_secret, opened_status;
};

static int load(struct api *api, const struct msgpack_object *params, struct stored_rollout *r, struct err *e)
{
	(void)unpack_str(unpack_key(params, "name"), r->name, sizeof r->name);
	if (!store_resource(api->store, FLEET_ROLLOUT_KIND, r->name, &r->row))
		return err_set(e, PROTO_E_NOT_FOUND, "rollout '%s' not found (kedge fleet status)", text_line(r->name));
	(void)store_resource_part(api->store, FLEET_ROLLOUT_KIND, r->name, RESOURCE_SPEC, &r->spec);
	(void)store_resource_part(api->store, FLEET_ROLLOUT_KIND, r->name, RESOURCE_SECRET, &r->secret);
	(void)store_resource_part(api->store, FLEET_ROLLOUT_KIND, r->name, RESOURCE_STATUS, &r->status);
	(void)fleet_open(&r->opened_secret, fleet_view(&r->secret));
	(void)fleet_open(&r->opened_status, fleet_view(&r->status));
	return 0;
}

static void release(struct stored_rollout *r)
{
	unpack_free(&r->opened_secret);
	unpack_free(&r->opened_status);
	buf_free(&r->spec);
	buf_free(&r->secret);
	buf_free(&r->status);
}

/* Begin the write-only values, and leave the map under @key open. */
static void begin_put(const struct stored_rollout *r, const char *key, struct pack *p)
{
	char word[NAME_BYTES_MAX];

	(void)snprintf(word, sizeof word, " %s ", key);
	pack_map(p);
	fleet_copy_except(r->opened_secret.root, word, p);
	pack_key(p, key);
	pack_map(p);
}

static void end_put(const struct stored_rollout *r, struct pack *p, struct change *c)
{
	struct command_resource_put put = {.key = resource_key(FLEET_ROLLOUT_KIND, r->name),
					   .project = PROJECT_DEFAULT,
					   .limit = fleet_rollout_ops.limit,
					   .spec = fleet_view(&r->spec)};

	pack_end(p);
	pack_end(p);
	put.secret = fleet_view(p->out);
	change_add(c, &command_resource_expect_type, &(struct command_resource_expect){put.key, r->row.revision});
	change_add(c, &command_resource_put_type, &put);
	buf_free(p->out);
}

/* The status must be of the present revision, so that nobody approves documents that have just been replaced. */
int method_fleet_approve(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct stored_rollout r = {0};
	struct fleet_rollout_spec *spec = xcalloc(1, sizeof *spec);
	uint64_t revision = 0, ring = 0;
	struct buf secret = {0};
	struct pack p = {.out = &secret};
	int rc = load(api, params, &r, e);

	(void)unpack_u64(unpack_key(r.opened_status.root, "revision"), &revision);
	(void)unpack_u64(unpack_key(r.opened_status.root, "ring"), &ring);
	if (rc == 0 && (revision != r.row.revision || !unpack_key(r.opened_status.root, "awaits_approval")))
		rc = err_set(e, PROTO_E_CONFLICT, "no ring of rollout '%s' awaits approval (kedge fleet status)",
			     r.name);
	if (rc == 0) {
		CHECK(kind_load(api, &fleet_rollout_ops, r.name, spec));
		begin_put(&r, FLEET_APPROVED_KEY, &p);
		pack_kv_u64(&p, "documents", fleet_documents_id(spec->documents));
		pack_kv_u64(&p, "ring", ring);
		end_put(&r, &p, c);
	}
	free(spec);
	release(&r);
	return rc;
}

int method_fleet_retry(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char site[NAME_BYTES_MAX] = "", word[NAME_BYTES_MAX + 2];
	struct stored_rollout r = {0};
	struct buf secret = {0};
	struct pack p = {.out = &secret};
	uint64_t count = 0;
	int rc = load(api, params, &r, e);

	(void)unpack_str(unpack_key(params, "site"), site, sizeof site);
	if (rc == 0 && !store_resource(api->store, FLEET_SITE_KIND, site, &(struct store_resource){0}))
		rc = err_set(e, PROTO_E_NOT_FOUND, "site '%s' not found (kedge fleet status)", text_line(site));
	if (rc == 0) {
		const struct msgpack_object *retries = unpack_key(r.opened_secret.root, FLEET_RETRIES_KEY);

		(void)snprintf(word, sizeof word, " %s ", site);
		(void)unpack_u64(unpack_key(retries, site), &count);
		begin_put(&r, FLEET_RETRIES_KEY, &p);
		fleet_copy_except(retries, word, &p);
		pack_kv_u64(&p, site, count + 1);
		end_put(&r, &p, c);
	}
	release(&r);
	return rc;
}
