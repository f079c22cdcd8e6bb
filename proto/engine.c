/* SPDX-License-Identifier: Apache-2.0
 * The messages between kedged and kedge-vol, as tables. */
#include "proto/engine.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number) \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct engine_hello
static const struct message_field engine_hello_fields[] = {F(U32, node), F(U64, history)};
TYPE(engine_hello, ENGINE_HELLO);
#undef T

#define T struct engine_row
static const struct message_field engine_row_fields[] = {F(STR, id),
							 F(STR, name),
							 F(U64, size),
							 F(U64, version),
							 F(U32, epoch),
							 F(U32, primary),
							 F(U32, primary_since),
							 F(U32, fork),
							 F(U32, cold),
							 F(U32, vm_epoch),
							 F(U32, serve),
							 F(U64, gen),
							 F(BIN, members),
							 F(U64, grow_to),
							 F(STR, vm),
							 F(BOOL, has_seals),
							 F(U64, seal),
							 F(U32, seal_state),
							 F(BOOL, standby),
							 F(BOOL, encrypted),
							 F(BIN, key),
							 F(BOOL, disputed),
							 F(U64, damaged),
							 F(BOOL, has_checksums),
							 F(STR, pool),
							 F(STR, wanted_pool),
							 F(U32, forgotten_from),
							 F(BOOL, awaits_cold),
							 F(BIN, label),
							 F(U64, aside),
							 F(U32, fetch),
							 F(U64, client_size),
							 F(U64, active_size),
							 F(BOOL, is_adaptive),
							 F(BOOL, is_firmware)};
TYPE(engine_row, ENGINE_ROW);
#undef T

#define T struct engine_member
static const struct message_field engine_member_fields[] = {F(U32, node),        F(STR, replica),  F(BOOL, in_sync),
							    F(U64, incarnation), F(U64, reported), F(U64, size),
							    F(U32, unproven)};
TYPE(engine_member, ENGINE_MEMBER);
#undef T

#define T struct engine_drop
static const struct message_field engine_drop_fields[] = {F(STR, id)};
#define engine_dropped_fields   engine_drop_fields
#define engine_set_aside_fields engine_drop_fields
TYPE(engine_set_aside, ENGINE_SET_ASIDE);
TYPE(engine_drop, ENGINE_DROP);
TYPE(engine_dropped, ENGINE_DROPPED);
#undef T

#define T struct engine_proposed
static const struct message_field engine_proposed_fields[] = {F(U64, seq), F(U32, error)};
TYPE(engine_proposed, ENGINE_PROPOSED);
#undef T

#define T struct engine_verify
static const struct message_field engine_verify_fields[] = {F(STR, id), F(BOOL, primary_wins), F(BOOL, zero_lost)};
TYPE(engine_verify, ENGINE_VERIFY);
#undef T

#define T struct engine_door
static const struct message_field engine_door_fields[] = {F(U64, pid)};
TYPE(engine_door, ENGINE_DOOR);
#undef T

#define T struct engine_echo
static const struct message_field engine_echo_fields[] = {F(U64, number)};
TYPE(engine_echo, ENGINE_ECHO);
#undef T

#define T struct engine_opened
static const struct message_field engine_opened_fields[] = {
	F(STR, id),          F(STR, replica), F(U64, incarnation),  F(U64, size),
	ENGINE_FOUND_FIELDS, F(STR, pool),    F(BOOL, is_forgotten)};
TYPE(engine_opened, ENGINE_OPENED);
#undef T

#define T struct engine_propose
static const struct message_field engine_propose_fields[] = {F(U64, seq),   F(STR, id),   F(U32, kind),
							     F(U32, epoch), F(U32, node), F(U64, incarnation)};
TYPE(engine_propose, ENGINE_PROPOSE);
#undef T

#define T struct engine_link_state
static const struct message_field engine_link_state_fields[] = {F(U32, node), F(BOOL, up), F(BOOL, worn)};
TYPE(engine_link_state, ENGINE_LINK);
#undef T

