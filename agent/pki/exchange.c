/* SPDX-License-Identifier: Apache-2.0
 * The frames between members: each reports what it has, and the nodes supply what it lacks. */
#include "agent/pki/internal.h"

#include <stdio.h>
#include <string.h>

#define SUPPLY_EVERY     USEC_PER_SEC
#define REPORT_BYTES_MAX 8192

struct supply {
	struct message_bin bytes;
};

#define F(kind, field) MESSAGE_FIELD(struct pki_report, kind, field)
static const struct message_field report_fields[] = {
	F(STR, ca_id),       F(U64, revision),     F(BIN, keys),           F(STR, cert),
	F(STR, self.issuer), F(U64, self.expires), F(STR, self.admin_key), F(U64, self.admin_expires)};
static const struct message_type report_type = {PEER_PKI_REPORT, "pki_report", sizeof(struct pki_report),
						ARRAY_LEN(report_fields), report_fields};
#undef F

static const struct message_field supply_fields[] = {MESSAGE_FIELD(struct supply, BIN, bytes)};

static struct message_type supply_type(uint32_t id)
{
	return (struct message_type){id, "pki_supply", sizeof(struct supply), ARRAY_LEN(supply_fields), supply_fields};
}

/* ---- sending ---- */

static void send_supply(struct pki *p, node_id_t to, uint32_t id, const struct buf *bytes)
{
	const struct message_type type = supply_type(id);
	struct buf frame = {0};

	message_encode(&type, &(struct supply){{bytes->data, bytes->len}}, &frame);
	(void)net_peer_send(p->links.net, to, frame.data, frame.len); /* repeated while its report shows the need */
	pki_forget(&frame);
}

void pki_send_certificate(struct pki *p, node_id_t to, const struct buf *cert)
{
	send_supply(p, to, PEER_PKI_CERTIFICATE, cert);
}

void pki_compose_report(struct pki *p)
{
	struct pki_report report = {.revision = p->record.revision, .self = p->files.self};
	char keys[PKI_KEYS_MAX][NET_KEY_ID_BYTES];
	struct buf next = {0};
	bool has_changed;

	for (size_t i = 0; i < p->files.keys.n; i++)
		memcpy(keys[i], p->files.keys.v[i].id, NET_KEY_ID_BYTES);
	report.keys = (struct message_bin){(const uint8_t *)keys, p->files.keys.n * NET_KEY_ID_BYTES};
	memcpy(report.ca_id, p->ca.id, sizeof report.ca_id);
	if (p->files.cert.len < sizeof report.cert)
		memcpy(report.cert, p->files.cert.data, p->files.cert.len);
	message_encode(&report_type, &report, &next);
	has_changed = next.len != p->report.len || memcmp(next.data, p->report.data, next.len) != 0;
	buf_free(&p->report);
	p->report = next;
	for (node_id_t node = 1; has_changed && node <= NODES_MAX; node++) {
		p->peers[node].is_told = false;
		p->peers[node].next_supply = 0;
	}
}

bool pki_reports_key(const struct pki_report *report, const char *id)
{
	for (size_t at = 0; at + NET_KEY_ID_BYTES <= report->keys.n; at += NET_KEY_ID_BYTES)
		if (memcmp(report->keys.p + at, id, NET_KEY_ID_BYTES) == 0)
			return true;
	return false;
}

/* C4. Also while no CA is trusted, because the leader may lack the first one's key. */
static void supply_keys(struct pki *p, node_id_t to)
{
	for (size_t i = 0; i < p->files.keys.n; i++) {
		const struct pki_key *key = &p->files.keys.v[i];

		if (pki_needs_key(p, key->id) && !pki_reports_key(&p->peers[to].report, key->id))
			send_supply(p, to, PEER_PKI_KEY, &key->pem);
	}
}

static void supply_record(struct pki *p, node_id_t to)
{
	struct buf bytes = {0};

	store_pki_encode(&p->record, &bytes);
	send_supply(p, to, PEER_PKI_RECORD, &bytes);
	buf_free(&bytes);
}

/* The subject comes from the pin. Only the key is taken from the member's certificate. */
static void supply_certificate(struct pki *p, node_id_t to, const struct store_pki_member *pin)
{
	const struct pki_report *report = &p->peers[to].report;
	const struct buf cert = {.data = (uint8_t *)report->cert, .len = strlen(report->cert)};
	struct net_identity id;
	usec_t ignored;

	if (p->ca.key.len == 0 || p->next.renews || p->is_working || !pki_is_due(&report->self, p->ca.id) ||
	    net_pki_describe(&cert, &id, &ignored) < 0 || strcmp(id.proof.key, pin->key) != 0)
		return;
	p->next.renews = to;
	(void)snprintf(p->next.their_name, sizeof p->next.their_name, "%s:%u", pin->is_witness ? "witness" : "node",
		       pin->number);
	buf_append(&p->next.theirs, cert.data, cert.len);
	p->is_dirty = true;
}

