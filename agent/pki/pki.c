/* SPDX-License-Identifier: Apache-2.0
 * Puts the cluster's record into effect on this member, and has a worker bring the files up to date. */
#include "agent/pki/internal.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define TICK_EVERY  (50 * USEC_PER_MS)
#define RETRY_AFTER (10 * USEC_PER_SEC)

struct task {
	uv_work_t work;
	struct pki *pki;
	struct pki_update update;
	struct pki_files files; /* afterwards */
	bool is_loaded;
	struct err error;
};

static void set(struct buf *to, const struct buf *from)
{
	pki_forget(to);
	if (from)
		buf_append(to, from->data, from->len);
}

static void free_new_ca(struct pki_new_ca *ca)
{
	pki_forget(&ca->key);
	buf_free(&ca->cert);
	buf_free(&ca->cross);
}

static void set_trust(const struct pki *p)
{
	struct net_trust trust = {.is_set = true, .n_pins = p->record.n_members};

	memcpy(trust.ca_id, p->ca.id, sizeof trust.ca_id);
	memcpy(trust.ca, p->record.ca, sizeof trust.ca);
	memcpy(trust.first_ca, p->record.first_ca, sizeof trust.first_ca);
	if (p->files.cert.len < sizeof trust.cert)
		memcpy(trust.cert, p->files.cert.data, p->files.cert.len);
	for (size_t i = 0; i < trust.n_pins; i++) {
		const struct store_pki_member *m = &p->record.members[i];

		trust.pins[i] = (struct net_pin){m->number, m->is_witness, ""};
		memcpy(trust.pins[i].key, m->key, NET_KEY_ID_BYTES);
	}
	net_trust_set(&trust);
}

static void derive_ca(struct pki *p)
{
	const struct buf recorded = {.data = (uint8_t *)p->record.ca, .len = strlen(p->record.ca)};
	const struct buf *secret;
	struct net_identity id;
	usec_t ignored;
	bool is_recorded = net_pki_describe(&recorded, &id, &ignored) == 0;

	text_fit(p->ca.id, sizeof p->ca.id, is_recorded ? id.proof.key : p->record.rotations ? "" : p->files.ca_id);
	set(&p->ca.cert, is_recorded ? &recorded : &p->files.ca_cert);
	CHECK(net_pki_fingerprint(&p->ca.cert, p->ca.fingerprint, NULL) == 0);
	set(&p->ca.cross, &(struct buf){.data = (uint8_t *)p->record.cross, .len = strlen(p->record.cross)});
	set(&p->ca.key, pki_keyring_find(&p->files.keys, p->ca.id));
	secret = pki_keyring_find(&p->files.keys, p->record.n_secrets ? p->record.secrets[0] : p->ca.id);
	if (secret)
		set(&p->ca.secret, secret);
}

/* The report follows the closing of connections, because it vouches for that (C6). */
static void take_effect(struct pki *p)
{
	derive_ca(p);
	set_trust(p);
	if (p->links.net) {
		net_recheck(p->links.net, NULL, NULL);
		p->config.changed(p->config.ctx);
	}
	pki_compose_report(p);
	p->is_undecided = true;
	p->next_tick = 0;
}

bool pki_needs_key(const struct pki *p, const char *id)
{
	bool is_named = strcmp(id, p->ca.id) == 0;

	for (size_t i = 0; i < p->record.n_secrets; i++)
		is_named |= strcmp(id, p->record.secrets[i]) == 0;
	return is_named && p->record.rotations > 0 && !p->config.is_witness;
}

void pki_adopt(struct pki *p, const struct store_pki *record)
{
	char id[NET_KEY_ID_BYTES];

	if (strcmp(record->ca, p->record.ca) != 0 || record->rotations != p->record.rotations)
		log_info("%s", record->ca[0] ? "trusting the cluster's new CA" : "the cluster's CA was withdrawn");
	p->record = *record;
	p->is_dirty = true;
	p->next_update = 0;
	take_effect(p);
	if (p->new_ca.key.len > 0 && net_pki_key_id(&p->new_ca.key, id) == 0 && pki_needs_key(p, id)) {
		pki_keyring_add(&p->next.keys, id, &p->new_ca.key);
		free_new_ca(&p->new_ca);
	}
}

/* A node that replays the log passes old records, which must not bring a withdrawn CA back. */
static void follow_store(struct pki *p)
{
	uint64_t revision = store_pki_revision(p->links.store);
	struct store_pki record;
	bool is_current;

	if (revision == 0 || revision == p->record.revision)
		return;
	is_current = node_leads(p->links.node) || (node_lease_valid(p->links.node) && node_knows(p->links.node));
	if (!is_current && (p->record.revision == 0 || revision < p->record.revision))
		return;
	store_pki(p->links.store, &record);
	if (record.revision)
		pki_adopt(p, &record);
}

/* ---- the worker ---- */

static void free_update(struct pki_update *u)
{
	pki_keyring_free(&u->keys);
	pki_forget(&u->first_key);
	free_new_ca(&u->new_ca);
	buf_free(&u->offered);
	buf_free(&u->theirs);
}

static void renew_theirs(struct task *t)
{
	const struct buf *key = pki_keyring_find(&t->files.keys, t->files.ca_id);
	struct pki_update *u = &t->update;
	struct buf cert = {0};

	if (!key || net_pki_reissue(key, &u->theirs, u->their_name, t->pki->config.cluster, PKI_CERT_DAYS, &cert,
				    &t->error) < 0)
		u->renews = 0;
	buf_append(&cert, u->record.cross, strlen(u->record.cross));
	buf_free(&u->theirs);
	u->theirs = cert;
}

