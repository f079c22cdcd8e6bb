/* SPDX-License-Identifier: Apache-2.0
 * The methods that end a person's access in a whole fleet. They end it at the hub, and store a revocation, which
 * kedge-fleet takes to the sites (features/fleet/hub_revocations.c). */
#include "features/fleet/api/fleet.h"

#include "agent/api/objects/effects.h"
#include "base/codec.h"
#include "base/mask.h"
#include "features/fleet/api/feature.h"
#include "features/identity/api/people.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FINISHED_MAX 100 /* that are kept */

const struct param params_fleet_revoke[] = {
	{"user", PARAM_STRING, .help = "PROVIDER/NAME, PROVIDER/ID, or a local user", .required = true},
	{0},
};

const struct param params_fleet_revocations[] = {
	{"user", PARAM_STRING, .help = "only this revocation, with its sites"},
	{0},
};

struct tally {
	char name[NAME_BYTES_MAX];
	usec_t created;
	uint32_t sites[FLEET_REVOKED_STATES]; /* without the hub */
	bool is_open, has_matched;
};

/* ---- rows ---- */

static struct resource_key key_of(const char *user)
{
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "%016llx", (unsigned long long)fnv64(FNV64_START, user, strlen(user)));
	return resource_key(fleet_revocation_kind, name);
}

/* @ret points into @stored. */
static bool load(struct api *api, const char *name, struct buf *stored, struct fleet_revocation *ret)
{
	stored->len = 0;
	return store_resource_part(api->store, fleet_revocation_kind, name, RESOURCE_SECRET, stored) &&
	       fleet_decode(&fleet_revocation_type, fleet_state_of(fleet_view(stored)), ret);
}

void fleet_put_revocation(const char *name, struct message_bin state, struct change *c)
{
	struct command_resource_put put = {.key = resource_key(fleet_revocation_kind, name),
					   .project = PROJECT_DEFAULT,
					   .limit = FLEET_REVOCATIONS_MAX};
	struct buf secret = {0};
	struct pack p = {.out = &secret};

	pack_map(&p);
	pack_key(&p, FLEET_STATE_KEY);
	pack_bin(&p, state.p, state.n);
	pack_end(&p);
	put.secret = fleet_view(&secret);
	change_add(c, &command_resource_put_type, &put);
	buf_free(&secret);
}

static void add_deletion(const char *name, struct change *c)
{
	change_add(c, &command_resource_delete_type,
		   &(struct command_resource_delete){resource_key(fleet_revocation_kind, name)});
}

static struct tally tally_of(const struct fleet_revocation *r)
{
	struct tally t = {
		.created = r->created, .sites[FLEET_REVOKED_UNMATCHED] = r->unmatched, .is_open = !r->is_started};
	struct fleet_revoked entry;

	for (size_t at = 0; fleet_revoked_next(r, &at, &entry);) {
		t.sites[entry.state] += entry.site[0] != '\0';
		t.is_open |= fleet_revoked_is_open(&entry);
		t.has_matched |= entry.has_matched;
	}
	return t;
}

static int compare_newest_first(const void *a, const void *b)
{
	const struct tally *x = a, *y = b;

	return x->created != y->created ? (x->created < y->created) - (x->created > y->created)
					: strcmp(x->name, y->name);
}

/* Newest first. The caller frees the result. */
static struct tally *load_all(struct api *api, size_t *ret_n)
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(FLEET_REVOCATIONS_MAX, sizeof *names);
	size_t n = store_resource_names(api->store, fleet_revocation_kind, "", names, FLEET_REVOCATIONS_MAX);
	struct tally *all = xcalloc(n + 1, sizeof *all);
	struct fleet_revocation r;
	struct buf stored = {0};

	for (size_t i = 0; i < n; i++) {
		if (load(api, names[i], &stored, &r))
			all[i] = tally_of(&r);
		memcpy(all[i].name, names[i], NAME_BYTES_MAX);
	}
	qsort(all, n, sizeof *all, compare_newest_first);
	buf_free(&stored);
	free(names);
	*ret_n = n;
	return all;
}

/* ---- revoking ---- */

static int read_user(const struct msgpack_object *params, char ret[PRINCIPAL_BYTES_MAX], struct err *e)
{
	char masked[PRINCIPAL_BYTES_MAX];

	if (unpack_str(unpack_key(params, "user"), ret, PRINCIPAL_BYTES_MAX) && ret[0]) {
		text_fit(masked, sizeof masked, ret);
		mask_text(masked, "");
		if (strcmp(masked, ret) == 0)
			return 0;
	}
	return err_set_in(e, PROTO_E_INVALID, "user",
			  "invalid user: specify PROVIDER/NAME or a local user (kedge access ls)");
}

