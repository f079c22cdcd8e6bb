/* SPDX-License-Identifier: Apache-2.0
 * The commands for access to a cluster, and for the client itself. */
#include "cli/cert_manage.h"
#include "cli/command.h"
#include "features/encryption/cli/encryption.h"
#include "features/identity/cli/login.h"
#include "features/web/cli/ui.h"

const struct command access_commands[] = {
	{"ui", "[--listen 127.0.0.1:PORT] [--off] [--certificate FILE --key FILE [--node NODE]]",
	 "print a login link for the web UI",
	 "  kedge ui                      # on a node: a one-time HTTPS link to that node\n"
	 "  kedge ui --context shop-12    # elsewhere: a proxy on 127.0.0.1, until Ctrl-C\n"
	 "The proxy causes no certificate warning, and switches to another node if one fails. If HTTP is\n"
	 "off, an admin's kedge ui turns it on for the whole cluster; --off turns it off. --certificate and\n"
	 "--key set your own PEM server certificate, for all nodes or for NODE.",
	 "--listen --off --certificate --key --node", 0, command_ui},
	{"cert issue", "NAME [--role viewer|operator|admin] [--expires 365d] [-f FILE|-]",
	 "create a context file for remote access",
	 "  kedge cert issue otto --role operator    # on a node; writes otto.kedge\n"
	 "  kedge vm ls --context otto.kedge         # on the other computer\n"
	 "A viewer has read-only access, an operator can also change VMs and volumes, and an admin has\n"
	 "full access.",
	 "--role --expires -f", 1, command_cert_issue},
	{"cert ls", "[--stale]", "list the CA and the certificates of members and users",
	 "Certificates that an earlier release issued are not listed, but can be revoked.", "--stale", 0,
	 command_cert_ls},
	{"cert revoke", "[ID] [--name NAME] [-f FILE]", "revoke a user's certificate, and end its connections",
	 "  kedge cert revoke --name otto\n"
	 "Specify an ID from kedge cert ls, a context file or PEM certificate, or a name. A name revokes\n"
	 "all its existing certificates, including unlisted ones; those that you issue later are valid.",
	 "--name -f", 1 | MAY_LACK_LAST, command_cert_revoke},
	{"cert rotate-ca", "[--force] [--no-wait] [--yes]", "replace the cluster's CA while VMs keep running",
	 "Run it on a node, after removing any stolen node. All context files and join tokens stop working\n"
	 "immediately. --force proceeds although members are down; they get the new CA when they return.",
	 "--force --no-wait --yes", 0, command_cert_rotate_ca},
	{"cert pin", "NODE -f FILE", "readmit an unpinned member that missed a CA rotation",
	 "FILE is a copy of the member's pki/node.crt. Only a member that has not been connected since the\n"
	 "upgrade to this release, or since it joined, needs this.",
	 "-f", 1, command_cert_pin},
	{"encryption enable", "PROVIDER[,PROVIDER...]... [-f FILE] [--no-wait] [--yes]",
	 "encrypt the state and the keys on every node",
	 "  kedge encryption enable tpm tang-site,vault-hq\n"
	 "Each argument is a group of key providers. After a reboot, a node needs one provider of every\n"
	 "group. The recovery key is printed once, or written to FILE. Encryption cannot be turned off.",
	 "-f --no-wait --yes", 1 | MAY_LACK_REST, command_encryption_enable},
	{"encryption status", "[--stale]", "show whether each node is encrypted and could unlock", "", "--stale", 0,
	 command_encryption_status},
	{"encryption unlock", "[-f FILE]", "unlock this machine's node with the recovery key",
	 "Reads the key from the terminal, standard input or FILE. On a node that is not locked, it only\n"
	 "checks the key.",
	 "-f", 0, command_encryption_unlock},
	{"encryption rewrap", "[--no-wait]", "wrap every node's key with the providers' current keys",
	 "Run it after rotating a provider's key, and retire the old key only after it has succeeded. It\n"
	 "also makes the nodes try a rejected credential once more.",
	 "--no-wait", 0, command_encryption_rewrap},
	{"encryption recovery-key", "[-f FILE] [--no-wait] [--yes]", "replace the recovery key",
	 "The new key is printed once, or written to FILE. A node that is down needs the old key until it\n"
	 "has returned.",
	 "-f --no-wait --yes", 0, command_encryption_recovery_key},
	{"project ls", "[--label NAME[=VALUE]] [--stale]", "list the projects with their usage and quotas",
	 "To define one, apply a document of the kind project (kedge explain project). To give somebody a\n"
	 "role in it, add --project to kedge cert issue, kedge user password or kedge user token.",
	 "--label --stale", 0, command_project_ls},
	{"project show", "NAME [--stale]", "show a project's usage, quotas and shared objects", "", "--stale", 1,
	 command_project_show},
	{"user password", "NAME [--role viewer|operator|admin]", "set a user's password for the web UI",
	 "  kedge user password anna --role admin\n"
	 "  kedge user password otto --role operator --project shop\n"
	 "Prompts for the password, or reads one line from standard input. Creates the user if necessary,\n"
	 "by default as a viewer, and ends the user's sessions. The first user turns on HTTP.",
	 "--role", 1, command_user_password},
	{"user token", "NAME [--role viewer|operator|admin] [--expires 90d]", "print a bearer token for the REST API",
	 "  kedge user token prometheus --role viewer --expires 365d\n"
	 "Creates the user if necessary, by default as a viewer. A token cannot exceed its user's role.\n"
	 "To list and revoke tokens: kedge user-token ls, kedge user-token rm ID.",
	 "--role --expires", 1, command_user_token},
	{"login ls", "[--stale]", "list the active logins, and print the command that users log in with",
	 "Sessions of the web UI are not listed.", "--stale", 0, command_login_ls},
	{"login rm", "[ID] [--user NAME]", "revoke one login, or all logins and web sessions of a user",
	 "The user can log in again, unless the identity provider or its rules prevent that.", "--user",
	 1 | MAY_LACK_LAST, command_login_rm},
	/* After its subcommands, because the first match is used. */
	{"login",
	 "[ADDRESS] [--fingerprint SHA256 | --ca FILE] [--provider NAME] [--user NAME] [--expires 8h] "
	 "[--name CONTEXT] [--force]",
	 "log in with OpenID Connect or Active Directory",
	 "  kedge login 10.0.0.11 --fingerprint 5d41...    # the first time\n"
	 "  kedge login --context shop-12                  # afterwards\n"
	 "OpenID Connect shows a code to enter in a browser. Active Directory prompts for the password, or\n"
	 "reads one line from standard input. The login is saved as a context, named after the cluster\n"
	 "unless you specify --name. --force replaces a context that is not a login to this cluster.",
	 "--fingerprint --ca --provider --user --expires --name --force", 1 | MAY_LACK_LAST, command_login},
	{"logout", "", "revoke the selected context's login, and delete its key", "", "", 0, command_logout},
	{"grant", "[PROVIDER/]NAME [--group] --role viewer|operator|admin --expires 2h --reason TEXT",
	 "give a user or a group a role for a limited time",
	 "  kedge grant anna --role admin --expires 2h --reason 'ticket 4711'\n"
	 "  kedge grant entra/on-call --group --role operator --project shop --expires 7d --reason holidays\n"
	 "NAME is a local user, or a user or group of an identity provider. Open sessions get the role too.\n"
	 "To list and end grants: kedge role-grant ls, kedge role-grant rm ID.",
	 "--group --role --expires --reason", 1, command_grant},
	{"context add", "NAME FILE [--force]", "save a context file under a name",
	 "  kedge context add shop-12 otto.kedge\n"
	 "  kedge status --context shop-12\n"
	 "Copies the addresses, certificates and key to ~/.config/kedge/contexts, or below\n"
	 "XDG_CONFIG_HOME. --force replaces an existing context.",
	 "--force", 2, command_context_add},
	{"context ls", "", "list the saved contexts", "", "", 0, command_context_ls},
	{"context use", "NAME", "select the default context",
	 "The context \"local\" is the node on this machine. The order of precedence is --context, --dir,\n"
	 "KEDGE_DIR, KEDGE_CONTEXT, then this default. init, join and node reset always act on this\n"
	 "machine.",
	 "", 1, command_context_use},
	{"context rm", "NAME", "delete a saved context", "", "", 1, command_context_rm},
	{"version", "", "print the version of this program",
	 "kedge node show NODE prints the versions that a node runs.", "", 0, command_version},
	{"completion", "[bash|zsh]", "print a shell completion script",
	 "The Debian package installs both. Otherwise:\n"
	 "  source <(kedge completion bash)    # in ~/.bashrc\n"
	 "  source <(kedge completion zsh)     # in ~/.zshrc, after compinit",
	 "", 1 | MAY_LACK_LAST, command_completion},
	{"manual", "[man|markdown]", "print the command reference", "  kedge manual | man -l -", "", 1 | MAY_LACK_LAST,
	 command_manual},
	{0},
};
