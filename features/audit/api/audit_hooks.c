/* SPDX-License-Identifier: Apache-2.0
 * Turns requests and logins into entries of the audit trail. A method is recorded by its row in the method table.
 *
 * Only valid names, flags, the parameters in `shown` and the owner and ID of a credential are copied from a request,
 * and only the symbol from an error. Everything else may hold a secret. The values of objects come from the planned
 * change, which has only those of valid documents. */
#include "features/audit/api/audit.h"

#include "agent/api/apply/changed_fields.h"
#include "agent/api/apply/changed_values.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "agent/api/kinds.h"
#include "features/audit/api/feature.h"
#include "features/audit/audit.h"
#include "features/backup/backup.h"
#include "proto/resource/resource.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SYMBOL_BYTES_MAX        32
#define AGENT_COMMAND_BYTES_MAX (64u << 10)
#define VALUE_BYTES_MAX         (2 * NAME_BYTES_MAX)

static const char *const shown[] = {"address", "alert",    "as",     "at",      "method", "network", "node",
				    "note",    "object",   "point",  "profile", "reason", "replace", "role",
				    "serial",  "snapshot", "target", "to",      "vm",     "volume"};

/* Reads only the head of a response, because its result can be long. */
static int outcome_of(const uint8_t *response, size_t n)
{
	size_t at = n > 0 && response[0] == 0xdc ? 3 : n > 0 && response[0] == 0xdd ? 5 : 1, used;
	struct unpack error = {0};
	int64_t code = 0;

	for (int skipped = 0; skipped < 2; skipped++, at += used)
		if (at >= n || unpack_scan(response + at, n - at, &used) < 0)
			return PROTO_E_INTERNAL;
	if (unpack_open(&error, response + at, n - at) < 0)
		code = PROTO_E_INTERNAL;
	else
		(void)unpack_i64(unpack_key(error.root, "code"), &code);
	unpack_free(&error);
	return (int)code;
}

static struct audit_event event_of(const struct principal *who, const char *via, const char *action, int code)
{
	return (struct audit_event){{[AUDIT_USER] = who->name,
				     [AUDIT_ROLE] = who->role == NET_ROLE_NONE ? "" : principal_role_name(who),
				     [AUDIT_SOURCE] = who->source,
				     [AUDIT_CREDENTIAL_ID] = who->credential,
				     [AUDIT_VIA] = via,
				     [AUDIT_ACTION] = action,
				     [AUDIT_OUTCOME] = code == 0 ? "ok" : proto_error_symbol(code)}};
}

/* ---- requests ---- */

static bool get_name(const struct msgpack_object *map, const char *key, char ret[NAME_BYTES_MAX])
{
	return unpack_str(unpack_key(map, key), ret, NAME_BYTES_MAX) && name_is_valid(ret);
}

static void add_word(char *list, size_t size, const char *first, const char *separator, const char *second)
{
	size_t n = strlen(list);

	(void)snprintf(list + n, size - n, "%s%s%s%s", n > 0 ? " " : "", first, second[0] ? separator : "", second);
}

/* Appends KIND/NAME, or only the kind. */
static void add_object(const struct msgpack_object *map, const char *kind, char list[AUDIT_OBJECT_BYTES_MAX])
{
	char given[NAME_BYTES_MAX], name[NAME_BYTES_MAX];

	if (!kind)
		kind = get_name(map, "kind", given) ? given : "?";
	add_word(list, AUDIT_OBJECT_BYTES_MAX, kind, "/", get_name(map, "name", name) ? name : "");
}

/* Older methods ignore unknown parameters, which must not change the entry. */
static bool has_param(const struct method *m, const char *name)
{
	for (const struct param *p = m->params; p && p->name; p++)
		if (strcmp(p->name, name) == 0)
			return true;
	return false;
}

