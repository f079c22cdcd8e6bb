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

#define S struct entry
static const struct result_key entry_keys[] = {
	{"kind", RESULT_STRING, FROM(kind), .values = "node|witness|admin|user"},
	{"id", RESULT_STRING | OR_NULL, FROM(id),
	 .help = "null for a user: the unlisted certificates of a revoked name"},
	{"name", RESULT_STRING, FROM(name)},
	{"role", RESULT_STRING | OR_NULL, FROM(role)},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"node", RESULT_STRING | OR_NULL, FROM(node)},
	{"state", RESULT_STRING, FROM(state), .values = "valid|expired|revoked|old-ca|unpinned"},
	{"expires", RESULT_TIME | OR_NULL, FROM(expires)},
	{0},
};
#undef S
static const struct result entry_result = {"CertificateEntry", entry_keys};

static const char *state_of_user(bool is_revoked, usec_t expires)
{
	if (is_revoked)
		return "revoked";
	return expires < clock_cluster() ? "expired" : "valid";
}

static void put_member(struct api *api, const struct store_pki *record, const struct store_node *row,
		       struct result_out *out)
{
	const struct store_pki_member *m = store_pki_member(record, row->number);
	bool is_renewed = pki_is_renewed(api->ca, record, row);
	struct entry entry = {row->role, .name = row->name, .node = row->name, .state = "unpinned"};

	if (m) {
		entry.id = m->key;
		entry.expires = m->expires;
		entry.state = is_renewed ? "valid" : "old-ca";
	}
	result_put_row(out, &entry);
	if (!m || !m->admin_key[0])
		return;
	entry = (struct entry){"admin", m->admin_key, "root", "admin", row->name, "old-ca", m->admin_expires, NULL};
	if (is_renewed)
		entry.state =
			state_of_user(store_certificate_is_revoked(api->store, m->admin_key, "root"), m->admin_expires);
	result_put_row(out, &entry);
}

static bool is_local_admin(const struct store_pki *record, const char *id)
{
	for (size_t i = 0; id[0] && i < record->n_members; i++)
		if (strcmp(record->members[i].admin_key, id) == 0)
			return true;
	return false;
}

struct certificates {
	struct api *api;
	struct store_pki record;
	const char *ca_id, *rotation;
};

static void put_entries(const void *row, struct result_out *out)
{
	const struct certificates *all = row;
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(all->api->store, nodes, NODES_MAX);
	struct store_certificate *rows;

	for (size_t i = 0; i < n; i++)
		put_member(all->api, &all->record, &nodes[i], out);
	rows = store_certificates(all->api->store, &n);
	for (size_t i = 0; i < n; i++) {
		const struct command_cert_record *c = &rows[i].cert;

		if (!is_local_admin(&all->record, c->id))
			result_put_row(out, &(struct entry){"user", c->id, c->name, c->role, NULL,
							    state_of_user(rows[i].revoked, c->expires), c->expires,
							    c->project});
	}
	free(rows);
}

#define S struct certificates
static const struct result_key ca_keys[] = {
	{"id", RESULT_STRING | OR_NULL, FROM(ca_id)},
	{"expires", RESULT_TIME | OR_NULL, FROM(record.ca_expires)},
	{"rotations", RESULT_INTEGER, FROM(record.rotations)},
	{"rotation", RESULT_STRING, FROM(rotation), KNOWN(record.rotations), .values = "complete|replacing|waiting"},
	{0},
};
#undef S
static const struct result ca_result = {"CertificateAuthority", ca_keys};

static const struct result_key cert_list_keys[] = {
	{"ca", RESULT_OBJECT, .of = &ca_result},
	{"certificates", RESULT_OBJECT | AS_LIST, .put = put_entries, .of = &entry_result},
	{0},
};
const struct result cert_list_result = {"CertificateList", cert_list_keys};

int method_cert_list(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	static const char *const phases[PKI_PHASES] = {"complete", "replacing", "waiting"};
	struct certificates all = {.api = api, .ca_id = api->ca->id};

	store_pki(api->store, &all.record);
	all.rotation = phases[all.record.phase];
	result_pack(out, &cert_list_result, &all);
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
