/* SPDX-License-Identifier: Apache-2.0
 * kedge login: exchanges a login at an identity provider for a short-lived certificate, and saves it as a context.
 * The node talks to the provider, so this program needs neither an HTTP library nor the provider's settings. */
#include "features/identity/cli/login.h"

#include "cli/client/follow.h"
#include "cli/arguments/input.h"
#include "cli/arguments/size.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SLOW_DOWN_SEC 5 /* RFC 8628, section 3.5 */
#define REVOKE_TIME   (10 * USEC_PER_SEC)
#define CODE_ATTEMPTS 3
#define PEM_BEGIN     "-----BEGIN CERTIFICATE-----"

struct login {
	const struct args *args;
	struct login_server server;
	char name[NAME_BYTES_MAX]; /* of the context */
	struct buf key;
	json_t *cluster; /* its description */
	json_t *request;
	json_t *result;
};

/* False: @value is not UTF-8. */
static bool set_text(json_t *object, const char *key, const char *value)
{
	return json_object_set_new(object, key, json_string(value)) == 0;
}

/* ---- the cluster ---- */

static int use_context(struct login *l, struct err *e)
{
	char saved[NAME_BYTES_MAX], path[PATH_BYTES_MAX];
	const char *context = context_selected(l->args, saved);

	if (!context)
		return err_set(e, PROTO_E_INVALID,
			       "specify the cluster: kedge login ADDRESS --fingerprint SHA256, or --context NAME");
	if (context_store_find(context, path, NULL) == 0)
		text_fit(l->name, sizeof l->name, context);
	return context_find(l->args, &l->server.target, e);
}

static int find_cluster(struct login *l, struct err *e)
{
	const struct args *args = l->args;
	int rc = args->n_words > 0 ? login_server_resolve(&l->server, args->words[0], e) : use_context(l, e);
	const char *ca_file = option_value(args, "--ca") ? option_value(args, "--ca") : l->server.target.ca;
	json_t *empty;

	if (rc < 0)
		return rc;
	if (option_value(args, "--ca") && args->fingerprint)
		return err_set(e, PROTO_E_INVALID, "specify only one of --ca and --fingerprint");
	if (args->fingerprint)
		rc = login_server_fetch_ca(&l->server, args->fingerprint, e);
	else if (ca_file[0])
		rc = input_read_file(ca_file, CONF_BYTES_MAX, &l->server.ca, e) < 0 ? PROTO_E_INVALID : 0;
	else
		rc = err_set(e, PROTO_E_INVALID,
			     "the cluster must be authenticated first: add --fingerprint SHA256, which an "
			     "administrator gets from kedge login ls, or --ca FILE with a node's pki/ca.crt");
	empty = json_object();
	if (rc == 0)
		rc = login_server_call(&l->server, empty, &l->cluster, e);
	json_decref(empty);
	return rc;
}

/* Only an earlier login to the same cluster is replaced without --force. */
static int choose_name(struct login *l, struct err *e)
{
	struct rpc_target old = {0};
	struct net_identity id;
	char path[PATH_BYTES_MAX];
	usec_t expires;

	if (l->args->name || !l->name[0])
		text_fit(l->name, sizeof l->name, l->args->name ? l->args->name : login_text(l->cluster, "cluster"));
	if (!name_is_valid(l->args->name ? l->args->name : l->name) || strcmp(l->name, CONTEXT_LOCAL) == 0)
		return err_set(e, PROTO_E_INVALID,
			       "invalid context name: use --name with letters, digits, '.', '_' and '-'");
	if (l->args->force || context_store_find(l->name, path, NULL) < 0 ||
	    (context_read(path, &old, NULL) == 0 && login_describe(&old, &id, &expires) &&
	     strcmp(id.cluster, login_text(l->cluster, "id")) == 0))
		return 0;
	return err_set(e, PROTO_E_EXISTS, "context '%s' already exists: choose another with --name, or use --force",
		       l->name);
}

static bool is_directory(const json_t *provider)
{
	return strcmp(login_text(provider, "type"), "ldap") == 0;
}

