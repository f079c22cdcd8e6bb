/* SPDX-License-Identifier: Apache-2.0
 * The table `specs`: what an administrator says of a VM or a volume and nothing here decides by, and networks. Its
 * bytes are stored as they came, so a field that only a newer release knows needs no new level. */
#include "store/internal.h"
#include "store/volumes/volume_tuning.h"

#include <string.h>

/* ---- networks ---- */

/* The VMs whose packed map has these bytes. */
static size_t find_vms(struct store *s, const struct buf *part, char (*ret)[NAME_BYTES_MAX], size_t max)
{
	const struct message_bin bytes = {part->data, part->len};
	sqlite3_stmt *st =
		sql_query(&s->q,
			  s->level >= FEATURE_RESOURCES
				  ? "SELECT name FROM resources WHERE kind='vm' AND instr(spec, ?) ORDER BY name"
				  : "SELECT name FROM specs WHERE tenant='default' AND kind='vm' AND instr(spec, ?) "
				    "ORDER BY name",
			  "b", &bytes);
	size_t n = 0;

	while (sql_row(&s->q, st))
		if (n < max)
			sql_str(st, 0, ret[n++], NAME_BYTES_MAX);
	return n;
}

/* Nothing else in the map can look like a name of a network: no text has these bytes. */
size_t store_network_vms(struct store *s, const char *network, char (*ret)[NAME_BYTES_MAX], size_t max)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	size_t n;

	if (s->level >= FEATURE_RESOURCES)
		return store_resource_vms(s, "network", network, ret, max);
	pack_str(&p, "network");
	pack_str(&p, network);
	n = find_vms(s, &packed, ret, max);
	buf_free(&packed);
	return n;
}

size_t store_vms_saying(struct store *s, const char *field, char (*ret)[NAME_BYTES_MAX], size_t max)
{
	struct buf packed = {0};
	struct pack p = {.out = &packed};
	size_t n;

	pack_str(&p, field);
	n = find_vms(s, &packed, ret, max);
	buf_free(&packed);
	return n;
}

size_t store_networks(struct store *s, char (*ret)[NAME_BYTES_MAX], size_t max)
{
	size_t n = store_resource_names(s, "network", "", ret, max);

	/* The document of lan defines no network. */
	for (size_t i = 0; i < n; i++)
		if (strcmp(ret[i], "lan") == 0)
			return i + store_resource_names(s, "network", "lan", ret + i, max - i);
	return n;
}

/* From FEATURE_RESOURCES on, networks are written by COMMAND_RESOURCE_PUT, which carries its own limit. */
static bool may_change_network(struct store *s, const struct command_spec *c, struct store_result *r)
{
	char names[NETWORKS_MAX_5][NAME_BYTES_MAX], vm[1][NAME_BYTES_MAX];
	bool is_there = store_spec(s, "network", c->name, NULL);

	if (c->spec.n == 0 && !is_there)
		store_refuse(r, PROTO_E_NOT_FOUND, "network '%s' not found", c->name);
	else if (c->spec.n == 0 && store_network_vms(s, c->name, vm, 1))
		store_refuse(r, PROTO_E_CONFLICT, "network '%s' is in use by VM '%s'", c->name, vm[0]);
	else if (!is_there && store_networks(s, names, NETWORKS_MAX_5) == NETWORKS_MAX_5)
		store_refuse(r, PROTO_E_TOO_MANY, "the limit of %d networks per cluster, excluding lan, is reached",
			     NETWORKS_MAX_5);
	else
		return true;
	return false;
}

/* ---- all kinds ---- */

static bool is_there(struct store *s, const struct command_spec *c)
{
	struct store_volume volume;

	if (strcmp(c->kind, "vm") == 0)
		return store_has_vm(s, c->name, false);
	return strcmp(c->kind, "volume") == 0 && store_volume(s, c->name, &volume);
}

static void write_spec(struct store *s, const struct command_spec *c)
{
	if (s->level >= FEATURE_RESOURCES) {
		store_resource_set_spec(s, c);
		return;
	}
	store_spec_delete(s, c->kind, c->name);
	if (c->spec.n > 0)
		sql_write(&s->q, "INSERT INTO specs(tenant, kind, name, spec) VALUES('default',?,?,?)", "ssb", c->kind,
			  c->name, &c->spec);
}

