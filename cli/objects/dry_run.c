/* SPDX-License-Identifier: Apache-2.0
 * Requests and prints dry runs (agent/api/requests/dry_run.h). */
#include "cli/objects/dry_run.h"

#include "cli/objects/apply_outcome.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define TIMEOUT (30 * USEC_PER_SEC)

int dry_run_ask(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e)
{
	bool is_apply = strcmp(method, "resource.apply") == 0; /* it has a parameter for that */
	char name[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "%s%s", is_apply ? "" : "dry_run.", method);
	call_pack(p, ARGS(ARG_IF(is_apply, ARG_BOOL("dry_run", true)), ARG_NEW_SESSION));
	return ask_within(args, name, p, TIMEOUT, ret, e);
}

static bool is_blocked(const struct msgpack_object *result)
{
	const struct msgpack_object *effect;
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; (effect = unpack_at(unpack_key(result, "effects"), i)); i++)
		if (strcmp(text_of(effect, "effect", name, sizeof name), "blocked") == 0)
			return true;
	return false;
}

int dry_run_report(const struct args *args, const struct msgpack_object *result, struct err *e)
{
	if (args->json) {
		print_json(result, 0);
	} else {
		print_plan(result, true);
		(void)printf("dry run: %s; nothing was changed\n", is_blocked(result)
									   ? "not everything can proceed (see above)"
									   : "the command would be accepted");
	}
	return err_set(e, DRY_RUN_DONE, "dry run");
}

int dry_run_finish(const struct args *args, const char *method, struct pack *p, struct rpc_answer *ret, struct err *e)
{
	int rc = dry_run_ask(args, method, p, ret, e);

	return rc < 0 ? rc : dry_run_report(args, ret->result, e);
}

void dry_run_add(struct buf *effects, const char *effect, const char *kind, const char *name, const char *text)
{
	struct pack p = {.out = effects};

	pack_map(&p);
	pack_kv_str(&p, "effect", effect);
	pack_kv_str(&p, "kind", kind);
	pack_kv_str(&p, "name", name);
	pack_kv_str(&p, "text", text);
	pack_end(&p);
}

void dry_run_warn(struct buf *effects, const char *kind, const char *name, const char *text)
{
	if (effects)
		dry_run_add(effects, "warning", kind, name, text);
	else
		print_warning("%s %s %s", kind, name, text);
}

void dry_run_add_all(struct buf *effects, const struct msgpack_object *result)
{
	const struct msgpack_object *effect;

	for (size_t i = 0; (effect = unpack_at(unpack_key(result, "effects"), i)); i++)
		unpack_copy(effect, effects);
}

int dry_run_report_effects(const struct args *args, struct buf *effects, struct err *e)
{
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_kv_bool(&p, "dry_run", true);
	pack_key(&p, "effects");
	pack_array(&p);
	for (size_t at = 0, n; at < effects->len; at += n) {
		CHECK(unpack_scan(effects->data + at, effects->len - at, &n) == 0);
		pack_raw(&p, effects->data + at, n);
	}
	pack_end(&p);
	pack_end(&p);
	CHECK(unpack_open(&u, result.data, result.len) == 0);
	rc = dry_run_report(args, u.root, e);
	unpack_free(&u);
	buf_free(&result);
	buf_free(effects);
	return rc;
}

int dry_run_report_one(const struct args *args, const char *effect, const char *kind, const char *name,
		       const char *text, struct err *e)
{
	struct buf effects = {0};

	dry_run_add(&effects, effect, kind, name, text);
	return dry_run_report_effects(args, &effects, e);
}

int dry_run_create_file(const char *path)
{
	char copy[PATH_MAX];
	struct stat st;

	if (lstat(path, &st) == 0) {
		errno = EEXIST;
		return -1;
	}
	if (errno != ENOENT)
		return -1;
	text_fit(copy, sizeof copy, path);
	return access(dirname(copy), W_OK | X_OK);
}
