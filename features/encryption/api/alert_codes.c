/* SPDX-License-Identifier: Apache-2.0
 * The alerts of encryption and key providers. After a change, run `unit_reference --write`. */
#include "features/encryption/api/feature.h"

/* clang-format off */
const struct alert_type encryption_alerts[] = {
	[ALERT_SECRET_FETCH_FAILING] = {
		.code = "secret-fetch-failing", .severity = ALERT_WARNING,
		.cause = "The leader failed three times in a row to read a secret from Vault. The secret keeps its "
			 "last value. At most eight such alerts are shown.",
		.remedy = "see the error in `kedge secret show NAME`, and check the remedy with `kedge key-provider test`",
		.object_kind = "secret",
	},
	[ALERT_ENCRYPTION_PENDING] = {
		.code = "encryption-pending", .severity = ALERT_WARNING,
		.cause = "A node has not applied the [encryption policy](../guides/encryption.md): its files are not "
			 "encrypted yet, or it keeps its previous key slots because the new ones do not work.",
		.remedy = "start the node or repair its key providers; see `kedge encryption status`",
	},
	[ALERT_KEY_PROVIDER_FAILING] = {
		.code = "key-provider-failing", .severity = ALERT_WARNING,
		.cause = "A node cannot use one of the policy's key providers, but could still unlock after a reboot.",
		.remedy = "repair the provider; after a rejected credential, also run `kedge encryption rewrap`",
	},
	[ALERT_UNLOCK_FAILING] = {
		.code = "unlock-failing", .severity = ALERT_CRITICAL,
		.cause = "No provider of a required group works for a node. It keeps running, but would stay "
			 "[locked](../guides/encryption.md#locked-nodes) after a reboot.",
		.remedy = "do not reboot NAME without the recovery key; see `kedge encryption status`",
	},
	[ALERT_VOLUMES_UNENCRYPTED] = {
		.code = "volumes-unencrypted", .severity = ALERT_WARNING,
		.cause = "Encryption at rest is active, but [plain volumes or old snapshots](../guides/encrypted-volumes.md) "
			 "are readable on a stolen node. It is not raised if the policy has `new-volumes: plain`.",
		.remedy = "see `kedge encryption status`, and run `kedge vm encrypt` for each VM",
	},
	[ALERT_FILES_UNENCRYPTED] = {
		.code = "files-unencrypted", .severity = ALERT_WARNING,
		.cause = "An encrypted node still has [plain images or audit files](../guides/encrypted-volumes.md#images-and-uploads). "
			 "It encrypts them in the background, which needs free space for a copy of the largest.",
		.remedy = "wait, or free disk space on NAME; its log has the reason for a failure",
	},
	{0},
};
/* clang-format on */