/* Some methods name their VM only in the path of a repository, or in a parameter other than `name`. */
static void add_target(const struct request *r, char list[AUDIT_OBJECT_BYTES_MAX])
{
	static const char *const kinds[] = {"vm", "volume"};
	char path[BACKUP_PATH_BYTES], name[NAME_BYTES_MAX];
	const struct api *api = r->ctl->api;
	struct backup_source source = {0};

	if (has_param(r->method, "point") && unpack_str(unpack_key(r->params, "repository"), path, sizeof path) &&
	    backup_path_parse(path, &source)) {
		(void)get_name(r->params, "target", source.key.target);
		backup_source_resolve(api->store, api->cluster, &source);
		add_word(list, AUDIT_OBJECT_BYTES_MAX, "vm", "/", source.vm);
	} else {
		add_object(r->params, r->method->target, list);
	}
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (has_param(r->method, kinds[i]) && get_name(r->params, kinds[i], name))
			add_word(list, AUDIT_OBJECT_BYTES_MAX, kinds[i], "/", name);
}

static bool is_shown(const char *key)
{
	for (size_t i = 0; i < ARRAY_LEN(shown); i++)
		if (strcmp(shown[i], key) == 0)
			return true;
	return false;
}

/* A call on a screen that is already open, which sends nothing to the guest. */
static bool is_passive_screen_call(const struct request *r)
{
	const uint8_t *input;
	uint64_t stream;
	size_t n;

	return strcmp(r->method->name, "vm.screen") == 0 && unpack_u64(unpack_key(r->params, "stream"), &stream) &&
	       stream != 0 && !(unpack_bin(unpack_key(r->params, "input"), &input, &n) && n > 0);
}

/* One command of a container's agent begins every session. The order is that in which the agent looks. */
static const char *session_purpose(const json_t *arguments)
{
	if (json_is_string(json_object_get(arguments, "read")))
		return "read-file";
	return json_is_string(json_object_get(arguments, "write")) ? "write-file" : "exec";
}

/* Only its name, because the arguments may hold secrets. */
static void describe_agent_command(const struct request *r, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	char *text = xrealloc(NULL, AGENT_COMMAND_BYTES_MAX);
	json_t *command = unpack_str(unpack_key(r->params, "command"), text, AGENT_COMMAND_BYTES_MAX)
				  ? json_loads(text, JSON_REJECT_DUPLICATES, NULL)
				  : NULL;
	const char *name = json_string_value(json_object_get(command, "execute"));

	add_word(ret, AUDIT_DETAIL_BYTES_MAX, "command", "=", name && name_is_valid(name) ? name : "unknown");
	if (name && strcmp(name, "kedge-open") == 0)
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "for", "=",
			 session_purpose(json_object_get(command, "arguments")));
	json_decref(command);
	free(text);
}

static void describe_annotation(const struct request *r, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	char number[SYMBOL_BYTES_MAX];
	bool is_planned = true;
	uint64_t id = 0;

	(void)unpack_u64(unpack_key(r->params, "id"), &id);
	(void)snprintf(number, sizeof number, "%llu", (unsigned long long)id);
	add_word(ret, AUDIT_DETAIL_BYTES_MAX, "incident", "=", number);
	if (unpack_bool(unpack_key(r->params, "planned"), &is_planned) && !is_planned)
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "unplanned", "", "");
}

static void describe_params(const struct request *r, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	if (r->who.is_temporary)
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "by-grant", "", "");
	if (r->who.project[0])
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "project", "=", r->who.project);
	if (strcmp(r->method->name, "vm.agent") == 0)
		describe_agent_command(r, ret);
	if (strcmp(r->method->name, "incident.annotate") == 0)
		describe_annotation(r, ret);
	if (is_passive_screen_call(r)) /* closing it is the last of the repeats */
		return;
	for (const struct param *p = r->method->params; p && p->name; p++) {
		const struct msgpack_object *value = unpack_key(r->params, p->name);
		char text[REASON_BYTES_MAX];
		bool flag;

		if (unpack_bool(value, &flag) && flag)
			add_word(ret, AUDIT_DETAIL_BYTES_MAX, p->name, "", "");
		else if (unpack_bool(value, &flag) && strcmp(p->name, "encrypted") == 0)
			add_word(ret, AUDIT_DETAIL_BYTES_MAX, "decrypted", "", "");
		else if (is_shown(p->name) && unpack_str(value, text, sizeof text) && text[0])
			add_word(ret, AUDIT_DETAIL_BYTES_MAX, p->name, "=", text);
	}
}

