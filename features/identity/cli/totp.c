/* SPDX-License-Identifier: Apache-2.0
 * kedge user enrol-totp and kedge user reset-totp. */
#include "features/identity/cli/login.h"
#include "features/identity/kinds/user.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define MARGIN         4 /* modules of a QR code's quiet zone */
#define ROW_BYTES_MAX  256
#define ATTEMPTS       3
#define BLACK_ON_WHITE "\033[30;107m"
#define PLAIN          "\033[0m"

static bool is_dark(const json_t *rows, size_t x, size_t y)
{
	const char *row = x >= MARGIN && y >= MARGIN ? json_string_value(json_array_get(rows, y - MARGIN)) : NULL;

	return row && x - MARGIN < strlen(row) && row[x - MARGIN] == '1';
}

/* A character shows two rows. The colours are explicit, because not every app reads an inverted code. */
void totp_print_qr_code(const json_t *rows, FILE *out)
{
	static const char *const blocks[] = {" ", "\u2580", "\u2584", "\u2588"};
	size_t size = json_array_size(rows) + 2 * MARGIN;

	for (size_t y = 0; y < size; y += 2) {
		(void)fputs(BLACK_ON_WHITE, out);
		for (size_t x = 0; x < size; x++)
			(void)fputs(blocks[is_dark(rows, x, y) + 2 * is_dark(rows, x, y + 1)], out);
		(void)fputs(PLAIN "\n", out);
	}
}

static void print_qr_code(const struct msgpack_object *packed)
{
	json_t *rows = json_array();
	char row[ROW_BYTES_MAX];

	for (size_t i = 0; unpack_str(unpack_at(packed, i), row, sizeof row); i++)
		(void)json_array_append_new(rows, json_string(row));
	totp_print_qr_code(rows, stdout);
	json_decref(rows);
}

static void show_secret(const struct args *args, const struct msgpack_object *offer)
{
	char secret[TOTP_SECRET_BYTES_MAX];

	if (args->json) {
		print_json(offer, 0);
	} else {
		if (isatty(STDOUT_FILENO))
			print_qr_code(unpack_key(offer, "qr"));
		(void)printf("Add this key to the authenticator app of %s: %s\n", args->words[0],
			     text_plain((char *)text_of(offer, "secret", secret, sizeof secret)));
	}
	(void)fflush(stdout);
}

static int confirm(const struct args *args, const struct msgpack_object *offer, struct err *e)
{
	char code[PASSWORD_LINE_BYTES] = "";
	struct rpc_answer answer = {0};
	int rc;

	user_prompt("Code from the app: ", false, code);
	if (!code[0])
		return err_set(e, PROTO_E_INVALID, "no code was entered; nothing was changed");
	rc = ask_call(args, ASK_CHANGE, "user.set_totp",
		      ARGS(ARG_STR("name", args->words[0]), ARG_COPY("secret", unpack_key(offer, "secret")),
			   ARG_STR("totp", code)),
		      &answer, e);
	rpc_free(&answer);
	return rc;
}

int command_user_enrol_totp(const struct args *args, struct err *e)
{
	struct rpc_answer user = {0}, offer = {0};
	int rc;

	if (user_is_in_directory(args->words[0]))
		return err_set(
			e, PROTO_E_INVALID,
			"users of Active Directory enrol when they log in: set require-totp in the login policy");
	rc = ask_call(args, ASK_READ, "resource.get",
		      ARGS(ARG_STR("kind", user_kind.name), ARG_STR("name", args->words[0])), &user, e);
	rpc_free(&user);
	if (rc == 0)
		rc = ask_call(args, ASK_READ, "user.new_totp", ARGS(ARG_STR("user", args->words[0])), &offer, e);
	if (rc < 0) {
		rpc_free(&offer);
		return rc;
	}
	show_secret(args, offer.result);
	rc = confirm(args, offer.result, e);
	for (int i = 1; i < ATTEMPTS && rc < 0 && strcmp(e->keys.field, "totp") == 0 && isatty(STDIN_FILENO); i++) {
		print_warning("%s", e->text);
		*e = (struct err){0};
		rc = confirm(args, offer.result, e);
	}
	if (rc == 0 && !args->json)
		(void)printf("user %s: two-factor login is on\n", args->words[0]);
	rpc_free(&offer);
	return rc;
}

int command_user_reset_totp(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	const char *method = user_is_in_directory(args->words[0]) ? "directory-user.reset" : "user.reset_totp";
	int rc = ask_call(args, ASK_CHANGE, method, ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("user %s: two-factor login is off\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}
