/* SPDX-License-Identifier: Apache-2.0
 * kedge grant: creates a role-grant resource. For a local user's console, the server also creates the login. */
#include "cli/arguments/size.h"
#include "features/identity/cli/login.h"
#include "features/identity/kinds/role_grant.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define SECONDS_MAX (3650ULL * 86400)
#define STEM_BYTES  40

struct terms {
	const char *subject; /* without the provider */
	const char *role, *vm, *reason;
	uint64_t seconds;
	char provider[NAME_BYTES_MAX], name[NAME_BYTES_MAX], expires[32];
};

/* "anna-3f9a01c2" for anna@example.com. */
static void choose_name(struct terms *t)
{
	int n = 0;

	while (n < STEM_BYTES && (isalnum((unsigned char)t->subject[n]) || (n > 0 && t->subject[n] == '-')))
		n++;
	(void)snprintf(t->name, sizeof t->name, "%.*s%s%08x", n, t->subject, n ? "-" : "", (unsigned)random_u64());
}

static int read_role(const struct args *args, struct terms *t, struct err *e)
{
	t->vm = option_value(args, "--vm");
	t->role = t->vm && !args->role ? ROLE_CONSOLE : args->role;
	t->reason = option_value(args, "--reason");
	if (t->role && (strcmp(t->role, ROLE_CONSOLE) == 0) != (t->vm != nullptr))
		return err_set(e, PROTO_E_INVALID, "the role console requires --vm, and no other role is for one VM");
	if (!t->role || !args->expires || !(t->reason || t->vm))
		return err_set(e, PROTO_E_INVALID,
			       "a grant requires a role, a duration and a reason, such as "
			       "--role operator --expires 2h --reason 'ticket 4711'");
	return 0;
}

static int read_terms(const struct args *args, struct terms *t, struct err *e)
{
	const char *word = args->words[0], *slash = strchr(word, '/');
	char time[32];

	if (read_role(args, t, e) < 0)
		return e->code;
	if (!duration_parse(args->expires, &t->seconds) || t->seconds == 0 || t->seconds > SECONDS_MAX)
		return err_set(e, PROTO_E_INVALID, "--expires: invalid duration '%.40s': use a value such as 30m or 2d",
			       args->expires);
	if (slash ? slash == word || slash - word >= NAME_BYTES_MAX || !slash[1] : option_flag(args, "--group"))
		return err_set(e, PROTO_E_INVALID, "invalid name '%.80s': expected %s", word,
			       option_flag(args, "--group") ? "PROVIDER/GROUP" : "USER or PROVIDER/USER");
	t->subject = slash ? slash + 1 : word;
	(void)snprintf(t->provider, sizeof t->provider, "%.*s", slash ? (int)(slash - word) : 0, word);
	clock_format(clock_wall() + (t->seconds + 1) * USEC_PER_SEC, time, sizeof time);
	(void)snprintf(t->expires, sizeof t->expires, "%.19sZ", time);
	choose_name(t);
	return 0;
}

static void pack_document(const struct args *args, const struct terms *t, struct pack *p)
{
	pack_map(p);
	pack_kv_str(p, "kind", "role-grant");
	pack_kv_str(p, "name", t->name);
	if (t->provider[0])
		pack_kv_str(p, "provider", t->provider);
	pack_kv_str(p,
		    !t->provider[0]                ? "user"
		    : option_flag(args, "--group") ? "provider-group"
						   : "provider-user",
		    t->subject);
	pack_kv_str(p, "role", t->role);
	if (t->vm)
		pack_kv_str(p, "vm", t->vm);
	else if (args->project)
		pack_kv_str(p, "in-project", args->project);
	pack_kv_str(p, "expires", t->expires);
	pack_kv_str(p, "reason", t->reason ? t->reason : ROLE_CONSOLE);
	pack_end(p);
}

static void print_grant(const struct args *args, const struct terms *t)
{
	struct buf packed = {0};
	struct unpack u;

	if (!args->json) {
		const char *place = t->vm ? t->vm : args->project;

		(void)printf("%s %s: role %s %s%s until %s\nTo end it earlier: kedge role-grant rm %s\n",
			     option_flag(args, "--group") ? "group" : "user", args->words[0], t->role,
			     t->vm   ? "for VM "
			     : place ? "in project "
				     : "in the whole cluster",
			     place ? place : "", t->expires, t->name);
		return;
	}
	pack_document(args, t, &(struct pack){.out = &packed});
	CHECK(unpack_open(&u, packed.data, packed.len) == 0);
	print_json(u.root, 0);
	unpack_free(&u);
	buf_free(&packed);
}

/* The grant exists already, so a failure to read the provider is ignored. */
static void warn_of_changeable_names(const struct args *args, const char *provider)
{
	struct rpc_answer answer = {0};
	struct err ignored = {0};
	char claim[32];

	if (ask_call(args, ASK_READ, "resource.get",
		     ARGS(ARG_STR("kind", "identity-provider"), ARG_STR("name", provider)), &answer, &ignored) == 0) {
		const struct msgpack_object *oidc = unpack_key(unpack_key(answer.result, "spec"), "oidc");

		if (unpack_is_str(unpack_key(oidc, "issuer"))) {
			(void)text_of(oidc, "user-claim", claim, sizeof claim);
			if (!claim[0] || strcmp(claim, "preferred_username") == 0)
				(void)fprintf(stderr,
					      "kedge: warning: %s names users by preferred_username; if they can "
					      "change it, anyone can take this grant. Grant the role to a group, or "
					      "set oidc.user-claim to sub.\n",
					      provider);
		}
	}
	rpc_free(&answer);
}

static int grant_console(const struct args *args, struct terms *t, struct err *e)
{
	char password[PASSWORD_LINE_BYTES], address[ADDRESS_BYTES_MAX];
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "user.grant",
			  ARGS(ARG_STR("name", t->subject), ARG_STR("vm", t->vm), ARG_U64("expires_sec", t->seconds),
			       ARG_IF(t->reason, ARG_STR("reason", t->reason))),
			  &answer, e);

	if (rc == 0 && args->json) {
		print_json(answer.result, 0);
	} else if (rc == 0) {
		(void)text_of(answer.result, "id", t->name, sizeof t->name);
		(void)text_of(answer.result, "expires", t->expires, sizeof t->expires);
		print_grant(args, t);
		(void)printf("\nAddress:  https://%s/\nUser:     %s\nPassword: %s\n",
			     text_copy(unpack_at(unpack_key(answer.result, "addresses"), 0), address, sizeof address),
			     t->subject,
			     text_of(answer.result, "password", password, sizeof password)[0]
				     ? password
				     : "unchanged, because the user exists (kedge user password)");
	}
	rpc_free(&answer);
	if (rc == 0)
		user_await_http(args);
	return rc;
}

int command_grant(const struct args *args, struct err *e)
{
	struct args cluster_wide = *args;
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct terms terms = {.subject = ""};
	struct pack p;
	int rc = read_terms(args, &terms, e);

	if (rc < 0)
		return rc;
	cluster_wide.project = NULL; /* no project owns a grant */
	if (terms.vm && !terms.provider[0])
		return grant_console(&cluster_wide, &terms, e);
	ask_begin(&p, &params);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_document(args, &terms, &p);
	pack_end(&p);
	rc = ask_change(&cluster_wide, "resource.apply", &p, &answer, e);
	if (rc == 0)
		print_grant(args, &terms);
	if (rc == 0 && terms.provider[0] && !option_flag(args, "--group"))
		warn_of_changeable_names(&cluster_wide, terms.provider);
	rpc_free(&answer);
	return rc;
}
