/* SPDX-License-Identifier: Apache-2.0
 * `kedge site readdress`. The cluster moves the objects. Before that, the nodes must find each other, for which the
 * contacted node gets the new address of each that it cannot reach. */
#include "cli/feature.h"

#include "base/subnet_move.h"
#include "cli/client/follow.h"
#include "cli/objects/apply_outcome.h"

#include <stdio.h>
#include <string.h>

constexpr usec_t CONTACT_MAX = 20 * USEC_PER_SEC;
constexpr usec_t LOOK_EVERY = 300 * USEC_PER_MS;

/* Finds the address that @node would have in the new subnet. False: it has moved already, or is in another subnet. */
static bool find_new_address(const struct subnet_move *move, const struct msgpack_object *node,
			     char ret[ADDRESS_BYTES_MAX])
{
	char old[ADDRESS_BYTES_MAX];
	struct subnet_match m = {0};

	if (!subnet_move_next(move, text_of(node, "address", old, sizeof old), &m) || !m.moved[0])
		return false;
	(void)snprintf(ret, ADDRESS_BYTES_MAX, "%.15s%.6s", m.moved, old + m.at + m.length);
	return true;
}

struct search {
	const struct subnet_move *move;
	bool has_asked;
	struct buf sought; /* the names of nodes, each in NAME_BYTES_MAX */
};

static bool is_sought(const struct search *s, const char *node)
{
	for (size_t at = 0; at < s->sought.len; at += NAME_BYTES_MAX)
		if (strcmp((const char *)s->sought.data + at, node) == 0)
			return true;
	return false;
}

/* The node refuses an address for itself, and for a node to which it is connected. */
static int give_address(const struct args *local, struct search *s, const char name[NAME_BYTES_MAX],
			const char *address, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(local, ASK_READ, "node.address", ARGS(ARG_STR("name", name), ARG_STR("address", address)),
			  &answer, e);

	rpc_free(&answer);
	if (rc == 0)
		buf_append(&s->sought, name, NAME_BYTES_MAX);
	return rc == PROTO_E_CONFLICT ? 0 : rc;
}

static int look_for_nodes(struct follow *f, struct err *e)
{
	const struct msgpack_object *node;
	struct search *s = f->ctx;
	int rc = 0;

	for (size_t i = 0; (node = unpack_at(unpack_key(f->result, "nodes"), i)); i++) {
		char name[NAME_BYTES_MAX] = "", address[ADDRESS_BYTES_MAX];

		(void)text_of(node, "name", name, sizeof name);
		if (!find_new_address(s->move, node, address))
			continue;
		if (!s->has_asked && give_address(f->args, s, name, address, e) < 0)
			return e->code;
		if (is_sought(s, name))
			rc = err_set(e, PROTO_E_NOT_YET, "looking for node %s at %s", name, address);
	}
	s->has_asked = true;
	return rc;
}

/* A node that stays away is found later, because the contacted one keeps its new address. */
static int connect_nodes(const struct args *args, const struct subnet_move *move, struct err *e)
{
	struct search s = {.move = move};
	struct args local = *args;
	int rc;

	local.stale = true;
	rc = cli_follow(&FOLLOW(&local, look_for_nodes, .method = "status", .params = ARGS(ARG_BOOL("brief", true)),
				.ctx = &s, .every = LOOK_EVERY, .end = clock_boottime() + CONTACT_MAX,
				.display = FOLLOW_LINES_ON_TERMINAL),
			e);
	if (rc == PROTO_E_NOT_YET)
		print_warning("still %s; if it has another address, run kedge node address", e->text);
	buf_free(&s.sought);
	return rc == PROTO_E_NOT_YET ? 0 : rc;
}

static int ask_to_move(const struct args *args, enum ask_mode mode, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, mode, "site.readdress",
			  ARGS(ARG_STR("from", args->words[0]), ARG_STR("to", args->words[1])), &answer, e);

	if (rc == 0 && args->json && mode == ASK_CHANGE)
		print_json(answer.result, 0);
	else if (rc == 0 && !args->json)
		print_effects(answer.result);
	rpc_free(&answer);
	return rc;
}

static int readdress(const struct args *args, struct err *e)
{
	struct subnet_move move;
	int rc = 0;

	if (subnet_move_parse(args->words[0], args->words[1], &move, e) < 0)
		return e->code = PROTO_E_INVALID;
	if (!args->dry_run)
		rc = connect_nodes(args, &move, e);
	if (rc == 0 && confirm_is_wanted(args))
		rc = ask_to_move(args, ASK_DRY_RUN, e) < 0 ? e->code : confirm_on_terminal(args, "yes", e);
	if (rc == 0)
		rc = ask_to_move(args, ASK_CHANGE, e);
	if (rc == 0 && !args->json)
		(void)printf("site: moved from %s to %s\n", args->words[0], args->words[1]);
	return rc;
}

static const struct command subnet_commands[] = {
	{"site readdress", "OLD NEW [--yes] [--dry-run]", "move the site to another IPv4 subnet",
	 "  kedge site readdress 192.168.1.0/24 10.20.30.0/24 --dry-run\n"
	 "--dry-run lists everything that has an address in OLD. Change the nodes' own addresses first, and then\n"
	 "run it on one node. It connects the nodes again, and changes all objects together. Each address keeps\n"
	 "its host number. Warnings name what you must change yourself.",
	 "--yes --dry-run", 2 | PREVIEWS, readdress},
	{0},
};

static const struct cli_group groups[] = {{subnet_commands, .before = "vm ls"}, {0}};

const struct cli_feature subnets_cli[] = {{.groups = groups}};
