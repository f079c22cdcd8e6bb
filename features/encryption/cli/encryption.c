/* SPDX-License-Identifier: Apache-2.0
 * kedge encryption enable, status, rewrap and recovery-key. */
#include "features/encryption/cli/encryption.h"

#include "cli/objects/dry_run.h"
#include "cli/client/follow.h"
#include "cli/output/result_table.h"
#include "features/encryption/encryption.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define STUCK_POLLS_MAX 25
#define POLL_EVERY      (200 * USEC_PER_MS)
#define WAIT_USUAL      (300 * USEC_PER_SEC)
#define JOIN_WAIT       (45 * USEC_PER_SEC)
#define TEXT_BYTES      512

static int ask_status(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	rpc_free(ret);
	return ask_call(args, ASK_READ, "encryption.status", NULL, ret, e);
}

static bool has(const struct msgpack_object *map, const char *key, const char *value)
{
	char text[TEXT_BYTES];

	return strcmp(text_of(map, key, text, sizeof text), value) == 0;
}

/* ---- status ---- */

static void print_groups(const struct msgpack_object *require)
{
	char name[NAME_BYTES_MAX];

	for (size_t g = 0; g < unpack_count(require); g++) {
		const struct msgpack_object *names = unpack_key(unpack_at(require, g), "any-of");
		bool has_brackets = unpack_count(names) > 1 && unpack_count(require) > 1;

		(void)printf("%s%s", g ? " and " : "", has_brackets ? "(" : "");
		for (size_t i = 0; i < unpack_count(names); i++)
			(void)printf("%s%s", i ? " or " : "", text_copy(unpack_at(names, i), name, sizeof name));
		(void)printf("%s", has_brackets ? ")" : "");
	}
}

static void add_providers(struct table *t, const struct msgpack_object *providers)
{
	char name[NAME_BYTES_MAX], state[NAME_BYTES_MAX];
	struct buf list = {0};

	for (size_t i = 0; i < unpack_count(providers); i++)
		buf_printf(&list, "%s%s %s", i ? ", " : "", text_of(unpack_at(providers, i), "name", name, sizeof name),
			   text_of(unpack_at(providers, i), "state", state, sizeof state));
	buf_append(&list, "", 1);
	table_cell(t, "%s", list.len > 1 ? (const char *)list.data : "-");
	buf_free(&list);
}

static void add_cell(struct table *t, const char *key, const struct msgpack_object *node)
{
	char name[NAME_BYTES_MAX];

	if (strcmp(key, "name") == 0)
		table_cell(t, "%s%s", text_of(node, key, name, sizeof name), flag_of(node, "up") ? "" : " (down)");
	else if (strcmp(key, "follows_policy") == 0)
		table_cell(t, "%s", flag_of(node, key) ? "applied" : flag_of(node, "checked") ? "failed" : "pending");
	else if (strcmp(key, "can_unlock") == 0)
		table_cell(t, "%s", flag_of(node, key) ? "yes" : has(node, "state", "encrypted") ? "NO" : "-");
	else
		add_providers(t, unpack_key(node, key));
}

static void print_readable(const struct msgpack_object *node)
{
	const struct msgpack_object *plain = unpack_key(node, "unencrypted");
	const unsigned long long images = number_of(plain, "images"), audit = number_of(plain, "audit_files");
	char name[NAME_BYTES_MAX], swap[TEXT_BYTES];

	(void)text_of(node, "name", name, sizeof name);
	if (!plain && has(node, "state", "encrypted"))
		(void)printf("%s has not examined its files yet; during an upgrade, they stay as they are.\n", name);
	if (images || audit)
		(void)printf("%s is still encrypting its files (images: %llu, audit trail: %llu).\n", name, images,
			     audit);
	if (number_of(plain, "layers"))
		(void)printf("%s has readable layers of container images in its cache: %llu.\n", name,
			     (unsigned long long)number_of(plain, "layers"));
	if (text_of(plain, "swap", swap, sizeof swap)[0])
		(void)printf(
			"%s: the swap area %s is not encrypted. It can hold the memory of guests that started before "
			"encryption or an upgrade; remove and overwrite it.\n",
			name, swap);
}

