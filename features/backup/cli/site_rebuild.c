/* SPDX-License-Identifier: Apache-2.0
 * The command `kedge site rebuild`. It defines the backup target, shows the plan, and follows the job. */
#include "features/backup/cli/backup.h"

#include "cli/client/follow.h"
#include "cli/arguments/input.h"
#include "cli/objects/job.h"
#include "cli/output/times.h"
#include "features/backup/kinds/backup_target.h"
#include "proto/resource/resource.h"
#include "cli/output/result_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLL_EVERY (250 * USEC_PER_MS)
#define APPLY_WAIT (10 * USEC_PER_SEC)

/* ---- defining the backup target from a file ---- */

static const struct document *find_document(const struct document *docs, size_t n, const struct kind *kind,
					    const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (docs[i].kind == kind && strcmp(document_name(&docs[i]), name) == 0)
			return &docs[i];
	return NULL;
}

/* Reads the target's key from the file @path into @ret. @path may be NULL if the target's document has a key. */
static int read_key(const char *path, struct backup_target_spec *ret, struct err *e)
{
	struct buf key = {0};
	int rc = path ? input_read_file(path, sizeof ret->key - 1, &key, e) : 0;

	buf_append(&key, "", 1);
	if (path) {
		text_fit(ret->key, sizeof ret->key, text_line((char *)key.data));
		ret->said |= 1ULL << (kind_field(&backup_target_kind, "key") - backup_target_kind.fields);
	}
	buf_free(&key);
	if (rc == 0 && !ret->key[0])
		return err_set(e, PROTO_E_INVALID, "the target's exported key is missing; add --key FILE");
	return rc;
}

static void pack_document(const struct kind *kind, const void *spec, struct pack *p)
{
	pack_map(p);
	shape_pack(kind, spec, true, p);
	pack_end(p);
}

/* Applies the backup target and its secret from @docs. The other documents are ignored, because the file may describe
 * the whole site. */
static int apply_target(const struct args *args, const struct document *docs, size_t n, struct err *e)
{
	const struct document *doc = find_document(docs, n, &backup_target_kind, args->words[0]);
	struct backup_target_spec target;
	struct rpc_answer answer = {0};
	struct buf params = {0};
	struct pack p;
	int rc;

	if (!doc)
		return err_set(e, PROTO_E_INVALID, "%s does not define backup-target '%s'", args->file, args->words[0]);
	memcpy(&target, doc->spec, sizeof target);
	if (read_key(option_value(args, "--key"), &target, e) < 0)
		return PROTO_E_INVALID;
	ask_begin(&p, &params);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_document(&backup_target_kind, &target, &p);
	doc = find_document(docs, n, &secret_kind, target.secret);
	if (doc)
		pack_document(&secret_kind, doc->spec, &p);
	pack_end(&p);
	rc = ask_change(args, "resource.apply", &p, &answer, e);
	rpc_free(&answer);
	return rc;
}

/* Returns the target's revision, or 0 on an error. @is_local asks the contacted node instead of the leader. */
static uint64_t revision_of_target(const struct args *args, bool is_local)
{
	struct rpc_answer answer = {0};
	struct args reader = *args;
	struct err ignored = {0};
	uint64_t revision;

	reader.stale = is_local;
	(void)ask_call(&reader, ASK_READ, "resource.get",
		       ARGS(ARG_STR("kind", backup_target_kind.name), ARG_STR("name", args->words[0])), &answer,
		       &ignored);
	revision = number_of(answer.result, "revision");
	rpc_free(&answer);
	return revision;
}

/* Returns PROTO_E_NOT_YET until the contacted node has the leader's revision of the target. That node makes the plan,
 * and may lag behind. */
static int poll_target(struct follow *f, struct err *)
{
	return revision_of_target(f->args, true) < revision_of_target(f->args, false) ? PROTO_E_NOT_YET : 0;
}

/* Defines the target from the file of -f, if one is given, and waits up to APPLY_WAIT for the contacted node to see
 * it. */
