/* SPDX-License-Identifier: Apache-2.0
 * The commands and options for backups and snapshots. */
#include "cli/feature.h"
#include "features/backup/cli/backup.h"
#include "features/backup/kinds/backup_policy.h"
#include "features/backup/kinds/backup_target.h"

static const struct command site_commands[] = {
	{"site rebuild",
	 "TARGET [-f FILE --key FILE] [--cluster ID] [--at TIME] [--restore-access] [--instant] [--dry-run] [--yes]",
	 "recreate a lost cluster's configuration, VMs and volumes here",
	 "  kedge site rebuild nas -f site.yaml --key nas.key --dry-run\n"
	 "-f defines TARGET and its secret from FILE, also in a dry run, and ignores the other documents. The\n"
	 "command lists what it can and cannot restore, and creates only what is missing. Users, tokens and\n"
	 "whatever else gives access need --restore-access. --at uses the last points up to a time.\n"
	 "Each disk gets its newest data from any target. --accept-data-loss takes older data where that\n"
	 "is unavailable, and finishes even if some objects cannot be restored. --instant starts the VMs\n"
	 "at once, and restores their disks while they run.",
	 "-f --key --cluster --at --restore-access --instant --accept-data-loss --dry-run --yes --detach", 1,
	 command_site_rebuild},
	{0},
};

static const struct command vm_commands[] = {
	{"vm clone",
	 "VM[@POINT] NAME [--target NAME] [--network NAME|none] [--freeze|--crash-consistent] "
	 "[--encrypt|--decrypt] [--detach]",
	 "copy a VM, or one of its snapshots",
	 "  kedge vm clone web web-test\n"
	 "The copy is stopped, and has a new UUID, new MAC addresses and no static IP addresses. With\n"
	 "--target and without POINT, the VM is backed up to that target first, and the backup stays.\n"
	 "A guest without cloud-init may have addresses on its disk, so its copy's NICs are unplugged unless\n"
	 "you give --network. To connect the first NIC later:\n"
	 "  kedge vm set web-test networks.0.unplugged=false\n"
	 "A volume is encrypted if its source is, or all new ones are; --encrypt and --decrypt override that.\n"
	 "The copy keeps the UEFI variables and the TPM with its keys, because its disks may be encrypted\n"
	 "with them. To replace both, first turn off such encryption (BitLocker) in the copy and stop it:\n"
	 "  kedge vm set web-test firmware=bios secure-boot=false tpm=false\n"
	 "  kedge volume rm web-test.firmware\n"
	 "  kedge vm set web-test firmware=uefi secure-boot=true tpm=true",
	 "--target --network --freeze --crash-consistent --encrypt --decrypt --detach", 2, command_vm_clone},
	{0},
};

static const struct command volume_commands[] = {
	{"volume abandon-restore", "NAME --accept-data-loss [--dry-run]",
	 "use a volume whose rollback or restore cannot finish (loses data)",
	 "The volume may hold parts of two points, so check its file systems. Prefer another rollback.",
	 "--accept-data-loss --dry-run", 1 | PREVIEWS, command_volume_unlock},
	{0},
};