static const json_t *choose_provider(const struct login *l, struct err *e)
{
	const json_t *all = json_object_get(l->cluster, "providers"), *chosen = NULL;
	struct buf names = {0};
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(all); i++) {
		const json_t *provider = json_array_get(all, i);
		const char *name = login_text(provider, "name");

		buf_printf(&names, "%s%s", i > 0 ? ", " : "", name);
		if (option_value(l->args, "--provider") ? strcmp(name, option_value(l->args, "--provider")) == 0
							: !l->args->user || is_directory(provider)) {
			chosen = provider;
			n++;
		}
	}
	buf_append(&names, "", 1);
	if (json_array_size(all) == 0)
		(void)err_set(e, PROTO_E_NOT_FOUND,
			      "the cluster has no identity provider: use a context file from kedge cert issue");
	else if (n != 1)
		(void)err_set(e, PROTO_E_INVALID, "specify --provider with one of: %s", text_plain((char *)names.data));
	buf_free(&names);
	return n == 1 ? chosen : NULL;
}

static int prepare_request(struct login *l, const json_t *provider, struct err *e)
{
	uint64_t seconds = 0;
	struct buf csr = {0};

	if (l->args->expires && (!duration_parse(l->args->expires, &seconds) || seconds == 0 || seconds > INT32_MAX))
		return err_set(e, PROTO_E_INVALID, "--expires: invalid duration '%.40s': use a value such as 30m or 8h",
			       l->args->expires);
	if (net_pki_make_request("login", &l->key, &csr, e) < 0)
		return PROTO_E_INTERNAL;
	l->request = json_pack("{ss ss%}", "provider", login_text(provider, "name"), "request", csr.data, csr.len);
	CHECK(l->request != NULL);
	if (seconds)
		CHECK(json_object_set_new(l->request, "expires_sec", json_integer((json_int_t)seconds)) == 0);
	buf_free(&csr);
	return 0;
}

/* ---- the two ways to log in ---- */

static int offer_totp(struct login *l, struct err *e)
{
	char secret[PASSWORD_LINE_BYTES];
	json_t *offer = NULL;
	int rc = login_server_offer_totp(&l->server, login_text(l->request, "user"), &offer, e);

	if (rc < 0)
		return rc;
	if (isatty(STDERR_FILENO))
		totp_print_qr_code(json_object_get(offer, "qr"), stderr);
	CHECK(set_text(l->request, "secret", login_text(offer, "secret")));
	text_fit(secret, sizeof secret, login_text(offer, "secret"));
	(void)fprintf(stderr, "This cluster requires two-factor login. Add this key to your authenticator app: %s\n",
		      text_plain(secret));
	json_decref(offer);
	return 0;
}

static bool wants(const struct err *e, const char *field)
{
	return e->code == PROTO_E_DENIED && strcmp(e->keys.field, field) == 0;
}

/* @e is the response to the password alone. */
static int log_in_with_code(struct login *l, struct err *e)
{
	bool must_enrol = wants(e, "secret");

	*e = (struct err){0};
	if (must_enrol && offer_totp(l, e) < 0)
		return e->code;
	for (int attempt = 1;; attempt++) {
		char code[PASSWORD_LINE_BYTES] = "";
		int rc;

		user_prompt("Code from the app: ", false, code);
		if (!code[0] || !set_text(l->request, "totp", code))
			return err_set(e, PROTO_E_DENIED,
				       "a two-factor code is required: enter it, or send it as the second line of "
				       "standard input");
		rc = login_server_call(&l->server, l->request, &l->result, e);
		if (rc == 0 || !wants(e, "totp") || attempt == CODE_ATTEMPTS || !isatty(STDIN_FILENO))
			return rc;
		print_warning("%s", e->text);
		*e = (struct err){0};
	}
}

static int log_in_with_password(struct login *l, struct err *e)
{
	char user[PASSWORD_LINE_BYTES], password[PASSWORD_LINE_BYTES];
	bool is_text;
	int rc;

	if (l->args->user)
		text_fit(user, sizeof user, l->args->user);
	else if (isatty(STDIN_FILENO))
		user_prompt("User: ", false, user);
	else
		return err_set(e, PROTO_E_INVALID, "specify --user, and send the password on standard input");
	if (strchr(user, '\\'))
		return err_set(e, PROTO_E_INVALID, "DOMAIN\\NAME is not supported: use NAME or NAME@DNS-DOMAIN");
	user_prompt("Password: ", true, password);
	is_text = set_text(l->request, "user", user) && set_text(l->request, "password", password);
	explicit_bzero(password, sizeof password);
	if (!is_text)
		return err_set(e, PROTO_E_INVALID, "the user name and the password must be UTF-8");
	rc = login_server_call(&l->server, l->request, &l->result, e);
	return rc < 0 && (wants(e, "totp") || wants(e, "secret")) ? log_in_with_code(l, e) : rc;
}

