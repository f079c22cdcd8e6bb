/* SPDX-License-Identifier: Apache-2.0
 * The status and the alerts of encryption at rest, from the nodes' reports. */
#include "features/encryption/api/encryption.h"

#include "agent/api/alerts/troubles.h"
#include "agent/api/apply/apply_encrypted.h"
#include "features/encryption/api/feature.h"
#include "store/volumes/guest_files.h"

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

/* ---- what is not encrypted ---- */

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

/* Likewise, of images. */
static void find_plain_images(struct api *api, struct buf *ret)
{
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);
	const bool are_encrypted =
		store_encryption_is_active(api->store) && store_level(api->store) >= FEATURE_ENCRYPTED_FILES;

	for (size_t i = 0, n = store_images(api->store, images, IMAGES_MAX); i < n; i++)
		if (!are_encrypted || store_is_guest_file(api->store, images[i].digest))
			buf_append(ret, images[i].name, NAME_BYTES_MAX);
	free(images);
}

/* Likewise, of the VMs with an uploaded kernel or initrd. */
static void find_plain_boot_files(struct api *api, struct buf *ret)
{
	size_t n;
	const struct store_vm *vms = node_vms(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (vms[i].kernel_digest[0] || vms[i].initrd_digest[0])
			buf_append(ret, vms[i].spec.name, NAME_BYTES_MAX);
}

/* ---- status ---- */

static void put_provider_state(const void *row, struct result_out *out)
{
	result_put_text(out, provider_states[((const struct provider_report *)row)->state]);
}

#define S struct provider_report
static const struct result_key provider_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"state", RESULT_STRING, .put = put_provider_state, .values = "ok|unreachable|refused|rejected"},
	{"has_slot", RESULT_BOOLEAN, FROM(has_slot), .help = "the node has its key wrapped by this provider"},
	{"opens", RESULT_BOOLEAN, FROM(opens), .help = "that slot worked when it was last tried"},
	{"error", RESULT_STRING, FROM(error)},
	{0},
};
#undef S
static const struct result provider_result = {"EncryptionProvider", provider_keys};

#define S struct readable
static const struct result_key readable_keys[] = {
	{"images", RESULT_INTEGER, FROM(images), .help = "files of images and uploads that are still to be encrypted"},
	{"audit_files", RESULT_INTEGER, FROM(audit_files), .help = "likewise, of the audit trail"},
	{"layers", RESULT_INTEGER, FROM(layers), .help = "cached layers of container images, which stay plain"},
	{"swap", RESULT_STRING | OR_NULL, FROM(swap), .help = "a swap area that is not encrypted"},
	{0},
};
#undef S
static const struct result readable_result = {"UnencryptedFiles", readable_keys};

struct node_row {
	const char *name, *state, *recovery_key_id, *problem;
	bool is_up, is_checked, follows_policy, can_unlock;
	struct encryption_report report;
};

static void put_dependencies(const void *row, struct result_out *out)
{
	const struct encryption_report *report = &((const struct node_row *)row)->report;

	for (size_t i = 0; encryption_report_dependency(report, i); i++)
		result_put_text(out, encryption_report_dependency(report, i));
}

#define S struct node_row
static const struct result_key node_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "NODE", COLUMN_OWN)},
	{"state", RESULT_STRING, FROM(state), .values = "plaintext|waiting|converting|joining|encrypted",
	 COLUMN(2, "FILES")},
	{"up", RESULT_BOOLEAN, FROM(is_up)},
	{"checked", RESULT_BOOLEAN, FROM(is_checked), .help = "the node's report is about the current policy"},
	{"follows_policy", RESULT_BOOLEAN, FROM(follows_policy), COLUMN(3, "POLICY", COLUMN_OWN)},
	{"can_unlock", RESULT_BOOLEAN, FROM(can_unlock), COLUMN(4, "CAN UNLOCK", COLUMN_OWN)},
	{"recovery_key_id", RESULT_STRING, FROM(recovery_key_id), COLUMN(5, "RECOVERY KEY")},
	{"problem", RESULT_STRING, FROM(problem)},
	{"depends_on", RESULT_STRING | AS_LIST, .put = put_dependencies,
	 .help = "the providers that have a slot on the node, including those of an earlier policy"},
	{"providers", RESULT_OBJECT | AS_LIST, EACH(report.providers, report.n_providers), .of = &provider_result,
	 COLUMN(6, "PROVIDERS", COLUMN_OWN)},
	{"unencrypted", RESULT_OBJECT, FROM(report.readable), WHEN(report.readable.is_known), .of = &readable_result,
	 .help = "absent until the node has examined its files, which waits for the end of an upgrade"},
	{0},
};
#undef S
static const struct result node_result = {"EncryptionNode", node_keys};