/* An open revocation is never dropped. */
static int make_room(struct api *api, const char *replaced, struct change *c, struct err *e)
{
	size_t n, open = 0, finished = 0;
	struct tally *all = load_all(api, &n);

	for (size_t i = 0; i < n; i++) {
		if (strcmp(all[i].name, replaced) == 0)
			continue;
		if (all[i].is_open)
			open++;
		else if (++finished >= FINISHED_MAX)
			add_deletion(all[i].name, c);
	}
	free(all);
	if (open < FLEET_REVOCATIONS_MAX - FINISHED_MAX)
		return 0;
	return err_set(
		e, PROTO_E_TOO_MANY,
		"%zu revocations are open: repair or remove the sites that they wait for (kedge fleet revocations)",
		open);
}

/* Adds the hub's entry to @list, unless the name matches nothing here. */
static int revoke_at_hub(struct api *api, const struct msgpack_object *params, struct fleet_revocation *r,
			 struct buf *list, struct change *c, struct err *e)
{
	struct fleet_revoked entry = {.state = FLEET_REVOKED_ENDED};
	int rc = method_login_revoke(api, params, c, e);
	struct unpack u;

	if (rc < 0)
		return rc == PROTO_E_NOT_FOUND ? 0 : rc;
	fleet_revoked_add(&entry, r->user, kind_open(&u, &c->result));
	(void)fleet_revoked_subject(r->user, u.root, r->subject, sizeof r->subject);
	message_encode(&fleet_revoked_type, &entry, list);
	unpack_free(&u);
	buf_free(&c->result);
	return 0;
}

/* The first command has ended the sessions from which the hub knew the ID, and sites may still need it. */
static void keep_subject(struct api *api, const char *name, struct fleet_revocation *r)
{
	struct fleet_revocation replaced;
	struct buf stored = {0};

	if (!r->subject[0] && load(api, name, &stored, &replaced) && tally_of(&replaced).is_open)
		memcpy(r->subject, replaced.subject, sizeof r->subject);
	buf_free(&stored);
}

int method_fleet_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct fleet_revocation r = {.id = random_u64() | 1, .created = clock_cluster()};
	struct buf list = {0}, state = {0};
	char site[1][NAME_BYTES_MAX];
	struct resource_key key;
	int rc;

	if (read_user(params, r.user, e) < 0)
		return e->code;
	if (store_resource_names(api->store, FLEET_SITE_KIND, "", site, 1) == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "this cluster has no sites: run the command at the hub, or use kedge login rm --user");
	key = key_of(r.user);
	memcpy(r.by, api->caller->name, sizeof r.by);
	rc = revoke_at_hub(api, params, &r, &list, c, e);
	if (rc == 0)
		rc = make_room(api, key.name, c, e);
	if (rc == 0) {
		keep_subject(api, key.name, &r);
		r.sites = fleet_view(&list);
		message_encode(&fleet_revocation_type, &r, &state);
		fleet_put_revocation(key.name, fleet_view(&state), c);
		effect_add(c->effects, EFFECT_REMOVE, "user", r.user,
			   "loses any sessions, logins and tokens at every site");
	}
	buf_free(&list);
	buf_free(&state);
	return rc;
}

static int find(struct api *api, const struct msgpack_object *params, struct buf *stored, struct fleet_revocation *ret,
		struct err *e)
{
	char user[PRINCIPAL_BYTES_MAX];

	if (read_user(params, user, e) < 0)
		return e->code;
	if (load(api, key_of(user).name, stored, ret))
		return 0;
	return err_set(e, PROTO_E_NOT_FOUND, "revocation of '%s' not found (kedge fleet revocations)", user);
}

int method_fleet_cancel_revocation(struct api *api, const struct msgpack_object *params, struct change *c,
				   struct err *e)
{
	struct fleet_revocation r = {0};
	struct buf stored = {0};
	int rc = find(api, params, &stored, &r, e);

	if (rc == 0) {
		add_deletion(key_of(r.user).name, c);
		effect_add(c->effects, EFFECT_REMOVE, "revocation", r.user, "is sent to no further site");
	}
	buf_free(&stored);
	return rc;
}

/* ---- listing ---- */

struct site_row {
	struct fleet_revoked entry;
	const char *state, *id, *reason;
};

