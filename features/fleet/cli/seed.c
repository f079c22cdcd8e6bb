/* SPDX-License-Identifier: Apache-2.0
 * kedge seed: init or join without a person. Every machine derives the same single-use join tokens from the file, and
 * the first node registers them. Each step can be repeated after a crash. */
#include "features/fleet/cli/fleet.h"
#include "base/version.h"
#include "cli/client/follow.h"
#include "features/fleet/files/seed.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define RETRY_EVERY (2 * USEC_PER_SEC)
#define PROBE_SEC   2
#define SEED_TIME   (3600 * USEC_PER_SEC)
#define ID_BYTES    40

/* Is @node's address one of this machine, or else does something listen there? */
static bool probe(const struct seed_node *node, bool as_own)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
	struct fleet_address address[FLEET_ADDRESSES_MAX];
	const struct timeval timeout = {.tv_sec = PROBE_SEC};
	struct addrinfo *at;
	int fd, rc = -1;

	if (fleet_addresses_parse(node->listen, address) != 1 ||
	    getaddrinfo(address->host, as_own ? "0" : address->port, &hints, &at) != 0)
		return false;
	fd = socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0) {
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
		rc = as_own ? bind(fd, at->ai_addr, at->ai_addrlen) : connect(fd, at->ai_addr, at->ai_addrlen);
		(void)close(fd);
	}
	freeaddrinfo(at);
	return rc == 0;
}

static const struct seed_node *find_self(const struct args *args, const struct seed_file *s)
{
	const struct seed_node *self = NULL;
	size_t n = 0;

	for (size_t i = 0; i < s->n_nodes; i++)
		if (args->name ? strcmp(args->name, s->nodes[i].name) == 0 : probe(&s->nodes[i], true)) {
			self = &s->nodes[i];
			n++;
		}
	return n == 1 ? self : NULL;
}

static void derive(const struct seed_file *s, const char *node, char ret_id[ID_BYTES],
		   char ret_secret[DIGEST_BYTES_MAX])
{
	struct net_digest *id = net_digest_new(), *secret = net_digest_new();
	char digest[DIGEST_BYTES_MAX];

	net_digest_add(id, s->cluster, strlen(s->cluster) + 1);
	net_digest_add(id, node, strlen(node));
	net_digest_end(id, digest);
	(void)snprintf(ret_id, ID_BYTES, NET_SEED_PREFIX "%.24s", digest);
	net_digest_add(secret, digest, sizeof digest);
	net_digest_add(secret, s->secret, strlen(s->secret));
	net_digest_end(secret, ret_secret);
	(void)net_digest_free(id);
	(void)net_digest_free(secret);
}

static int create_node(const struct args *args, const struct seed_file *s, struct err *e)
{
	char id[ID_BYTES], secret[DIGEST_BYTES_MAX], token[PATH_BYTES_MAX];
	struct args joining = *args;

	if (args->name != s->nodes[0].name) {
		derive(s, args->name, id, secret);
		(void)snprintf(token, sizeof token, TOKEN_PREFIX "%s:%s:%s:%064d", s->nodes[0].listen, id, secret, 0);
		joining.words[0] = token;
		return command_join(&joining, e);
	}
	for (size_t i = 1; i < s->n_nodes; i++)
		if (probe(&s->nodes[i], false))
			return err_set(e, PROTO_E_EXISTS,
				       "%s is already running, so this would form a second cluster: use kedge token "
				       "--replace %s there",
				       s->nodes[i].name, args->name);
	return command_init(args, e);
}

