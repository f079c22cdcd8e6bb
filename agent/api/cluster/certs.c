/* SPDX-License-Identifier: Apache-2.0
 * Requests that record and revoke certificates or rotate the CA, and their effect on clients. */
#include "agent/api/cluster/certs.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RECHECK_EVERY (500 * USEC_PER_MS)
#define ID_DIGITS     (NET_KEY_ID_BYTES - 1)
#define ID_DIGITS_MIN 8
#define ROOT          "root"
#define PEM(text)     "certificate", PARAM_STRING, .help = text

const struct param params_cert_record[] = {
	{PEM("a user's PEM certificate that was just issued"), .required = true},
	{0},
};

const struct param params_cert_revoke[] = {
	{"id", PARAM_STRING, .help = "the ID of one certificate, or at least 8 digits of a listed one"},
	{"name", PARAM_STRING, .help = "revoke all existing certificates with this name, listed or not"},
	{PEM("a PEM certificate, listed or not")},
	{0},
};

const struct param params_cert_rotate[] = {
	{"confirm", PARAM_BOOLEAN, "must be true", .required = true},
	{"force", PARAM_BOOLEAN, .help = "proceed although members are down"},
	{0},
};

const struct param params_cert_pin[] = {
	{"name", PARAM_STRING, "the member's name", .required = true},
	{PEM("its node.crt"), .required = true},
	{0},
};

/* ---- clients ---- */

bool certs_is_valid(struct api *api, const char *name, const struct net_proof *proof)
{
	return !proof->key[0] || (net_trust_holds(&(struct net_identity){.proof = *proof}) &&
				  !store_certificate_is_revoked(api->store, proof->key, name));
}

bool certs_admit(struct api *api, struct net_conn *conn)
{
	const struct net_identity *id = net_conn_identity(conn);
	struct buf response = {0};
	char text[NAME_BYTES_MAX + 96];

	if (certs_is_valid(api, id->name, &id->proof))
		return true;
	(void)snprintf(text, sizeof text, "the certificate of %s is revoked", id->name);
	api->refused(api->ctx, net_conn_host(conn), text);
	(void)snprintf(text, sizeof text, "the certificate of %s is revoked: get a new one (kedge cert issue)",
		       id->name);
	ctl_pack_error(&response, 1, PROTO_E_DENIED, text);
	(void)net_conn_send(conn, response.data, response.len); /* the close follows in any case */
	net_conn_close(conn);
	buf_free(&response);
	return false;
}

static bool is_revoked_cb(void *ctx, const struct net_identity *id)
{
	return !certs_is_valid(ctx, id->name, &id->proof) ||
	       (net_identity_is_login(id) && features_login_has_ended(ctx, id));
}

void certs_close_revoked(struct api *api, usec_t now)
{
	if (now < api->next_recheck)
		return;
	api->next_recheck = now + RECHECK_EVERY;
	net_recheck(api->net, is_revoked_cb, api);
}

/* The rotation's own request may still be waiting for the leader's answer. */
void certs_abort_requests(struct ctl *ctl)
{
	for (struct request *r = ctl->requests; r; r = r->next) {
		bool is_local = r->conn && !net_conn_identity(r->conn)->proof.key[0];
		bool is_pending =
			r->state == REQUEST_LOOKING || (r->state == REQUEST_FORWARDED && r->asked != ctl->api->self &&
							r->method->change != method_cert_rotate);

		if (is_local || !is_pending || r->who.role == NET_ROLE_NODE)
			continue;
		r->response.len = 0; /* a part of an answer */
		ctl_fail(r, PROTO_E_TIMED_OUT, "a CA rotation interrupted the request; try again");
	}
}

/* ---- users' certificates ---- */

static int read_certificate(struct api *api, const struct msgpack_object *params, struct net_identity *ret,
			    usec_t *ret_expires, struct err *e)
{
	char text[2 * NET_CERT_BYTES_MAX];
	struct buf pem = {.data = (uint8_t *)text};

	if (unpack_str(unpack_key(params, "certificate"), text, sizeof text))
		pem.len = strlen(text);
	if (net_pki_describe(&pem, ret, ret_expires) < 0)
		return err_set(e, PROTO_E_INVALID, "certificate: expected one PEM certificate of at most %zu bytes",
			       sizeof text - 1);
	if (strcmp(ret->cluster, api->cluster) != 0)
		return err_set(e, PROTO_E_INVALID, "the certificate does not belong to this cluster");
	return 0;
}

