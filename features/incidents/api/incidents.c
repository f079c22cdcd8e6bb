/* SPDX-License-Identifier: Apache-2.0
 * The methods incident.list, incident.show and incident.annotate. */
#include "features/incidents/api/incidents.h"

#include "agent/api/objects/effects.h"
#include "agent/api/objects/events.h"
#include "agent/api/requests/scope.h"
#include "features/incidents/incident.h"

#include <stdlib.h>
#include <string.h>

#define LIMIT_DEFAULT 50
#define LIMIT_MAX     1000

/* A VM that exists hides the deleted ones of its name. */
int incidents_read_vm(struct api *api, const struct msgpack_object *params, char ret[UUID_BYTES], struct err *e)
{
	char name[NAME_BYTES_MAX] = "";
	struct project_set projects;
	const struct store_vm *vm;
	struct guest_record *all;
	size_t found = 0;

	ret[0] = '\0';
	if (!unpack_key(params, "vm"))
		return 0;
	(void)unpack_str(unpack_key(params, "vm"), name, sizeof name);
	vm = node_find_vm(api->node, name);
	if (vm && !vm->is_export && scope_shows(api, api->caller, "vm", name)) {
		text_fit(ret, UUID_BYTES, vm->spec.uuid);
		return 0;
	}
	scope_projects(api->caller, &projects);
	for (size_t i = 0, n = store_guests(api->store, &all); i < n; i++)
		if ((strcmp(all[i].vm, name) == 0 || strcmp(all[i].uuid, name) == 0) &&
		    project_set_has(&projects, all[i].project) && found++ == 0)
			memcpy(ret, all[i].uuid, UUID_BYTES);
	free(all);
	if (found > 1)
		return err_set(e, PROTO_E_CONFLICT,
			       "%zu deleted VMs had the name '%s'; give a UUID from `kedge availability --csv`", found,
			       name);
	return found ? 0
		     : err_set(e, PROTO_E_NOT_FOUND,
			       "VM '%s' not found (kedge vm ls); for a number, use `kedge incident show`", name);
}

static int read_period(const struct msgpack_object *params, struct incident_filter *ret, struct err *e)
{
	if (events_read_time(params, "since", &ret->since, e) < 0 ||
	    events_read_time(params, "until", &ret->until, e) < 0)
		return e->code;
	return ret->since > ret->until ? err_set(e, PROTO_E_INVALID, "incidents: 'since' is later than 'until'") : 0;
}

struct list_row {
	bool has_more;
};

#define S struct list_row
static const struct result_key incident_list_keys[] = {
	{"incidents", RESULT_OBJECT | AS_STREAM, .of = &incident_result, .help = "newest first"},
	{"more", RESULT_BOOLEAN, FROM(has_more), .help = "there are earlier ones, beyond the limit"},
	{0},
};
#undef S
const struct result incident_list_result = {"IncidentList", incident_list_keys};

int method_incident_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	char uuid[UUID_BYTES];
	struct incident_filter filter = {.uuid = uuid, .until = INT64_MAX};
	uint64_t limit = LIMIT_DEFAULT, id = INT64_MAX, n = 0;
	struct project_set projects;
	struct incident incident;
	unsigned position = 0;

	(void)unpack_bool(unpack_key(params, "planned"), &filter.includes_planned);
	(void)unpack_u64(unpack_key(params, "limit"), &limit);
	if (limit == 0 || limit > LIMIT_MAX)
		return err_set_in(e, PROTO_E_INVALID, "limit", "the limit must be a number from 1 to %d", LIMIT_MAX);
	if (incidents_read_vm(api, params, uuid, e) < 0 || read_period(params, &filter, e) < 0)
		return e->code;
	scope_projects(api->caller, &projects);
	(void)result_pack_until(out, &incident_list_result, nullptr, &position);
	while (n <= limit && (id = store_incident_before(api->store, id, &filter))) {
		if (!incident_load(api->store, id, &projects, &incident))
			continue;
		if (n++ < limit)
			result_pack(out, &incident_result, &incident);
		incident_free(&incident);
	}
	(void)result_pack_until(out, &incident_list_result, &(struct list_row){n > limit}, &position);
	return 0;
}

static int load_requested(struct api *api, const struct msgpack_object *params, struct incident *ret, struct err *e)
{
	struct project_set projects;
	uint64_t id = 0;

	(void)unpack_u64(unpack_key(params, "id"), &id);
	scope_projects(api->caller, &projects);
	if (incident_load(api->store, id, &projects, ret))
		return 0;
	(void)err_set(e, PROTO_E_NOT_FOUND, "incident %llu not found (kedge incidents)", (unsigned long long)id);
	return PROTO_E_NOT_FOUND;
}

int method_incident_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct incident incident;

	if (load_requested(api, params, &incident, e) < 0)
		return e->code;
	result_pack(out, &incident_report_result, &incident);
	incident_free(&incident);
	return 0;
}

static int annotate(struct api *api, const struct incident *x, const struct msgpack_object *planned,
		    struct command_interruption_note *note, struct change *c, struct err *e)
{
	if (cause_is_planned(x->cause))
		return err_set(e, PROTO_E_CONFLICT, "incident %llu was requested, so it is planned and takes no note",
			       (unsigned long long)x->id);
	for (size_t i = 0; i < x->n; i++) {
		const struct interruption *part = &x->parts[i];

		if (scope_check_in(api->caller, VERB_OPERATE, "vm", x->guests[i].project, e) < 0)
			return e->code;
		note->id = part->id;
		note->is_planned = part->is_marked;
		(void)unpack_bool(planned, &note->is_planned);
		if (note->is_planned && part->end == END_OPEN)
			return err_set(e, PROTO_E_CONFLICT,
				       "incident %llu is not over, so it cannot be marked as planned yet; to stop its "
				       "messages, use `kedge alert silence`",
				       (unsigned long long)x->id);
		if (note->is_planned != part->is_marked)
			effect_add(c->effects, EFFECT_WARNING, "vm", x->guests[i].vm,
				   "has an interruption that %s counts as downtime",
				   note->is_planned ? "no longer" : "again");
		change_add(c, &command_interruption_note_type, note);
	}
	return 0;
}

int method_incident_annotate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_interruption_note note = {0};
	struct incident incident;
	int rc;

	if (!unpack_str(unpack_key(params, "note"), note.text, sizeof note.text) ||
	    !note.text[strspn(note.text, " ")] || text_mistake(note.text) || strpbrk(note.text, "\t\r\n"))
		return err_set_in(e, PROTO_E_INVALID, "note", "the note must be one line of 1 to %zu bytes",
				  sizeof note.text - 1);
	if (load_requested(api, params, &incident, e) < 0)
		return e->code;
	rc = annotate(api, &incident, unpack_key(params, "planned"), &note, c, e);
	incident_free(&incident);
	return rc;
}