static void add_text(const struct msgpack_object *map, const char *key, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	char text[PRINCIPAL_BYTES_MAX];

	if (unpack_str(unpack_key(map, key), text, sizeof text) && text[0])
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, key, "=", text);
}

/* False: the request has no certificate. */
static bool describe_certificate(const struct request *r, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	char pem[2 * NET_CERT_BYTES_MAX];
	struct net_identity id = {0};
	usec_t expires;

	if (!unpack_str(unpack_key(r->params, "certificate"), pem, sizeof pem) ||
	    net_pki_describe(&(struct buf){.data = (uint8_t *)pem, .len = strlen(pem)}, &id, &expires) < 0)
		return false;
	add_word(ret, AUDIT_DETAIL_BYTES_MAX, "name", "=", id.name);
	add_word(ret, AUDIT_DETAIL_BYTES_MAX, "role", "=", role_name(id.grant.role ? id.grant.role : id.role));
	if (id.grant.project[0])
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "project", "=", id.grant.project);
	add_word(ret, AUDIT_DETAIL_BYTES_MAX, "id", "=", id.proof.key);
	return true;
}

/* Says whose credential was issued or revoked. A value that was rejected may be a secret in the wrong field. */
static void describe_credential(const struct request *r, int code, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	static const char *const methods[] = {"cert.record",
					      "cert.revoke",
					      "login.revoke",
					      "fleet.revoke",
					      "fleet.cancel_revocation",
					      "directory-user.reset",
					      "directory-user.unlock"};
	struct unpack opened;
	struct reply reply;
	bool is_credential = false;

	for (size_t i = 0; i < ARRAY_LEN(methods); i++)
		is_credential |= strcmp(methods[i], r->method->name) == 0;
	if (!is_credential || code == PROTO_E_DENIED || code == PROTO_E_INVALID || code == PROTO_E_NOT_FOUND ||
	    describe_certificate(r, ret))
		return;
	(void)call_open(&opened, r->response.data, r->response.len, &reply);
	add_text(reply.result, "name", ret);
	add_text(reply.result, "user", ret);
	add_text(r->params, "user", ret);
	add_text(r->params, "id", ret);
	unpack_free(&opened);
}

static void describe_changes(const struct request *r, char ret[AUDIT_DETAIL_BYTES_MAX])
{
	char fields[AUDIT_DETAIL_BYTES_MAX / 2] = "";
	const struct msgpack_object *changes;
	struct unpack opened;
	struct reply reply;

	(void)call_open(&opened, r->response.data, r->response.len, &reply);
	changes = unpack_key(reply.result, "changes");
	for (size_t i = 0; i < unpack_count(changes); i++)
		changed_fields_add(unpack_at(changes, i), fields, sizeof fields);
	if (fields[0])
		add_word(ret, AUDIT_DETAIL_BYTES_MAX, "fields", "=", fields);
	unpack_free(&opened);
}

static const char *via_of(const struct request *r, char ret[VALUE_BYTES_MAX])
{
	struct store_node node = {0};

	if (r->from_number) {
		(void)store_node(r->ctl->api->store, r->from, &node);
		ret[0] = '\0';
		add_word(ret, VALUE_BYTES_MAX, "node", " ", node.name);
		return ret;
	}
	if (r->done)
		return r->host ? "http" : "internal";
	return strpbrk(r->who.source, ".:") ? "tls" : "socket";
}

/* A read is sensitive if viewers may not make it. */
static bool is_sensitive(const struct request *r)
{
	char given[NAME_BYTES_MAX];
	const char *kind = r->method->target ? r->method->target : get_name(r->params, "kind", given) ? given : NULL;

	return kind && authorize_weakest_role(VERB_READ, kind) != NET_ROLE_VIEWER;
}

