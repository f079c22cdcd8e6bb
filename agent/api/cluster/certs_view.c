/* SPDX-License-Identifier: Apache-2.0
 * The list of certificates, and the alerts about them. */
#include "agent/api/cluster/certs.h"

#include "agent/api/alerts/troubles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DAY                (USEC_PER_SEC * 86400)
#define CA_WARN_BEFORE     (180 * DAY)
#define MEMBER_WARN_BEFORE (30 * DAY)
#define USER_WARN_BEFORE   (14 * DAY)
#define USER_ALERTS_MAX    16

/* ---- the list ---- */

struct entry {
	const char *kind, *id, *name, *role, *node, *state;
	usec_t expires;
	const char *project;
};

static void pack_time(struct pack *p, const char *key, usec_t wall)
{
	char text[32];

	clock_format(wall, text, sizeof text);
	pack_kv_str(p, key, wall ? text : NULL);
}

static const char *or_null(const char *text)
{
	return text && text[0] ? text : NULL;
}

static void pack_entry(struct pack *p, const struct entry *entry)
{
	pack_map(p);
	pack_kv_str(p, "kind", entry->kind);
	pack_kv_str(p, "id", or_null(entry->id));
	pack_kv_str(p, "name", entry->name);
	pack_kv_str(p, "role", or_null(entry->role));
	pack_kv_str(p, "project", or_null(entry->project));
	pack_kv_str(p, "node", entry->node);
	pack_kv_str(p, "state", entry->state);
	pack_time(p, "expires", entry->expires);
	pack_end(p);
}

static const char *state_of_user(bool is_revoked, usec_t expires)
{
	if (is_revoked)
		return "revoked";
	return expires < clock_cluster() ? "expired" : "valid";
}

static void pack_member(struct api *api, const struct store_pki *record, const struct store_node *row, struct pack *p)
{
	const struct store_pki_member *m = store_pki_member(record, row->number);
	bool is_renewed = pki_is_renewed(api->ca, record, row);
	struct entry entry = {row->role, .name = row->name, .node = row->name, .state = "unpinned"};

	if (m) {
		entry.id = m->key;
		entry.expires = m->expires;
		entry.state = is_renewed ? "valid" : "old-ca";
	}
	pack_entry(p, &entry);
	if (!m || !m->admin_key[0])
		return;
	entry = (struct entry){"admin", m->admin_key, "root", "admin", row->name, "old-ca", m->admin_expires, NULL};
	if (is_renewed)
		entry.state =
			state_of_user(store_certificate_is_revoked(api->store, m->admin_key, "root"), m->admin_expires);
	pack_entry(p, &entry);
}

static bool is_local_admin(const struct store_pki *record, const char *id)
{
	for (size_t i = 0; id[0] && i < record->n_members; i++)
		if (strcmp(record->members[i].admin_key, id) == 0)
			return true;
	return false;
}

int method_cert_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	static const char *const phases[PKI_PHASES] = {"complete", "replacing", "waiting"};
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	struct store_certificate *rows;
	struct store_pki record;

	store_pki(api->store, &record);
	pack_map(out);
	pack_key(out, "ca");
	pack_map(out);
	pack_kv_str(out, "id", or_null(api->ca->id));
	pack_time(out, "expires", record.ca_expires);
	pack_kv_u64(out, "rotations", record.rotations);
	pack_kv_str(out, "rotation", record.rotations ? phases[record.phase] : NULL);
	pack_end(out);
	pack_key(out, "certificates");
	pack_array(out);
	for (size_t i = 0; i < n; i++)
		pack_member(api, &record, &nodes[i], out);
	rows = store_certificates(api->store, &n);
	for (size_t i = 0; i < n; i++) {
		const struct command_cert_record *c = &rows[i].cert;

		if (!is_local_admin(&record, c->id))
			pack_entry(out,
				   &(struct entry){"user", c->id, c->name, c->role, NULL,
						   state_of_user(rows[i].revoked, c->expires), c->expires, c->project});
	}
	free(rows);
	pack_end(out);
	pack_end(out);
	return 0;
}

/* ---- alerts ---- */

/* @what distinguishes the alerts about one object. */
static void add_expiry(struct trouble_list *l, const char *object, const char *what, usec_t expires, const char *remedy)
{
	char time[32], instance[2 * NAME_BYTES_MAX];
	struct trouble *t;

	clock_format(expires, time, sizeof time);
	t = trouble_add(l, &core_alerts[ALERT_CERTIFICATE_EXPIRES], object, "%s%s%s is only valid until %.10s", what,
			object[0] ? " " : "", object, time);
	(void)snprintf(instance, sizeof instance, "%.10s:%s", what + strlen("the "), object);
	alert_key(&core_alerts[ALERT_CERTIFICATE_EXPIRES], instance, t->key);
	text_fit(t->remedy, sizeof t->remedy, remedy);
}

static void find_of_members(struct trouble_list *l, const struct store_pki *record, usec_t now)
{
	static const char remedy[] = "start the member, check its clock, and see its log for failed renewals";
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(l->api->store, rows, NODES_MAX);

	for (const struct store_node *row = rows; row < rows + n; row++) {
		const struct store_pki_member *m = store_pki_member(record, row->number);

		if (record->phase != PKI_STABLE && !pki_is_renewed(l->api->ca, record, row))
			(void)trouble_add(l, &core_alerts[ALERT_CA_ROTATION_INCOMPLETE], row->name,
					  "%s has no certificate from the new CA yet", row->name);
		if (m && m->expires < now + MEMBER_WARN_BEFORE)
			add_expiry(l, row->name, "the certificate of", m->expires, remedy);
		if (m && m->admin_key[0] && m->admin_expires < now + MEMBER_WARN_BEFORE)
			add_expiry(l, row->name, "the administrator certificate on", m->admin_expires, remedy);
	}
}

static void find_of_users(struct trouble_list *l, usec_t now)
{
	size_t n, found = 0;
	struct store_certificate *rows = store_certificates(l->api->store, &n);

	for (size_t i = 0; i < n && found < USER_ALERTS_MAX; i++) {
		usec_t expires = rows[i].cert.expires, notice = USER_WARN_BEFORE;

		if (expires > rows[i].issued && (expires - rows[i].issued) / 10 < notice)
			notice = (expires - rows[i].issued) / 10;
		if (expires < now || expires > now + notice || !store_certificate_is_newest(rows, n, i))
			continue;
		found++;
		add_expiry(l, rows[i].cert.name, "the user certificate of", expires,
			   "issue a new one with `kedge cert issue`, or revoke it");
	}
	free(rows);
}

void certs_find_alerts(struct trouble_list *l)
{
	usec_t now = clock_cluster();
	struct store_pki record;

	store_pki(l->api->store, &record);
	if (record.revision == 0 || !l->api->ca)
		return;
	if (record.ca_expires && record.ca_expires < now + CA_WARN_BEFORE)
		add_expiry(l, "", "the CA certificate", record.ca_expires,
			   "members are not affected, but HTTPS clients are; run `kedge cert rotate-ca`");
	find_of_members(l, &record, now);
	find_of_users(l, now);
}