#define S struct site_row
static const struct result_key site_keys[] = {
	{"name", RESULT_STRING | OR_NULL, FROM(entry.site), COLUMN(1, "SITE", COLUMN_OWN), .help = "null for the hub"},
	{"state", RESULT_STRING, FROM(state),
	 .values = "pending|offline|refused|outdated|failed|ended|unmatched|removed", COLUMN(2, "STATE")},
	{"logins", RESULT_INTEGER, FROM(entry.logins), COLUMN(4, "LOGINS")},
	{"sessions", RESULT_INTEGER, FROM(entry.sessions), COLUMN(3, "SESSIONS")},
	{"tokens", RESULT_INTEGER, FROM(entry.tokens), COLUMN(5, "TOKENS")},
	{"id", RESULT_STRING | OR_NULL, FROM(id), .help = "the person's PROVIDER/ID at that site"},
	{"reason", RESULT_STRING | OR_NULL, FROM(reason), COLUMN(6, "NOTE", COLUMN_OWN)},
	{0},
};
#undef S
static const struct result site_result = {"FleetRevocationSite", site_keys};

struct revocation_row {
	const struct fleet_revocation *revocation;
	struct tally tally;
	const char *state;
	bool with_sites;
};

/* The names of the counts are also those of the states, in the order of enum fleet_revoked_state. */
#define S struct tally
static const struct result_key counts_keys[] = {
	{"pending", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_PENDING])},
	{"offline", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_OFFLINE])},
	{"refused", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_REFUSED])},
	{"outdated", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_OUTDATED])},
	{"failed", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_FAILED])},
	{"ended", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_ENDED])},
	{"unmatched", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_UNMATCHED])},
	{"removed", RESULT_INTEGER, FROM(sites[FLEET_REVOKED_REMOVED])},
	{0},
};
#undef S
static const struct result counts_result = {"FleetRevocationCounts", counts_keys};
static_assert(ARRAY_LEN(counts_keys) == FLEET_REVOKED_STATES + 1);

static void put_sites(const void *row, struct result_out *out)
{
	struct site_row site;

	for (size_t at = 0; fleet_revoked_next(((const struct revocation_row *)row)->revocation, &at, &site.entry);) {
		const struct fleet_revoked *entry = &site.entry;
		bool has_error = entry->state == FLEET_REVOKED_FAILED && entry->detail[0];

		site.state = counts_keys[entry->state].name;
		site.id = entry->state == FLEET_REVOKED_ENDED ? entry->detail : nullptr;
		site.reason = has_error ? entry->detail : fleet_revoked_reason(entry->state);
		result_put_row(out, &site);
	}
}

#define S struct revocation_row
static const struct result_key revocation_keys[] = {
	{"user", RESULT_STRING, VIA(revocation, user)},
	{"id", RESULT_STRING | OR_NULL, VIA(revocation, subject), .help = "the person's PROVIDER/ID at the hub"},
	{"by", RESULT_STRING, VIA(revocation, by)},
	{"created", RESULT_TIME, VIA(revocation, created)},
	{"state", RESULT_STRING, FROM(state), .values = "starting|open|complete|unmatched"},
	{"matched", RESULT_BOOLEAN, FROM(tally.has_matched)},
	{"counts", RESULT_OBJECT, FROM(tally), .of = &counts_result, .help = "the sites in each state"},
	{"sites", RESULT_OBJECT | AS_LIST, .put = put_sites, WHEN(with_sites), .of = &site_result,
	 .help = "only with the parameter `user`"},
	{0},
};
#undef S
static const struct result revocation_result = {"FleetRevocation", revocation_keys};

static void put_revocation(const struct fleet_revocation *r, bool with_sites, struct result_out *out)
{
	const struct tally t = tally_of(r);
	const char *state = t.is_open ? "open" : t.has_matched ? "complete" : "unmatched";

	result_put_row(out, &(struct revocation_row){r, t, r->is_started ? state : "starting", with_sites});
}

struct query {
	struct api *api;
	const struct fleet_revocation *only; /* NULL: all */
};

static void put_revocations(const void *row, struct result_out *out)
{
	const struct query *q = row;
	struct fleet_revocation r;
	struct buf stored = {0};
	size_t n = 0;
	struct tally *all = q->only ? nullptr : load_all(q->api, &n);

	if (q->only)
		put_revocation(q->only, true, out);
	for (size_t i = 0; i < n; i++)
		if (load(q->api, all[i].name, &stored, &r))
			put_revocation(&r, false, out);
	buf_free(&stored);
	free(all);
}

static const struct result_key fleet_revocations_keys[] = {
	{"revocations", RESULT_OBJECT | AS_LIST, .put = put_revocations, .of = &revocation_result,
	 .help = "newest first"},
	{0},
};
const struct result fleet_revocations_result = {"FleetRevocationList", fleet_revocations_keys};

int method_fleet_revocations(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	bool is_one = unpack_key(params, "user") != NULL;
	struct fleet_revocation r = {0};
	struct buf stored = {0};
	int rc = is_one ? find(api, params, &stored, &r, e) : 0;

	if (rc == 0)
		result_pack(out, &fleet_revocations_result, &(struct query){api, is_one ? &r : nullptr});
	buf_free(&stored);
	return rc;
}