/* False: the request is not recorded. */
static bool classify(const struct request *r, int code, enum audit_class *ret)
{
	bool is_logged = r->method->kind == METHOD_CHANGE || r->method->kind == METHOD_DERIVED, is_dry_run = false;

	(void)unpack_bool(unpack_key(r->params, "dry_run"), &is_dry_run);
	is_dry_run |= method_is_dry_run(r->method);
	*ret = code == PROTO_E_DENIED ? AUDIT_DENIAL : is_logged && !is_dry_run ? AUDIT_CHANGE : AUDIT_ACCESS;
	if (code == PROTO_E_DENIED)
		return true;
	if (r->from_number && code == PROTO_E_NO_LEADER) /* its sender tries elsewhere */
		return false;
	if (code == PROTO_E_CONFLICT && is_passive_screen_call(r)) /* how the last read of every session ends */
		return false;
	return r->method->verb != VERB_READ || (code == 0 && is_sensitive(r));
}

/* A long list of documents takes several entries. A refusal gets only the first. */
static void record_objects(const struct request *r, enum audit_class class, struct audit_event event)
{
	const struct msgpack_object *documents = r->method->target ? NULL : unpack_key(r->params, "documents");
	char objects[AUDIT_OBJECT_BYTES_MAX] = "";
	size_t i = 0;

	event.text[AUDIT_OBJECT] = objects;
	do {
		objects[0] = '\0';
		if (r->method->target || unpack_key(r->params, "kind"))
			add_target(r, objects);
		while (i < unpack_count(documents) && strlen(objects) + 2 * NAME_BYTES_MAX < sizeof objects)
			add_object(unpack_at(documents, i++), NULL, objects);
		audit_record(audit_state(r->ctl->api)->audit, class, &event);
	} while (i < unpack_count(documents) && class != AUDIT_DENIAL);
}

/* As many whole values as fit into one entry, or a part of one that is too long by itself. */
static size_t part_length(const char *text)
{
	const size_t most = AUDIT_DETAIL_BYTES_MAX - 1;
	size_t n = most;

	if (strnlen(text, most + 1) <= most)
		return strlen(text);
	while (n > 0 && strncmp(text + n, SUMMARY_SEPARATOR, strlen(SUMMARY_SEPARATOR)) != 0)
		n--;
	return n > 0 ? n : most;
}

void audit_record_values(struct api *api, const struct change *c, struct audit_event event)
{
	char detail[AUDIT_DETAIL_BYTES_MAX];
	struct changed_values v;

	event.text[AUDIT_DETAIL] = detail;
	for (size_t at = 0; changed_values_next(c, &at, &v);) {
		event.text[AUDIT_ACTION] = v.action;
		event.text[AUDIT_OBJECT] = v.object;
		for (const char *rest = v.text; *rest;) {
			rest += snprintf(detail, sizeof detail, "%.*s", (int)part_length(rest), rest);
			if (strncmp(rest, SUMMARY_SEPARATOR, strlen(SUMMARY_SEPARATOR)) == 0)
				rest += strlen(SUMMARY_SEPARATOR);
			audit_record(audit_state(api)->audit, AUDIT_CHANGE, &event);
		}
	}
}

/* Without a leader, nothing was logged. */
static bool may_have_applied(int code)
{
	return code == 0 || (call_is_transient(code) && code != PROTO_E_NO_LEADER);
}

bool audit_is_applied(const struct request *r)
{
	enum audit_class class;

	return r->change.n_bodies > 0 && r->who.role != NET_ROLE_NODE &&
	       outcome_of(r->response.data, r->response.len) == 0 && classify(r, 0, &class) && class == AUDIT_CHANGE;
}

