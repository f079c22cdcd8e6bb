/* SPDX-License-Identifier: Apache-2.0
 * kedge fleet plan, kedge fleet revert, and the warnings about a rollout. */
#include "features/fleet/cli/fleet.h"

#include "cli/objects/apply_outcome.h"
#include "features/fleet/files/rollout.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXIT_REFUSED 2

/* ---- warnings ---- */

static void warn_of_document(const char *rollout, const struct msgpack_object *doc, const struct msgpack_object *files)
{
	const struct msgpack_object *vm = unpack_key(doc, "template") ? unpack_key(doc, "template") : doc;
	char path[PATH_BYTES_MAX], text[FIELD_LINES_BYTES_MAX];
	struct err why = {0};

	(void)text_of(unpack_key(vm, "cloud-init"), "user-data", path, sizeof path);
	if (unpack_str(unpack_key(files, unpack_key(files, path) || strncmp(path, "./", 2) != 0 ? path : path + 2),
		       text, sizeof text) &&
	    user_data_check(path, &(struct buf){.data = (uint8_t *)text, .len = strlen(text)}, &why) < 0)
		print_warning("rollout %s: %s", rollout, why.text);
}

int rollout_warn(const struct args *, void *spec, struct err *)
{
	const struct fleet_rollout_spec *r = spec;
	const struct msgpack_object *doc;
	struct buf parsed = {0};
	struct unpack u = {0};

	if (fleet_check_documents(r->documents, &parsed, &(struct err){0}) == 0 &&
	    unpack_open(&u, parsed.data, parsed.len) == 0)
		for (size_t i = 0; (doc = unpack_at(unpack_key(u.root, "documents"), i)); i++)
			warn_of_document(r->name, doc, unpack_key(u.root, "files"));
	unpack_free(&u);
	buf_free(&parsed);
	return 0;
}

/* ---- plan ---- */

struct planning {
	const struct args *args;
	struct document *docs;
	size_t n_docs, n_planned, n_refused, n_offline;
	struct pack results;
};

/* Secrets cannot be read, so they appear as changed. */
static void pack_values(const struct fleet_rollout_spec *r, const struct fleet_site_spec *site, struct pack *p)
{
	char name[2 * NAME_BYTES_MAX];

	pack_map(p);
	pack_kv_str(p, FLEET_ESCAPES_KEY, "true");
	pack_kv_str(p, "site.name", site->name);
	for (size_t i = 0; i < r->n_secrets; i++) {
		(void)snprintf(name, sizeof name, "values.%.63s", r->secrets[i]);
		pack_kv_str(p, name, "(secret)");
	}
	for (size_t i = 0; i < site->n_values; i++) {
		(void)snprintf(name, sizeof name, "values.%.63s", site->values[i].name);
		pack_kv_str(p, name, site->values[i].text);
	}
	for (size_t i = 0; i < r->n_values; i++) {
		(void)snprintf(name, sizeof name, "values.%.63s", r->values[i].name);
		pack_kv_str(p, name, r->values[i].text);
	}
	for (const char *at = r->documents; (at = strstr(at, "${site.secrets.")); at++)
		if (sscanf(at, "${%100[^}]", name) == 1)
			pack_kv_str(p, name, "(secret)");
	pack_end(p);
}

static int try_at_site(const struct args *args, const struct fleet_rollout_spec *r, const struct fleet_site_spec *site,
		       struct rpc_answer *ret, struct err *e)
{
	struct buf values = {0}, params = {0};
	struct unpack u = {0};
	struct pack p;
	int rc;

	pack_values(r, site, &(struct pack){.out = &values});
	CHECK(unpack_open(&u, values.data, values.len) == 0);
	ask_begin(&p, &params);
	pack_kv_str(&p, "name", site->name);
	pack_kv_str(&p, "method", "resource.apply");
	pack_key(&p, "params");
	pack_map(&p);
	call_pack(&p, ARGS(ARG_NEW_SESSION, ARG_BOOL("dry_run", true), ARG_STR("system_disks", "replace")));
	rc = fleet_render((struct message_bin){(const uint8_t *)r->documents, strlen(r->documents)}, u.root, &p, e);
	unpack_free(&u);
	buf_free(&values);
	if (rc < 0) {
		buf_free(&params);
		return rc;
	}
	pack_end(&p);
	return ask_read(args, "fleet-site.call", &p, ret, e);
}

/* A call to an offline site would be retried until the timeout. */
static int check_online(const struct args *args, const char *site, bool *ret_is_offline, struct err *e)
{
	struct rpc_answer answer = {0};
	char health[NAME_BYTES_MAX];
	int rc = ask_call(args, ASK_READ, "fleet.status", ARGS(ARG_STR("name", site)), &answer, e);

	*ret_is_offline =
		strcmp(text_of(unpack_at(unpack_key(answer.result, "sites"), 0), "health", health, sizeof health),
		       "offline") == 0;
	if (*ret_is_offline)
		rc = err_set(e, PROTO_E_UNREACHABLE, "the site is offline");
	rpc_free(&answer);
	return rc;
}

