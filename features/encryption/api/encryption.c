/* SPDX-License-Identifier: Apache-2.0
 * The leader's part in encryption at rest: it logs the nodes' reports, gives them their turns to convert, and activates
 * the policy. Every decision follows from the state, so a new leader continues where the last one stopped. */
#include "features/encryption/api/encryption.h"

#include "agent/node/votes/votes.h"
#include "agent/api/kinds.h"
#include "agent/api/apply/spec.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TURN_LOST (30 * USEC_PER_SEC) /* a converting node that is silent for this long no longer holds up others */

static struct command_resource_put row_put(const char *kind, const char *name, bool needs_policy)
{
	struct command_resource_put put = {.key = resource_key(kind, name), .project = PROJECT_DEFAULT};

	if (needs_policy)
		put.owner = resource_key(ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME);
	return put;
}

static bool has_policy(struct api *api)
{
	struct store_resource row;

	return store_resource(api->store, ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME, &row);
}

/* U5: a row that has once been owned by the policy stays so. */
static void add_report(struct api *api, const char *name, const struct encryption_report *report, struct change *c)
{
	struct command_resource_put put;
	struct store_resource old;
	struct buf encoded = {0};

	(void)store_resource(api->store, STORE_ENCRYPTED_NODE_KIND, name, &old);
	put = row_put(STORE_ENCRYPTED_NODE_KIND, name, old.owner.kind[0] || report->state >= ENCRYPTION_CONVERTING);
	encryption_report_encode(report, &encoded);
	put.spec = (struct message_bin){encoded.data, encoded.len};
	change_add(c, &command_resource_put_type, &put);
	buf_free(&encoded);
}

void encryption_admit(struct api *api, const struct command_node_add *add, struct change *c)
{
	if (has_policy(api) && strcmp(add->role, "witness") != 0)
		add_report(api, add->name,
			   &(struct encryption_report){
				   .number = add->node, .state = ENCRYPTION_JOINED, .cannot_unlock = true},
			   c);
}

/* ---- deletion ---- */

/* U8 */
static int check_provider_is_unused(struct api *api, const char *provider, struct err *e)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	struct encryption_report report;
	const char *name;

	for (const struct store_node *node = nodes; node < nodes + n; node++) {
		encryption_report_load(api->store, node, &report);
		for (size_t i = 0; (name = encryption_report_dependency(&report, i)); i++)
			if (strcmp(name, provider) == 0)
				return err_set(
					e, PROTO_E_CONFLICT,
					"key-provider '%s' is in use by node %s, which depends on it until it has "
					"applied an encryption policy without it (kedge encryption status)",
					provider, node->name);
	}
	return 0;
}

int encryption_check_delete(struct api *api, const struct resource_key *key, struct err *e)
{
	struct resource_key user;

	if (strcmp(key->kind, key_provider_kind.name) == 0 && has_policy(api))
		return check_provider_is_unused(api, key->name, e);
	if (strcmp(key->kind, ENCRYPTION_POLICY_KIND) == 0 &&
	    store_resource_users(api->store, key->kind, key->name, &user, 1) > 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "the encryption policy is in use, and encryption cannot be turned off; to change the "
			       "providers: kedge edit encryption-policy default");
	return 0;
}

/* ---- turns ---- */

static bool runs_guests(struct api *api)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (vms[i].owner)
			return true;
	return false;
}

static bool is_voter(const struct consensus_view *raft, node_id_t node)
{
	for (size_t i = 0; i < raft->n_members; i++)
		if (raft->members[i].node == node)
			return raft->members[i].role == CONSENSUS_VOTER;
	return false;
}

