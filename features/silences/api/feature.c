/* SPDX-License-Identifier: Apache-2.0
 * The methods alert.silence and alert.unsilence. */
#include "agent/api/feature.h"

#include "agent/api/objects/effects.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/silences.h"

#include <stdlib.h>
#include <string.h>

#define DAYS_MAX       90
#define RECORDING_TIME (10 * USEC_PER_SEC) /* for an alert that has only just begun */

struct selection {
	char code[NAME_BYTES_MAX], object[NAME_BYTES_MAX];
	bool has_object;
};

static int read_selection(const struct msgpack_object *params, struct selection *ret, struct err *e)
{
	const struct msgpack_object *object = unpack_key(params, "object");

	if (!unpack_str(unpack_key(params, "alert"), ret->code, sizeof ret->code))
		return err_set_in(e, PROTO_E_INVALID, "alert", "invalid alert code (kedge alert ls)");
	if (object && !unpack_str(object, ret->object, sizeof ret->object))
		return err_set_in(e, PROTO_E_INVALID, "object", "invalid object name (kedge alert ls)");
	ret->has_object = object != NULL;
	return 0;
}

static bool selects(const struct selection *which, const char *code, const char *object)
{
	return strcmp(which->code, code) == 0 && (!which->has_object || strcmp(which->object, object) == 0);
}

static int not_silenced(const struct selection *which, struct err *e)
{
	return err_set(e, PROTO_E_NOT_FOUND, "silenced alert '%s%s%s' not found (kedge alert ls)", which->code,
		       which->object[0] ? " " : "", which->object);
}

/* Only admins manage nodes, the audit trail and notifications, so only they may withhold the cluster's own alerts. */
static int check_right(struct api *api, const char *project, struct err *e)
{
	return scope_check_in(api->caller, project[0] ? VERB_OPERATE : VERB_ADMINISTER, "alert", project, e);
}

/* The row is not in the alert's project, whose deletion it would block. */
static void add_row(const struct silence *s, struct change *c)
{
	struct command_resource_put put = {
		.key = store_silence_key(s), .project = PROJECT_DEFAULT, .limit = SILENCES_MAX};
	struct buf spec = {0};

	store_silence_encode(s, &spec);
	put.spec = (struct message_bin){spec.data, spec.len};
	change_add(c, &command_resource_put_type, &put);
	effect_add(c->effects, EFFECT_WARNING, "alert", s->code, "of %s is %s",
		   s->object[0] ? s->object : "the cluster", s->until ? "silenced" : "no longer silenced");
	buf_free(&spec);
}

static void remove_ended(struct api *api, struct change *c)
{
	struct silences all = store_silences(api->store, clock_cluster());

	for (size_t i = 0; i < all.n; i++)
		if (all.v[i].until <= all.now)
			change_add(c, &command_resource_delete_type,
				   &(struct command_resource_delete){.key = store_silence_key(&all.v[i])});
	free(all.v);
}

static int read_terms(const struct msgpack_object *params, struct silence *ret, struct err *e)
{
	uint64_t seconds = 0;

	(void)unpack_u64(unpack_key(params, "duration_sec"), &seconds);
	if (seconds == 0 || seconds > DAYS_MAX * 86400ULL)
		return err_set_in(e, PROTO_E_INVALID, "duration_sec",
				  "a silence must last between 1 second and %d days", DAYS_MAX);
	if (!unpack_str(unpack_key(params, "reason"), ret->reason, sizeof ret->reason) ||
	    !ret->reason[strspn(ret->reason, " ")] || text_mistake(ret->reason) || strpbrk(ret->reason, "\t\n"))
		return err_set_in(e, PROTO_E_INVALID, "reason", "the reason must be one line of 1 to %d bytes",
				  SILENCE_REASON_BYTES - 1);
	ret->until = clock_cluster() + seconds * USEC_PER_SEC;
	return 0;
}

