/* SPDX-License-Identifier: Apache-2.0
 * The commands and options for encryption and key providers. */
#include "cli/feature.h"
#include "features/encryption/cli/encryption.h"

static const struct command key_provider_commands[] = {
	{"key-provider test", "NAME", "wrap and unwrap a random key with a key provider",
	 "The node that receives the command runs the test, with its own TPM, token or Vault role. A wrong\n"
	 "PIN or secret ID counts as one failed login. A Vault provider without a key only logs in.",
	 "", 1, command_key_provider_test},
	{0},
};

static const struct command encryption_commands[] = {
	{"encryption enable",
	 "PROVIDER[,PROVIDER...]... [--new-volumes encrypted|plain] [--output FILE] [--no-wait] [--yes] [--dry-run]",
	 "encrypt the state, keys, images and new volumes on every node",
	 "  kedge encryption enable tpm tang-site,vault-hq\n"
	 "Each argument is a group of key providers. After a reboot, a node needs one provider of every\n"
	 "group. The recovery key is printed once, or written to FILE. Encryption cannot be turned off.\n"
	 "With --new-volumes plain, only the volumes that set encrypted: true are encrypted.",
	 "--new-volumes --output --no-wait --yes --dry-run", 1 | MAY_LACK_REST | PREVIEWS, command_encryption_enable},
	{"encryption status", "[--stale]", "show whether each node is encrypted and could unlock", "", "--stale", 0,
	 command_encryption_status},
	{"encryption unlock", "[-f FILE]", "unlock this machine's node with the recovery key",
	 "Reads the key from the terminal, standard input or FILE. On a node that is not locked, it only\n"
	 "checks the key.",
	 "-f", 0, command_encryption_unlock},
	{"encryption decrypt", "FILE", "print an audit file or an image of this machine's node",
	 "  kedge encryption decrypt /var/lib/kedge/audit/FILE | ssh root@n2 'cat >/var/lib/kedge/audit/FILE'\n"
	 "Each node encrypts these files with its own key, so a copy is useless elsewhere. The node must be\n"
	 "unlocked.",
	 "", 1, command_encryption_decrypt},
	{"encryption rewrap", "[--no-wait]", "wrap every node's key with the providers' current keys",
	 "Run it after rotating a provider's key, and retire the old key only after it has succeeded. It\n"
	 "also makes the nodes try a rejected credential once more.",
	 "--no-wait", 0, command_encryption_rewrap},
	{"encryption recovery-key", "[--output FILE] [--no-wait] [--yes] [--dry-run]", "replace the recovery key",
	 "The new key is printed once, or written to FILE. A node that is down needs the old key until it\n"
	 "has returned.",
	 "--output --no-wait --yes --dry-run", PREVIEWS, command_encryption_recovery_key},
	{0},
};

static const struct command vm_commands[] = {
	{"vm encrypt", "NAME [--detach] [--dry-run]", "encrypt the disks of a stopped VM",
	 "  kedge vm stop db --wait\n"
	 "  kedge vm encrypt db\n"
	 "Each plain volume is copied to an encrypted one on the same nodes, which need the space for that. It\n"
	 "is overwritten only when the copy is verified and all its replicas are in sync. The VM keeps its UUID,\n"
	 "its addresses, its TPM and the names of its disks. Starting it meanwhile makes the command fail.",
	 "--detach --dry-run", 1 | PREVIEWS, command_vm_encrypt},
	{0},
};

static const struct command volume_commands[] = {
	{"volume encrypt", "NAME [--detach] [--dry-run]", "encrypt a volume that is not in use",
	 "As kedge vm encrypt, for one volume. It may be a disk of a stopped VM.", "--detach --dry-run", 1 | PREVIEWS,
	 command_volume_encrypt},
	{0},
};

static const struct cli_group cli_groups[] = {
	{vm_commands, .before = "vm move"},
	{volume_commands, .before = "volume rm"},
	{key_provider_commands, .before = "job ls"},
	{encryption_commands, .before = "project ls"},
	{0},
};

static const struct cli_section cli_sections[] = {{"Encryption", " encryption encryption-policy key-provider "}, {0}};

static const struct cli_report reports[] = {{"cluster/encryption.json", "encryption.status"}, {0}};

static const struct cli_option options[] = {{.name = "--new-volumes", .has_value = true}, {0}};

const struct cli_feature encryption_cli[] = {{
	.options = options,
	.groups = cli_groups,
	.sections = cli_sections,
	.prepare_join = encryption_prepare_join,
	.confirm_join = encryption_confirm_join,
	.reports = reports,
}};
