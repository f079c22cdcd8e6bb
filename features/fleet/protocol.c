/* SPDX-License-Identifier: Apache-2.0
 * The field tables of the fleet's messages. */
#include "features/fleet/protocol.h"

#include "base/codec.h"

#include <stdio.h>
#include <string.h>

#define F(kind, field) MESSAGE_FIELD(S, kind, field)
#define TYPE(name, id, ...)                                                \
	static const struct message_field name##_fields[] = {__VA_ARGS__}; \
	const struct message_type fleet_##name##_type = {id, #name, sizeof(S), ARRAY_LEN(name##_fields), name##_fields}

#define S struct fleet_call
TYPE(call, FLEET_CALL, F(U64, id), F(STR, site), F(STR, user), F(U32, role), F(STR, method), F(BIN, params),
     F(BOOL, is_auditor));
#undef S
#define S struct fleet_reply
TYPE(reply, FLEET_REPLY, F(U64, id), F(U32, error), F(STR, text), F(BIN, result), F(BOOL, has_keys),
     F(STR, keys.detail), F(STR, keys.field), F(STR, keys.remedy.method), F(STR, keys.remedy.name),
     F(STR, keys.remedy.param), F(STR, keys.remedy.value), F(U32, keys.advice_bytes));
#undef S
#define S struct fleet_ping
TYPE(ping, FLEET_PING, F(U32, reserved));
#undef S
#define S struct fleet_enrol
TYPE(enrol, FLEET_ENROL, F(STR, key));
#undef S
#define S struct fleet_report
#define MONTH(i)                                                                                                \
	F(STR, months[i].month), F(U32, months[i].vms), F(U32, months[i].missed), F(U32, months[i].lowest_ppm), \
		F(STR, months[i].vm), F(U32, months[i].interruptions), F(U32, months[i].incidents)
TYPE(report, FLEET_REPORT, F(STR, versions), F(STR, role), F(U32, nodes), F(U32, nodes_up), F(U32, vms),
     F(U32, vms_running), F(U32, warnings), F(U32, critical), F(STR, alert), F(BOOL, has_backups),
     F(U32, backup_alerts), F(U32, policies), F(U32, violations), F(U32, exempted), F(U32, level),
     F(BOOL, knows_updates), F(BOOL, knows_security), F(U32, updates), F(U32, security), F(U32, reboots),
     F(U32, nodes_asleep), F(U32, clean), F(U32, vulnerable), F(U32, unknown), MONTH(0), MONTH(1),
     F(U32, cluster_level), F(STR, risk), F(BOOL, wants_witness), F(BOOL, is_witness_host), F(U32, witnesses),
     F(U32, vms_not_up), F(BOOL, is_unverified), F(BOOL, delegates_identity), F(BOOL, delegates_secrets),
     F(BOOL, has_failed_update), F(BOOL, has_overdue_update), F(BOOL, has_data), F(BOOL, is_rebuilding),
     F(U32, addresses));
#undef S
#define S struct fleet_offer
TYPE(offer, FLEET_OFFER, F(STR, rollout), F(U64, uid), F(U64, digest), F(U64, soak), F(BIN, documents),
     F(BIN, context));
#undef S
#define S struct fleet_result
TYPE(result, FLEET_RESULT, F(U64, uid), F(U64, digest), F(U32, outcome), F(STR, text), F(BOOL, wants_permit),
     F(U32, cause), F(U64, applied), F(U64, applied_revision), F(U64, held), F(BOOL, is_late), F(BOOL, is_stuck),
     F(STR, drift), F(BOOL, wants_window), F(STR, version));