static int invite(const struct args *args, const struct seed_file *s, const char *node,
		  const struct msgpack_object *members, struct err *e)
{
	char id[ID_BYTES], secret[DIGEST_BYTES_MAX], name[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc;

	for (size_t i = 0; i < unpack_count(members); i++)
		if (strcmp(text_of(unpack_at(members, i), "name", name, sizeof name), node) == 0)
			return 0;
	derive(s, node, id, secret);
	rc = ask_call(args, ASK_CHANGE, "token.seed", ARGS(ARG_STR("id", id), ARG_STR("secret", secret)), &answer, e);
	rpc_free(&answer);
	return rc;
}

static int complete(const struct args *args, const struct seed_file *s, const struct fleet_link_spec *link,
		    struct err *e)
{
	bool is_first = args->name == s->nodes[0].name;
	struct rpc_answer status = {0};
	char cluster[NAME_BYTES_MAX];
	int rc = ask_local_status(args, &status, e);

	if (rc == 0 && number_of(status.result, "level") < CLUSTER_LEVEL_LOWEST)
		rc = err_set(e, PROTO_E_NOT_YET, "the node has not reached cluster feature level %d",
			     CLUSTER_LEVEL_LOWEST);
	if (rc == 0 && strcmp(text_of(status.result, "cluster", cluster, sizeof cluster), s->cluster) != 0)
		rc = err_set(e, PROTO_E_EXISTS, "this machine belongs to cluster '%s': remove the seed file", cluster);
	for (size_t i = 1; rc == 0 && is_first && i < s->n_nodes; i++)
		rc = invite(args, s, s->nodes[i].name, unpack_key(status.result, "nodes"), e);
	if (rc == 0 && is_first && strcmp(s->timing, "wan") == 0) {
		rpc_free(&status);
		rc = ask_call(args, ASK_CHANGE, "timing.set", ARGS(ARG_STR("profile", s->timing)), &status, e);
	}
	rpc_free(&status);
	if (rc < 0 || !is_first || !link->site[0])
		return rc;
	rc = fleet_create_link(args, link, e);
	return rc == PROTO_E_EXISTS ? 0 : rc;
}

struct seeding {
	const struct seed_file *file;
	const struct fleet_link_spec *link;
};

static int try_set_up(struct follow *f, struct err *e)
{
	const struct seeding *s = f->ctx;
	int rc = node_files_absent(f->args->dir, NULL) == 0 ? create_node(f->args, s->file, e) : 0;

	(void)fflush(stdout);
	if (rc == 0)
		rc = complete(f->args, s->file, s->link, e);
	if (rc == 0 || rc == PROTO_E_INVALID || rc == PROTO_E_EXISTS || clock_boottime() >= f->end)
		return rc;
	if (strcmp(f->progress, e->text) != 0)
		print_warning("%s; retrying", e->text);
	return PROTO_E_NOT_YET;
}

static int set_up(const struct args *args, const struct seed_file *s, const struct fleet_link_spec *link, struct err *e)
{
	struct follow f = FOLLOW(args, try_set_up, .ctx = &(struct seeding){s, link}, .every = RETRY_EVERY,
				 .end = deadline_or(SEED_TIME));

	return cli_follow(&f, e);
}

static int read_seed(const char *path, struct seed_file *s, struct fleet_link_spec *link, struct err *e)
{
	struct buf text = {0};
	int rc = file_read(path, CONF_BYTES_MAX, &text, e);

	if (rc == 0)
		rc = seed_file_read(path, &text, s, e);
	for (size_t i = 0; rc == 0 && i < s->n_nodes; i++)
		rc = net_address_check(s->nodes[i].listen, e);
	if (rc == 0 && s->fleet.token[0]) {
		memcpy(link->role, s->fleet.role, sizeof link->role);
		link->witness = s->fleet.witness;
		link->delegate_identity = s->fleet.delegate_identity;
		link->delegate_secrets = s->fleet.delegate_secrets;
		rc = fleet_parse_token(s->fleet.token, link, e);
		if (rc == 0 && fleet_delegation_mistake(link))
			rc = err_set(e, PROTO_E_INVALID, "%s: fleet: %s", path, fleet_delegation_mistake(link));
		if (rc == 0 && s->fleet.proxy[0])
			rc = fleet_parse_proxy(s->fleet.proxy, link, e);
	}
	buf_free(&text);
	return rc;
}

int command_seed(const struct args *given, struct err *e)
{
	struct args args = {.json = given->json, .dir = context_dir(given)};
	struct fleet_link_spec link = {0};
	const struct seed_node *self;
	struct seed_file s = {0};

	if (read_seed(given->words[0], &s, &link, e) < 0)
		return PROTO_E_INVALID;
	if (given->dry_run) {
		(void)printf(given->json ? "{\"cluster\": \"%s\"}\n" : "the seed of cluster %s is valid\n", s.cluster);
		return 0;
	}
	self = find_self(given, &s);
	if (!self)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "this machine must match exactly one node of the seed: check its IP address, or --name");
	args.name = self->name;
	args.listen = self->listen;
	args.zone = self->zone[0] ? self->zone : NULL;
	args.cluster = s.cluster;
	return set_up(&args, &s, &link, e);
}