static void plan_one(struct planning *all, const struct fleet_rollout_spec *r, const struct fleet_site_spec *site)
{
	struct rpc_answer answer = {0};
	struct pack *p = &all->results;
	struct err e = {0};
	bool is_offline = false;
	bool is_refused = check_online(all->args, site->name, &is_offline, &e) < 0 ||
			  try_at_site(all->args, r, site, &answer, &e) < 0;

	all->n_planned++;
	all->n_refused += is_refused && !is_offline;
	all->n_offline += is_offline;
	pack_map(p);
	pack_kv_str(p, "rollout", r->name);
	pack_kv_str(p, "site", site->name);
	pack_kv_u64(p, "ring", site->ring);
	pack_kv_bool(p, "offline", is_offline);
	pack_kv_str(p, "error", is_refused ? e.text : NULL);
	pack_key(p, "plan");
	if (is_refused)
		pack_nil(p);
	else
		pack_copy(p, answer.result);
	pack_end(p);
	if (!all->args->json) {
		(void)printf("== rollout %s, site %s, ring %u%s%s\n", r->name, site->name, site->ring,
			     is_refused ? ": " : "", is_refused ? text_plain(e.text) : "");
		print_plan(answer.result, true);
	}
	rpc_free(&answer);
}

static void plan_site(struct planning *all, const struct msgpack_object *object)
{
	struct fleet_site_spec stored;
	const struct fleet_site_spec *site = &stored;
	char state[NAME_BYTES_MAX];

	note_read(&fleet_site_kind, unpack_key(object, "spec"), &stored);
	(void)text_of(object, "name", stored.name, sizeof stored.name);
	if ((all->args->n_words > 0 && strcmp(all->args->words[0], stored.name) != 0) ||
	    strcmp(text_of(unpack_key(object, "status"), "state", state, sizeof state), "enrolled") != 0)
		return;
	for (const struct document *doc = all->docs; doc < all->docs + all->n_docs; doc++)
		if (doc->kind == &fleet_site_kind && strcmp(document_name(doc), stored.name) == 0)
			site = (const void *)doc->spec;
	for (const struct document *doc = all->docs; doc < all->docs + all->n_docs; doc++)
		if (doc->kind == &fleet_rollout_kind && !site->witness_address[0] &&
		    fleet_selects((const void *)doc->spec, site->labels, site->n_labels))
			plan_one(all, (const void *)doc->spec, site);
}

static int plan_sites(struct planning *all, struct err *e)
{
	const struct msgpack_object *site;
	struct rpc_answer sites = {0};
	struct unpack u = {0};
	int rc = ask_all_pages(all->args, "resource.list", FLEET_SITE_KIND, "resources", &sites, e);

	pack_map(&all->results);
	pack_key(&all->results, "sites");
	pack_array(&all->results);
	for (size_t i = 0; rc == 0 && (site = unpack_at(unpack_key(sites.result, "resources"), i)); i++)
		plan_site(all, site);
	pack_end(&all->results);
	pack_end(&all->results);
	if (rc == 0 && all->n_planned == 0)
		rc = err_set(e, PROTO_E_NOT_FOUND, "%s: no rollout selects an enrolled site (kedge fleet status)",
			     all->args->file);
	if (rc == 0 && all->args->json && unpack_open(&u, all->results.out->data, all->results.out->len) == 0)
		print_json(u.root, 0);
	unpack_free(&u);
	rpc_free(&sites);
	if (rc == 0 && all->n_offline > 0)
		print_warning("%zu of %zu plans are missing, because their sites are offline", all->n_offline,
			      all->n_planned);
	return rc == 0 && (all->n_refused > 0 || all->n_offline == all->n_planned) ? EXIT_REFUSED : rc;
}

int command_fleet_plan(const struct args *args, struct err *e)
{
	struct buf text = {0}, results = {0};
	struct planning all = {.args = args, .results.out = &results};
	int rc = PROTO_E_INVALID;

	if (!args->file)
		return err_set(e, PROTO_E_INVALID, "-f FILE is missing (- for standard input)");
	if (file_read(strcmp(args->file, "-") == 0 ? "/dev/stdin" : args->file, YAML_BYTES_MAX, &text, e) == 0 &&
	    documents_read(args->file, "/", &text, NULL, &all.docs, &all.n_docs, e) == 0)
		rc = plan_sites(&all, e);
	free(all.docs);
	buf_free(&results);
	buf_free(&text);
	return rc;
}

/* ---- revert ---- */

int command_fleet_revert(const struct args *args, struct err *e)
{
	static const char line[] = "\nrevert: true\n";
	struct args conditional = *args;
	struct buf text = {0};
	int rc = edit_fetch(&conditional, FLEET_ROLLOUT_KIND, args->words[0], &text, e);

	if (rc == 0 && !memmem(text.data, text.len, line, strlen(line)))
		buf_printf(&text, "%s", line + 1);
	if (rc == 0)
		rc = edit_apply(&conditional, "<fleet-rollout>", &text, e);
	buf_free(&text);
	return rc;
}

/* ---- approve, retry and resume ---- */

int command_fleet_approve(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "fleet-rollout.approve", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("rollout %s continues\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}

int command_fleet_retry(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "fleet-rollout.retry",
			  ARGS(ARG_STR("name", args->words[0]), ARG_STR("site", args->words[1])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("site %s applies rollout %s again\n", args->words[1], args->words[0]);
	rpc_free(&answer);
	return rc;
}

int command_fleet_resume(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_CHANGE, "fleet-site.resume", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("site %s gets its rollouts\n", args->words[0]);
	rpc_free(&answer);
	return rc;
}