void audit_request(const struct request *r)
{
	char via[VALUE_BYTES_MAX], detail[AUDIT_DETAIL_BYTES_MAX] = "";
	struct audit_event event;
	enum audit_class class;
	int code;

	if (!r->method || r->who.role == NET_ROLE_NODE)
		return;
	code = outcome_of(r->response.data, r->response.len);
	if (!classify(r, code, &class))
		return;
	describe_params(r, detail);
	describe_credential(r, code, detail);
	if (class == AUDIT_CHANGE)
		describe_changes(r, detail);
	event = event_of(&r->who, via_of(r, via), r->method->name, code);
	event.text[AUDIT_DETAIL] = detail;
	if (class == AUDIT_CHANGE && r->change.n_bodies > 0 && may_have_applied(code))
		audit_record_values(r->ctl->api, &r->change, event);
	record_objects(r, class, event);
}

/* ---- HTTP ---- */

void audit_http_denied(struct api *api, const struct principal *who, const struct method *m)
{
	struct audit_event event = event_of(who, "http", m->name, PROTO_E_DENIED);

	event.text[AUDIT_OBJECT] = m->target;
	audit_record(audit_state(api)->audit, AUDIT_DENIAL, &event);
}

static void record_invalid(struct api *api, const char *action, const char *user, const char *source,
			   const char *detail, int code)
{
	struct audit_event event = event_of(&(struct principal){0}, "http", action, code);

	event.text[AUDIT_USER] = user;
	event.text[AUDIT_SOURCE] = source;
	event.text[AUDIT_DETAIL] = detail;
	audit_record(audit_state(api)->audit, AUDIT_CREDENTIAL, &event);
}

/* A browser presents its cookie after every restart of the node, so only tokens count as failed logins. */
void audit_http_invalid(struct api *api, const struct web_call *call)
{
	const char *detail = call->credential == WEB_TOKEN         ? "invalid token"
			     : call->credential == WEB_CERTIFICATE ? "invalid certificate"
								   : "invalid session";

	record_invalid(api, "authenticate", "", call->host, detail, PROTO_E_DENIED);
	if (call->credential == WEB_TOKEN)
		audit_count_failed_login(audit_state(api)->audit, call->host);
}

void audit_http_logout(struct api *api, const struct principal *who)
{
	struct audit_event event = event_of(who, "http", "logout", 0);

	audit_record(audit_state(api)->audit, AUDIT_ACCESS, &event);
}

/* Any other name may be a password that was typed into the wrong field. */
void audit_login_user(struct api *api, const struct msgpack_object *params, char ret[NAME_BYTES_MAX])
{
	struct store_resource row;

	if (!get_name(params, "user", ret) || !store_resource(api->store, "user", ret, &row))
		ret[0] = '\0';
}

void audit_http_login(struct api *api, const char *user, const char *source, const char *credential,
		      const struct reply *reply)
{
	const struct msgpack_object *session = reply->result;
	struct unpack opened = {0};
	struct principal who = {0};
	struct audit_event event = event_of(&who, "http", "login", 0);
	char role[SYMBOL_BYTES_MAX] = "";

	if (session) {
		(void)unpack_str(unpack_key(session, "user"), who.name, sizeof who.name);
		(void)unpack_str(unpack_key(session, "role"), role, sizeof role);
		event.text[AUDIT_CREDENTIAL_ID] = credential;
		event.text[AUDIT_ROLE] = role;
		event.text[AUDIT_SOURCE] = source;
		audit_record(audit_state(api)->audit, AUDIT_ACCESS, &event);
	} else {
		const struct msgpack_object *refusal = /* from users_refuse() */
			unpack_open(&opened, reply->raw.p, reply->raw.n) == 0 ? unpack_at(opened.root, 3) : NULL;
		char detail[sizeof reply->error.text] = "";

		(void)unpack_str(unpack_key(refusal, "user"), who.name, sizeof who.name);
		(void)unpack_str(unpack_key(refusal, "detail"), detail, sizeof detail);
		record_invalid(api, "login", unpack_is_map(refusal) ? who.name : user, source, detail,
			       reply->error.code);
		if (reply->error.code != PROTO_E_UNREACHABLE)
			audit_count_failed_login(audit_state(api)->audit, source);
	}
	unpack_free(&opened);
}
