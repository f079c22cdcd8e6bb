/* SPDX-License-Identifier: Apache-2.0
 * kedge cert issue: one file by which a laptop speaks to the cluster. */
#include "cli/cluster/cert_manage.h"

#include "cli/cluster/service.h"
#include "cli/arguments/size.h"
#include "cli/client/release.h"
#include "base/storage/storage.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DAYS_USUAL 365
#define DAYS_MAX   3650

struct issue {
	struct buf ca_key, ca_cert, key, cert, file;
	char cluster[40], address[RPC_ADDRESSES_MAX * ADDRESS_BYTES_MAX];
	unsigned days;
	bool has_quorum;
};

/* The cluster's id, and where its nodes are. */
static int ask_cluster(const struct args *args, struct issue *i, struct err *e)
{
	struct rpc_answer answer = {0};
	const struct msgpack_object *nodes;
	int rc = ask_call(args, ASK_READ, "status", NULL, &answer, e);

	nodes = unpack_key(answer.result, "nodes");
	i->has_quorum = flag_of(answer.result, "quorum");
	if (rc == 0 && number_of(answer.result, "level") < CLUSTER_LEVEL_LOWEST && release_check(args, e) < 0)
		rc = e->code;
	(void)text_of(answer.result, "id", i->cluster, sizeof i->cluster);
	for (size_t n = 0; rc == 0 && n < unpack_count(nodes) && n < RPC_ADDRESSES_MAX; n++) {
		char address[ADDRESS_BYTES_MAX];
		size_t at = strlen(i->address);

		if (witness_answered(unpack_at(nodes, n)))
			continue;
		(void)snprintf(i->address + at, sizeof i->address - at, "%s%s", at ? "," : "",
			       text_of(unpack_at(nodes, n), "address", address, sizeof address));
	}
	rpc_free(&answer);
	return rc;
}

static int read_ca(const struct args *args, struct issue *i, struct err *e)
{
	struct rpc_target target = {0};
	char path[PATH_BYTES_MAX + 16];
	int rc = context_find(args, &target, e);

	if (rc < 0)
		return rc;
	if (!target.dir[0])
		return err_set(e, PROTO_E_INVALID,
			       "cert issue needs the CA key: run it on a node, with --context local");
	(void)snprintf(path, sizeof path, "%s/pki/ca.crt", target.dir);
	rc = file_read(path, CONF_BYTES_MAX, &i->ca_cert, e);
	(void)snprintf(path, sizeof path, "%s/pki/ca.key", target.dir);
	if (rc == 0 && access(path, F_OK) < 0)
		return err_set(e, PROTO_E_INVALID, "this node has no %s: run it on the cluster's first node", path);
	if (rc == 0)
		rc = storage_file_read(target.dir, path, CONF_BYTES_MAX, &i->ca_key, e);
	return rc < 0 ? PROTO_E_INVALID : 0;
}

static int make(const struct args *args, struct issue *i, struct err *e)
{
	const char *role = args->role ? args->role : "viewer";
	struct buf request = {0};
	char who[NET_COMMON_NAME_BYTES_MAX];
	int rc;

	if (args->project)
		(void)snprintf(who, sizeof who, "member:%s:%s:%s", role, args->project, args->words[0]);
	else
		(void)snprintf(who, sizeof who, "%s:%s", role, args->words[0]);
	rc = net_pki_make_request(who, &i->key, &request, e);
	if (rc == 0)
		rc = net_pki_sign(&i->ca_key, &i->ca_cert, &request, who, i->cluster, i->days, &i->cert, e);
	if (rc == 0 && !net_pki_is_issuer(&i->ca_cert, &i->cert))
		rc = err_set(e, PROTO_E_INTERNAL,
			     "this node's pki/ca.key is not the key of its pki/ca.crt; wait until the CA rotation has "
			     "reached it (kedge cert ls)");
	buf_free(&request);
	buf_printf(&i->file,
		   "# %s, role %s%s%s. This file contains a private key: keep it secret.\n"
		   "#   kedge status --context FILE\naddress=%s\n",
		   args->words[0], role, args->project ? " in project " : "", args->project ? args->project : "",
		   i->address);
	buf_append(&i->file, i->cert.data, i->cert.len);
	buf_append(&i->file, i->ca_cert.data, i->ca_cert.len);
	buf_append(&i->file, i->key.data, i->key.len);
	return rc < 0 ? PROTO_E_INTERNAL : 0;
}