static const struct command backup_commands[] = {
	{"backup run", "VM...|--label LABEL [--target NAME] [--freeze|--crash-consistent] [--detach]",
	 "back up a VM now",
	 "Stores all disks as of one instant, with the VM's definition. A guest with an agent is frozen for\n"
	 "that instant, so that the point has what it has saved; Windows is only flushed. --freeze also uses\n"
	 "VSS on Windows, and warns if there is no agent. --crash-consistent leaves the guest alone.\n"
	 "--target is needed if several targets are possible. --detach does not wait for the job. To begin,\n"
	 "see kedge explain backup-target.\n"
	 "Instead of a VM, name volume:NAME or site:configuration.",
	 "--label --target --freeze --crash-consistent --detach", 1 | FOR_EACH, command_backup_run},
	{"backup ls", "[VM] [--target NAME] [--cluster ID] [--before TIME] [--limit N]",
	 "list the backups, or the points of a VM",
	 "  kedge backup ls                 # this cluster's backups and their state\n"
	 "  kedge backup ls web             # the points of a VM\n"
	 "  kedge backup ls --target nas    # the VMs on a target, also those of other clusters\n"
	 "It shows a VM's named snapshots and its newest 2000 other points, or fewer with --limit.\n"
	 "--before shows older points.",
	 "--target --cluster --before --limit", 1 | MAY_LACK_LAST, command_backup_ls},
	{"backup pause", "[POLICY] --for DURATION [--target NAME] [--reason TEXT] [--dry-run]",
	 "pause scheduled backups for a time",
	 "  kedge backup pause --for 8h --reason \"new NAS\"\n"
	 "Without POLICY or --target, all policies pause except those for snapshots inside the cluster. A scheduled\n"
	 "backup that is running stops. The pause ends by itself, after at most 90 days; repeat the command to\n"
	 "change its end. kedge status shows it, and its time does not count towards backup-overdue.",
	 "--for --target --reason --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, command_backup_pause},
	{"backup resume", "[POLICY] [--target NAME] [--dry-run]", "end a pause of scheduled backups now", "",
	 "--target --dry-run", 1 | MAY_LACK_LAST | PREVIEWS, command_backup_resume},
	{"backup verify", "VM [--target NAME] [--detach]", "read and check all backups of a VM", "",
	 "--target --detach", 1, command_backup_verify},
	{"backup prune", "VM [--target NAME] [--shorten] [--accept-data-loss] [--yes] [--detach] [--dry-run]",
	 "apply the retention to a VM's backups now",
	 "Policies also do this, by default once a day. Nothing is deleted while points are missing or\n"
	 "damaged; --accept-data-loss forgets those points.\n"
	 "\n"
	 "A point keeps the longest retention that it has been under. --shorten gives all points the\n"
	 "present one instead: it lists those that this deletes, and asks for confirmation.",
	 "--target --shorten --accept-data-loss --yes --detach --dry-run", 1 | PREVIEWS, command_backup_prune},
	{"backup release", "VM|REPOSITORY [--target NAME] [--expected] [--yes] [--dry-run]",
	 "let old backups expire again after a ransomware alert",
	 "After the alert backup-unusual, the earlier points are on hold. This ends the hold and the alert.\n"
	 "With --expected, that amount of change counts as usual for these disks from now on.",
	 "--target --expected --yes --dry-run", 1 | PREVIEWS, command_backup_release},
	{"backup rm", "VM|REPOSITORY [--target NAME] [--accept-data-loss] [--yes] [--detach] [--dry-run]",
	 "delete all backups of a deleted VM",
	 "This deletes the VM's points and snapshots from one target, and cannot be undone. If several\n"
	 "deleted VMs had the name, give the repository that kedge backup ls --json shows.\n"
	 "--accept-data-loss forgets a repository that has vanished from its target.",
	 "--target --accept-data-loss --yes --detach --dry-run", 1 | PREVIEWS, command_backup_rm},
	{"backup drill", "VM [--target NAME] [--console TEXT] [--detach]", "test that a VM's newest point boots",
	 "Restores a temporary copy without NICs, and waits until it prints TEXT on its serial console, or\n"
	 "else until its guest agent responds. kedge backup ls and kedge events show the measured times.",
	 "--target --console --detach", 1, command_backup_drill},
	{"backup files", "VM[@POINT] [PATH] [--target NAME] [--cluster ID]", "list the files inside a point",
	 "  kedge backup files web              # its file systems\n"
	 "  kedge backup files web /sda1/etc\n"
	 "The contacted node needs libguestfs, which reads the disks in a temporary VM.",
	 "--target --cluster", 2 | MAY_LACK_LAST, command_backup_files},
	{"backup fetch", "VM[@POINT] PATH [--output FILE] [--target NAME] [--cluster ID]",
	 "copy one file out of a point",
	 "  kedge backup fetch web@2026-03-01 /sda1/etc/hosts\n"
	 "The file is created in the current directory, or as FILE; - is standard output. Nothing is overwritten.",
	 "--output --target --cluster", 2, command_backup_fetch},
	{"backup export", "VM[@POINT] --node NODE [--target NAME] [--cluster ID]", "serve a point read-only over NBD",
	 "The disks are served as vda, vdb and so on, on a socket of NODE, until kedge job cancel.",
	 "--node --target --cluster", 1, command_backup_export},
	{"backup key", "export TARGET", "print the key of a backup target",
	 "  kedge backup key export nas >nas.key\n"
	 "Store it outside the cluster. Another cluster needs it as the field key of the target, and restic\n"
	 "as its password.",
	 "", 2, command_backup_key},
	{"backup-target test", "NAME", "check a backup target from every node",
	 "Each node that is up writes, reads, lists and deletes a file, and must see the file of another node.\n"
	 "The target is then listed as a rebuild would list it. One that is full, or whose lifecycle rule erases\n"
	 "backups, fails. A recycle bin, or a protection that does not hold, causes a warning. A terminal also\n"
	 "shows the free space, or a bucket's rules, versions and lock.",
	 "", 1, command_backup_target_test},
	{"backup-target reset", "NAME [--yes] [--detach] [--dry-run]", "start afresh on blank storage",
	 "After a NAS or disk was replaced, this forgets the backups that the storage lacks, so that the next\n"
	 "ones start again there. The target, its key and its policies stay, and no file is deleted. With\n"
	 "rotated=true, it prepares the attached disk instead. First check that the storage is mounted.",
	 "--yes --detach --dry-run", 1 | PREVIEWS, command_backup_target_reset},
	{"backup-target copy", "NAME TO [--cluster ID] [--bandwidth SIZE] [--detach]",
	 "copy all backups to another target",
	 "  kedge backup-target copy nas new-nas\n"
	 "The copy is encrypted with the key of TO. Run this before a policy uses TO. Backups continue, and\n"
	 "nothing is deleted. Repeat it to continue a copy, or to add newer points. --cluster copies the\n"
	 "backups of another cluster, such as a lost one. --bandwidth limits the bytes per second, as in 5MiB.",
	 "--cluster --bandwidth --detach", 2, command_backup_target_copy},
	{"restore",
	 "VM[@POINT] [--as NAME] [--disk NAME] [--network NAME|none] [--target NAME] [--cluster ID] "
	 "[--encrypt|--decrypt] [--instant] [--ignore-policies] [--detach]",
	 "recreate a VM, or one of its disks, from a backup",
	 "  kedge restore web\n"
	 "  kedge restore web@2026-03-01T14:30 --as web-old\n"
	 "  kedge restore web --disk data --as old-data    # one disk, as a volume\n"
	 "  kedge restore volume:archive\n"
	 "POINT is a snapshot, an ID, or a time, which selects the last point up to it. The default is\n"
	 "the newest point. The VM starts if it was running. --as creates a stopped copy with a new identity\n"
	 "instead. --network connects all NICs to another network. A restore that fails leaves nothing behind.\n"
	 "--instant starts the VM at once, even a copy. It depends on the target until its disks are complete,\n"
	 "and from its start the restore can neither fail nor be cancelled.\n"
	 "A volume is encrypted if its source was, or all new ones are; --encrypt and --decrypt override that.\n"
	 "With --ignore-policies, an admin restores a point that a policy denies.",
	 "--as --disk --network --target --cluster --encrypt --decrypt --instant --ignore-policies --detach", 1,
	 command_restore},
	{"snapshot create", "VM...|--label LABEL NAME [--target NAME] [--freeze|--crash-consistent] [--detach]",
	 "take a snapshot of a VM",
	 "It is stored on two nodes of the cluster, or with --target on a backup target. It stays until it is\n"
	 "deleted, also after kedge vm rm. The guest is frozen as for kedge backup run.",
	 "--label --target --freeze --crash-consistent --detach", 2 | FOR_EACH, command_snapshot_create},
	{"snapshot ls", "[VM] [--target NAME]", "list the snapshots of one VM, or of all", "", "--target",
	 1 | MAY_LACK_LAST, command_snapshot_ls},
	{"snapshot rollback",
	 "VM POINT [--disk NAME] [--target NAME] [--cluster ID] [--instant] [--accept-data-loss] [--dry-run] "
	 "[--detach]",
	 "return the disks of a stopped VM to a snapshot or point",
	 "The current content is first saved as a snapshot before-rollback-*. The VM's definition does\n"
	 "not change. --accept-data-loss skips that snapshot, for storage that is full or read-only.\n"
	 "--instant starts the VM at once on new disks, which are restored from a backup target while it\n"
	 "runs. The former disks stay as the volumes NAME-before-JOB until you delete them.\n"
	 "--disk rolls back only that disk. Disks that were added after the point stay as they are.\n"
	 "--dry-run checks that the VM has the point's disks, also while it runs.",
	 "--disk --target --cluster --instant --accept-data-loss --dry-run --detach", 2 | PREVIEWS,
	 command_snapshot_rollback},
	{"snapshot rm", "VM NAME [--target NAME] [--detach] [--dry-run]", "delete a snapshot",
	 "An administrator can also delete any other point by its ID.", "--target --detach --dry-run",
	 2 | ERASES | PREVIEWS, command_snapshot_rm},
	{0},
};

static const struct cli_group cli_groups[] = {
	{site_commands, .before = "vm ls"},
	{vm_commands, .before = "vm set"},
	{volume_commands, .before = "volume force"},
	{backup_commands, .before = "job ls"},
	{0},
};

static const struct cli_option cli_options[] = {
	{.name = "--from", .has_value = true, .before = "--image"},
	{.name = "--bandwidth", .has_value = true},
	{.name = "--expected"},
	{.name = "--shorten"},
	{.name = "--restore-access"},
	{.name = "--ignore-policies"},
	{.name = "--instant"},
	{.name = "--at", .has_value = true},
	{.name = "--key", .has_value = true, .before = "--to"},
	{.name = "--target", .has_value = true},
	{.name = "--for", .has_value = true},
	{.name = "--reason", .has_value = true},
	{.name = "--as", .has_value = true, .before = "--configuration"},
	{.name = "--console", .has_value = true, .before = "--configuration"},
	{0},
};

static const struct cli_section cli_sections[] = {
	{"Backups", " backup restore snapshot backup-target backup-policy "},
	{0},
};

static const struct cli_kind cli_kinds[] = {
	{&backup_target_kind, .added = {"problem"}}, {&backup_policy_kind, .added = {"paused_until"}}, {0}};

static const struct cli_report reports[] = {{"cluster/backups.json", "backup.list"}, {0}};

const struct cli_feature backup_cli[] = {{
	.groups = cli_groups,
	.options = cli_options,
	.sections = cli_sections,
	.kinds = cli_kinds,
	.reports = reports,
}};