static void supply(struct pki *p, node_id_t to)
{
	const struct net_identity *link = net_peer_identity(p->links.net, to);
	const struct store_pki_member *pin = store_pki_member(&p->record, link->number);
	const struct pki_report *report = &p->peers[to].report;
	bool leads = node_leads(p->links.node);

	if (!pin || !net_trust_holds(link) || !store_node_is_member(p->links.store, pin->number))
		return;
	if (pin->is_witness && leads && report->revision != p->record.revision)
		supply_record(p, to);
	if (strcmp(report->ca_id, p->ca.id) != 0)
		return;
	if (!pin->is_witness && p->record.rotations > 0)
		supply_keys(p, to);
	else if (leads && !pki_reports_key(report, p->ca.id))
		supply_certificate(p, to, pin);
}

void pki_exchange(struct pki *p, usec_t now)
{
	struct net *net = p->links.net;

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct pki_peer *peer = &p->peers[node];

		if (!net_peer_is_up(net, node))
			continue;
		if (!peer->is_told && !net_peer_is_witness(net, node))
			peer->is_told = net_peer_send(net, node, p->report.data, p->report.len) == 0;
		if (p->config.is_witness || peer->encoded.len == 0 || now < peer->next_supply)
			continue;
		peer->next_supply = now + SUPPLY_EVERY;
		supply(p, node);
	}
}

/* ---- receiving ---- */

void pki_link_down(struct pki *p, node_id_t node)
{
	buf_free(&p->peers[node].encoded);
	p->peers[node] = (struct pki_peer){0};
}

static void receive_report(struct pki *p, node_id_t from, const uint8_t *frame, size_t n)
{
	struct pki_peer *peer = &p->peers[from];

	peer->encoded.len = 0;
	if (n > REPORT_BYTES_MAX)
		return;
	buf_append(&peer->encoded, frame, n);
	if (message_decode(&report_type, peer->encoded.data, n, &peer->report, NULL) < 0)
		peer->encoded.len = 0;
	peer->next_supply = 0;
	p->is_undecided = true;
}

static void receive_key(struct pki *p, const struct buf *pem)
{
	char id[NET_KEY_ID_BYTES];

	if (net_pki_key_id(pem, id) < 0 || !pki_needs_key(p, id) || pki_keyring_find(&p->files.keys, id))
		return;
	pki_keyring_add(&p->next.keys, id, pem);
	p->is_dirty = true;
}

/* A leader has applied every record that an earlier leader has sent, so a witness never goes back. */
static void receive_from_leader(struct pki *p, uint32_t id, const struct buf *bytes)
{
	struct store_pki record;

	if (id == PEER_PKI_CERTIFICATE && bytes->len < NET_CERT_BYTES_MAX) {
		p->next.offered.len = 0;
		buf_append(&p->next.offered, bytes->data, bytes->len);
		p->is_dirty = true;
	} else if (id == PEER_PKI_RECORD && p->config.is_witness &&
		   store_pki_decode(bytes->data, bytes->len, &record)) {
		pki_adopt(p, &record);
	}
}

static void receive_supply(struct pki *p, node_id_t from, uint32_t id, const uint8_t *frame, size_t n)
{
	const struct message_type type = supply_type(id);
	struct consensus_view raft;
	struct supply supply;
	struct buf bytes;

	if (message_decode(&type, frame, n, &supply, NULL) < 0 || supply.bytes.n > 4 * REPORT_BYTES_MAX)
		return;
	bytes = (struct buf){.data = (uint8_t *)supply.bytes.p, .len = supply.bytes.n};
	consensus_view(p->links.consensus, &raft);
	if (id == PEER_PKI_KEY)
		receive_key(p, &bytes);
	else if (from == raft.leader)
		receive_from_leader(p, id, &bytes);
}

/* C6. An empty answer makes the sender try again. */
static bool defer_request(struct pki *p, node_id_t from, const uint8_t *frame, size_t n)
{
	const struct pki_peer *peer = &p->peers[from];
	struct peer_forward forward;
	struct buf answer = {0};

	if (p->record.rotations == 0 || (peer->encoded.len > 0 && strcmp(peer->report.ca_id, p->ca.id) == 0) ||
	    message_decode(&peer_forward_type, frame, n, &forward, NULL) < 0 ||
	    (forward.role == NET_ROLE_NODE && !forward.is_relayed))
		return false;
	message_encode(&peer_answer_type, &(struct peer_answer){.id = forward.id}, &answer);
	(void)net_peer_send(p->links.net, from, answer.data, answer.len); /* or the request times out */
	buf_free(&answer);
	return true;
}

bool pki_frame(struct pki *p, node_id_t from, const uint8_t *frame, size_t n)
{
	uint32_t id;

	if (message_id(frame, n, &id) < 0)
		return false;
	if (id == PEER_FORWARD)
		return defer_request(p, from, frame, n);
	if (id < PEER_PKI_REPORT || id > PEER_PKI_CERTIFICATE)
		return false;
	if (id == PEER_PKI_REPORT)
		receive_report(p, from, frame, n);
	else
		receive_supply(p, from, id, frame, n);
	return true;
}