static int check(const struct args *args, struct issue *i, struct err *e)
{
	const char *role = args->role ? args->role : "viewer";
	uint64_t seconds = DAYS_USUAL * 86400ull;

	if (strcmp(role, "admin") != 0 && strcmp(role, "operator") != 0 && strcmp(role, "viewer") != 0 &&
	    strcmp(role, "auditor") != 0)
		return err_set(e, PROTO_E_INVALID,
			       "--role: invalid role '%.40s': expected admin, operator, auditor or viewer", role);
	if (args->project && strcmp(role, "auditor") == 0)
		return err_set(e, PROTO_E_INVALID, "the role auditor applies to the whole cluster: omit --project");
	if (!name_is_valid(args->words[0]))
		return err_set(e, PROTO_E_INVALID, "invalid name '%.64s': use letters, digits, '.', '_' and '-'",
			       args->words[0]);
	if (args->expires &&
	    (!duration_parse(args->expires, &seconds) || seconds < 86400 || seconds > DAYS_MAX * 86400ull))
		return err_set(e, PROTO_E_INVALID, "--expires: invalid duration '%.40s': expected 1d to %dd",
			       args->expires, DAYS_MAX);
	i->days = (unsigned)(seconds / 86400);
	return 0;
}

static void print_result(const char *path, unsigned days)
{
	struct buf text = {0};
	struct unpack u;

	call_params(ARGS(ARG_STR("file", path), ARG_U64("days", days)), &text);
	CHECK(unpack_open(&u, text.data, text.len) == 0);
	print_json(u.root, 0);
	unpack_free(&u);
	buf_free(&text);
}

static int put(const struct args *args, const struct issue *i, struct err *e)
{
	char path[PATH_BYTES_MAX];
	const char *quote;

	if (args->output && strcmp(args->output, "-") == 0)
		return fwrite(i->file.data, 1, i->file.len, stdout) == i->file.len
			       ? 0
			       : err_set(e, PROTO_E_INTERNAL, "cannot write the context file to standard output");
	(void)snprintf(path, sizeof path, "%s%s", args->output ? args->output : args->words[0],
		       args->output ? "" : ".kedge");
	if (access(path, F_OK) == 0)
		return err_set(e, PROTO_E_CONFLICT, "%s already exists: specify another file with --output", path);
	if (file_replace(path, i->file.data, i->file.len, 0600, e) < 0)
		return PROTO_E_INVALID;
	quote = service_quote(path);
	if (args->json)
		print_result(path, i->days);
	else
		(void)printf("%s is valid for %u days. Copy it securely to the other computer, then run:\n"
			     "  kedge status --context %s%s%s\n",
			     path, i->days, quote, path, quote);
	return 0;
}

int command_cert_issue(const struct args *args, struct err *e)
{
	struct issue i = {0};
	int rc = check(args, &i, e);

	if (rc == 0)
		rc = read_ca(args, &i, e);
	if (rc == 0)
		rc = ask_cluster(args, &i, e);
	if (rc == 0 && args->project && !i.has_quorum) /* only a listed certificate ends with its project */
		rc = err_set(e, PROTO_E_NO_LEADER,
			     "the cluster has no quorum, which a certificate for a project needs: try again once "
			     "kedge status shows one");
	if (rc == 0)
		rc = make(args, &i, e);
	if (rc == 0)
		rc = put(args, &i, e);
	if (rc == 0)
		cert_record(args, &i.cert, i.has_quorum);
	buf_free(&i.ca_key);
	buf_free(&i.ca_cert);
	buf_free(&i.key);
	buf_free(&i.cert);
	buf_free(&i.file);
	return rc;
}