#undef S
#define S struct fleet_terms
TYPE(terms, FLEET_TERMS, F(U64, uid), F(U64, digest));
#undef S
#define S struct fleet_witness
TYPE(witness, FLEET_WITNESS, F(STR, site), F(STR, token), F(STR, address), F(U32, limit));
#undef S
#define S struct fleet_read
TYPE(read, FLEET_READ, F(U64, id), F(STR, site), F(STR, name), F(U64, offset), F(U64, length));
#undef S
#define S struct fleet_piece
TYPE(piece, FLEET_PIECE, F(U64, id), F(STR, site), F(STR, problem), F(BOOL, is_missing), F(U64, size), F(BIN, data));
#undef S
#define S struct fleet_troubles
TYPE(troubles, FLEET_TROUBLES, F(BIN, list));
#undef S
#define S struct fleet_trouble
TYPE(trouble, FLEET_TROUBLE, F(STR, site), F(U32, type), F(STR, text));
#undef S
#define S struct fleet_keep
TYPE(keep, FLEET_KEEP, F(BIN, list));
#undef S
#define S struct fleet_kept
TYPE(kept, FLEET_KEPT, F(STR, site), F(U64, uid), F(BIN, status));
#undef S
#define S struct fleet_permit
TYPE(permit, FLEET_PERMIT, F(U64, uid), F(U64, digest), F(BOOL, is_window_only));
#undef S
#define S struct fleet_addresses
TYPE(addresses, FLEET_ADDRESSES, F(STR, given), F(STR, nodes));
#undef S
#define S struct fleet_row
TYPE(row, FLEET_ROW, F(STR, kind), F(STR, name), F(U64, uid), F(U64, revision), F(BOOL, has_changed), F(BIN, spec),
     F(BIN, secret), F(BIN, status), F(BIN, values), F(BIN, previous_values), F(U32, level), F(STR, addresses));
#undef S
#define S struct fleet_save
TYPE(save, FLEET_SAVE, F(U64, id), F(BOOL, is_rollout), F(STR, name), F(U64, revision), F(BIN, value),
     F(BOOL, is_revocation), F(BOOL, is_enrolment));
#undef S
#define S struct fleet_summary
TYPE(summary, FLEET_SUMMARY, F(U32, online), F(U32, offline), F(U32, reserved), F(BOOL, is_connected), F(STR, problem),
     F(U64, settled), F(U32, unpatched), F(U32, awaiting_reboot), F(U32, at_risk), F(U32, drifted), F(U32, unrevoked),
     F(U32, unchecked), F(U32, problems[0]), F(U32, problems[1]), F(U32, problems[2]), F(U32, problems[3]),
     F(U32, problems[4]), F(U32, problems[5]), F(U32, problems[6]), F(U32, problems[7]), F(U32, problems[8]),
     F(U32, problems[9]), F(U32, problems[10]), F(U32, problems[11]), F(U32, problems[12]));
static_assert(FLEET_TROUBLE_TYPES == 13, "the summary has a field for each problem");
#undef S
#define S struct fleet_figures
TYPE(figures, FLEET_FIGURES, F(BIN, list));
#undef S
#define S struct fleet_figure
TYPE(figure, FLEET_FIGURE, F(STR, site), F(BOOL, is_previous), F(U32, lowest_ppm), F(U32, incidents));
#undef S
#define S struct fleet_credential
TYPE(credential, FLEET_CREDENTIAL, F(STR, token), F(STR, key), F(U64, expires), F(BOOL, is_enrolled),
     F(BOOL, is_replaced), F(STR, told), F(STR, worked), F(U32, link_addresses));
#undef S
#define S struct fleet_record
TYPE(record, FLEET_RECORD, F(U64, result.uid), F(U64, result.digest), F(U32, result.outcome), F(STR, result.text),
     F(U64, soak), F(STR, before), F(STR, tolerated), F(BOOL, is_unproven), F(STR, objects), F(U32, result.cause),
     F(U64, result.applied), F(U64, result.applied_revision), F(BOOL, result.is_late), F(STR, stopped),
     F(BOOL, converges), F(BOOL, is_applied), F(STR, result.version));
#undef S
#define S struct fleet_revocation
TYPE(revocation, FLEET_REVOCATION, F(U64, id), F(U64, created), F(STR, user), F(STR, subject), F(STR, by),
     F(BOOL, is_started), F(U32, unmatched), F(BIN, sites));
