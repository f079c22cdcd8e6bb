/* SPDX-License-Identifier: Apache-2.0
 * kedge user token, kedge user password and kedge user unlock. */
#include "features/identity/cli/login.h"
#include "cli/client/follow.h"
#include "cli/arguments/input.h"
#include "cli/arguments/size.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HTTP_START_TIME (30 * USEC_PER_SEC)
#define HTTP_POLL_EVERY (50 * USEC_PER_MS)

static int look_at_http(struct follow *f, struct err *)
{
	/* Without settings, it is off only until the node has applied the change. */
	bool is_off = !flag_of(f->result, "enabled") && unpack_is_str(unpack_key(f->result, "settings"));

	return is_off || flag_of(f->result, "ready") || unpack_is_str(unpack_key(f->result, "problem"))
		       ? 0
		       : PROTO_E_NOT_YET;
}

/* The first user turns HTTP on, and a script uses its credential immediately. A failure to start is an alert. */
void user_await_http(const struct args *args)
{
	struct follow f = FOLLOW(args, look_at_http, .method = "web.show", .every = HTTP_POLL_EVERY,
				 .end = clock_boottime() + HTTP_START_TIME);

	(void)fflush(stdout);
	(void)cli_follow(&f, &(struct err){0});
}

int command_user_token(const struct args *args, struct err *e)
{
	char token[256], id[NAME_BYTES_MAX], role[16], expires[32];
	struct rpc_answer answer = {0};
	uint64_t seconds = 0;
	int rc;

	if (args->expires && (!duration_parse(args->expires, &seconds) || seconds == 0))
		return err_set(e, PROTO_E_INVALID,
			       "--expires: invalid duration '%.40s': use a value such as 12h or 90d", args->expires);
	rc = ask_call(args, ASK_CHANGE, "user.token",
		      ARGS(ARG_STR("name", args->words[0]), ARG_STR("role", args->role),
			   ARG_IF(seconds, ARG_U64("expires_sec", seconds)),
			   ARG_IF(option_flag(args, "--renew"), ARG_BOOL("renew", true))),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("%s\n", text_of(answer.result, "token", token, sizeof token));
	if (rc == 0 && !args->json && isatty(STDERR_FILENO))
		(void)fprintf(
			stderr,
			"Role %s, valid until %s%s. It is not shown again.\nTo revoke it: kedge user-token rm %s\n",
			text_of(answer.result, "role", role, sizeof role),
			text_of(answer.result, "expires", expires, sizeof expires),
			option_flag(args, "--renew") ? ", and renewed by its use" : "",
			text_of(answer.result, "id", id, sizeof id));
	rpc_free(&answer);
	if (rc == 0)
		user_await_http(args);
	return rc;
}

int command_user_password(const struct args *args, struct err *e)
{
	char password[PASSWORD_LINE_BYTES], role[16];
	struct rpc_answer answer = {0};
	int rc;

	if (prompt_new_password(password, e) < 0)
		return e->code;
	rc = ask_call(args, ASK_CHANGE, "user.password",
		      ARGS(ARG_STR("name", args->words[0]), ARG_STR("role", args->role), ARG_STR("password", password)),
		      &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("user %s (%s): password set\n", args->words[0],
			     text_of(answer.result, "role", role, sizeof role));
	rpc_free(&answer);
	if (rc == 0)
		user_await_http(args);
	return rc;
}

bool user_is_in_directory(const char *name)
{
	return strchr(name, '/') || strncmp(name, "S-1-5-21-", strlen("S-1-5-21-")) == 0;
}

int command_user_unlock(const struct args *args, struct err *e)
{
	const char *method = user_is_in_directory(args->words[0]) ? "directory-user.unlock" : "user.unlock";
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("user %s: unlocked\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}
