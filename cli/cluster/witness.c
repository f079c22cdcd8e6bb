/* SPDX-License-Identifier: Apache-2.0
 * The commands for witnesses and the timing profile. */
#include "cli/client/follow.h"
#include "cli/client/release.h"

#include "net/names.h"

#include <stdio.h>
#include <string.h>

#define RELAY_MAX  (60 * USEC_PER_SEC)
#define DIAL_EVERY (500 * USEC_PER_MS)

/* ---- the timing profile ---- */

static void print_timing(const struct msgpack_object *t)
{
	char profile[16];

	(void)printf("timing profile %s: round trips of up to %llu ms, leases of %.1f s, failover after %.1f s\n",
		     text_of(t, "profile", profile, sizeof profile),
		     (unsigned long long)number_of(t, "round_trip_max_ms"), (double)number_of(t, "lease_ms") / 1000,
		     (double)number_of(t, "takeover_ms") / 1000);
	if (flag_of(t, "changing"))
		(void)printf("Failover becomes faster once the last lease of the profile wan has expired.\n");
}

int command_timing_show(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "timing.show", &answer, e);

	if (rc > 0)
		print_timing(answer.result);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

int command_timing_set(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "timing.set", ARGS(ARG_STR("profile", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_timing(answer.result);
	rpc_free(&answer);
	return rc;
}

/* ---- joining from behind NAT: this command connects the witness to a node, and sees only their TLS ---- */

int witness_check_address(const struct args *args, struct err *e)
{
	if (!args->address)
		return 0;
	if (!args->role || strcmp(args->role, "witness") != 0)
		return err_set(e, PROTO_E_INVALID, "--address requires --role witness");
	if (net_address_is_name(args->address)) /* an old cluster refuses it only after the join */
		return release_check(args, e) < 0 ? e->code : 0;
	if (net_address_check(args->address, NULL) < 0 || net_address_is_all(args->address) ||
	    strlen(args->address) >= ADDRESS_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID,
			       "--address: expected the IP:PORT or NAME:PORT at which the nodes reach the witness, of "
			       "at most %d characters",
			       ADDRESS_BYTES_MAX - 1);
	return 0;
}

/* The ID of the witness at --address, or 0. Negative if the cluster does not respond. */
static int64_t find_witness(const struct args *args)
{
	struct rpc_answer answer = {0};
	char text[ADDRESS_BYTES_MAX];
	struct err ignored = {0};
	int64_t id;

	id = ask_call(args, ASK_READ, "node.list", NULL, &answer, &ignored);
	for (size_t i = 0; id == 0 && i < unpack_count(unpack_key(answer.result, "nodes")); i++) {
		const struct msgpack_object *node = unpack_at(unpack_key(answer.result, "nodes"), i);

		if (witness_answered(node) && strcmp(text_of(node, "address", text, sizeof text), args->address) == 0)
			id = (int64_t)number_of(node, "id");
	}
	rpc_free(&answer);
	return id;
}

/* A token ends with :ID:SECRET:FINGERPRINT. Returns those, and ends @address before them. */
static const char *cut_address(char *address)
{
	char *at = address + strlen(address);

	for (int colons = 0; colons < 3 && at > address;)
		colons += *--at == ':';
	*at = '\0';
	return at + 1;
}

struct invitation {
	const char *node; /* its address */
	int64_t before;   /* the previous witness */
};

static int relay(const char *witness, const char *node, struct err *e)
{
	struct net_ips ips;
	int rc;

	if (!net_address_is_name(witness))
		return net_client_relay(witness, node, RELAY_MAX, e);
	rc = net_resolve(witness, node, &ips, e);
	return rc < 0 ? rc : net_client_relay(ips.v[random_u64() % ips.n], node, RELAY_MAX, e);
}

static int relay_join(struct follow *f, struct err *e)
{
	const struct invitation *i = f->ctx;
	int64_t id = relay(f->args->address, i->node, e) == 0 ? find_witness(f->args) : 0;

	if (id > 0 && id != i->before)
		return 0;
	return e->text[0] ? PROTO_E_NOT_YET : err_set(e, PROTO_E_NOT_YET, "the join was refused");
}

int witness_invite(const struct args *args, const struct msgpack_object *created, uint64_t seconds, struct err *e)
{
	char token[512] = "", expires[40], *node = token + strlen(TOKEN_PREFIX);
	struct follow f = FOLLOW(args, relay_join, .ctx = &(struct invitation){node, find_witness(args)},
				 .every = DIAL_EVERY, .end = deadline_or(seconds * USEC_PER_SEC));
	const char *rest;

	(void)text_of(created, "token", token, sizeof token);
	rest = cut_address(node);
	if (args->json)
		(void)printf("{\"token\": \"" TOKEN_PREFIX_RELAYED "%s:%s\", \"expires\": \"%s\"}\n", args->address,
			     rest, text_of(created, "expires", expires, sizeof expires));
	else
		(void)printf(TOKEN_PREFIX_RELAYED "%s:%s\n", args->address, rest);
	(void)fflush(stdout);
	(void)fprintf(stderr, "Run `kedge join TOKEN` on the witness. Waiting for it at %s ...\n", args->address);
	if (cli_follow(&f, e) < 0)
		return err_set(e, PROTO_E_UNREACHABLE,
			       "no witness joined at %s (%s); check its firewall, and create a new token",
			       args->address, f.progress);
	(void)fprintf(stderr, "The witness has joined.\n");
	return 0;
}

/* ---- `kedge status` on the witness ---- */

bool witness_answered(const struct msgpack_object *status)
{
	char role[16];

	return strcmp(text_of(status, "role", role, sizeof role), "witness") == 0;
}

void witness_print_status(const struct msgpack_object *status)
{
	char name[NAME_BYTES_MAX], id[40], problem[ANSWER_BYTES_MAX];

	(void)printf("witness %s of cluster %s   quorum: %s   connected nodes: %llu   term %llu\n",
		     text_of(status, "node", name, sizeof name), text_of(status, "id", id, sizeof id),
		     flag_of(status, "quorum") ? "yes" : "NO", (unsigned long long)number_of(status, "links"),
		     (unsigned long long)number_of(status, "term"));
	if (text_copy(unpack_at(unpack_key(status, "problems"), 0), problem, sizeof problem)[0])
		(void)printf("%s\n", problem);
	(void)printf("Run `kedge status` on a node to see the cluster.\n");
}