#undef S
#define S struct fleet_revoked
TYPE(revoked, FLEET_REVOKED, F(STR, site), F(U32, state), F(U32, names_done), F(U32, failures), F(BOOL, has_matched),
     F(U32, logins), F(U32, sessions), F(U32, tokens), F(STR, detail));
#undef S

const char fleet_revocation_kind[] = "fleet-revocation";

#define LATER_FIELDS_MAX 80 /* that a later release may add to a message */

bool fleet_decode(const struct message_type *type, struct message_bin frame, void *ret)
{
	struct unpack_progress seen = {.values_max = (uint32_t)type->n_fields + LATER_FIELDS_MAX};
	size_t used;

	return frame.n > 0 && unpack_scan_on(&seen, frame.p, frame.n, &used) == 0 &&
	       message_decode(type, frame.p, used, ret, NULL) == 0;
}

const struct msgpack_object *fleet_open(struct unpack *u, struct message_bin packed)
{
	*u = (struct unpack){0};
	return packed.n > 0 && unpack_open(u, packed.p, packed.n) == 0 ? u->root : NULL;
}

void fleet_copy_except(const struct msgpack_object *map, const char *keys, struct pack *p)
{
	const struct msgpack_object *key, *value;

	for (size_t i = 0; unpack_pair(map, i, &key, &value); i++) {
		char name[NAME_BYTES_MAX] = "", word[NAME_BYTES_MAX + 2];

		(void)unpack_str(key, name, sizeof name);
		(void)snprintf(word, sizeof word, " %s ", name);
		if (!strstr(keys, word)) {
			pack_copy(p, key);
			pack_copy(p, value);
		}
	}
}

struct message_bin fleet_state_of(struct message_bin secret)
{
	struct message_bin state = {0};
	struct unpack u;

	(void)unpack_bin(unpack_key(fleet_open(&u, secret), FLEET_STATE_KEY), &state.p, &state.n);
	unpack_free(&u);
	return state;
}

bool fleet_month_is_news(const struct fleet_month *reported, const struct fleet_month *current)
{
	return strcmp(current->month, reported->month) != 0 || current->vms != reported->vms ||
	       current->missed != reported->missed || current->interruptions != reported->interruptions ||
	       current->lowest_ppm < reported->lowest_ppm;
}

uint32_t fleet_addresses_sum(const char *addresses)
{
	return crc32c(0, addresses, strlen(addresses));
}

const char *fleet_problem_name(enum fleet_trouble_type type, char ret[NAME_BYTES_MAX])
{
	const char *name = FLEET_PROBLEMS;

	CHECK(type < FLEET_TROUBLE_TYPES);
	for (unsigned i = 0; i < type; i++)
		name += strcspn(name, "|") + 1;
	(void)snprintf(ret, NAME_BYTES_MAX, "%.*s", (int)strcspn(name, "|"), name);
	return ret;
}

unsigned fleet_problems_named(const char *name)
{
	char other[NAME_BYTES_MAX];
	unsigned bits = 0;

	for (unsigned type = 0; type < FLEET_TROUBLE_TYPES; type++)
		if (strcmp(name, "any") == 0 || strcmp(name, fleet_problem_name(type, other)) == 0)
			bits |= 1u << type;
	return bits;
}

void fleet_key_new(char ret[FLEET_KEY_BYTES])
{
	uint8_t bytes[FLEET_KEY_BYTES / 2];

	random_bytes(bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, ret);
}

struct fleet_reply fleet_failure(uint64_t id, int code, const char *text)
{
	struct fleet_reply reply = {.id = id, .error = (uint32_t)-code, .has_keys = true};

	text_fit(reply.text, sizeof reply.text, text);
	return reply;
}

uint64_t fleet_documents_id(const char *documents)
{
	return fnv64(FNV64_START, documents, strlen(documents)) >> 11;
}
