/* SPDX-License-Identifier: Apache-2.0
 * The leader keeps the record up to date: it pins members, notes their renewals, and advances a rotation. Every
 * decision follows from the record and the current reports, so a new leader continues where the last one stopped. */
#include "agent/pki/internal.h"

#include <errno.h>
#include <string.h>

void pki_encode_command(const struct store_pki *record, const char *event, struct buf *ret)
{
	struct command_pki command = {0};
	struct buf bytes = {0};

	store_pki_encode(record, &bytes);
	command.record = (struct message_bin){bytes.data, bytes.len};
	text_fit(command.event, sizeof command.event, event);
	message_encode(&command_pki_type, &command, ret);
	buf_free(&bytes);
}

bool pki_is_renewed(const struct pki_ca *ca, const struct store_pki *record, const struct store_node *row)
{
	const struct store_pki_member *m = store_pki_member(record, row->number);

	return m && ca->id[0] && strcmp(m->issuer, ca->id) == 0;
}

/* A full list loses its oldest key except the first CA's. */
static void add_secret(struct store_pki *record, const char *id)
{
	size_t moved = record->n_secrets < STORE_SECRETS_MAX ? record->n_secrets : STORE_SECRETS_MAX - 2;

	if (record->n_secrets > 0 && strcmp(record->secrets[0], id) == 0)
		return;
	record->n_secrets += record->n_secrets < STORE_SECRETS_MAX;
	memmove(record->secrets[1], record->secrets[0], moved * sizeof record->secrets[0]);
	memcpy(record->secrets[0], id, sizeof record->secrets[0]);
}

static const char *first_ca_id(const struct pki *p, const struct store_pki *record)
{
	return record->n_secrets > 0 ? record->secrets[record->n_secrets - 1] : p->ca.id;
}

int pki_check_rotation(const struct pki *p, const struct store_pki *record, struct err *e)
{
	const char *id = first_ca_id(p, record);
	bool is_available = pki_keyring_find(&p->files.keys, id);

	for (const struct pki_peer *peer = p->peers; peer < p->peers + ARRAY_LEN(p->peers); peer++)
		is_available |= peer->encoded.len > 0 && pki_reports_key(&peer->report, id);
	if (!is_available)
		return err_set(e, -ENOKEY,
			       "no running node has the key of the cluster's first CA; start a node that has it, or "
			       "restore pki/%s on one and restart its kedged",
			       record->n_secrets > 0 ? "keyring" : "ca.key");
	if (p->ca.cert.len >= sizeof record->first_ca)
		return err_set(e, -EFBIG, "'%s' is too large; keep only the cluster's CA in it", p->config.ca_path);
	return 0;
}

static void set_pem(char to[STORE_CA_BYTES_MAX], const struct buf *pem)
{
	CHECK(pem->len < STORE_CA_BYTES_MAX);
	memset(to, 0, STORE_CA_BYTES_MAX);
	memcpy(to, pem->data, pem->len);
}

/* C2 */
void pki_begin_rotation(const struct pki *p, struct store_pki *record)
{
	size_t kept = 0;

	for (size_t i = 0; i < record->n_members; i++)
		if (store_node_is_member(p->links.store, record->members[i].number))
			record->members[kept++] = record->members[i];
	record->n_members = kept;
	if (record->n_secrets == 0) {
		add_secret(record, p->ca.id);
		set_pem(record->first_ca, &p->ca.cert);
	}
	record->rotations++;
	record->phase = PKI_REPLACING;
	record->ca_expires = 0;
	memset(record->ca, 0, sizeof record->ca);
	memset(record->cross, 0, sizeof record->cross);
}

/* C1: the key comes from the handshake, and never changes once it is pinned. False: nothing is known of @row. */
static bool describe_member(const struct pki *p, const struct store_node *row, struct store_pki_member *ret)
{
	const struct store_pki_member *pinned = store_pki_member(&p->record, row->number);
	const struct net_identity *link = net_peer_identity(p->links.net, row->node);
	bool is_witness = store_node_is_witness(row);

	if (row->number == p->files.self.number && (!pinned || strcmp(pinned->key, p->files.self.key) == 0)) {
		*ret = p->files.self;
	} else if (link && link->number == row->number && (link->role == NET_ROLE_WITNESS) == is_witness &&
		   p->peers[row->node].encoded.len > 0 && net_trust_holds(link)) {
		*ret = p->peers[row->node].report.self;
		ret->number = row->number;
		ret->is_witness = is_witness;
		memcpy(ret->key, link->proof.key, sizeof ret->key);
		if (is_witness)
			ret->admin_key[0] = '\0';
	} else if (pinned) {
		*ret = *pinned;
	} else {
		return false;
	}
	return true;
}

