/* SPDX-License-Identifier: Apache-2.0
 * The commands and options for a second site. */
#include "cli/feature.h"
#include "features/second_site/cli/site.h"

static const struct command own_commands[] = {
	{"site vms", "[--stale]", "list the VMs and volumes of recovery plans and their state at this site",
	 "It also prints the cluster's ID, which the other site's plan needs as its peer.", "--stale", 0,
	 command_site_vms},
	{"site sync", "PLAN [--adopt KIND/NAME] [--detach] [--dry-run]", "update the standbys of a recovery plan now",
	 "It also happens at the plan's interval. The command fails if a VM cannot be updated.\n"
	 "--adopt replaces this site's own secret, network or project by the other site's.",
	 "--adopt --detach --dry-run", 1 | PREVIEWS, command_site_sync},
	{"site handover", "PLAN [--force] [--yes] [--detach] [--dry-run]",
	 "stop a recovery plan's VMs so that the other site can take over",
	 "The VMs are shut down in reverse order and saved as snapshots handover-*. They then become\n"
	 "standbys for the other site, where kedge site failover starts them. Nothing is stopped while that\n"
	 "site reports that it could not start them, unless you add --force.",
	 "--force --yes --detach --dry-run", 1 | PREVIEWS, command_site_handover},
	{"site failover",
	 "PLAN [--from CONTEXT | --unplanned | --test | --end-test | --keep-local] [--at POINT] [--dry-run]",
	 "start a recovery plan's VMs at this site",
	 "  kedge site failover shop --from shop12    # planned: stops them at the other site first\n"
	 "  kedge site failover shop                  # planned, after kedge site handover there\n"
	 "  kedge site failover shop --unplanned      # the other site is lost\n"
	 "  kedge site failover shop --test           # on the test networks, until --end-test\n"
	 "  kedge site failover shop --unplanned --at 2026-03-01T09:30Z    # from before an attack\n"
	 "A planned failover loses no write. An unplanned one starts the newest points; with --skip-sync,\n"
	 "those that this site already has. --keep-local continues with the version that this site has\n"
	 "written, after a conflict or a handover. --no-start leaves the VMs stopped.\n"
	 "With --unplanned or --test, --at selects an earlier point: a time, a snapshot or a point's ID.",
	 "--at --from --unplanned --skip-sync --test --end-test --keep-local --no-start --yes --detach --dry-run",
	 1 | PREVIEWS, command_site_failover},
	{"site failback", "PLAN [--from CONTEXT | --unplanned] [--dry-run]",
	 "return a recovery plan's VMs to this site",
	 "  kedge site failback shop --from headquarters\n"
	 "It is a failover to this site. If the VMs are still active here, they are first shut down and\n"
	 "kept as snapshots handover-*. Only the blocks that differ are copied.",
	 "--from --unplanned --skip-sync --no-start --yes --detach --dry-run", 1 | PREVIEWS, command_site_failback},
	{0},
};

static const struct cli_group groups[] = {{own_commands, .before = "site rebuild"}, {0}};

static const struct cli_option options[] = {
	{.name = "--unplanned", .before = "--restore-access"},
	{.name = "--skip-sync", .before = "--restore-access"},
	{.name = "--adopt", .has_value = true, .before = "--restore-access"},
	{.name = "--keep-local", .before = "--restore-access"},
	{.name = "--test", .before = "--restore-access"},
	{.name = "--end-test", .before = "--restore-access"},
	{.name = "--no-start", .before = "--restore-access"},
	{0},
};

static const struct cli_section sections[] = {{"Backups", " recovery-plan "}, {0}};

const struct cli_feature second_site_cli[] = {{.groups = groups, .options = options, .sections = sections}};