#define T struct engine_status
static const struct message_field engine_status_fields[] = {F(STR, id),
							    F(BOOL, leads),
							    F(BOOL, serves),
							    F(U32, epoch),
							    F(U64, need),
							    F(U64, waiting),
							    F(U32, clients),
							    F(BOOL, scrubbing),
							    F(U64, scrub_at),
							    F(U64, scrub_bad),
							    F(U64, scrub_passes),
							    F(STR, problem),
							    F(BIN, peers),
							    F(U64, size),
							    F(BOOL, broken),
							    F(U64, incarnation),
							    F(BOOL, partial),
							    F(U64, has),
							    F(U64, seal),
							    F(U32, seal_state),
							    F(U32, copy_epoch),
							    F(U64, copy_wall),
							    F(U64, traffic.read_bytes),
							    F(U64, traffic.written_bytes),
							    F(U64, traffic.reads),
							    F(U64, traffic.writes),
							    F(BOOL, standby),
							    ENGINE_FINDINGS_FIELDS,
							    F(BOOL, has_checksums),
							    F(U64, unchecked),
							    F(U32, errors),
							    F(U64, fastest_sync_us),
							    F(U64, shared),
							    F(STR, pool),
							    F(U64, moved),
							    F(STR, move_problem),
							    F(BOOL, traffic.is_timed),
							    F(U64, traffic.read.count),
							    F(U64, traffic.read.sum_us),
							    F(U64, traffic.write.count),
							    F(U64, traffic.write.sum_us),
							    F(U64, traffic.flush.count),
							    F(U64, traffic.flush.sum_us),
							    F(U64, traffic.awaited_us),
							    F(U64, traffic.last_at),
							    F(U64, traffic.stalled_at),
							    F(U64, slow_flush_us),
							    F(U64, usual_flush_us),
							    F(BOOL, fetch.is_known),
							    F(BOOL, fetch.is_complete),
							    F(U64, fetch.absent),
							    F(U64, fetch.damaged),
							    F(U64, fetch.bytes_per_sec),
							    F(U64, fetch.idle_us),
							    F(BOOL, fetch.is_stalled),
							    F(U64, active.bytes),
							    F(U64, active.size),
							    F(U64, active.limit),
							    F(BOOL, active.is_limited)};
TYPE(engine_status, ENGINE_STATUS);
#undef T

#define T struct engine_peer
static const struct message_field engine_peer_fields[] = {F(U32, node),       F(BOOL, connected), F(BOOL, known),
							  F(U64, need),       F(U64, need_total), F(U64, busy_us),
							  F(U64, awaited_us), F(U64, slow_rate),  F(U64, usual_rate)};
TYPE(engine_peer, ENGINE_PEER);
#undef T

#define T struct engine_finding
static const struct message_field engine_finding_fields[] = {F(STR, id),          F(U32, verdict), F(U32, node),
							     F(BOOL, unreadable), F(U64, offset),  F(U64, length)};
TYPE(engine_finding, ENGINE_FINDING);
#undef T

#define T struct engine_about
static const struct message_field engine_about_fields[] = {F(STR, version), F(BOOL, leaving), F(BOOL, has_views),
							   F(BOOL, has_encryption), F(BOOL, has_fetch)};
TYPE(engine_about, ENGINE_ABOUT);
#undef T

#define BASE_FIELDS F(U64, base.size), F(U64, base.since), F(U32, base.fork), F(U32, base.cold)

#define T struct engine_view
static const struct message_field engine_view_fields[] = {
	F(U64, mark),        F(U32, n_views),     F(U32, reader),          F(STR, id),
	F(U32, chunk_bytes), BASE_FIELDS,         F(U64, idle_us),         F(BOOL, is_frozen),
	F(STR, places),      F(BOOL, skips_lost), F(BOOL, tracks_sectors), F(U64, follows)};
TYPE(engine_view, ENGINE_VIEW);
#undef T

#define T struct engine_viewed
static const struct message_field engine_viewed_fields[] = {BASE_FIELDS, F(BOOL, is_full)};
TYPE(engine_viewed, ENGINE_VIEWED);
#undef T

#define T struct engine_marked
static const struct message_field engine_marked_fields[] = {F(U64, mark), F(U32, error), F(STR, text), F(U64, held_us),
							    F(BIN, views)};
TYPE(engine_marked, ENGINE_MARKED);
#undef T

#define T struct engine_view_broken
static const struct message_field engine_view_broken_fields[] = {F(U64, mark), F(STR, text)};
TYPE(engine_view_broken, ENGINE_VIEW_BROKEN);
#undef T

#define T struct engine_pool
static const struct message_field engine_pool_fields[] = {F(STR, name),     F(U32, state),  F(U64, total),
							  F(U64, free),     F(U64, room),   F(U32, errors),
							  F(U32, n_unused), F(STR, unused), F(U64, identity)};
TYPE(engine_pool, ENGINE_POOL);
#undef T

#define T struct engine_pools
static const struct message_field engine_pools_fields[] = {F(BIN, pools), F(U64, owner)};
TYPE(engine_pools, ENGINE_POOLS);
#undef T