/* U6 */
bool encryption_must_wait(struct api *api, node_id_t node, char ret[REASON_BYTES_MAX])
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_nodes(api->store, nodes, NODES_MAX);
	struct encryption_report report;
	struct consensus_view raft;

	consensus_view(api->consensus, &raft);
	ret[0] = '\0';
	for (const struct store_node *other = nodes; other < nodes + n && !ret[0]; other++) {
		struct node_peer_status peer;

		if (other->node == node)
			continue;
		node_peer_status(api->node, other->node, &peer);
		encryption_report_load(api->store, other, &report);
		if (report.state == ENCRYPTION_CONVERTING && peer.silent < TURN_LOST)
			(void)snprintf(ret, REASON_BYTES_MAX, "%s is converting", other->name);
		else if (!peer.lease && is_voter(&raft, node) && runs_guests(api) &&
			 (is_voter(&raft, other->node) || votes_only_voter(api->node)))
			(void)snprintf(
				ret, REASON_BYTES_MAX,
				"%s is down, so a restart of kedged would interrupt the quorum and could freeze VMs",
				other->name);
	}
	return ret[0] != '\0';
}

/* ---- reports ---- */

static void add_event(const char *node, const char *text, struct change *c)
{
	struct command_node_event event = {0};

	text_fit(event.name, sizeof event.name, node);
	text_fit(event.text, sizeof event.text, text);
	change_add(c, &command_node_event_type, &event);
}

static void forget_removed_nodes(struct api *api, struct change *c)
{
	char names[2 * NODES_MAX][NAME_BYTES_MAX];
	size_t n = store_resource_names(api->store, STORE_ENCRYPTED_NODE_KIND, "", names, ARRAY_LEN(names));
	struct store_node row;

	if (!store_encryption_is_active(api->store)) /* until then, their rows may be all that protects the policy */
		return;
	for (size_t i = 0; i < n; i++)
		if (!store_node_named(api->store, names[i], &row))
			change_add(
				c, &command_resource_delete_type,
				&(struct command_resource_delete){resource_key(STORE_ENCRYPTED_NODE_KIND, names[i])});
}

/* The rows' own times, not the clock: a wrong clock must not make a readable repository look protected. */
static void pack_key_spec(struct api *api, struct pack *p)
{
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows);
	usec_t newest = 0;

	for (size_t i = 0; i < n; i++)
		if (store_target_is_builtin(rows[i].key.target) && rows[i].created > newest)
			newest = rows[i].created;
	free(rows);
	pack_map(p);
	pack_kv_u64(p, ENCRYPTION_READABLE_UNTIL, newest);
	pack_end(p);
}

/* U7 */
static void activate(struct api *api, struct change *c)
{
	struct command_resource_put put = row_put(STORE_DATA_KEY_KIND, STORE_ENCRYPTION_NAME, true);
	uint8_t key[STORE_DATA_KEY_BYTES];
	struct buf spec = {0};

	pack_key_spec(api, &(struct pack){.out = &spec});
	put.spec = (struct message_bin){spec.data, spec.len};
	random_bytes(key, sizeof key);
	put.secret = (struct message_bin){key, sizeof key};
	change_add(c, &command_resource_expect_type, &(struct command_resource_expect){.key = put.key});
	change_add(c, &command_resource_put_type, &put);
	explicit_bzero(key, sizeof key);
	buf_free(&spec);
}

int method_encryption_report(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct encryption_report report, old;
	char reason[REASON_BYTES_MAX];
	struct store_node node;
	struct message_bin bytes;

	if (!unpack_bin(unpack_key(params, "report"), &bytes.p, &bytes.n) ||
	    !encryption_report_decode(bytes.p, bytes.n, &report))
		return err_set(e, PROTO_E_INVALID, "the request needs a report");
	if (!has_policy(api) || !store_node(api->store, number_node(report.number), &node) ||
	    node.number != report.number)
		return err_set(e, PROTO_E_NOT_FOUND, "the encryption policy or the node no longer exists");
	if (report.state == ENCRYPTION_CONVERTING && encryption_must_wait(api, node.node, reason))
		return err_set(e, PROTO_E_CONFLICT, "%s", reason);
	encryption_report_load(api->store, &node, &old);
	add_report(api, node.name, &report, c);
	forget_removed_nodes(api, c);
	if (report.state != ENCRYPTION_ENCRYPTED)
		return 0;
	if (old.state != ENCRYPTION_ENCRYPTED)
		add_event(node.name, "its files are encrypted", c);
	if (!store_encryption_is_active(api->store) && encryption_is_complete(api->store, node.node))
		activate(api, c);
	return 0;
}

