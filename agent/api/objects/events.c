/* SPDX-License-Identifier: Apache-2.0
 * The method `events`. Its result repeats the selection. */
#include "agent/api/objects/events.h"

#include "agent/api/alerts/alert_codes.h"
#include "agent/api/kinds.h"
#include "agent/api/requests/scope.h"
#include "base/date.h"

#include <stdlib.h>
#include <string.h>

#define LIMIT_DEFAULT 100
#define LIMIT_MAX     1000
#define TIME_BYTES    48

/* RFC 3339, or the beginning of a UTC time in that form, from the day on. */
static bool parse_time(const char *text, usec_t *ret)
{
	char full[] = "0000-00-00T00:00:00.000Z", day[sizeof "0000-00-00"] = "";
	size_t n = strlen(text);

	if (n < sizeof day - 1)
		return false;
	memcpy(day, text, sizeof day - 1);
	if (!date_parse(day, DATE_DAY) && strcmp(day, "1970-01-01") != 0)
		return false;
	if (date_parse_rfc3339(text, ret))
		return true;
	n -= text[n - 1] == 'Z';
	if (n >= sizeof full - 1 || strspn(text, "0123456789-T:.") < n)
		return false;
	for (size_t i = 0; i < n; i++)
		full[i] = text[i];
	return date_parse_rfc3339(full, ret);
}

int events_read_time(const struct msgpack_object *params, const char *key, usec_t *ret, struct err *e)
{
	char text[TIME_BYTES];

	if (!unpack_key(params, key))
		return 0;
	if (!unpack_str(unpack_key(params, key), text, sizeof text) || !parse_time(text, ret))
		return err_set(e, PROTO_E_INVALID, "'%s' must be a UTC time such as 2026-03-01 or 2026-03-01T08:00Z",
			       key);
	*ret += *ret == 0; /* 0 would be no bound */
	return 0;
}

static int read_word(const struct msgpack_object *params, const char *key, char ret[NAME_BYTES_MAX], struct err *e)
{
	if (unpack_key(params, key) && !(unpack_str(unpack_key(params, key), ret, NAME_BYTES_MAX) && ret[0]))
		return err_set(e, PROTO_E_INVALID, "events: the %s must have 1 to %d characters", key,
			       NAME_BYTES_MAX - 1);
	return 0;
}

static bool is_kind_of_alerts(const char *kind)
{
	for (size_t i = 0; alert_type_at(i); i++)
		if (alert_type_at(i)->object_kind && strcmp(alert_type_at(i)->object_kind, kind) == 0)
			return true;
	return false;
}

static int read_filter(const struct msgpack_object *params, struct store_event_filter *ret, struct err *e)
{
	(void)unpack_u64(unpack_key(params, "after"), &ret->after);
	(void)unpack_u64(unpack_key(params, "before"), &ret->before);
	if (events_read_time(params, "since", &ret->since, e) < 0 ||
	    events_read_time(params, "until", &ret->until, e) < 0 || read_word(params, "kind", ret->kind, e) < 0 ||
	    read_word(params, "name", ret->name, e) < 0)
		return PROTO_E_INVALID;
	if (ret->until && ret->since > ret->until)
		return err_set(e, PROTO_E_INVALID, "events: 'since' is later than 'until'");
	if (ret->name[0] && !ret->kind[0])
		return err_set(e, PROTO_E_INVALID, "events: a name requires a kind, such as vm");
	if (unpack_key(params, "uid") && !(ret->name[0] && unpack_u64(unpack_key(params, "uid"), &ret->uid)))
		return err_set(e, PROTO_E_INVALID, "events: a uid is a number, and requires a kind and a name");
	ret->is_kind_of_alerts = is_kind_of_alerts(ret->kind);
	return 0;
}

static bool is_kind(const char *word)
{
	static const char *const undefined[] = {"alert", "certificate", "cluster", "image", "job", "node", "token"};

	for (size_t i = 0; i < ARRAY_LEN(undefined); i++)
		if (strcmp(undefined[i], word) == 0)
			return true;
	return kind_ops_named(word) != NULL;
}