static int refuse_member(struct err *e)
{
	return err_set(e, PROTO_E_INVALID,
		       "this is the certificate of a member; run kedge node remove, then kedge cert rotate-ca");
}

static int read_user(struct api *api, const struct msgpack_object *params, struct command_cert_record *ret,
		     struct err *e)
{
	struct net_identity id = {0};

	if (read_certificate(api, params, &id, &ret->expires, e) < 0)
		return PROTO_E_INVALID;
	if (id.number)
		return refuse_member(e);
	if (text_mistake(id.name))
		return err_set(e, PROTO_E_INVALID, "the certificate's name is not printable text");
	memcpy(ret->id, id.proof.key, sizeof ret->id);
	memcpy(ret->name, id.name, sizeof ret->name);
	text_fit(ret->role, sizeof ret->role, role_name(id.grant.role ? id.grant.role : id.role));
	memcpy(ret->project, id.grant.project, sizeof ret->project);
	return 0;
}

int method_cert_record(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_cert_record body = {0};

	if (read_user(api, params, &body, e) < 0)
		return PROTO_E_INVALID;
	change_add(c, &command_cert_record_type, &body);
	return 0;
}

/* Counts @cert if its ID has the @prefix and was not found before. */
static unsigned match(const char *prefix, const struct command_cert_record *cert, struct command_cert_record *found)
{
	if (strncmp(cert->id, prefix, strlen(prefix)) != 0 || strcmp(cert->id, found->id) == 0)
		return 0;
	*found = *cert;
	return 1;
}

static int find_by_id(struct api *api, const struct msgpack_object *value, struct command_cert_record *ret,
		      struct err *e)
{
	char id[NET_KEY_ID_BYTES] = "";
	struct store_certificate *rows;
	struct store_pki record;
	unsigned found = 0;
	size_t n;

	if (!unpack_str(value, id, sizeof id) || strlen(id) < ID_DIGITS_MIN || id[strspn(id, "0123456789abcdef")])
		return err_set(e, PROTO_E_INVALID, "invalid certificate ID: expected %d to %d hexadecimal digits",
			       ID_DIGITS_MIN, ID_DIGITS);
	store_pki(api->store, &record);
	for (const struct store_pki_member *m = record.members; m < record.members + record.n_members; m++) {
		struct command_cert_record admin = {.name = ROOT, .role = "admin", .expires = m->admin_expires};

		if (strncmp(m->key, id, strlen(id)) == 0)
			return refuse_member(e);
		memcpy(admin.id, m->admin_key, sizeof admin.id);
		found += match(id, &admin, ret);
	}
	rows = store_certificates(api->store, &n);
	for (size_t i = 0; i < n; i++)
		found += match(id, &rows[i].cert, ret);
	free(rows);
	if (found == 0)
		return err_set(e, PROTO_E_NOT_FOUND,
			       "certificate %s not found (kedge cert ls); revoke an unlisted one by its name or file",
			       id);
	return found == 1 ? 0
			  : err_set(e, PROTO_E_INVALID, "several certificate IDs begin with %s: give more digits", id);
}

static int read_name(const struct msgpack_object *value, struct command_cert_record *ret, struct err *e)
{
	if (!unpack_str(value, ret->name, sizeof ret->name) || !name_is_valid(ret->name))
		return err_set(e, PROTO_E_INVALID, "invalid name: use at most %d letters, digits, '.', '_' and '-'",
			       NAME_BYTES_MAX - 1);
	return 0;
}

#define S struct command_cert_record
static const struct result_key cert_revoked_keys[] = {
	{"id", RESULT_STRING | OR_NULL, FROM(id), .help = "null if a name was revoked"},
	{"name", RESULT_STRING, FROM(name)},
	{0},
};
#undef S
const struct result cert_revoked_result = {"CertificateRevoked", cert_revoked_keys};

int method_cert_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	const struct msgpack_object *id = unpack_key(params, "id"), *name = unpack_key(params, "name");
	struct command_cert_revoke body = {0};
	int rc;

	if (!!id + !!name + !!unpack_key(params, "certificate") != 1)
		return err_set(e, PROTO_E_INVALID, "cert.revoke: specify one of id, name and certificate");
	if (id)
		rc = find_by_id(api, id, &body.cert, e);
	else
		rc = name ? read_name(name, &body.cert, e) : read_user(api, params, &body.cert, e);
	if (rc < 0)
		return rc;
	change_add(c, &command_cert_revoke_type, &body);
	result_encode(&cert_revoked_result, &body.cert, &c->result);
	return 0;
}