int method_encryption_rewrap(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_resource_put put = row_put(STORE_REWRAP_KIND, STORE_ENCRYPTION_NAME, false);

	(void)params;
	if (!has_policy(api))
		return err_set(e, PROTO_E_NOT_FOUND, "encryption is not enabled (kedge encryption enable)");
	change_add(c, &command_resource_put_type, &put);
	return 0;
}

/* ---- the recovery key ---- */

const struct param params_recovery_key[] = {
	{"public_key", PARAM_STRING, "the public half of the new recovery key", .required = true},
	{"replaces", PARAM_STRING, "that of the current one", .required = true},
	{"dry_run", PARAM_BOOLEAN, .help = "only check the request"},
	{0},
};

static void put_recovery_key(struct api *api, const struct encryption_policy_spec *policy, struct change *c)
{
	struct command_resource_put put = row_put(ENCRYPTION_POLICY_KIND, ENCRYPTION_POLICY_NAME, false);
	struct buf stored = {0}, update = {0}, spec = {0}, refs = {0};
	struct pack p = {.out = &update};
	struct mistake m;
	struct unpack u;

	pack_map(&p);
	pack_kv_str(&p, "recovery-public-key", policy->recovery_public_key);
	pack_end(&p);
	CHECK(store_resource_part(api->store, put.key.kind, put.key.name, RESOURCE_SPEC, &stored));
	CHECK(spec_note(&encryption_policy_kind, &stored, kind_open(&u, &update), &spec, &m) == 0);
	p = (struct pack){.out = &refs};
	pack_array(&p);
	shape_pack_references(&encryption_policy_kind, policy, &p);
	pack_end(&p);
	put.spec = (struct message_bin){spec.data, spec.len};
	put.refs = (struct message_bin){refs.data, refs.len};
	change_add(c, &command_resource_put_type, &put);
	unpack_free(&u);
	buf_free(&stored);
	buf_free(&update);
	buf_free(&spec);
	buf_free(&refs);
}

int method_encryption_recovery_key(struct api *api, const struct msgpack_object *params, struct change *c,
				   struct err *e)
{
	char key[RECOVERY_PUBLIC_TEXT_BYTES] = "", replaces[RECOVERY_PUBLIC_TEXT_BYTES] = "";
	struct encryption_policy_spec policy;
	struct buf sealed = {0};
	bool dry_run = false;

	(void)unpack_str(unpack_key(params, "public_key"), key, sizeof key);
	(void)unpack_str(unpack_key(params, "replaces"), replaces, sizeof replaces);
	(void)unpack_bool(unpack_key(params, "dry_run"), &dry_run);
	if (!encryption_policy_load(api->store, &policy))
		return err_set(e, PROTO_E_NOT_FOUND, "encryption is not enabled (kedge encryption enable)");
	if (!recovery_seal(key, (const uint8_t[UNLOCK_KEY_BYTES]){0}, &sealed))
		return err_set(e, PROTO_E_INVALID, "public_key is not a usable public recovery key");
	buf_free(&sealed);
	if (strcmp(key, policy.recovery_public_key) == 0) /* a retry */
		return 0;
	if (strcmp(replaces, policy.recovery_public_key) != 0)
		return err_set(e, PROTO_E_CONFLICT,
			       "the recovery key was replaced meanwhile (kedge encryption status)");
	memcpy(policy.recovery_public_key, key, sizeof key);
	if (!dry_run)
		put_recovery_key(api, &policy, c);
	return 0;
}
