/* SPDX-License-Identifier: Apache-2.0
 * The node as a service: whether it is one, and until it has begun. */
#include "cli/cluster/service.h"

#include "cli/client/follow.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LOOK_EVERY (100 * USEC_PER_MS)
#define PATIENCE   (60 * USEC_PER_SEC) /* a slow disk, and the cluster's other nodes */
#define SETTLING   (5 * USEC_PER_SEC)  /* a node that has just begun becomes a voter, and tries its hypervisor */
#define PLAIN      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+@" /* to a shell */
#define WITNESSES  NODE_DIR "-witness/"

bool service_has(const char *dir)
{
	return strcmp(dir, NODE_DIR) == 0 && access("/run/systemd/system", F_OK) == 0 &&
	       access("/lib/systemd/system/kedged.path", F_OK) == 0;
}

bool service_witness_unit(const char *dir, char ret[SERVICE_UNIT_BYTES])
{
	if (strncmp(dir, WITNESSES, strlen(WITNESSES)) != 0 || !name_is_valid(dir + strlen(WITNESSES)))
		return false;
	(void)snprintf(ret, SERVICE_UNIT_BYTES, "kedge-witness@%s", dir + strlen(WITNESSES));
	return access("/run/systemd/system", F_OK) == 0 &&
	       access("/lib/systemd/system/kedge-witness@.service", F_OK) == 0;
}

const char *service_quote(const char *path)
{
	if (path[strspn(path, PLAIN)] == '\0')
		return "";
	return strchr(path, '\'') ? "\"" : "'";
}

const char *service_how(const char *dir, char ret[PATH_BYTES_MAX + 32])
{
	const char *quote = service_quote(dir);
	char unit[SERVICE_UNIT_BYTES];

	if (service_witness_unit(dir, unit)) {
		(void)snprintf(ret, PATH_BYTES_MAX + 32, "systemctl enable --now %s", unit);
		return ret;
	}
	(void)snprintf(ret, PATH_BYTES_MAX + 32,
		       service_has(dir) ? "systemctl start kedged" : "kedged --config %s%s/kedge.conf%s", quote, dir,
		       quote);
	return ret;
}

static bool is_up(const struct msgpack_object *status, const char *name)
{
	const struct msgpack_object *nodes = unpack_key(status, "nodes");
	char text[NAME_BYTES_MAX];

	if (witness_answered(status))
		return flag_of(status, "quorum");
	if (number_of(status, "level") < CLUSTER_LEVEL_LOWEST)
		return false;
	for (size_t i = 0; flag_of(status, "quorum") && i < unpack_count(nodes); i++) {
		const struct msgpack_object *node = unpack_at(nodes, i);

		if (strcmp(text_of(node, "name", text, sizeof text), name) == 0)
			return strcmp(text_of(node, "state", text, sizeof text), "up") == 0;
	}
	return false;
}

static int look(struct follow *f, struct err *e)
{
	const struct args *args = f->args;
	usec_t *up = f->ctx;

	if (ask_call(args, ASK_READ, "status", NULL, f->answer, e) == 0 && is_up(f->answer->result, args->name)) {
		*up = *up ? *up : clock_boottime();
		if (unpack_count(unpack_key(f->answer->result, "problems")) == 0 ||
		    clock_boottime() >= *up + SETTLING || deadline_passed())
			return 0;
	}
	rpc_free(f->answer);
	return err_set(
		e, PROTO_E_NOT_YET,
		"%s is configured, but kedged is not ready yet: see systemctl status kedged and journalctl -u kedged",
		args->name);
}

int service_wait(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct follow f = FOLLOW(args, look, .ctx = &(usec_t){0}, .answer = ret, .every = LOOK_EVERY,
				 .end = deadline_or(PATIENCE));

	return cli_follow(&f, e);
}