struct status_row {
	struct api *api;
	bool exists;
	struct encryption_policy_spec policy;
	const char *state, *new_volumes;
	char recovery_key_id[RECOVERY_ID_DIGITS + 1];
};

static void put_node(struct api *api, const struct store_node *node, struct result_out *out)
{
	struct encryption_plan *plan = encryption_plan_load(api->store, node->name);
	struct node_row row = {.name = node->name,
			       .is_up = node->node == api->self || net_peer_is_up(api->net, node->node)};
	const struct encryption_report *report = &row.report;
	char reason[REASON_BYTES_MAX] = "";

	encryption_report_load(api->store, node, &row.report);
	if (report->state == ENCRYPTION_READY && node_leads(api->node))
		(void)encryption_must_wait(api, node->node, reason);
	row.state = node_states[report->state];
	row.is_checked = strcmp(report->digest, plan->digest) == 0;
	row.follows_policy = report->follows_policy && row.is_checked;
	row.can_unlock = report->state == ENCRYPTION_ENCRYPTED && !report->cannot_unlock;
	row.recovery_key_id = report->state >= ENCRYPTION_CONVERTING ? report->recovery_id : "";
	row.problem = reason[0] ? reason : report->problem;
	result_put_row(out, &row);
	(void)encryption_plan_free(plan);
}

static void put_nodes(const void *row, struct result_out *out)
{
	const struct status_row *status = row;
	struct store_node nodes[NODES_MAX];

	for (size_t i = 0, n = status->exists ? store_hosts(status->api->store, nodes, NODES_MAX) : 0; i < n; i++)
		put_node(status->api, &nodes[i], out);
}

static void put_choices(const void *row, struct result_out *out)
{
	const struct encryption_group *group = row;

	for (size_t i = 0; i < group->n_any_of; i++)
		result_put_text(out, group->any_of[i]);
}

static const struct result_key group_keys[] = {{"any-of", RESULT_STRING | AS_LIST, .put = put_choices}, {0}};
static const struct result group_result = {"EncryptionGroup", group_keys};

static void put_names(const struct status_row *status, void (*find)(struct api *, struct buf *), struct result_out *out)
{
	struct buf names = {0};

	find(status->api, &names);
	for (size_t at = 0; at < names.len; at += NAME_BYTES_MAX)
		result_put_text(out, (const char *)names.data + at);
	buf_free(&names);
}

static void put_volumes(const void *row, struct result_out *out)
{
	put_names(row, find_plain_volumes, out);
}

static void put_snapshots(const void *row, struct result_out *out)
{
	put_names(row, find_plain_snapshots, out);
}

static void put_images(const void *row, struct result_out *out)
{
	put_names(row, find_plain_images, out);
}

static void put_boot_files(const void *row, struct result_out *out)
{
	put_names(row, find_plain_boot_files, out);
}

#define S struct status_row
static const struct result_key status_keys[] = {
	{"state", RESULT_STRING, FROM(state), .values = "off|enabling|active"},
	{"require", RESULT_OBJECT | AS_LIST, EACH(policy.require, policy.n_require), .of = &group_result,
	 .help = "the groups of key providers"},
	{"recovery_key_id", RESULT_STRING, FROM(recovery_key_id)},
	{"recovery_public_key", RESULT_STRING, FROM(policy.recovery_public_key)},
	{"new_volumes", RESULT_STRING, FROM(new_volumes), .values = "encrypted|plain"},
	{"unencrypted_volumes", RESULT_STRING | AS_LIST, .put = put_volumes},
	{"unencrypted_snapshots", RESULT_STRING | AS_LIST, .put = put_snapshots, .help = "their VMs"},
	{"unencrypted_images", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_images,
	 .help = "those in CD-ROM drives; all until encryption is active and an upgrade is complete"},
	{"unencrypted_boot_files", RESULT_STRING | AS_LIST | MAY_LACK, .put = put_boot_files,
	 .help = "the VMs and containers whose kernel or initrd the nodes store"},
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &node_result},
	{0},
};
#undef S
const struct result encryption_status_result = {"EncryptionState", status_keys};

int method_encryption_status(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	struct status_row row = {.api = api};

	row.exists = encryption_policy_load(api->store, &row.policy);
	row.state = !row.exists ? "off" : store_encryption_is_active(api->store) ? "active" : "enabling";
	row.new_volumes = row.exists && encrypted_is_policy_default(api->store) ? "encrypted" : "plain";
	(void)snprintf(row.recovery_key_id, sizeof row.recovery_key_id, "%.*s", RECOVERY_ID_DIGITS,
		       row.policy.recovery_public_key);
	result_pack(out, &encryption_status_result, &row);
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
	if (report->readable.images || report->readable.audit_files)
		trouble_add(l, &encryption_alerts[ALERT_FILES_UNENCRYPTED], node,
			    "%s has not encrypted its images and its audit trail yet", node)
			->is_expected = true;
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