/* ---- the record ---- */

static void add_record(const struct store_pki *record, const char *event, struct change *c)
{
	pki_encode_command(record, event, &c->bodies);
	c->n_bodies++;
}

/* A stolen node that is still a member would get the new key, so the administrator must vouch for absent ones. */
static int check_members(struct api *api, const struct store_pki *record, bool force, struct err *e)
{
	struct store_node rows[NODES_MAX];
	size_t n = store_nodes(api->store, rows, NODES_MAX);

	for (const struct store_node *row = rows; row < rows + n; row++) {
		bool is_up = row->node == api->self || net_peer_is_up(api->net, row->node);
		bool is_pinned = store_pki_member(record, row->number);

		if (is_up && !is_pinned)
			return err_set(e, PROTO_E_CONFLICT, "the key of %s is not pinned yet; try again in a moment",
				       row->name);
		if (!is_up && !force && store_node_is_off(row))
			return err_suggest(e, err_set(e, PROTO_E_CONFLICT, "%s is asleep", row->name), "node.wake",
					   row->name, "; run kedge node wake %s first", row->name);
		if (!is_up && !force)
			return err_set(
				e, PROTO_E_CONFLICT,
				"%s is down. If it was stolen, run kedge node remove %s first. Otherwise start it, "
				"or use --force: %s",
				row->name, row->name,
				is_pinned ? "it gets the new CA key when it returns"
					  : "it then needs kedge cert pin to return");
	}
	return 0;
}

#define S struct store_pki
static const struct result_key cert_rotation_keys[] = {
	{"rotations", RESULT_INTEGER, FROM(rotations), .help = "including this one"},
	{0},
};
#undef S
const struct result cert_rotation_result = {"CaRotation", cert_rotation_keys};

int method_cert_rotate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	bool confirm = false, force = false;
	uint64_t session = 0, num = 0, request;
	char event[EVENT_BYTES_MAX];
	struct store_pki record;

	(void)unpack_bool(unpack_key(params, "confirm"), &confirm);
	(void)unpack_bool(unpack_key(params, "force"), &force);
	if (!confirm)
		return err_set(e, PROTO_E_INVALID, "cert.rotate_ca: confirm must be true");
	(void)method_session(params, &session, &num);
	request = (session + (num << 1)) | 1;
	store_pki(api->store, &record);
	if (record.request != request) {
		if (check_members(api, &record, force, e) < 0)
			return PROTO_E_CONFLICT;
		if (pki_check_rotation(api->pki, &record, e) < 0)
			return e->code = PROTO_E_CONFLICT;
		pki_begin_rotation(api->pki, &record);
		record.request = request;
		(void)snprintf(
			event, sizeof event,
			"CA rotation requested by %.63s; users' certificates and join tokens are no longer valid",
			api->caller->name);
		add_record(&record, event, c);
	}
	result_encode(&cert_rotation_result, &record, &c->result);
	return 0;
}

int method_cert_pin(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	char name[NAME_BYTES_MAX] = "", event[EVENT_BYTES_MAX];
	const struct store_pki_member *pinned;
	struct store_pki_member pin = {0};
	struct net_identity id = {0};
	struct store_pki record;
	struct store_node row;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!store_node_named(api->store, name, &row))
		return err_set(e, PROTO_E_NOT_FOUND, "node '%s' not found (kedge node ls)", name);
	if (read_certificate(api, params, &id, &pin.expires, e) < 0)
		return PROTO_E_INVALID;
	pin.number = row.number;
	pin.is_witness = store_node_is_witness(&row);
	memcpy(pin.key, id.proof.key, sizeof pin.key);
	if (id.number != row.number || (id.role == NET_ROLE_WITNESS) != pin.is_witness)
		return err_set(e, PROTO_E_INVALID, "the certificate does not belong to %s: use its pki/node.crt", name);
	store_pki(api->store, &record);
	pinned = store_pki_member(&record, row.number);
	if (pinned && strcmp(pinned->key, pin.key) == 0)
		return 0;
	if (pinned)
		return err_set(e, PROTO_E_CONFLICT, "%s is pinned to another key; replace it: kedge token --replace %s",
			       name, name);
	if (record.n_members == NODES_MAX)
		return err_set(e, PROTO_E_CONFLICT, "the members have just changed; try again");
	record.members[record.n_members++] = pin;
	(void)snprintf(event, sizeof event, "the key of %s (%.16s) was pinned by %.63s", name, pin.key,
		       api->caller->name);
	add_record(&record, event, c);
	return 0;
}