/* An object of another project is like a deleted one, whose events the caller may have. */
static int find_object(struct api *api, struct store_event_filter *f, struct err *e)
{
	char project[NAME_BYTES_MAX];

	if (f->name[0] && scope_shows(api, api->caller, f->kind, f->name)) {
		f->uid = store_object_uid(api->store, f->kind, f->name);
		if (f->uid || store_project_of(api->store, f->kind, f->name, project))
			return 0;
	}
	if ((!f->name[0] && is_kind(f->kind)) || store_events_mention(api->store, f))
		return 0;
	if (!is_kind(f->kind))
		return err_set(e, PROTO_E_NOT_FOUND, "kind '%s' not found; name an object as KIND/NAME, such as vm/web",
			       f->kind);
	return err_set(e, PROTO_E_NOT_FOUND, "%s '%s' not found, and the event log does not name it (kedge events %s)",
		       f->kind, f->name, f->kind);
}

#define S struct store_event
static const struct result_key event_keys[] = {
	{"id", RESULT_INTEGER, FROM(id)},
	{"time", RESULT_TIME, FROM(wall)},
	{"kind", RESULT_STRING, FROM(kind)},
	{"object", RESULT_STRING, FROM(object)},
	{"text", RESULT_STRING, FROM(text)},
	{"actor", RESULT_STRING | OR_NULL, FROM(actor)},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"uid", RESULT_INTEGER | OR_NULL, FROM(uid)},
	{0},
};
#undef S
static const struct result event_result = {"Event", event_keys};

static void put_is_past(const void *row, struct result_out *out)
{
	const struct store_event_filter *f = row;

	result_put_bool(out, f->until && f->until <= clock_cluster());
}

#define S struct store_event_filter
static const struct result_key selection_keys[] = {
	{"kind", RESULT_STRING | OR_NULL, FROM(kind)},
	{"name", RESULT_STRING | OR_NULL, FROM(name)},
	{"uid", RESULT_INTEGER | OR_NULL, FROM(uid)},
	{"before", RESULT_INTEGER | OR_ABSENT, FROM(before)},
	{"since", RESULT_TIME | OR_NULL, FROM(since)},
	{"until", RESULT_TIME | OR_NULL, FROM(until)},
	{"is_past", RESULT_BOOLEAN, .put = put_is_past, .help = "`until` has passed"},
	{0},
};
#undef S
static const struct result selection_result = {"EventSelection", selection_keys};

struct events_row {
	struct store_event *events;
	size_t n;
	const struct store_event_filter *selection;
};

#define S struct events_row
static const struct result_key events_keys[] = {
	{"events", RESULT_OBJECT | AS_LIST, EACH_BEHIND(events, n), .of = &event_result,
	 .help = "without `after`, the newest ones"},
	{"selection", RESULT_OBJECT | OR_ABSENT, BEHIND(selection), .of = &selection_result,
	 .help = "if the request selects events"},
	{0},
};
#undef S
const struct result events_result = {"Events", events_keys};

static void pack_result(struct api *api, const struct store_event_filter *f, size_t limit, struct pack *p)
{
	struct events_row row = {.events = xcalloc(limit + 1, sizeof *row.events),
				 .selection = f->kind[0] || f->since || f->until || f->before ? f : nullptr};

	row.n = store_events_select(api->store, f, row.events, limit);
	result_pack(p, &events_result, &row);
	free(row.events);
}

int method_events(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct store_event_filter filter = {0};
	uint64_t limit = LIMIT_DEFAULT;
	struct project_set projects;
	struct buf kinds = {0};
	int rc = read_filter(params, &filter, e);

	(void)unpack_u64(unpack_key(params, "limit"), &limit);
	scope_projects(api->caller, &projects);
	if (!projects.is_all) {
		filter.projects = &projects;
		filter.project_kinds = authorize_owned_kinds(&kinds);
	}
	if (rc == 0 && filter.kind[0] && !unpack_key(params, "uid"))
		rc = find_object(api, &filter, e);
	if (strcmp(filter.kind, "node") == 0 && !unpack_key(params, "uid"))
		filter.uid = 0; /* the failure of a machine belongs to the history of its replacement */
	if (rc == 0)
		pack_result(api, &filter, limit < LIMIT_MAX ? limit : LIMIT_MAX, out);
	buf_free(&kinds);
	return rc;
}
