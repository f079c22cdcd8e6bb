/* SPDX-License-Identifier: Apache-2.0
 * kedge cert ls, revoke, pin and rotate-ca. */
#include "cli/cluster/cert_manage.h"

#include "cli/client/follow.h"
#include "cli/arguments/input.h"

#include <stdio.h>
#include <string.h>

#define POLL_EVERY    (100 * USEC_PER_MS)
#define ROTATION_WAIT (120 * USEC_PER_SEC)
#define PEM_BEGIN     "-----BEGIN CERTIFICATE-----"
#define PEM_END       "-----END CERTIFICATE-----"

static int ask_list(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_READ, "cert.list", NULL, ret, e);
}

static bool has(const struct msgpack_object *map, const char *key, const char *value)
{
	char text[NAME_BYTES_MAX];

	return strcmp(text_of(map, key, text, sizeof text), value) == 0;
}

static void add_cell(struct table *t, const struct msgpack_object *map, const char *key, int width, const char *absent)
{
	char text[CELL_BYTES];

	table_cell(t, "%.*s", width, text_of(map, key, text, sizeof text)[0] ? text : absent);
}

static void print_list(const struct msgpack_object *result)
{
	static const char *const titles[] = {"KIND", "NAME", "ROLE", "PROJECT", "ID", "EXPIRES", "STATE"};
	const struct msgpack_object *ca = unpack_key(result, "ca"), *rows = unpack_key(result, "certificates");
	struct table t;

	table_begin(&t, ARRAY_LEN(titles), titles);
	table_cell(&t, "ca");
	table_cell(&t, "-");
	table_cell(&t, "-");
	table_cell(&t, "-");
	add_cell(&t, ca, "id", 16, "-");
	add_cell(&t, ca, "expires", 10, "-");
	table_cell(&t, "%s", has(ca, "rotation", "") || has(ca, "rotation", "complete") ? "valid" : "rotating");
	for (size_t i = 0; i < unpack_count(rows); i++) {
		const struct msgpack_object *row = unpack_at(rows, i);

		add_cell(&t, row, "kind", CELL_BYTES, "-");
		add_cell(&t, row, "name", CELL_BYTES, "-");
		add_cell(&t, row, "role", CELL_BYTES, "-");
		add_cell(&t, row, "project", CELL_BYTES, "-");
		add_cell(&t, row, "id", 16, has(row, "kind", "user") ? "(all unlisted)" : "-");
		add_cell(&t, row, "expires", 10, "-");
		add_cell(&t, row, "state", CELL_BYTES, "-");
	}
	table_print(&t, "");
}

int command_cert_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_list(args, &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_list(answer.result);
	rpc_free(&answer);
	return rc;
}

/* Only the first certificate is sent: a context file also has a private key. */
static int extract_certificate(const struct buf *text, struct buf *ret)
{
	const uint8_t *begin = text->len ? memmem(text->data, text->len, PEM_BEGIN, strlen(PEM_BEGIN)) : NULL;
	const uint8_t *end =
		begin ? memmem(begin, text->len - (size_t)(begin - text->data), PEM_END, strlen(PEM_END)) : NULL;

	if (!end)
		return PROTO_E_INVALID;
	buf_append(ret, begin, (size_t)(end - begin));
	buf_append(ret, PEM_END "\n", sizeof(PEM_END "\n"));
	return 0;
}

/* On failure, the parameters are freed. */
static int read_certificate(const char *path, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = input_read_file(path, CONF_BYTES_MAX, &text, e) < 0 ? PROTO_E_INVALID : 0;

	if (rc == 0 && extract_certificate(&text, ret) < 0)
		rc = err_set(e, PROTO_E_INVALID, "%s contains no PEM certificate", path);
	buf_free(&text);
	return rc;
}

void cert_record(const struct args *args, const struct buf *cert, bool has_quorum)
{
	struct err e = {.text = "the cluster has no quorum"};
	struct rpc_answer answer = {0};
	struct buf pem = {0};
	int rc = PROTO_E_NO_LEADER;

	if (has_quorum) {
		CHECK(extract_certificate(cert, &pem) == 0);
		rc = ask_call(args, ASK_CHANGE, "cert.record", ARGS(ARG_STR("certificate", (char *)pem.data)), &answer,
			      &e);
		buf_free(&pem);
	}
	if (rc < 0)
		print_warning(
			"the certificate is not listed by kedge cert ls, and is refused if its name was revoked: %s",
			e.text);
	rpc_free(&answer);
}