static void generate_ca(struct task *t)
{
	const char *cluster = t->pki->config.cluster;
	struct pki_new_ca *ca = &t->update.new_ca;

	if (net_pki_make_ca(cluster, &ca->key, &ca->cert, &t->error) < 0 ||
	    net_pki_cross_sign(&t->update.first_key, &ca->cert, cluster, &ca->cross, &t->error) < 0)
		free_new_ca(ca);
}

static void work_cb(uv_work_t *work)
{
	struct task *t = work->data;
	const struct pki_config *config = &t->pki->config;
	struct pki_update *u = &t->update;

	if (pki_files_load(config, &t->files, &t->error) == 0)
		(void)pki_files_update(config, &t->files, u, &t->error);
	pki_files_free(&t->files);
	t->is_loaded = pki_files_load(config, &t->files, &t->error) == 0;
	if (u->renews)
		renew_theirs(t);
	if (u->first_key.len > 0)
		generate_ca(t);
}

static void take_results(struct pki *p, struct task *t)
{
	struct pki_update *u = &t->update;

	if (t->error.code < 0) {
		log_warning("certificates: %s; will retry", t->error.text);
		p->is_dirty = true;
		p->next_update = clock_boottime() + RETRY_AFTER;
		for (size_t i = 0; i < u->keys.n; i++)
			pki_keyring_add(&p->next.keys, u->keys.v[i].id, &u->keys.v[i].pem);
	}
	if (u->new_ca.key.len > 0) {
		free_new_ca(&p->new_ca);
		p->new_ca = u->new_ca;
		u->new_ca = (struct pki_new_ca){0};
	}
	if (u->renews)
		pki_send_certificate(p, u->renews, &u->theirs);
	if (!t->is_loaded)
		return;
	pki_files_free(&p->files);
	p->files = t->files;
	t->files = (struct pki_files){0};
	take_effect(p);
}

static void worked_cb(uv_work_t *work, int status)
{
	struct task *t = work->data;

	(void)status;
	t->pki->is_working = false;
	if (!t->pki->is_closed)
		take_results(t->pki, t);
	pki_files_free(&t->files);
	free_update(&t->update);
	free(t);
}

static bool can_renew_own(const struct pki *p)
{
	const struct store_pki_member *self = &p->files.self;

	return p->ca.key.len > 0 && (pki_is_due(self, p->ca.id) ||
				     (self->admin_key[0] && self->admin_expires < clock_wall() + PKI_RENEW_BEFORE));
}

static void update_files(struct pki *p, usec_t now)
{
	struct task *t;

	if (p->is_working || now < p->next_update || (!p->is_dirty && !can_renew_own(p)))
		return;
	if (!p->is_dirty) /* in case a renewal does not help */
		p->next_update = now + RETRY_AFTER;
	t = xcalloc(1, sizeof *t);
	*t = (struct task){.work.data = t, .pki = p, .update = p->next};
	t->update.record = p->record;
	p->next = (struct pki_update){0};
	p->is_dirty = false;
	p->is_working = true;
	CHECK(uv_queue_work(p->config.loop, &t->work, work_cb, worked_cb) == 0);
}

/* ---- life ---- */

void pki_step(struct pki *p)
{
	usec_t now = clock_boottime();

	if (now < p->next_tick)
		return;
	if (!p->config.is_witness)
		follow_store(p);
	if (!p->config.is_witness && node_leads(p->links.node))
		pki_lead(p);
	pki_exchange(p, now);
	update_files(p, now);
	p->next_tick = now + TICK_EVERY;
}

/* The other members only see a failed handshake. */
static void check_own_pin(const struct pki *p)
{
	const struct store_pki_member *pin = store_pki_member(&p->record, p->files.self.number);

	if (pin && strcmp(pin->key, p->files.self.key) != 0)
		log_error("%s: the cluster has pinned another key (%.16s) for this member and will refuse it; restore "
			  "the previous key and certificate, or replace the member (kedge token --replace)",
			  p->config.cert_path, pin->key);
}

int pki_open(const struct pki_config *config, struct pki **ret, struct err *e)
{
	struct pki *p = xcalloc(1, sizeof *p);
	int rc = pki_files_load(config, &p->files, e);

	if (rc < 0) {
		(void)pki_free(p);
		return rc;
	}
	p->config = *config;
	p->record = p->files.record;
	p->is_dirty = p->record.rotations > 0; /* a crash may have interrupted an update */
	check_own_pin(p);
	take_effect(p);
	*ret = p;
	return 0;
}

void pki_attach(struct pki *p, const struct pki_links *links)
{
	p->links = *links;
}

void pki_close(struct pki *p)
{
	p->is_closed = true;
}

struct pki *pki_free(struct pki *p)
{
	if (!p)
		return NULL;
	for (node_id_t node = 1; node <= NODES_MAX; node++)
		pki_link_down(p, node);
	pki_files_free(&p->files);
	free_update(&p->next);
	pki_forget(&p->ca.key);
	pki_forget(&p->ca.secret);
	free_new_ca(&p->new_ca);
	buf_free(&p->ca.cert);
	buf_free(&p->ca.cross);
	buf_free(&p->report);
	free(p);
	return NULL;
}

const struct pki_ca *pki_ca(const struct pki *p)
{
	return &p->ca;
}

const struct buf *pki_key_at(const struct pki *p, size_t i)
{
	return i < p->files.keys.n ? &p->files.keys.v[i].pem : NULL;
}
