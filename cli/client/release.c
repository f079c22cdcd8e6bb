/* SPDX-License-Identifier: Apache-2.0
 * Refuses a cluster that is older than RELEASE_LOWEST. */
#include "cli/client/release.h"

static int ask_level(const struct args *args, struct err *e)
{
	struct rpc_answer status = {0};
	int rc = ask_call(args, ASK_READ, "status", ARGS(ARG_BOOL("level_only", true)), &status, e);

	if (rc == 0)
		rc = (int)(number_of(status.result, "level") & INT32_MAX);
	rpc_free(&status);
	return rc;
}

/* Returns the level, or a PROTO_E_*. A current node that is still raising its level delays every other request until it
 * has done so, which distinguishes it from an old one. */
static int find_level(const struct args *given, struct err *e)
{
	static _Atomic int known;
	struct rpc_answer nodes = {0};
	struct args args = *given;
	int level = known;

	args.project = nullptr;
	if (level == 0)
		level = ask_level(&args, e);
	if (level >= 0 && level < CLUSTER_LEVEL_LOWEST) {
		int rc = ask_call(&args, ASK_READ, "node.list", nullptr, &nodes, e);

		rpc_free(&nodes);
		level = call_is_transient(rc) ? rc : ask_level(&args, e);
	}
	if (level >= CLUSTER_LEVEL_LOWEST)
		known = level;
	return level;
}

int release_refuse(struct err *e)
{
	return err_set(e, PROTO_E_CONFLICT,
		       "the cluster is too old for this kedge command: install release " RELEASE_LOWEST
		       " on all its nodes, and wait until the rollback window has ended (kedge status)");
}

int release_check(const struct args *args, struct err *e)
{
	int level = find_level(args, e);

	return level >= 0 && level < CLUSTER_LEVEL_LOWEST ? release_refuse(e) : level;
}

int release_require(const struct args *args, int level, const char *action, struct err *e)
{
	int known = release_check(args, e);

	if (known < 0 || known >= level)
		return known < 0 ? known : 0;
	return err_set(e, PROTO_E_CONFLICT,
		       "%s requires cluster feature level %d: upgrade all nodes, and wait until the rollback window "
		       "has ended (kedge status). Until then, use the kedge command of release " RELEASE_LOWEST,
		       action, level);
}

int release_explain(const struct args *args, int rc, struct err *e)
{
	static thread_local bool is_asking; /* the requests for the level may be refused too */
	int level;

	if (is_asking || (rc != PROTO_E_UNKNOWN_METHOD && rc != PROTO_E_INVALID))
		return rc;
	is_asking = true;
	level = find_level(args, &(struct err){0});
	is_asking = false;
	return level >= 0 && level < CLUSTER_LEVEL_LOWEST ? release_refuse(e) : rc;
}
