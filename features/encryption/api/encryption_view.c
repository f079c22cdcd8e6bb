/* SPDX-License-Identifier: Apache-2.0
 * The status and the alerts of encryption at rest, from the nodes' reports. */
#include "features/encryption/api/encryption.h"

#include "agent/api/alerts/troubles.h"
#include "features/encryption/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const node_states[ENCRYPTION_STATES] = {[ENCRYPTION_PLAINTEXT] = "plaintext",
							   [ENCRYPTION_READY] = "waiting",
							   [ENCRYPTION_CONVERTING] = "converting",
							   [ENCRYPTION_JOINED] = "joining",
							   [ENCRYPTION_ENCRYPTED] = "encrypted"};

static const char *const provider_states[PROVIDER_STATES] = {[PROVIDER_OK] = "ok",
							     [PROVIDER_UNREACHABLE] = "unreachable",
							     [PROVIDER_REFUSED] = "refused",
							     [PROVIDER_REJECTED] = "rejected"};

/* ---- status ---- */

static void pack_providers(const struct encryption_report *report, struct pack *p)
{
	pack_array(p);
	for (const struct provider_report *r = report->providers; r < report->providers + report->n_providers; r++) {
		pack_map(p);
		pack_kv_str(p, "name", r->name);
		pack_kv_str(p, "state", provider_states[r->state]);
		pack_kv_bool(p, "has_slot", r->has_slot);
		pack_kv_bool(p, "opens", r->opens);
		pack_kv_str(p, "error", r->error);
		pack_end(p);
	}
	pack_end(p);
}

static void pack_node(struct api *api, const struct store_node *node, struct pack *p)
{
	struct encryption_plan *plan = encryption_plan_load(api->store, node->name);
	char reason[REASON_BYTES_MAX] = "";
	struct encryption_report report;

	encryption_report_load(api->store, node, &report);
	if (report.state == ENCRYPTION_READY && node_leads(api->node))
		(void)encryption_must_wait(api, node->node, reason);
	pack_map(p);
	pack_kv_str(p, "name", node->name);
	pack_kv_str(p, "state", node_states[report.state]);
	pack_kv_bool(p, "up", node->node == api->self || net_peer_is_up(api->net, node->node));
	pack_kv_bool(p, "checked", strcmp(report.digest, plan->digest) == 0);
	pack_kv_bool(p, "follows_policy", report.follows_policy && strcmp(report.digest, plan->digest) == 0);
	pack_kv_bool(p, "can_unlock", report.state == ENCRYPTION_ENCRYPTED && !report.cannot_unlock);
	pack_kv_str(p, "recovery_key_id", report.state >= ENCRYPTION_CONVERTING ? report.recovery_id : "");
	pack_kv_str(p, "problem", reason[0] ? reason : report.problem);
	pack_key(p, "depends_on");
	pack_array(p);
	for (size_t i = 0; encryption_report_dependency(&report, i); i++)
		pack_str(p, encryption_report_dependency(&report, i));
	pack_end(p);
	pack_key(p, "providers");
	pack_providers(&report, p);
	pack_end(p);
	(void)encryption_plan_free(plan);
}

static usec_t readable_until(struct api *api)
{
	uint64_t until = UINT64_MAX;
	struct unpack opened = {0};
	struct buf spec = {0};

	if (store_resource_part(api->store, STORE_DATA_KEY_KIND, STORE_ENCRYPTION_NAME, RESOURCE_SPEC, &spec) &&
	    unpack_open(&opened, spec.data, spec.len) == 0)
		(void)unpack_u64(unpack_key(opened.root, ENCRYPTION_READABLE_UNTIL), &until);
	unpack_free(&opened);
	buf_free(&spec);
	return until;
}

/* Append the names, of NAME_BYTES_MAX each. A deleted volume stays readable until its replicas are erased. */
static void find_plain_volumes(struct api *api, struct buf *ret)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (!volumes[i].encrypted)
			buf_append(ret, volumes[i].name, NAME_BYTES_MAX);
}

/* Likewise, of their VMs. */
static void find_plain_snapshots(struct api *api, struct buf *ret)
{
	struct store_repository *rows;
	size_t n = store_repositories(api->store, &rows);
	usec_t until = readable_until(api);

	for (size_t i = 0; i < n; i++)
		if (store_target_is_builtin(rows[i].key.target) && rows[i].created <= until)
			buf_append(ret, rows[i].vm, NAME_BYTES_MAX);
	free(rows);
}

bool encryption_has_plain_snapshots(struct api *api, const char *vm)
{
	struct buf names = {0};
	bool found = false;

	find_plain_snapshots(api, &names);
	for (size_t at = 0; at < names.len; at += NAME_BYTES_MAX)
		found |= strcmp((const char *)names.data + at, vm) == 0;
	buf_free(&names);
	return found;
}