static void print_problems(const struct msgpack_object *node)
{
	const struct msgpack_object *providers = unpack_key(node, "providers");
	char name[NAME_BYTES_MAX], problem[TEXT_BYTES], error[TEXT_BYTES];

	(void)text_of(node, "name", name, sizeof name);
	if (text_of(node, "problem", problem, sizeof problem)[0])
		(void)printf("%s: %s\n", name, problem);
	for (size_t i = 0; i < unpack_count(providers); i++)
		if (text_of(unpack_at(providers, i), "error", error, sizeof error)[0] && !strstr(problem, error))
			(void)printf("%s: %s\n", name, error);
}

static void print_dependencies(const struct msgpack_object *node)
{
	const struct msgpack_object *providers = unpack_key(node, "depends_on");
	char name[NAME_BYTES_MAX];

	if (flag_of(node, "follows_policy") || unpack_count(providers) == 0)
		return;
	(void)printf("%s has not applied the policy, and still depends on: ", text_of(node, "name", name, sizeof name));
	for (size_t i = 0; i < unpack_count(providers); i++)
		(void)printf("%s%s", i ? ", " : "", text_copy(unpack_at(providers, i), name, sizeof name));
	(void)putchar('\n');
}

static void print_names(const char *title, const struct msgpack_object *names)
{
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(names); i++)
		(void)printf("%s%s", i ? ", " : title, text_copy(unpack_at(names, i), name, sizeof name));
	if (unpack_count(names) > 0)
		(void)putchar('\n');
}

static void print_status(const struct msgpack_object *status)
{
	const struct msgpack_object *nodes = unpack_key(status, "nodes");
	char text[NAME_BYTES_MAX];

	if (has(status, "state", "off")) {
		(void)puts("Encryption is off (kedge encryption enable --help).");
		return;
	}
	(void)printf("Encryption is %s. The policy requires ",
		     has(status, "state", "active") ? "active" : "being enabled");
	print_groups(unpack_key(status, "require"));
	(void)printf(". The recovery key is %s.\n\n", text_of(status, "recovery_key_id", text, sizeof text));
	(void)result_view_print(&(struct result_view){"nodes", "EncryptionNode", .add_own_cell = add_cell}, status);
	for (size_t i = 0; i < unpack_count(nodes); i++)
		print_problems(unpack_at(nodes, i));
	for (size_t i = 0; i < unpack_count(nodes); i++)
		print_dependencies(unpack_at(nodes, i));
	for (size_t i = 0; i < unpack_count(nodes); i++)
		print_readable(unpack_at(nodes, i));
	if (has(status, "new_volumes", "encrypted"))
		(void)puts("\nNew volumes are encrypted.");
	else if (has(status, "new_volumes", "plain"))
		(void)puts("\nNew volumes are plain by default; set new-volumes: encrypted with kedge edit "
			   "encryption-policy default");
	print_names("\nVolumes that are readable on a stolen node: ", unpack_key(status, "unencrypted_volumes"));
	print_names("\nVMs whose snapshots are readable on a stolen node, until you delete them all: ",
		    unpack_key(status, "unencrypted_snapshots"));
	print_names("\nImages that are readable on a stolen node, such as those in CD-ROM drives: ",
		    unpack_key(status, "unencrypted_images"));
	print_names("\nVMs and containers whose kernel and initrd are readable on a stolen node: ",
		    unpack_key(status, "unencrypted_boot_files"));
}

int command_encryption_status(const struct args *args, struct err *e)
{
	struct rpc_answer status = {0};
	int rc = ask_status(args, &status, e);

	if (rc == 0 && args->json)
		print_json(status.result, 0);
	else if (rc == 0)
		print_status(status.result);
	if (rc == 0 && !args->json && !has(status.result, "state", "off"))
		(void)puts("\nThis is each node's last periodic check (hourly by default), which kedge node reboot "
			   "trusts.\n"
			   "To check now: kedge encryption rewrap");
	rpc_free(&status);
	return rc;
}

