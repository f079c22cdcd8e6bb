/* SPDX-License-Identifier: Apache-2.0
 * The table of the commands for stacks. */
#include "features/compose/cli/stack.h"

static const struct command stack_commands[] = {
	{"stack ls", "", "list the imported Compose stacks", "kedge import FILE creates and updates a stack.",
	 "--stale", 0, command_stack_ls},
	{"stack show", "NAME", "show the services of a stack, their health and its protection",
	 "For operators, each container reports its services and the last output of their checks.", "--stale", 1,
	 command_stack_show},
	{"stack logs", "NAME [SERVICE] [--tail LINES] [--follow]", "print the output of a stack, or of one service", "",
	 "--tail --follow", 2 | MAY_LACK_LAST, command_stack_logs},
	{"stack start", "NAME [--dry-run]", "start the services of a stack in the order of their dependencies",
	 "It waits until they are healthy. A job that has completed does not run again.", "--dry-run", 1 | PREVIEWS,
	 command_stack_start},
	{"stack stop", "NAME [--dry-run]", "stop the services of a stack in reverse order", "", "--dry-run",
	 1 | PREVIEWS, command_stack_stop},
	{"stack exec", "NAME SERVICE [-i|-it] [--user USER] -- COMMAND...", "run a command in a service",
	 "  kedge stack exec shop db -it --user postgres -- psql\n"
	 "It is kedge vm exec for the VM that runs the service.",
	 "-i -t -it --user", MAY_LACK_REST, command_stack_exec},
	{"stack run", "NAME SERVICE [-i|-it] [--env NAME=VALUE] [--user USER] [-- COMMAND...]",
	 "run a service's entry point once, as docker compose run does",
	 "  kedge stack run iot thingsboard --env INSTALL_TB=true\n"
	 "  kedge stack run shop web -- manage.py migrate\n"
	 "COMMAND replaces the service's command. The VMs that it depends on are started first. It has the\n"
	 "service's root and volumes, and runs beside the service. A stopped or crashing one boots without its\n"
	 "program meanwhile. kedge exits with the command's exit code.",
	 "-i -t -it --env --user", MAY_LACK_REST, command_stack_run},
	{"stack snapshot", "NAME SNAPSHOT [--target NAME] [--freeze|--crash-consistent] [--dry-run]",
	 "take a snapshot of all VMs of a stack",
	 "They are taken together, but each VM at its own instant. For one instant, stop the stack first.",
	 "--target --freeze --crash-consistent --dry-run", 2 | PREVIEWS, command_stack_snapshot},
	{"stack rollback", "NAME POINT [--target NAME] [--accept-data-loss] [--dry-run] [--yes]",
	 "return all VMs of a stack to a snapshot or a time",
	 "It first checks that each VM has the point. It then stops the stack, saves each VM as a snapshot\n"
	 "before-rollback-*, unless --accept-data-loss is given, and starts those again that were running.",
	 "--target --accept-data-loss --dry-run --yes", 2 | PREVIEWS, command_stack_rollback},
	{"stack backup", "NAME [--target NAME] [--freeze|--crash-consistent] [--dry-run]",
	 "back up all VMs of a stack, and the configuration",
	 "The configuration has the stack's network, secrets and load balancer, and needs an admin.",
	 "--target --freeze --crash-consistent --dry-run", 1 | PREVIEWS, command_stack_backup},
	{"stack drill", "NAME [--target NAME]", "test that a stack's newest backups become healthy",
	 "Restores temporary copies into a private network without an uplink, and starts them in order.", "--target", 1,
	 command_stack_drill},
	{"stack restore", "NAME [--target NAME] [--at TIME] [--cluster ID] [--accept-data-loss] [--dry-run] [--yes]",
	 "recreate a deleted stack from its backups",
	 "Restores what is missing of its network, secrets, VMs and load balancer. This needs a backup of the\n"
	 "configuration. --at uses the last points up to a time, and --cluster those of another cluster.\n"
	 "--accept-data-loss finishes even if some objects cannot be restored.",
	 "--target --at --cluster --accept-data-loss --dry-run --yes", 1, command_stack_restore},
	{"stack rm", "NAME [--volumes] [--dry-run]", "remove an imported Compose stack; its data remains",
	 "Deletes its load balancer, containers and networks. --volumes also erases its volumes and secrets, then\n"
	 "or later. Backups remain, and kedge stack restore brings it back from them.",
	 "--volumes --dry-run", 1 | PREVIEWS, command_stack_rm},
	{0},
};

const struct cli_group stack_groups[] = {{stack_commands, .before = "registry login"}, {0}};
const struct cli_section stack_sections[] = {{"Containers", " stack "}, {0}};