static uint64_t other_large_bytes(struct store *s, const struct command_spec *c)
{
	sqlite3_stmt *st =
		sql_query(&s->q, "SELECT sum(length(spec)) FROM resources WHERE kind=? AND name<>? AND length(spec)>?",
			  "ssu", c->kind, c->name, (uint64_t)SPEC_BYTES_MAX_5);
	uint64_t bytes = 0;

	while (sql_row(&s->q, st))
		bytes = sql_u64(st, 0);
	return bytes;
}

/* The total keeps the state within SNAPSHOT_BYTES_MAX. */
static bool has_room(struct store *s, const struct command_spec *c, struct store_result *r)
{
	unsigned limit = s->level >= FEATURE_AUTOMATION      ? SPEC_BYTES_MAX
			 : s->level >= FEATURE_HIGHER_LIMITS ? SPEC_BYTES_MAX_10
							     : SPEC_BYTES_MAX_5;

	if (c->spec.n > limit)
		store_refuse(r, PROTO_E_TOO_MANY, "%s '%s': the definition exceeds %u KiB", c->kind, c->name,
			     limit >> 10);
	else if (c->spec.n > SPEC_BYTES_MAX_5 && c->spec.n + other_large_bytes(s, c) > SPEC_BYTES_TOTAL)
		store_refuse(
			r, PROTO_E_TOO_MANY,
			"%s '%s': definitions larger than %u KiB may total at most %u MiB: shorten this or another one",
			c->kind, c->name, SPEC_BYTES_MAX_5 >> 10, SPEC_BYTES_TOTAL >> 20);
	return r->code == 0;
}

/* The new version makes the nodes tell their engines. */
static void write_volume_spec(struct store *s, const struct command_spec *c)
{
	uint64_t before = store_volume_tuning(s, c->name).active_size;
	struct store_volume v;

	write_spec(s, c);
	if (s->level >= FEATURE_ACTIVE_SIZE && store_volume_tuning(s, c->name).active_size != before &&
	    store_volume(s, c->name, &v))
		store_volume_put(s, &v);
}

void store_apply_spec(struct store *s, const struct command_spec *c, struct store_result *r)
{
	bool is_network = strcmp(c->kind, "network") == 0, is_new;

	if (is_network && !may_change_network(s, c, r))
		return;
	if (!is_network && !is_there(s, c)) {
		store_refuse(r, PROTO_E_NOT_FOUND, "%s '%s' not found", c->kind, c->name);
		return;
	}
	if (!has_room(s, c, r))
		return;
	is_new = is_network && !store_spec(s, c->kind, c->name, NULL);
	if (strcmp(c->kind, "volume") == 0) { /* a VM's definition says it itself */
		write_volume_spec(s, c);
		store_event_add(s, "volume", c->name, "definition changed by %s", s->actor);
	} else {
		write_spec(s, c);
	}
	if (is_network)
		store_event_add(s, "network", c->name, "%s by %s",
				c->spec.n == 0 ? "deleted"
				: is_new       ? "defined"
					       : "definition changed",
				s->actor);
}

void store_spec_delete(struct store *s, const char *kind, const char *name)
{
	if (strcmp(kind, "vm") == 0 && store_is_isolated(s, name)) /* of a drill or an unsuccessful restore */
		store_resource_remove(s, ISOLATION_KIND, name);
	store_resource_remove(s, kind, name);
	sql_write(&s->q, "DELETE FROM specs WHERE tenant='default' AND kind=? AND name=?", "ss", kind, name);
}

static bool read_spec(struct store *s, const char *kind, const char *name, struct buf *ret)
{
	sqlite3_stmt *st = sql_query(&s->q, "SELECT spec FROM specs WHERE tenant='default' AND kind=? AND name=?", "ss",
				     kind, name);
	bool found = false;

	while (sql_row(&s->q, st)) {
		if (ret)
			sql_bin(st, 0, ret);
		found = true;
	}
	return found;
}

bool store_spec(struct store *s, const char *kind, const char *name, struct buf *ret)
{
	if (s->level >= FEATURE_RESOURCES)
		return store_resource_part(s, kind, name, RESOURCE_SPEC, ret);
	return read_spec(s, kind, name, ret);
}