/* ---- waiting for the nodes ---- */

enum goal { GOAL_ACTIVE, GOAL_WRAPPED, GOAL_RECOVERY_KEY };
enum progress { PROGRESS_DONE, PROGRESS_STUCK, PROGRESS_MOVING }; /* the highest of all nodes counts */

static enum progress progress_of_node(const struct msgpack_object *node, enum goal goal, const char *recovery_id)
{
	const struct msgpack_object *providers = unpack_key(node, "providers");
	bool is_done = flag_of(node, "follows_policy");

	if (goal == GOAL_ACTIVE)
		is_done = has(node, "state", "encrypted");
	if (goal == GOAL_RECOVERY_KEY)
		is_done = has(node, "recovery_key_id", recovery_id);
	for (size_t i = 0; goal == GOAL_WRAPPED && i < unpack_count(providers); i++)
		is_done &= has(unpack_at(providers, i), "state", "ok");
	if (is_done)
		return PROGRESS_DONE;
	if (goal == GOAL_ACTIVE && (has(node, "state", "converting") ||
				    (has(node, "state", "waiting") && has(node, "problem", "") && flag_of(node, "up"))))
		return PROGRESS_MOVING;
	return flag_of(node, "up") && !flag_of(node, "checked") ? PROGRESS_MOVING : PROGRESS_STUCK;
}

static enum progress progress_of(const struct msgpack_object *status, enum goal goal)
{
	const struct msgpack_object *nodes = unpack_key(status, "nodes");
	enum progress all = goal == GOAL_ACTIVE && !has(status, "state", "active") ? PROGRESS_STUCK : PROGRESS_DONE;
	char id[NAME_BYTES_MAX];

	(void)text_of(status, "recovery_key_id", id, sizeof id);
	for (size_t i = 0; i < unpack_count(nodes); i++) {
		enum progress one = progress_of_node(unpack_at(nodes, i), goal, id);

		all = one > all ? one : all;
	}
	return all;
}

struct effort {
	enum goal goal;
	unsigned stuck; /* polls in a row */
};

/* A node that converts restarts kedged, so failed requests are repeated, and a node may look down for a moment. */
static int look_at_goal(struct follow *f, struct err *e)
{
	struct effort *effort = f->ctx;
	enum progress progress =
		ask_status(f->args, f->answer, e) == 0 ? progress_of(f->answer->result, effort->goal) : PROGRESS_MOVING;

	effort->stuck = progress == PROGRESS_STUCK ? effort->stuck + 1 : 0;
	if (effort->stuck == STUCK_POLLS_MAX)
		return PROTO_E_CONFLICT;
	return progress == PROGRESS_DONE ? 0 : PROTO_E_NOT_YET;
}

static int wait_for(const struct args *args, enum goal goal, struct rpc_answer *status, struct err *e)
{
	static const char *const remaining[] = {
		[GOAL_ACTIVE] = "not every node is encrypted yet; they keep trying",
		[GOAL_WRAPPED] =
			"not every node has wrapped its key with every provider yet: keep the providers' old keys",
		[GOAL_RECOVERY_KEY] = "not every node has the new recovery key yet: keep the old one too"};
	struct follow f = FOLLOW(args, look_at_goal, .ctx = &(struct effort){.goal = goal}, .answer = status,
				 .every = POLL_EVERY, .end = wait_end(args, WAIT_USUAL));

	if (cli_follow(&f, e) == 0)
		return 0;
	return err_set(e, PROTO_E_NOT_YET, "%s (kedge encryption status)", remaining[goal]);
}

