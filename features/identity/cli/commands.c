/* SPDX-License-Identifier: Apache-2.0
 * The commands and options for users and logins. */
#include "cli/feature.h"
#include "features/identity/cli/login.h"
#include "features/identity/kinds/directory_user.h"
#include "features/identity/kinds/identity_provider.h"
#include "features/identity/kinds/user.h"

static const struct command identity_commands[] = {
	{"user password", "NAME [--role viewer|auditor|operator|admin]", "set a user's password for the web UI",
	 "  kedge user password anna --role admin\n"
	 "  kedge user password otto --role operator --project shop\n"
	 "Prompts for the password, or reads one line from standard input. Creates the user if necessary,\n"
	 "by default as a viewer, and ends the user's sessions. The first user turns on HTTP.",
	 "--role", 1, command_user_password},
	{"user token", "NAME [--role viewer|auditor|operator|admin] [--expires 90d] [--renew]",
	 "print a bearer token for the REST API",
	 "  kedge user token prometheus --role viewer --expires 365d\n"
	 "Creates the user if necessary, by default as a viewer. A token cannot exceed its user's role.\n"
	 "With --renew, the lifetime counts from the last use, so a program that keeps running keeps access.\n"
	 "To list and revoke tokens: kedge user-token ls, kedge user-token rm ID.",
	 "--role --expires --renew", 1, command_user_token},
	{"access ls", "[--stale]", "list everyone who has access, and by which credential",
	 "Lists passwords, tokens, logins, web sessions, certificates, role grants and the rules of identity\n"
	 "providers, unless they have expired or are disabled. Root on a node always has access.",
	 "--stale", 0, command_access_ls},
	{"user enrol-totp", "NAME", "turn on two-factor login for a user",
	 "Shows a new key, on a terminal also as a QR code, and then prompts for a code from the authenticator\n"
	 "app, or reads one from standard input. The key replaces any earlier one, and the user's sessions end.\n"
	 "Users can also enrol themselves in the web UI.",
	 "", 1, command_user_enrol_totp},
	{"user reset-totp", "NAME [--dry-run]", "turn off two-factor login for a user who has lost the device",
	 "Ends the user's sessions. If the login policy has require-totp, the user must then enrol again.\n"
	 "For Active Directory, NAME is PROVIDER/USER or the SID (kedge directory-user ls).",
	 "--dry-run", 1 | PREVIEWS, command_user_reset_totp},
	{"user unlock", "NAME", "let a locked or inactive user log in again",
	 "Forgets the failed logins, and restarts the login policy's inactivity-limit. For Active Directory,\n"
	 "NAME is PROVIDER/USER or the SID; a lockout by the domain must be ended there.",
	 "", 1, command_user_unlock},
	{"login ls", "[--stale]", "list the active logins, and print the command that users log in with",
	 "kedge access ls also lists the sessions of the web UI.", "--stale", 0, command_login_ls},
	{"login rm", "[ID] [--user NAME] [--dry-run]", "revoke one login or web session, or all that a person has",
	 "  kedge login rm --user corp/anna.adler@example.com\n"
	 "NAME is PROVIDER/ and any name or the stable ID of a person, in any case, or a local user, who also\n"
	 "loses all tokens. A name that matches nothing is an error. kedge access ls shows names and IDs.\n"
	 "The person can log in again until the account is disabled.",
	 "--user --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, command_login_rm},
	/* After its subcommands, because the first match is used. */
	{"login",
	 "[ADDRESS] [--fingerprint SHA256 | --ca FILE] [--provider NAME] [--user NAME] [--expires 8h] "
	 "[--browser] [--name CONTEXT] [--force]",
	 "log in with OpenID Connect or Active Directory",
	 "  kedge login 10.0.0.11 --fingerprint 5d41...    # the first time\n"
	 "  kedge login --context shop-12                  # afterwards\n"
	 "OpenID Connect shows a code to enter in a browser. Active Directory prompts for the password, or\n"
	 "reads one line from standard input; a two-factor code is the second line. The login is saved as a\n"
	 "context, named after the cluster unless you specify --name. --force replaces a context that is not\n"
	 "a login to this cluster.\n"
	 "--browser logs in through a browser on this computer instead of with a code.",
	 "--fingerprint --ca --provider --user --expires --browser --name --force", 1 | MAY_LACK_LAST, command_login},
	{"logout", "[--dry-run]", "revoke the selected context's login, and delete its key", "", "--dry-run", PREVIEWS,
	 command_logout},
	{"grant",
	 "[PROVIDER/]NAME [--group] --role viewer|auditor|operator|admin|console [--vm VM] --expires 2h --reason TEXT",
	 "give a user or a group a role for a limited time",
	 "  kedge grant vendor --vm scada --expires 4h\n"
	 "  kedge grant anna --role admin --expires 2h --reason 'ticket 4711'\n"
	 "  kedge grant entra/on-call --group --role operator --project shop --expires 7d --reason holidays\n"
	 "NAME is a local user, or a user or group of an identity provider. Open sessions get the role too.\n"
	 "--vm gives the role console: the screen, the serial console and the power of that VM. It needs no\n"
	 "reason. A missing local user is then created with a password, and deleted with its last grant.\n"
	 "To list and end grants: kedge role-grant ls, kedge role-grant rm ID.",
	 "--group --role --vm --expires --reason", 1, command_grant},
	{0},
};

static const struct cli_group cli_groups[] = {{identity_commands, .before = "context add"}, {0}};

static const struct cli_option cli_options[] = {
	{.name = "--reason", .has_value = true, .before = "--replace"},
	{.name = "--group"},
	{.name = "--vm", .has_value = true},
	{.name = "--browser"},
	{.name = "--renew"},
	{.name = "--ca", .has_value = true, .before = "--to"},
	{.name = "--provider", .has_value = true, .before = "--to"},
	{0},
};

static const struct cli_section cli_sections[] = {
	{"Remote access",
	 " access login logout user user-token grant role-grant identity-provider directory-user login-policy "},
	{0},
};

static const struct cli_kind cli_kinds[] = {{&identity_provider_kind, .columns = {"type", "state"}},
					    {&user_kind, .columns = {"totp"}, .added = {"state", "last_login"}},
					    {&directory_user_kind, .columns = {"user", "totp", "state", "last_login"}},
					    {&user_token_kind, .columns = {"valid_until"}},
					    {0}};

const struct cli_feature identity_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
	.kinds = cli_kinds,
	.explain_failure = login_explain_failure,
}};