/* The name may be mistyped. It is not an error, because certificates of earlier releases are not listed. */
static void warn_if_unlisted(const struct args *args, const char *name)
{
	const struct msgpack_object *rows;
	struct rpc_answer answer = {0};
	struct err e = {0};
	bool is_unlisted = ask_list(args, &answer, &e) == 0;

	rows = unpack_key(answer.result, "certificates");
	for (size_t i = 0; i < unpack_count(rows); i++) {
		const struct msgpack_object *row = unpack_at(rows, i);

		if (has(row, "name", name) && !has(row, "id", "") &&
		    (has(row, "kind", "user") || has(row, "kind", "admin")))
			is_unlisted = false;
	}
	if (is_unlisted)
		print_warning(
			"no listed user certificate has the name %s, so only unlisted ones are affected: check the "
			"name (kedge cert ls); for a user of an identity provider, use kedge login rm; for a node, "
			"kedge node remove",
			name);
	rpc_free(&answer);
}

int command_cert_revoke(const struct args *args, struct err *e)
{
	char id[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	struct rpc_answer answer = {0};
	struct buf pem = {0};
	int rc;

	if (args->n_words + !!args->name + !!args->file != 1)
		return err_set(e, PROTO_E_INVALID, "cert revoke: specify one of ID, --name NAME and -f FILE");
	if (args->file && read_certificate(args->file, &pem, e) < 0)
		return PROTO_E_INVALID;
	rc = ask_call(args, ASK_CHANGE, "cert.revoke",
		      ARGS(ARG_STR("name", args->name), ARG_IF(args->n_words, ARG_STR("id", args->words[0])),
			   ARG_STR("certificate", (char *)pem.data)),
		      &answer, e);
	buf_free(&pem);
	(void)text_of(answer.result, "name", name, sizeof name);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0 && text_of(answer.result, "id", id, sizeof id)[0])
		(void)printf("revoked certificate %.16s of %s\n", id, name);
	else if (rc == 0)
		(void)printf("revoked all existing certificates of %s\n", name);
	if (rc == 0 && args->name)
		warn_if_unlisted(args, name);
	rpc_free(&answer);
	return rc;
}

int command_cert_pin(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf pem = {0};
	int rc;

	if (!args->file)
		return err_set(e, PROTO_E_INVALID, "cert pin: specify a copy of the member's pki/node.crt with -f");
	if (read_certificate(args->file, &pem, e) < 0)
		return PROTO_E_INVALID;
	rc = ask_call(args, ASK_CHANGE, "cert.pin",
		      ARGS(ARG_STR("name", args->words[0]), ARG_STR("certificate", (char *)pem.data)), &answer, e);
	buf_free(&pem);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s is pinned. Copy pki/trust from a running node to it, then start it.\n",
			     args->words[0]);
	rpc_free(&answer);
	return rc;
}

static void print_rotation(const struct msgpack_object *result)
{
	const struct msgpack_object *rows = unpack_key(result, "certificates");
	char text[NAME_BYTES_MAX];

	(void)printf("The new CA %.16s is in service. Issue new context files with kedge cert issue, and give HTTPS\n"
		     "clients the new pki/ca.crt.\n",
		     text_of(unpack_key(result, "ca"), "id", text, sizeof text));
	for (size_t i = 0; i < unpack_count(rows); i++) {
		const struct msgpack_object *row = unpack_at(rows, i);

		(void)text_of(row, "name", text, sizeof text);
		if (has(row, "state", "unpinned"))
			(void)printf("%s is down, and needs kedge cert pin to return.\n", text);
		else if (has(row, "state", "old-ca") && !has(row, "kind", "admin"))
			(void)printf("%s is down, and gets its certificate when it returns.\n", text);
	}
}

static int look_at_rotation(struct follow *f, struct err *e)
{
	if (ask_list(f->args, f->answer, e) == 0 && !has(unpack_key(f->answer->result, "ca"), "rotation", "replacing"))
		return 0;
	return err_set(e, PROTO_E_NOT_YET, "timed out while waiting; the rotation continues (kedge cert ls)");
}

static int follow_rotation(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct follow f = FOLLOW(args, look_at_rotation, .answer = &answer, .every = POLL_EVERY,
				 .end = wait_end(args, ROTATION_WAIT));
	int rc = cli_follow(&f, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_rotation(answer.result);
	rpc_free(&answer);
	return rc;
}

int command_cert_rotate_ca(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	bool waits = !args->no_wait && !context_is_remote(args); /* the rotation invalidates a context */
	int rc;

	if (!args->yes)
		(void)fprintf(stderr, "All context files and join tokens stop working. VMs keep running.\n");
	if (!confirmed(args, "rotate"))
		return err_set(e, PROTO_E_INVALID,
			       "cert rotate-ca: not confirmed, nothing was changed (use --yes to confirm)");
	rc = ask_call(args, ASK_CHANGE, "cert.rotate_ca",
		      ARGS(ARG_BOOL("confirm", true), ARG_BOOL("force", args->force)), &answer, e);
	if (rc == 0 && waits)
		rc = follow_rotation(args, e);
	else if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("started; kedge cert ls on a node shows the progress\n");
	rpc_free(&answer);
	return rc;
}