/* With --json, only rewrap prints the status; the other commands have printed the recovery key. */
static int follow(const struct args *args, enum goal goal, struct err *e)
{
	struct rpc_answer status = {0};
	int rc = args->no_wait ? 0 : wait_for(args, goal, &status, e);

	if (args->json && goal == GOAL_WRAPPED && status.result)
		print_json(status.result, 0);
	else if (args->json && goal == GOAL_WRAPPED)
		(void)puts("{}");
	else if (!args->json && status.result)
		print_status(status.result);
	else if (!args->json && rc == 0)
		(void)puts("started; kedge encryption status shows the progress");
	if (!args->json && rc == 0 && goal == GOAL_ACTIVE)
		(void)puts("\nExisting volumes and snapshots stay unencrypted: see kedge vm encrypt --help.");
	rpc_free(&status);
	return rc;
}

int command_encryption_rewrap(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "encryption.rewrap", NULL, &answer, e);

	rpc_free(&answer);
	return rc < 0 ? rc : follow(args, GOAL_WRAPPED, e);
}

struct joined {
	bool can_unlock;
	char problem[TEXT_BYTES];
};

static int look_at_joined(struct follow *f, struct err *e)
{
	const struct msgpack_object *node;
	struct joined *j = f->ctx;

	(void)ask_status(f->args, f->answer, e);
	for (size_t i = 0; (node = unpack_at(unpack_key(f->answer->result, "nodes"), i)); i++) {
		if (!has(node, "name", f->args->name))
			continue;
		j->can_unlock = flag_of(node, "can_unlock");
		(void)text_of(node, "problem", j->problem, sizeof j->problem);
		if (flag_of(node, "checked"))
			return 0;
	}
	return PROTO_E_NOT_YET;
}

void encryption_confirm_join(const struct args *args, bool is_running)
{
	struct rpc_answer status = {0};
	struct joined j = {0};
	struct follow f = FOLLOW(args, look_at_joined, .ctx = &j, .answer = &status, .every = POLL_EVERY,
				 .end = deadline_or(JOIN_WAIT));

	if (is_running)
		(void)cli_follow(&f, &(struct err){0});
	rpc_free(&status);
	if (!j.can_unlock)
		print_warning(
			"%s is encrypted, and needs the recovery key after a reboot until kedged has reached the key "
			"providers (kedge encryption status)%s%s",
			args->name, j.problem[0] ? ": " : "", j.problem);
}

/* ---- changing the policy ---- */

static int replace_key(const struct args *args, const char *key, const char *old, bool dry_run, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "encryption.recovery_key",
			  ARGS(ARG_BOOL("dry_run", dry_run), ARG_STR("public_key", key), ARG_STR("replaces", old)),
			  &answer, e);

	rpc_free(&answer);
	return rc;
}

static int create_policy(const struct args *args, const struct encryption_policy_spec *policy, bool dry_run,
			 struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	pack_kv_bool(&p, "dry_run", dry_run);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_map(&p);
	pack_kv_str(&p, "where", "cannot enable encryption"); /* the prefix of errors */
	shape_pack(&encryption_policy_kind, policy, false, &p);
	pack_end(&p);
	pack_end(&p);
	pack_key(&p, "preconditions");
	pack_array(&p);
	pack_map(&p);
	pack_kv_str(&p, "kind", ENCRYPTION_POLICY_KIND);
	pack_kv_str(&p, "name", ENCRYPTION_POLICY_NAME);
	pack_kv_u64(&p, "revision", 0);
	pack_end(&p);
	pack_end(&p);
	rc = ask_change(args, "resource.apply", &p, &answer, e);
	rpc_free(&answer);
	return rc;
}

static int refuse_file(const char *path, struct err *e)
{
	return err_set(e, errno == EEXIST ? PROTO_E_EXISTS : PROTO_E_INVALID, "create %s: %s; nothing was changed",
		       path, strerror(errno));
}