static usec_t time_of_recording(const struct trouble *t, const struct store_alert *known, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(known[i].key, t->key) == 0)
			return known[i].since;
	return clock_cluster() + RECORDING_TIME;
}

static int silence_active(struct api *api, const struct selection *which, struct silence *s, struct change *c,
			  struct err *e)
{
	struct store_alert *known = xcalloc(ALERTS_MAX, sizeof *known);
	size_t n_known = store_alerts(api->store, known, ALERTS_MAX), n_selected = 0;
	struct trouble *v;
	size_t n = troubles_find(api, true, &v);
	int rc = 0;

	/* One row beyond the limit is enough for the store to refuse the entry. */
	for (size_t i = 0; i < n && rc == 0 && n_selected <= SILENCES_MAX; i++) {
		const struct trouble *t = &v[i];

		if (!selects(which, t->code->code, t->object) ||
		    !scope_shows_alert(api, api->caller, t->code, t->object, t->project))
			continue;
		n_selected++;
		memcpy(s->key, t->key, sizeof s->key);
		memcpy(s->object, t->object, sizeof s->object);
		s->severity = silence_severity(t, known, n_known);
		s->began_by = time_of_recording(t, known, n_known);
		rc = check_right(api, t->project, e);
		if (rc == 0)
			add_row(s, c);
	}
	free(known);
	free(v);
	if (n_selected > 0)
		return rc;
	return err_set(
		e, PROTO_E_NOT_FOUND,
		"active alert '%s%s%s' not found (kedge alert ls); before planned work, use `kedge maintenance start`",
		which->code, which->object[0] ? " " : "", which->object);
}

static int method_silence(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct selection which = {0};
	struct silence s = {0};

	if (read_selection(params, &which, e) < 0 || read_terms(params, &s, e) < 0)
		return PROTO_E_INVALID;
	memcpy(s.code, which.code, sizeof s.code);
	text_fit(s.by, sizeof s.by, api->caller->name);
	remove_ended(api, c);
	return silence_active(api, &which, &s, c, e);
}

/* A silence that has ended still matches, so that a repeated request succeeds. */
static int method_unsilence(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct selection which = {0};
	char project[NAME_BYTES_MAX];
	bool is_found = false;
	struct silences all;
	int rc = read_selection(params, &which, e);

	if (rc < 0)
		return rc;
	all = store_silences(api->store, clock_cluster());
	for (size_t i = 0; i < all.n && rc == 0; i++) {
		struct silence *s = &all.v[i];

		if (!selects(&which, s->code, s->object) || !silence_is_shown(api, s, project))
			continue;
		is_found = true;
		rc = check_right(api, project, e);
		if (rc == 0 && s->until > all.now) {
			s->until = 0;
			add_row(s, c);
		}
	}
	free(all.v);
	return is_found ? rc : not_silenced(&which, e);
}

static const struct param params_silence[] = {
	{"alert", PARAM_STRING, "the code of an active alert", .required = true},
	{"object", PARAM_STRING, .help = "its object; the default is all that have this alert now"},
	{"duration_sec", PARAM_INTEGER, "how long the silence lasts, at most 90 days", .required = true},
	{"reason", PARAM_STRING, "one line that is shown with the alert", .required = true},
	{0},
};

static const struct param params_unsilence[] = {
	{"alert", PARAM_STRING, "the code of a silenced alert", .required = true},
	{"object", PARAM_STRING, .help = "its object; the default is all"},
	{0},
};

static const struct method methods[] = {
	{"alert.silence", METHOD_DERIVED, VERB_OPERATE, "alert", params_silence, .is_strict = true,
	 .scope = SCOPE_FILTERED, .change = method_silence, .summary = "Stop the notifications of an alert for a time"},
	{"alert.unsilence", METHOD_DERIVED, VERB_OPERATE, "alert", params_unsilence, .is_strict = true,
	 .scope = SCOPE_FILTERED, .change = method_unsilence, .summary = "End the silence of an alert"},
	{0},
};

const struct feature silences_feature[] = {{.methods = methods}};