static void show_code(const json_t *flow)
{
	const char *complete = login_text(flow, "verification_uri_complete");
	char url[PATH_BYTES_MAX], code[NAME_BYTES_MAX];

	text_fit(url, sizeof url, complete[0] ? complete : login_text(flow, "verification_uri"));
	text_fit(code, sizeof code, login_text(flow, "user_code"));
	(void)fprintf(stderr, "In a browser on any device, open %s\nand %s the code %s\n", text_plain(url),
		      complete[0] ? "confirm" : "enter", text_plain(code));
}

static usec_t seconds_of(const json_t *flow, const char *key)
{
	json_int_t seconds = json_integer_value(json_object_get(flow, key));

	return (usec_t)(seconds < 1 ? 1 : seconds > 3600 ? 3600 : seconds) * USEC_PER_SEC;
}

/* An outage of the node or the provider does not end the wait. */
static int look_for_approval(struct follow *f, struct err *e)
{
	struct login *l = f->ctx;
	int rc;

	if (deadline_passed())
		return PROTO_E_NOT_YET;
	json_decref(l->result);
	l->result = NULL;
	rc = login_server_call(&l->server, l->request, &l->result, e);
	if (rc == 0 ? !json_object_get(l->result, "pending") : rc != PROTO_E_UNREACHABLE && rc != PROTO_E_TOO_MANY)
		return rc;
	if (rc == PROTO_E_TOO_MANY || json_is_true(json_object_get(l->result, "slow_down")))
		f->every += SLOW_DOWN_SEC * USEC_PER_SEC;
	if (rc != PROTO_E_UNREACHABLE)
		*e = (struct err){0};
	else if (!f->progress[0])
		print_warning("still trying: %s", e->text);
	return PROTO_E_NOT_YET;
}

static int poll_for_approval(struct login *l, const json_t *flow, struct err *e)
{
	struct follow f = FOLLOW(NULL, look_for_approval, .ctx = l, .every = seconds_of(flow, "interval"),
				 .pauses_first = true, .end = clock_boottime() + seconds_of(flow, "expires_in"));
	int rc = cli_follow(&f, e);

	if (rc != PROTO_E_NOT_YET)
		return rc;
	return deadline_passed() ? err_set(e, PROTO_E_TIMED_OUT, "timed out waiting for the login (see --timeout)")
				 : err_set(e, PROTO_E_DENIED, "the code has expired: run kedge login again");
}

static bool follows_logout(const struct login *l)
{
	struct rpc_target old = {0};
	char path[PATH_BYTES_MAX];

	return context_store_find(l->name, path, NULL) == 0 && context_read(path, &old, NULL) == 0 &&
	       login_has_logged_out(&old);
}

static int log_in_with_oidc(struct login *l, struct err *e)
{
	json_t *flow = NULL;
	int rc;

	if (l->args->user)
		return err_set(e, PROTO_E_INVALID, "--user is only for Active Directory; this provider uses a browser");
	if (option_flag(l->args, "--browser")) {
		CHECK(json_object_set_new(l->request, "reauthenticate", json_boolean(follows_logout(l))) == 0);
		return login_with_browser(&l->server, l->request, &l->result, e);
	}
	rc = login_server_call(&l->server, l->request, &flow, e);
	if (rc < 0)
		return rc;
	show_code(flow);
	if (isatty(STDERR_FILENO))
		(void)fprintf(stderr, "If your organization blocks such codes, use kedge login --browser.\n");
	CHECK(set_text(l->request, "device_code", login_text(flow, "device_code")));
	rc = poll_for_approval(l, flow, e);
	json_decref(flow);
	return rc;
}

/* ---- the context ---- */

static bool has_same_ca(const struct login *l, const char *path)
{
	const char *ca = login_text(l->result, "ca");
	struct buf text = {0};
	bool ret = file_read(path, CONF_BYTES_MAX, &text, NULL) == 0 && text.len > 0 &&
		   memmem(text.data, text.len, ca, strlen(ca));

	if (text.data)
		explicit_bzero(text.data, text.len);
	buf_free(&text);
	return ret;
}