/* Never replaces a file, which may hold the key that is still needed. */
static int save_key(const char *path, const char *text, const char *id, struct err *e)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), rc;
	char content[RECOVERY_TEXT_BYTES + 64];

	if (fd < 0)
		return refuse_file(path, e);
	(void)close(fd);
	(void)snprintf(content, sizeof content, "# Kedge recovery key %s\n%s\n", id, text);
	rc = file_replace(path, content, strlen(content), 0600, e);
	explicit_bzero(content, sizeof content);
	if (rc == 0)
		return 0;
	(void)unlink(path);
	return PROTO_E_INVALID;
}

static int show_key(const struct args *args, const struct recovery_key *key, const char *id, struct err *e)
{
	bool has_file = args->output && strcmp(args->output, "-") != 0;
	char text[RECOVERY_TEXT_BYTES];
	int rc;

	recovery_format(key, text);
	rc = has_file ? save_key(args->output, text, id, e) : 0;
	if (rc == 0 && args->json && has_file)
		(void)printf("{\"recovery_key_id\": \"%s\"}\n", id);
	else if (rc == 0 && args->json)
		(void)printf("{\"recovery_key_id\": \"%s\", \"recovery_key\": \"%s\"}\n", id, text);
	else if (rc == 0 && has_file)
		(void)printf("The recovery key %s is in %s. Move that file off the nodes and the site.\n\n", id,
			     args->output);
	else if (rc == 0)
		(void)printf("Recovery key %s:\n\n    %s\n\nIt is not shown again. Store it away from the site.\n\n",
			     id, text);
	explicit_bzero(text, sizeof text);
	if (rc == 0 && (fflush(stdout) != 0 || ferror(stdout)))
		return err_set(e, PROTO_E_INTERNAL, "cannot print the recovery key; nothing was changed");
	return rc;
}

/* The methods have their own dry run. With --dry-run, the command ends after it. */
static int try_new_key(const struct args *args, const struct encryption_policy_spec *policy, const char *old,
		       struct err *e)
{
	struct args plain = *args;
	int rc;

	plain.previews = false;
	rc = old ? replace_key(&plain, policy->recovery_public_key, old, true, e)
		 : create_policy(&plain, policy, true, e);
	if (rc < 0 || !args->previews)
		return rc;
	if (args->output && strcmp(args->output, "-") != 0 && dry_run_create_file(args->output) < 0)
		return refuse_file(args->output, e);
	return dry_run_report_one(
		args, old ? "replace" : "restart", ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME,
		old ? "gets a new recovery key; the old one no longer unlocks the nodes"
		    : "restarts kedged on one node after the other, and cannot be turned off; VMs keep running",
		e);
}

/* The key is handed out before the change is requested, so that no outcome of the request can lose it. With
 * the public key @old, only the key of the existing policy is replaced. */
static int set_new_key(const struct args *args, struct encryption_policy_spec *policy, const char *old, struct err *e)
{
	char id[RECOVERY_ID_DIGITS + 1];
	struct recovery_key key;
	int rc;

	recovery_generate(&key);
	recovery_public(&key, policy->recovery_public_key);
	(void)snprintf(id, sizeof id, "%.*s", RECOVERY_ID_DIGITS, policy->recovery_public_key);
	rc = try_new_key(args, policy, old, e);
	if (rc == 0 && !old && !args->yes)
		(void)fputs("Encryption cannot be turned off. After a reboot, a node starts only with its key "
			    "providers or\n"
			    "the recovery key. kedged restarts on one node after the other; VMs keep running.\n",
			    stderr);
	if (rc == 0 && !confirmed(args, old ? "replace" : "encrypt"))
		rc = err_set(e, PROTO_E_INVALID, "not confirmed, nothing was changed (use --yes to confirm)");
	if (rc == 0)
		rc = show_key(args, &key, id, e);
	explicit_bzero(&key, sizeof key);
	if (rc < 0)
		return rc;
	rc = old ? replace_key(args, policy->recovery_public_key, old, false, e)
		 : create_policy(args, policy, false, e);
	if (rc < 0)
		print_warning("keep the recovery key %s until kedge encryption status shows whether it is in use", id);
	return rc;
}

