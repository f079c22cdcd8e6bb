/* SPDX-License-Identifier: Apache-2.0
 * Defines the alert types of backups. After a change, run `unit_reference --write` to update the reference manual. */
#include "base/version.h"
#include "features/backup/api/feature.h"

/* clang-format off */
const struct alert_type backup_alerts[] = {
	[ALERT_BACKUP_UNCOVERED] = {
		.code = "backup-uncovered", .severity = ALERT_WARNING,
		.cause = "VMs, volumes, images or secrets are in no backup policy, and have had no backup for a day. "
			 "Snapshots inside the cluster do not count. One alert names [all such data](backups.md#data-without-a-policy).",
		.remedy = "define a backup policy without vms and match-labels, which covers everything, or set "
			  "`backup: false` on disposable disks; `kedge backup ls` has the full list",
		.resolved = "all data is in a backup policy, or is disposable",
	},
	[ALERT_BACKUP_OVERDUE] = {
		.code = "backup-overdue", .severity = ALERT_WARNING,
		.cause = "The VM's newest point is older than the `max-age` of its backup policy. The text gives the "
			 "last error, if a backup has failed. Backups are retried at least every five minutes.",
		.remedy = "correct the cause, then check with `kedge backup run NAME`",
		.resolved = "has a current backup again",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_PAUSED] = {
		.code = "backup-paused", .severity = ALERT_WARNING,
		.cause = "An admin has [paused](../guides/backups.md#pausing) the backup policy. It takes no points until the time in the text.",
		.remedy = "wait, or end the pause with `kedge backup resume NAME`",
		.resolved = "is no longer paused",
		.is_advisory = true,
	},
	[ALERT_BACKUP_DAMAGED] = {
		.code = "backup-damaged", .severity = ALERT_WARNING,
		.cause = "Data is missing or corrupt in the VM's repository, so some points cannot be restored. The "
			 "alert clears when a verification succeeds; see [damaged backups](../guides/backups.md#damaged-backups).",
		.remedy = "run `kedge backup run NAME` to send the data again, then `kedge backup verify`; built-in "
			  "snapshots are repaired once their nodes are up",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_UNUSUAL] = {
		.code = "backup-unusual", .severity = ALERT_CRITICAL,
		.cause = "A backup found far more new, incompressible data than usual, as [ransomware](../guides/ransomware.md) "
			 "causes. The earlier points are on hold.",
		.remedy = "check the guest's files, restore them if necessary, then run `kedge backup release NAME`",
		.resolved = "no longer has points on hold",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_AT_RISK] = {
		.code = "backup-at-risk", .severity = ALERT_WARNING,
		.cause = "The last verification or drill of the VM's backups failed or is two days overdue, "
			 "the drill took longer than its `goal`, the guest's freeze "
			 "failed twice in a row, or once with `freeze`, the Object Lock could not be extended, the lookup "
			 "files for an instant restore could not be updated, or a volume "
			 "that is attached to it is in no policy, or not in its recovery plan.",
		.remedy = "correct the cause, then repeat `kedge backup verify`, `drill` or `run` for the VM",
		.resolved = "no longer has backups at risk",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_TARGET_FAILING] = {
		.code = "backup-target-failing", .severity = ALERT_WARNING,
		.cause = "A node cannot write, read or list a target, or does not see the files of "
			 "another node; or the target is full, or lacks this cluster's backups. The test is repeated every minute.",
		.remedy = "correct the cause, then check with `kedge backup-target test NAME`",
		.resolved = "no longer fails its test",
	},
	[ALERT_BACKUP_TARGET_FILLING] = {
		.code = "backup-target-filling", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The target's [storage](../guides/backups.md#free-space) is 90% full, or is expected to be within 21 days.",
		.remedy = "enlarge it, or free space there, first in its recycle bin and its own snapshots; then run "
			  "`kedge backup-target test NAME`",
		.resolved = "has enough free space again",
	},
	[ALERT_BACKUP_TARGET_RECYCLING] = {
		.code = "backup-target-recycling", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The share has a [recycle bin](nas.md#recycle-bins) that keeps deleted files, or one that cannot be "
			 "checked; or the bucket keeps versions for ever. A shorter retention would lose points, and free no space.",
		.remedy = "turn the recycle bin off on the NAS and remove or rename its directory, or let the bucket's "
			  "noncurrent versions expire; then run `kedge backup-target test NAME`",
		.resolved = "no longer keeps deleted files",
	},
	[ALERT_BACKUP_TARGET_ERASING] = {
		.code = "backup-target-erasing", .severity = ALERT_CRITICAL,
		.cause = "A [lifecycle rule](../guides/backup-storage.md#what-the-test-reports) of the bucket deletes or archives files "
			 "by their age. Even the newest points need old files, so all backups will become unreadable.",
		.remedy = "remove the rule, or limit it to noncurrent versions; then run `kedge backup verify VM`",
		.resolved = "no longer has a rule that erases backups",
	},
	[ALERT_BACKUP_TARGET_AT_RISK] = {
		.code = "backup-target-at-risk", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The target's SAS token expires within 21 days, or its versions or Object Lock would not "
			 "[stop someone](../guides/backup-storage.md#protection) who controls the cluster.",
		.remedy = "do what the alert's text says, then run `kedge backup-target test NAME`",
		.resolved = "is no longer at risk",
	},
	[ALERT_BACKUP_POLICY_UNMATCHED] = {
		.code = "backup-policy-unmatched", .severity = ALERT_WARNING,
		.cause = "A name in the policy's `vms`, or its `match-labels`, matches no VM. The VM that was meant may have no backups.",
		.remedy = "correct or delete the policy (kedge get backup-policy NAME)",
		.resolved = "no longer selects a missing VM",
	},
	[ALERT_BACKUP_ORPHANED] = {
		.code = "backup-orphaned", .severity = ALERT_WARNING,
		.cause = "A VM set has erased members that were backed up. No policy has `keep-erased`, it does not apply, "
			 "or it was longer or unset at their last backup.",
		.remedy = "if their data is no longer needed, run `kedge backup rm VM`; for future members, "
			  "set keep-erased in the backup policy",
		.resolved = "no longer has backups of erased members",
		.object_kind = "vm-set",
	},
	[ALERT_BACKUP_PRUNE_FAILING] = {
		.code = "backup-prune-failing", .severity = ALERT_WARNING,
		.cause = "The retention could not be applied three times in a row, so the VM's repository keeps growing. "
			 "A restore or export that delays it counts only after a day.",
		.remedy = "correct the cause, then check with `kedge backup prune NAME`",
		.resolved = "has its backups pruned again",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_RETENTION_SHORTENED] = {
		.code = "backup-retention-shortened", .severity = ALERT_WARNING,
		.cause = "The VM's policies keep less than before, as after the loss of a label. Its earlier points "
			 "[keep their retention](../guides/backups.md#shortening-the-retention), but new ones expire sooner. "
			 "Each prune updates the alert.",
		.remedy = "undo the change, or confirm it with `kedge backup prune NAME --shorten`",
		.resolved = "no longer has points under an earlier retention",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_THAW_FAILING] = {
		.code = "backup-thaw-failing", .severity = ALERT_CRITICAL,
		.cause = "A backup froze the guest's file systems, and its agent has not confirmed the thaw. The guest may "
			 "be unable to write, and does not migrate. The thaw is repeated at least every 15 s.",
		.remedy = "check qemu-guest-agent in the guest, or run `kedge vm kill NAME` and start it again",
		.resolved = "no longer has frozen file systems",
		.object_kind = "vm",
	},
	[ALERT_BACKUP_KEY_NOT_EXPORTED] = {
		.code = "backup-key-not-exported", .severity = ALERT_WARNING, .is_advisory = true,
		.cause = "The target's key exists only in this cluster. If the cluster is lost, its backups cannot be read.",
		.remedy = "store the output of `kedge backup key export NAME` outside the cluster",
		.resolved = "no longer has an unexported key",
	},
	[ALERT_RESTORE_UNFINISHED] = {
		.code = "restore-unfinished", .severity = ALERT_WARNING,
		.cause = "The VM has started with `--instant`, and part of its disks is still only on the backup target.",
		.remedy = "keep the target reachable until the job ends (kedge job ls)",
		.resolved = "no longer depends on a backup target",
		.object_kind = "vm",
	},
	[ALERT_RESTORE_STALLED] = {
		.code = "restore-stalled", .severity = ALERT_CRITICAL,
		.cause = "An instant restore cannot read its target. The guest's requests for absent data wait.",
		.remedy = "make the target reachable; the restore continues automatically",
		.resolved = "is no longer waiting for a backup target",
		.object_kind = "vm",
	},
	[ALERT_RESTORE_DAMAGED] = {
		.code = "restore-damaged", .severity = ALERT_CRITICAL,
		.cause = "An instant restore has found missing or corrupt data. Reading it fails, and writing it pauses the guest.",
		.remedy = "repair the target's files, or accept zeroes with `kedge volume abandon-restore VOLUME --accept-data-loss`",
		.resolved = "no longer lacks damaged data",
		.object_kind = "vm",
	},
	{0},
};
/* clang-format on */
