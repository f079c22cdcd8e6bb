/* SPDX-License-Identifier: Apache-2.0
 * kedge logout, login ls and login rm, and the errors of a login that has ended. */
#include "features/identity/cli/login.h"
#include "cli/objects/dry_run.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <string.h>

#define KEY_BEGIN   "-----BEGIN EC PRIVATE KEY-----"
#define LOGOUT_TIME (30 * USEC_PER_SEC)

bool login_describe(const struct rpc_target *target, struct net_identity *ret, usec_t *ret_expires)
{
	struct buf text = {0};
	bool is_login = file_read(target->cert, CONF_BYTES_MAX, &text, NULL) == 0 &&
			net_pki_describe(&text, ret, ret_expires) == 0 && net_identity_is_login(ret);

	buf_free(&text);
	return is_login;
}

/* Read the context file @path, and cut off the private key at its end. False: it has none. */
static bool read_without_key(const char *path, struct buf *ret)
{
	uint8_t *key = file_read(path, CONF_BYTES_MAX, ret, NULL) == 0 && ret->len > 0
			       ? memmem(ret->data, ret->len, KEY_BEGIN, strlen(KEY_BEGIN))
			       : NULL;

	if (!key)
		return false;
	explicit_bzero(key, ret->len - (size_t)(key - ret->data));
	ret->len = (size_t)(key - ret->data);
	return true;
}

bool login_has_logged_out(const struct rpc_target *target)
{
	struct net_identity id;
	struct buf text = {0};
	usec_t expires;
	bool ret = login_describe(target, &id, &expires) && !read_without_key(target->key, &text);

	buf_free(&text);
	return ret;
}

int login_explain_failure(const struct rpc_target *target, bool was_refused, struct err *e)
{
	struct net_identity id;
	usec_t expires;
	char time[32];

	if (!login_describe(target, &id, &expires)) {
		if (was_refused)
			(void)err_wrap(e, PROTO_E_UNREACHABLE,
				       "if the certificate has expired or the cluster's CA has changed, get a new one "
				       "(kedge cert issue)");
		return PROTO_E_UNREACHABLE;
	}
	clock_format(expires, time, sizeof time);
	if (login_has_logged_out(target))
		return err_set(e, PROTO_E_DENIED, "you have logged out: log in again (kedge login)");
	if (clock_wall() >= expires)
		return err_set(e, PROTO_E_DENIED, "the login expired at %.19sZ: log in again (kedge login)", time);
	if (was_refused)
		return err_wrap(e, PROTO_E_UNREACHABLE,
				"if the login has expired or the cluster's CA has changed, log in again (kedge login)");
	return PROTO_E_UNREACHABLE;
}

/* The addresses and the CA stay, so that kedge login needs no arguments next time. */
static int remove_key(const char *path, struct err *e)
{
	struct buf text = {0};
	int rc = read_without_key(path, &text) ? file_replace(path, text.data, text.len, 0600, e) : 0;

	buf_free(&text);
	return rc < 0 ? PROTO_E_INVALID : 0;
}

int login_revoke(const struct rpc_target *target, usec_t timeout, struct err *e)
{
	struct buf params = {0}, text = {0};
	struct rpc_answer answer = {0};
	struct net_identity id;
	usec_t expires;
	int rc = 0;

	if (login_describe(target, &id, &expires) && clock_wall() < expires && read_without_key(target->key, &text)) {
		call_params(NULL, &params);
		rc = rpc_call(target, "login.end", &params, deadline_request(timeout), &answer, e);
	}
	rpc_free(&answer);
	buf_free(&params);
	buf_free(&text);
	if (rc == 0 || rc == PROTO_E_NOT_FOUND)
		return 0;
	e->code = rc; /* instead of the errno of a failed connection */
	return err_wrap(e, rc,
			"the login was not revoked, so a copy of its key may work until it expires or an administrator "
			"runs kedge login rm %.*s",
			(int)strcspn(id.name, "."), id.name);
}

static int preview_logout(const struct args *args, const struct rpc_target *target, const char *login, struct err *e)
{
	struct buf text = {0}, effects = {0};

	if (read_without_key(target->key, &text))
		dry_run_add(&effects, "erase", "login", login, "is revoked, and its key is erased");
	buf_free(&text);
	return dry_run_report_effects(args, &effects, e);
}

int command_logout(const struct args *args, struct err *e)
{
	struct rpc_target target = {0};
	struct net_identity id;
	usec_t expires;
	int rc;

	if (!context_is_remote(args) || context_find(args, &target, NULL) < 0 ||
	    !login_describe(&target, &id, &expires))
		return err_set(e, PROTO_E_INVALID,
			       "the selected context is not from kedge login: specify --context (kedge context ls)");
	if (args->previews)
		return preview_logout(args, &target, id.name, e);
	rc = login_revoke(&target, LOGOUT_TIME, e);
	if (remove_key(target.key, e) < 0)
		return PROTO_E_INVALID;
	if (rc < 0)
		return err_wrap(e, rc, "the key was deleted");
	(void)puts(args->json ? "{}" : "Logged out.");
	return 0;
}

static void print_logins(const struct msgpack_object *result)
{
	char text[CELL_BYTES], address[ADDRESS_BYTES_MAX];

	(void)result_view_print(&(struct result_view){.key = "logins", .result = "CliLogin"}, result);
	(void)printf("\nUsers log in with:\n  kedge login %s --fingerprint %s\n",
		     text_copy(unpack_at(unpack_key(result, "addresses"), 0), address, sizeof address),
		     text_of(result, "fingerprint", text, sizeof text));
}

int command_login_ls(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "login.list", &answer, e);

	if (rc == 1)
		print_logins(answer.result);
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}

static void print_revoked(const struct msgpack_object *result)
{
	const struct msgpack_object *person = unpack_at(unpack_key(result, "people"), 0);
	char user[PRINCIPAL_BYTES_MAX];

	(void)printf("CLI logins revoked: %llu\n", (unsigned long long)number_of(result, "revoked"));
	(void)printf("Web sessions ended: %llu\n", (unsigned long long)number_of(result, "sessions"));
	if (!person)
		return;
	if (strchr(text_of(person, "user", user, sizeof user), '/'))
		(void)printf("%s can log in again, unless the account is disabled at the provider.\n", user);
	else
		(void)printf(
			"Tokens revoked: %llu\nAny password and certificates of %s still work (kedge access ls).\n",
			(unsigned long long)number_of(result, "tokens"), user);
}

int command_login_rm(const struct args *args, struct err *e)
{
	char namesake[PRINCIPAL_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc;

	if ((args->n_words > 0) == (args->user != NULL))
		return err_set(e, PROTO_E_INVALID, "specify either an ID or --user (kedge access ls)");
	rc = ask_call(args, ASK_CHANGE, "login.revoke",
		      ARGS(ARG_STR(args->user ? "user" : "id", args->user ? args->user : args->words[0])), &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_revoked(answer.result);
	if (rc == 0 && text_of(answer.result, "namesake", namesake, sizeof namesake)[0])
		print_warning(
			"%s may still be logged in: if that is the same person, repeat the command with that name",
			namesake);
	rpc_free(&answer);
	return rc;
}