static int parse_group(const char *word, struct encryption_group *ret, struct err *e)
{
	for (const char *at = word;; at += strcspn(at, ",") + 1) {
		size_t n = strcspn(at, ",");

		if (ret->n_any_of == ENCRYPTION_CHOICES_MAX)
			return err_set(e, PROTO_E_INVALID, "a group has at most %d key providers",
				       ENCRYPTION_CHOICES_MAX);
		if (n < NAME_BYTES_MAX)
			memcpy(ret->any_of[ret->n_any_of], at, n);
		if (!name_is_valid(ret->any_of[ret->n_any_of++]))
			return err_set(e, PROTO_E_INVALID,
				       "invalid group '%.80s': separate key providers with commas, without spaces",
				       word);
		if (at[n] == '\0')
			return 0;
	}
}

static int refuse_second_policy(const struct msgpack_object *status, struct err *e)
{
	const struct msgpack_object *nodes = unpack_key(status, "nodes");
	bool can_undo = !has(status, "state", "active");
	char id[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(nodes); i++)
		can_undo &=
			has(unpack_at(nodes, i), "state", "plaintext") || has(unpack_at(nodes, i), "state", "waiting");
	return err_set(e, PROTO_E_EXISTS,
		       "encryption is already enabled, with the recovery key %s; to change the providers: kedge edit "
		       "encryption-policy default%s",
		       text_of(status, "recovery_key_id", id, sizeof id),
		       can_undo ? "; to start over, as no node has converted yet: kedge encryption-policy rm default"
				: "");
}

/* A cluster whose status lacks the setting would refuse it. */
static int choose_new_volumes(const struct args *args, const struct msgpack_object *status,
			      struct encryption_policy_spec *policy, struct err *e)
{
	const char *value = option_value(args, "--new-volumes");

	if (value && strcmp(value, "encrypted") != 0 && strcmp(value, "plain") != 0)
		return err_set(e, PROTO_E_INVALID, "--new-volumes must be encrypted or plain");
	if (value || unpack_key(status, "new_volumes"))
		text_fit(policy->new_volumes, sizeof policy->new_volumes, value ? value : "encrypted");
	return 0;
}

int command_encryption_enable(const struct args *args, struct err *e)
{
	struct encryption_policy_spec policy = {0};
	struct rpc_answer status = {0};
	int rc = 0;

	kind_defaults(&encryption_policy_kind, &policy);
	text_fit(policy.name, sizeof policy.name, ENCRYPTION_POLICY_NAME);
	if (args->n_words > ENCRYPTION_GROUPS_MAX)
		return err_set(e, PROTO_E_INVALID, "a policy has at most %d groups", ENCRYPTION_GROUPS_MAX);
	for (; rc == 0 && policy.n_require < args->n_words; policy.n_require++)
		rc = parse_group(args->words[policy.n_require], &policy.require[policy.n_require], e);
	if (rc == 0)
		rc = ask_status(args, &status, e);
	if (rc == 0 && !has(status.result, "state", "off"))
		rc = refuse_second_policy(status.result, e);
	if (rc == 0)
		rc = choose_new_volumes(args, status.result, &policy, e);
	rpc_free(&status);
	if (rc == 0)
		rc = set_new_key(args, &policy, NULL, e);
	return rc < 0 ? rc : follow(args, GOAL_ACTIVE, e);
}

int command_encryption_recovery_key(const struct args *args, struct err *e)
{
	struct encryption_policy_spec policy = {0};
	char old[RECOVERY_PUBLIC_TEXT_BYTES];
	struct rpc_answer status = {0};
	int rc = ask_status(args, &status, e);

	if (rc == 0)
		rc = set_new_key(args, &policy, text_of(status.result, "recovery_public_key", old, sizeof old), e);
	rpc_free(&status);
	return rc < 0 ? rc : follow(args, GOAL_RECOVERY_KEY, e);
}
