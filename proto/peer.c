/* SPDX-License-Identifier: Apache-2.0
 * The frames on a link between two nodes, as tables. */
#include "proto/peer.h"

#define F(kind, field) MESSAGE_FIELD(T, kind, field)
#define TYPE(var, number) \
	const struct message_type var##_type = {number, #var, sizeof(T), ARRAY_LEN(var##_fields), var##_fields}

#define T struct peer_lease_req
static const struct message_field peer_lease_req_fields[] = {F(U64, session), F(U64, num)};
TYPE(peer_lease_req, PEER_LEASE_REQ);
#undef T

#define T struct peer_lease_round
static const struct message_field peer_lease_ping_fields[] = {F(U64, term), F(U64, round)};
#define peer_lease_pong_fields peer_lease_ping_fields
TYPE(peer_lease_ping, PEER_LEASE_PING);
TYPE(peer_lease_pong, PEER_LEASE_PONG);
#undef T

#define T struct peer_lease_grant
static const struct message_field peer_lease_grant_fields[] = {F(U64, term),  F(U64, session), F(U64, num),
							       F(U64, index), F(U64, lease),   F(U64, wall)};
TYPE(peer_lease_grant, PEER_LEASE_GRANT);
#undef T

#define T struct peer_lease_age
static const struct message_field peer_lease_ages_fields[] = {F(U64, term), F(U64, age)};
#define peer_lease_age_fields peer_lease_ages_fields
TYPE(peer_lease_ages, PEER_LEASE_AGES);
TYPE(peer_lease_age, PEER_LEASE_AGE);
#undef T

#define T struct peer_stopped
static const struct message_field peer_stopped_fields[] = {
	F(STR, vm),         F(U64, gen),         F(BOOL, failed),    F(STR, reason), F(BOOL, elsewhere),
	F(BOOL, stays_off), F(BOOL, was_forced), F(BOOL, is_outage), F(U32, cause),  F(U64, wall),
	F(U64, ended_wall), F(U64, uncertainty), F(U32, failure)};
TYPE(peer_stopped, PEER_STOPPED);
#undef T

#define T struct peer_node_info
static const struct message_field peer_node_info_fields[] = {F(U64, memory_bytes),
							     F(U32, cpus),
							     F(STR, accel),
							     F(STR, version),
							     F(U64, applied),
							     F(U64, hash),
							     F(BOOL, guard_realtime),
							     F(BOOL, runs_vms),
							     F(BIN, vms),
							     F(BOOL, has_engine),
							     F(U64, disk_free),
							     F(BIN, volumes),
							     F(BIN, waits),
							     F(BOOL, engine_unsound),
							     F(STR, engine_version),
							     F(STR, guard_version),
							     F(STR, agent_version),
							     F(U64, state_hash),
							     F(U32, hash_version),
							     F(STR, no_lan),
							     F(BIN, networks),
							     F(BOOL, draining),
							     F(U64, wall),
							     F(BIN, doubts),
							     F(U64, disk_room),
							     F(U32, overcommit),
							     F(U64, home_free),
							     F(U32, slow_node),
							     F(U32, slow_us),
							     F(STR, other_name),
							     F(BOOL, disk_hangs),
							     F(STR, no_kvm),
							     F(U64, cpu_model),
							     F(U64, boot),
							     F(BOOL, can_power),
							     F(STR, unthawed),
							     F(BIN, devices),
							     F(U32, slow_sync_ms),
							     F(BOOL, is_stalled),
							     F(BOOL, disk_fails),
							     F(BOOL, is_last_resort),
							     F(BOOL, disk_is_dead),
							     F(BOOL, has_leased_address),
							     F(U32, cpu_level),
							     F(BIN, links),
							     F(STR, port),
							     F(U32, port_mbit),
							     F(BIN, rehearsals),
							     F(U32, clock_sync),
							     F(U32, lacks_inodes),
							     F(U64, foreign_bytes),
							     F(U32, upstream),
							     F(STR, time_zone),
							     F(STR, macs),
							     F(U64, voters)};
TYPE(peer_node_info, PEER_NODE_INFO);
#undef T

#define T struct peer_vm_state
static const struct message_field peer_vm_state_fields[] = {F(STR, vm), F(U64, gen), F(STR, state)};
TYPE(peer_vm_state, PEER_VM_STATE);
#undef T