/* C3. A leader that has generated a CA keeps it in memory only: if it crashes, the next one generates another.
 * C7: a leader without the first CA's key waits until another node sends it. */
static void replace_ca(struct pki *p, struct store_pki *next)
{
	const struct buf *first_key = pki_keyring_find(&p->files.keys, first_ca_id(p, next));

	if (p->new_ca.cert.len > 0) {
		set_pem(next->ca, &p->new_ca.cert);
		set_pem(next->cross, &p->new_ca.cross);
	} else if (first_key && p->next.first_key.len == 0) {
		buf_append(&p->next.first_key, first_key->data, first_key->len);
		p->is_dirty = true;
		p->next_update = 0;
	}
}

/* Returns the text of the event. A node renews its certificate only after it has stored the key. */
static const char *advance(struct pki *p, const struct store_node *rows, size_t n, struct store_pki *next)
{
	bool all = true, nodes = true, connected = true;

	if (next->phase == PKI_REPLACING && p->ca.key.len == 0) {
		if (!p->is_working && !pki_keyring_find(&p->next.keys, p->ca.id))
			replace_ca(p, next);
		return "";
	}
	for (size_t i = 0; i < n; i++) {
		if (pki_is_renewed(&p->ca, next, &rows[i]))
			continue;
		all = false;
		nodes &= store_node_is_witness(&rows[i]);
		connected &= rows[i].node != p->config.self && !net_peer_is_up(p->links.net, rows[i].node);
	}
	if (!connected)
		return "";
	if (nodes) /* C5 */
		add_secret(next, p->ca.id);
	next->phase = all ? PKI_STABLE : PKI_WAITING;
	if (all)
		return "CA rotation complete";
	return p->record.phase == PKI_WAITING ? "" : "the new CA is in service; waiting for members that are down";
}

static void proposed_cb(void *ctx, int status, const struct store_result *result)
{
	struct pki *p = ctx;

	(void)result;
	p->is_proposing = false;
	if (status == 0)
		p->next_tick = 0;
}

static void propose(struct pki *p, const struct store_pki *next, const char *event)
{
	const struct command_head head = {.wall = clock_cluster(), .actor = "leader", .bodies = 1};
	struct buf before = {0}, after = {0}, entry = {0};

	store_pki_encode(&p->record, &before);
	store_pki_encode(next, &after);
	if (before.len != after.len || memcmp(before.data, after.data, after.len) != 0) {
		command_begin(&head, &entry);
		pki_encode_command(next, event, &entry);
		p->is_proposing = consensus_propose(p->links.consensus, entry.data, entry.len, proposed_cb, p) == 0;
		p->is_undecided = true;
	}
	buf_free(&before);
	buf_free(&after);
	buf_free(&entry);
}

void pki_lead(struct pki *p)
{
	struct store_node rows[NODES_MAX];
	struct net_identity ignored;
	struct store_pki next;
	const char *event = "";
	size_t n;

	if (p->is_proposing ||
	    (!p->is_undecided && p->decided == store_changes(p->links.store) && p->record.phase == PKI_STABLE))
		return;
	p->is_undecided = false;
	p->decided = store_changes(p->links.store);
	n = store_nodes(p->links.store, rows, NODES_MAX);
	next = p->record;
	next.revision = store_pki_revision(p->links.store); /* 0 if the state has lost a record that the file has */
	next.n_members = 0;
	for (size_t i = 0; i < n; i++)
		next.n_members += describe_member(p, &rows[i], &next.members[next.n_members]);
	if (p->ca.id[0])
		CHECK(net_pki_describe(&p->ca.cert, &ignored, &next.ca_expires) == 0);
	if (next.phase != PKI_STABLE)
		event = advance(p, rows, n, &next);
	propose(p, &next, event);
}