static int define_target(const struct args *args, struct err *e)
{
	struct document *docs = NULL;
	struct buf text = {0};
	size_t n = 0;
	int rc = PROTO_E_INVALID;

	if (!args->file)
		return option_value(args, "--key") ? err_set(e, rc, "--key requires -f FILE with the target") : 0;
	if (file_read(args->file, YAML_BYTES_MAX, &text, e) == 0 &&
	    documents_read(args->file, "/", &text, NULL, &docs, &n, e) == 0)
		rc = apply_target(args, docs, n, e);
	free(docs);
	buf_free(&text);
	if (rc == 0)
		(void)cli_follow(&FOLLOW(args, poll_target, .every = POLL_EVERY, .end = clock_boottime() + APPLY_WAIT),
				 &(struct err){0});
	return rc;
}

/* ---- requesting and printing the plan ---- */

#define REBUILD_ARGS(args)                                                                                      \
	ARG_STR("target", (args)->words[0]), ARG_BOOL("restore_access", option_flag(args, "--restore-access")), \
		ARG_STR("at", time_in_utc(option_value(args, "--at"), (char[TIME_BYTES]){0}))

static int ask_plan(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	return ask_call(args, ASK_SLOW, "site.rebuild_plan",
			ARGS(REBUILD_ARGS(args), ARG_STR("cluster", args->cluster),
			     ARG_IF(args->accept_data_loss, ARG_BOOL("accept_data_loss", true))),
			ret, e);
}

static void print_plan(const struct msgpack_object *plan)
{
	char text[CELL_BYTES], time[32];

	(void)printf("Configuration of cluster %s at %s:\n", text_of(plan, "cluster", text, sizeof text),
		     text_of(plan, "time", time, sizeof time));
	(void)result_view_print(&(struct result_view){"objects", .result = "RebuildObject"}, plan);
	if (number_of(plan, "omitted"))
		(void)printf("%llu more objects are not shown.\n", (unsigned long long)number_of(plan, "omitted"));
	(void)printf(
		"Not in any backup: %s.\nMake sure that the lost cluster is off: two clusters do not coordinate.\n",
		text_of(plan, "not_included", text, sizeof text));
}

/* ---- running the job ---- */

/* Asks for confirmation, starts the rebuild of @plan, and waits for the job unless --detach is given. */
static int rebuild(const struct args *args, const struct msgpack_object *plan, char ret_id[NAME_BYTES_MAX],
		   struct err *e)
{
	struct rpc_answer answer = {0};
	char node[NAME_BYTES_MAX];
	int rc;

	(void)fflush(stdout);
	if (!confirmed(args, "rebuild"))
		return err_set(e, PROTO_E_INVALID,
			       "site rebuild: not confirmed, nothing was restored (use --yes to confirm)");
	rc = ask_call(args, ASK_CHANGE, "site.rebuild",
		      ARGS(REBUILD_ARGS(args), ARG_COPY("repository", unpack_key(plan, "repository")),
			   ARG_COPY("point", unpack_key(plan, "point")),
			   ARG_BOOL("accept_data_loss", args->accept_data_loss),
			   ARG_IF(option_flag(args, "--instant"), ARG_BOOL("instant", true))),
		      &answer, e);
	(void)text_of(answer.result, "id", ret_id, NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc < 0 || args->detach ? rc : job_wait(args, ret_id, node, e);
}

static void print_outcome(const struct args *args, const struct msgpack_object *plan, const char *id)
{
	struct buf json = {0};

	if (args->json) {
		unpack_json(plan, -1, &json);
		(void)printf("{\"id\": \"%s\", \"plan\": %.*s}\n", id, (int)json.len, (const char *)json.data);
	} else if (args->dry_run) {
		(void)puts("dry run: nothing was restored");
	} else if (args->detach) {
		(void)printf("job started (kedge job show %s)\n", id);
	} else {
		(void)puts("The site is rebuilt, except for what is withheld, lost or blocked. Check kedge status.");
	}
	buf_free(&json);
}

int command_site_rebuild(const struct args *args, struct err *e)
{
	struct rpc_answer plan = {0};
	char id[NAME_BYTES_MAX] = "";
	int rc = time_check_point(option_value(args, "--at"), e);

	if (rc == 0)
		rc = define_target(args, e);
	if (rc == 0)
		rc = ask_plan(args, &plan, e);
	if (rc == 0 && !args->json)
		print_plan(plan.result);
	if (rc == 0 && !args->dry_run)
		rc = rebuild(args, plan.result, id, e);
	if (rc == 0)
		print_outcome(args, plan.result, id);
	rpc_free(&plan);
	return rc;
}