#define T struct peer_wait
static const struct message_field peer_wait_fields[] = {
	F(STR, object),      F(STR, text),        F(BOOL, no_carrier),    F(U64, gen),         F(U64, compared),
	F(U64, started),     F(U32, check),       F(U32, pending),        F(STR, nic_failure), F(STR, qos_failure),
	F(U64, plugged_gen), F(STR, plugged),     F(BOOL, is_unanswered), F(BOOL, is_dhcp),    F(BOOL, is_everywhere),
	F(U32, lacks),       F(U32, port),        F(U64, unreached),      F(U64, unheard),     F(U64, cut_from),
	F(BOOL, is_cut),     F(BOOL, is_untried), F(BOOL, is_lossy)};
TYPE(peer_wait, PEER_WAIT);
#undef T

#define T struct peer_file_ask
static const struct message_field peer_file_ask_fields[] = {F(STR, digest), F(U64, offset)};
#define peer_file_bad_fields peer_file_ask_fields
TYPE(peer_file_ask, PEER_FILE_ASK);
TYPE(peer_file_bad, PEER_FILE_BAD);
#undef T

#define T struct peer_file_data
static const struct message_field peer_file_data_fields[] = {F(STR, digest), F(U64, offset), F(U64, total),
							     F(U32, error), F(BIN, data)};
TYPE(peer_file_data, PEER_FILE_DATA);
#undef T

#define T struct peer_forward
static const struct message_field peer_forward_fields[] = {
	F(U64, id),        F(U32, role),        F(STR, actor),        F(BIN, request), F(BOOL, parts),
	F(STR, principal), F(BOOL, is_relayed), F(U32, relayed_role), F(STR, source),  F(BIN, grants)};
TYPE(peer_forward, PEER_FORWARD);
#undef T

#define T struct peer_ask
static const struct message_field peer_ask_fields[] = {F(STR, vm), F(U64, mver)};
TYPE(peer_ask, PEER_ASK);
#undef T

#define T struct peer_prepare
static const struct message_field peer_prepare_fields[] = {F(STR, vm), F(U64, gen)};
TYPE(peer_prepare, PEER_PREPARE);
#undef T

#define T struct peer_migration_offer
static const struct message_field peer_migration_offer_fields[] = {F(STR, vm), F(U64, id), F(U64, token),
								   F(BIN, description)};
#define peer_migration_accept_fields peer_migration_offer_fields
TYPE(peer_migration_offer, PEER_MIGRATION_OFFER);
TYPE(peer_migration_accept, PEER_MIGRATION_ACCEPT);
#undef T

#define T struct peer_migration_report
static const struct message_field peer_migration_report_fields[] = {F(STR, vm),      F(U64, id),    F(U32, phase),
								    F(U32, percent), F(U64, pause), F(STR, reason)};
TYPE(peer_migration_report, PEER_MIGRATION_REPORT);
#undef T

#define T struct engine_verify
static const struct message_field peer_volume_verify_fields[] = {F(STR, id), F(BOOL, primary_wins), F(BOOL, zero_lost)};
TYPE(peer_volume_verify, PEER_VOLUME_VERIFY);
#undef T

#define T struct peer_answer
static const struct message_field peer_answer_fields[] = {F(U64, id), F(BIN, response), F(BOOL, more)};
TYPE(peer_answer, PEER_ANSWER);
#undef T

#define T struct peer_hello
static const struct message_field peer_hello_fields[] = {
	F(U64, server),    F(U64, start),    F(U32, state),     F(BOOL, runs),   F(BOOL, renews),
	F(U64, yours),     F(STR, address),  F(BIN, starts),    F(U64, machine), F(U64, log_term),
	F(U64, log_index), F(BOOL, damaged), F(BOOL, log_lost), F(BOOL, blocks), F(U64, your_start),
	F(U64, survivors), F(BOOL, invites), F(STR, requester)};
TYPE(peer_hello, PEER_HELLO);
#undef T

bool peer_frame_suits_witness(const void *p, size_t n, bool is_from_witness)
{
	uint32_t id;

	if (message_id(p, n, &id) < 0)
		return false;
	if (id >= PEER_RAFT_FIRST)
		return id <= PEER_RAFT_LAST;
	if (is_from_witness)
		return id == PEER_LEASE_REQ || id == PEER_LEASE_PONG || id == PEER_LEASE_AGE || id == PEER_NODE_INFO ||
		       id == PEER_PKI_REPORT;
	return id == PEER_LEASE_PING || id == PEER_LEASE_AGES || id == PEER_LEASE_GRANT || id == PEER_PKI_RECORD ||
	       id == PEER_PKI_CERTIFICATE;
}
