/* SPDX-License-Identifier: Apache-2.0
 * The metrics of encryption and key providers. */
#include "features/encryption/api/feature.h"
#include "features/encryption/kinds/encryption_policy.h"

enum {
	M_encryption_active,
	M_node_encrypted,
	M_node_can_unlock,
	M_key_provider_up,
	M_volumes_unencrypted,
	M_node_unencrypted_files
};

const struct metric encryption_metrics[] = {
	[M_encryption_active] = {"kedge_encryption_active", "gauge",
				 "1 once every node is encrypted. Absent without an encryption policy.",
				 .labels = {NULL}, .after = "kedge_fleet_sites"},
	[M_node_encrypted] = {"kedge_node_encrypted", "gauge", "1 if the node's files are encrypted.",
			      .labels = {"node"}},
	[M_node_can_unlock] = {"kedge_node_can_unlock", "gauge",
			       "1 if an encrypted node could unlock at its last check.", .labels = {"node"}},
	[M_key_provider_up] = {"kedge_key_provider_up", "gauge",
			       "1 if the key provider worked at the node's last check.",
			       .labels = {"node", "provider"}},
	[M_volumes_unencrypted] = {"kedge_volumes_unencrypted", "gauge",
				   "Volumes that are not encrypted. Absent without an encryption policy.",
				   .labels = {NULL}},
	[M_node_unencrypted_files] = {"kedge_node_unencrypted_files", "gauge",
				      "Images and audit files that an encrypted node has yet to encrypt.",
				      .labels = {"node"}},
	{0},
};

static size_t count_plain(struct api *api)
{
	size_t n, plain = 0;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (size_t i = 0; i < n; i++)
		plain += !volumes[i].encrypted;
	return plain;
}

void encryption_collect(struct api *api, struct buf *out)
{
	struct encryption_policy_spec policy;
	struct store_node nodes[NODES_MAX];
	struct encryption_report r;

	if (!encryption_policy_load(api->store, &policy))
		return;
	metric_put(out, &encryption_metrics[M_encryption_active], "", "", store_encryption_is_active(api->store));
	metric_put(out, &encryption_metrics[M_volumes_unencrypted], "", "", count_plain(api));
	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++) {
		encryption_report_load(api->store, &nodes[i], &r);
		metric_put(out, &encryption_metrics[M_node_encrypted], nodes[i].name, "",
			   r.state == ENCRYPTION_ENCRYPTED);
		if (r.state == ENCRYPTION_ENCRYPTED)
			metric_put(out, &encryption_metrics[M_node_can_unlock], nodes[i].name, "", !r.cannot_unlock);
		if (r.readable.is_known)
			metric_put(out, &encryption_metrics[M_node_unencrypted_files], nodes[i].name, "",
				   r.readable.images + r.readable.audit_files);
		for (size_t k = 0; k < r.n_providers; k++)
			metric_put(out, &encryption_metrics[M_key_provider_up], nodes[i].name, r.providers[k].name,
				   r.providers[k].state == PROVIDER_OK);
	}
}