static void pack_names(struct api *api, const char *key, void (*find)(struct api *, struct buf *), struct pack *p)
{
	struct buf names = {0};

	find(api, &names);
	pack_key(p, key);
	pack_array(p);
	for (size_t at = 0; at < names.len; at += NAME_BYTES_MAX)
		pack_str(p, (const char *)names.data + at);
	pack_end(p);
	buf_free(&names);
}

int method_encryption_status(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct encryption_policy_spec policy = {0};
	bool exists = encryption_policy_load(api->store, &policy);
	struct store_node nodes[NODES_MAX];
	size_t n = exists ? store_hosts(api->store, nodes, NODES_MAX) : 0;
	char id[RECOVERY_ID_DIGITS + 1];

	(void)params;
	(void)e;
	(void)snprintf(id, sizeof id, "%.*s", RECOVERY_ID_DIGITS, policy.recovery_public_key);
	pack_map(out);
	pack_kv_str(out, "state", !exists ? "off" : store_encryption_is_active(api->store) ? "active" : "enabling");
	pack_key(out, "require");
	field_pack(kind_field(&encryption_policy_kind, "require"), &policy, out);
	pack_kv_str(out, "recovery_key_id", id);
	pack_kv_str(out, "recovery_public_key", policy.recovery_public_key);
	pack_kv_str(out, "new_volumes", policy.new_volumes[0] ? policy.new_volumes : "plain");
	pack_names(api, "unencrypted_volumes", find_plain_volumes, out);
	pack_names(api, "unencrypted_snapshots", find_plain_snapshots, out);
	pack_key(out, "nodes");
	pack_array(out);
	for (size_t i = 0; i < n; i++)
		pack_node(api, &nodes[i], out);
	pack_end(out);
	pack_end(out);
	return 0;
}

/* ---- alerts ---- */

static const struct provider_report *first_failure(const struct encryption_report *report, bool must_be_closed)
{
	for (const struct provider_report *r = report->providers; r < report->providers + report->n_providers; r++)
		if (r->state != PROVIDER_OK && !(must_be_closed && r->opens))
			return r;
	return NULL;
}

static void find_of_node(struct trouble_list *l, const char *node, const struct encryption_report *report)
{
	const struct provider_report *failure = first_failure(report, report->cannot_unlock);
	const char *reason = report->problem[0] ? report->problem : failure ? failure->error : "";
	const char *colon = reason[0] ? ": " : "";

	if (report->state < ENCRYPTION_JOINED)
		trouble_add(l, &encryption_alerts[ALERT_ENCRYPTION_PENDING], node, "%s is not encrypted yet%s%s", node,
			    colon, reason)
			->is_expected = report->state != ENCRYPTION_PLAINTEXT;
	else if (report->cannot_unlock)
		(void)trouble_add(l, &encryption_alerts[ALERT_UNLOCK_FAILING], node,
				  "%s would stay locked after a reboot%s%s", node, colon, reason);
	else if (!report->follows_policy)
		(void)trouble_add(l, &encryption_alerts[ALERT_ENCRYPTION_PENDING], node,
				  "%s still uses its previous key slots%s%s", node, colon, reason);
	else if (failure)
		(void)trouble_add(l, &encryption_alerts[ALERT_KEY_PROVIDER_FAILING], node, "%s: %s", node, reason);
}

static void find_readable(struct trouble_list *l)
{
	struct buf volumes = {0}, snapshots = {0};
	const struct alert_type *alert = &encryption_alerts[ALERT_VOLUMES_UNENCRYPTED];

	find_plain_volumes(l->api, &volumes);
	find_plain_snapshots(l->api, &snapshots);
	if (volumes.len > NAME_BYTES_MAX)
		(void)trouble_add(l, alert, "", "%zu volumes are not encrypted, such as %s",
				  volumes.len / NAME_BYTES_MAX, (const char *)volumes.data);
	else if (volumes.len > 0)
		(void)trouble_add(l, alert, "", "volume %s is not encrypted", (const char *)volumes.data);
	else if (snapshots.len > 0)
		(void)trouble_add(l, alert, "", "the snapshots of %s%s are not encrypted; delete them all",
				  (const char *)snapshots.data, snapshots.len > NAME_BYTES_MAX ? " and others" : "");
	buf_free(&volumes);
	buf_free(&snapshots);
}

void encryption_find_alerts(struct trouble_list *l)
{
	struct encryption_policy_spec policy;
	struct store_node nodes[NODES_MAX];
	struct encryption_report report;
	size_t n;

	if (!encryption_policy_load(l->api->store, &policy))
		return;
	n = store_hosts(l->api->store, nodes, NODES_MAX);
	for (size_t i = 0; i < n; i++) {
		encryption_report_load(l->api->store, &nodes[i], &report);
		find_of_node(l, nodes[i].name, &report);
	}
	if (store_encryption_is_active(l->api->store) && strcmp(policy.new_volumes, "plain") != 0)
		find_readable(l);
}