/* A CA rotation has already ended the logins under the old CA. */
static void revoke_previous(const struct login *l)
{
	struct rpc_target old = {0};
	char path[PATH_BYTES_MAX];
	struct err e = {0};

	if (context_store_find(l->name, path, NULL) == 0 && has_same_ca(l, path) &&
	    context_read(path, &old, NULL) == 0 && login_revoke(&old, REVOKE_TIME, &e) < 0)
		print_warning("previous login: %s", e.text);
}

static int save(struct login *l, struct err *e)
{
	const json_t *addresses = json_object_get(l->result, "addresses");
	const char *certificate = login_text(l->result, "certificate");
	const struct rpc_target *t = &l->server.target;
	struct buf text = {0};
	int rc;

	if (strncmp(certificate, PEM_BEGIN, strlen(PEM_BEGIN)) != 0)
		return err_set(e, PROTO_E_INTERNAL, "the node did not send a certificate");
	for (size_t i = 0; i < json_array_size(addresses); i++)
		if (json_is_string(json_array_get(addresses, i)))
			login_server_add(&l->server, json_string_value(json_array_get(addresses, i)));
	buf_printf(&text, "# From kedge login. This file contains a private key: keep it secret.\naddress=");
	for (size_t i = 0; i < t->n_addresses; i++)
		buf_printf(&text, "%s%s", i > 0 ? "," : "", t->addresses[i]);
	buf_printf(&text, "\n%s%s", certificate, login_text(l->result, "ca"));
	buf_append(&text, l->key.data, l->key.len);
	revoke_previous(l);
	rc = context_store_save(l->name, &text, e);
	explicit_bzero(text.data, text.len);
	buf_free(&text);
	return rc;
}

static void print_roles(const json_t *result, struct buf *line)
{
	const char *role = login_text(result, "role"), *separator = "", *project;
	json_t *there;

	if (strcmp(role, "member") != 0) {
		buf_printf(line, "%s", role);
		separator = ", ";
	}
	json_object_foreach(json_object_get(result, "projects"), project, there)
	{
		buf_printf(line, "%s%s in %s", separator, json_is_string(there) ? json_string_value(there) : "",
			   project);
		separator = ", ";
	}
}

static void report(struct login *l, bool is_default)
{
	struct buf line = {0};

	if (l->args->json) {
		(void)json_object_del(l->result, "certificate");
		(void)json_object_del(l->result, "ca");
		CHECK(set_text(l->result, "context", l->name));
		(void)json_dumpf(l->result, stdout, JSON_ENSURE_ASCII);
		(void)printf("\n");
		return;
	}
	buf_printf(&line, "Logged in as %s (", login_text(l->result, "user"));
	print_roles(l->result, &line);
	buf_printf(&line, ") until %s.", login_text(l->result, "expires"));
	buf_append(&line, "", 1);
	(void)printf("%s\n", text_plain((char *)line.data));
	(void)printf(is_default ? "The context %s is now the default.\n" : "Use it with --context %s.\n", l->name);
	buf_free(&line);
}

static int log_in(struct login *l, struct err *e)
{
	const json_t *provider = choose_provider(l, e);
	bool is_node = access(NODE_DIR "/kedge.conf", F_OK) == 0; /* its commands keep acting on itself */
	int rc = provider ? prepare_request(l, provider, e) : e->code;

	if (rc == 0)
		rc = is_directory(provider) ? log_in_with_password(l, e) : log_in_with_oidc(l, e);
	if (rc == 0)
		rc = save(l, e);
	if (rc == 0 && !is_node)
		rc = context_store_select(l->name, e);
	if (rc == 0)
		report(l, !is_node);
	return rc;
}

int command_login(const struct args *args, struct err *e)
{
	struct login l = {.args = args};
	int rc = find_cluster(&l, e);

	if (rc == 0)
		rc = choose_name(&l, e);
	if (rc == 0)
		rc = log_in(&l, e);
	if (l.key.data)
		explicit_bzero(l.key.data, l.key.len);
	buf_free(&l.key);
	buf_free(&l.server.ca);
	json_decref(l.cluster);
	json_decref(l.request);
	json_decref(l.result);
	return rc;
}
