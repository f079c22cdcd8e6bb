/* SPDX-License-Identifier: Apache-2.0
 * The requirements for stored data: encryption and backups. */
#include "features/assessment/api/assessment.h"

#include "agent/api/apply/apply_encrypted.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"
#include "features/backup/kinds/backup_target.h"
#include "features/backup/skipped.h"
#include "features/backup/subject.h"
#include "features/encryption/api/encryption.h"
#include "features/policy/api/policies.h"
#include "store/vms/condition.h"
#include "store/vms/drill.h"

#define HOUR (3600 * USEC_PER_SEC)

#define BACKUP_AGE_MAX (26 * HOUR)
#define DRILL_AGE_MAX  (90 * 24 * HOUR)

/* ---- encryption ---- */

static bool is_active(const struct site_facts *site, struct finding *f)
{
	if (store_encryption_is_active(site->api->store))
		return true;
	finding_fail(f, "kedge encryption enable PROVIDER...", "encryption at rest is not active");
	return false;
}

static void check_state(const struct site_facts *site, struct finding *f)
{
	(void)is_active(site, f);
	finding_forbid_alert(f, site, "encryption-pending");
	finding_pass(f, "every node encrypts its state, its log and its keys");
}

static void check_new_volumes(const struct site_facts *site, struct finding *f)
{
	if (is_active(site, f) && !encrypted_is_site_default(site->api->store))
		finding_fail(f, "kedge encryption-policy set default new-volumes=encrypted",
			     "a new volume is plain unless its document says otherwise");
	finding_pass(f, "the server encrypts every new volume that does not set `encrypted: false`");
}

static void forbid_each(struct finding *f, const struct msgpack_object *names, const char *remedy, const char *what)
{
	for (size_t i = 0; i < unpack_count(names); i++) {
		char name[NAME_BYTES_MAX] = "";

		(void)unpack_str(unpack_at(names, i), name, sizeof name);
		finding_fail(f, remedy, "%s %s is not encrypted", what, name);
	}
}

static void check_volumes(const struct site_facts *site, struct finding *f)
{
	const struct msgpack_object *status;
	struct buf packed = {0};
	struct unpack u;
	size_t n;

	(void)is_active(site, f);
	CHECK(method_encryption_status(site->api, NULL, &(struct pack){.out = &packed}, &(struct err){0}) == 0);
	status = kind_open(&u, &packed);
	forbid_each(f, unpack_key(status, "unencrypted_volumes"),
		    "run `kedge vm encrypt` or `kedge volume encrypt` for what `kedge encryption status` lists",
		    "volume");
	forbid_each(f, unpack_key(status, "unencrypted_snapshots"),
		    "delete the snapshots that `kedge encryption status` lists", "the snapshot repository of");
	(void)node_volumes(site->api->node, &n);
	finding_pass(f, "all %zu volumes, and the snapshots inside the cluster, are encrypted", n);
	finding_doubt_alert(f, site, "pool-unused-files", "files without a volume may be plain");
	unpack_free(&u);
	buf_free(&packed);
}

static void check_keys(const struct site_facts *site, struct finding *f)
{
	(void)is_active(site, f);
	finding_forbid_alert(f, site, "unlock-failing");
	finding_forbid_alert(f, site, "key-provider-failing");
	for (const struct store_node *node = site->hosts; node < site->hosts + site->n_hosts; node++) {
		struct node_peer_status s;

		node_peer_status(site->api->node, node->node, &s);
		if (!s.lease)
			finding_fail(f, NODE_AWAY_REMEDY, "node %s is down, and does not check its providers",
				     node->name);
	}
	finding_pass(f, "each node's key is wrapped by the policy's providers, which passed their last check");
}

const struct requirement encryption_requirements[] = {
	{"encryption-at-rest", "3.5.1", "Secrets and keys are encrypted at rest", .check = check_state},
	{"new-volumes", "3.5.1", "New volumes are encrypted", .check = check_new_volumes},
	{"volumes", "3.5.1", "Existing volumes are encrypted", .check = check_volumes},
	{"application-encryption", "3.5.1.2", "Card numbers are unreadable by other means too",
	 .advice = "disk encryption alone is not accepted: see the applications in the guests"},
	{"key-providers", "3.6.1", "Keys are protected by keys that are stored apart", .check = check_keys},
	{"key-custody", "3.7", "The recovery key and the key providers have custodians",
	 .advice = "see who holds the recovery key that `kedge encryption status` identifies"},
	{0},
};

/* ---- backups ---- */

static bool has_target(const struct site_facts *site, struct finding *f)
{
	if (assessment_visit(site, &backup_target_ops, NULL, f) > 0)
		return true;
	finding_fail(f, "kedge backup-target create NAME ...", "the site has no backup target");
	return false;
}

static void check_targets(const struct site_facts *site, struct finding *f)
{
	char names[BACKUP_TARGETS_MAX][NAME_BYTES_MAX];
	const size_t n = store_resource_names(site->api->store, BACKUP_TARGET_KIND, "", names, BACKUP_TARGETS_MAX);

	if (has_target(site, f) && assessment_visit(site, &backup_policy_ops, NULL, f) == 0)
		finding_fail(f, "kedge backup-policy create NAME target=TARGET", "the site has no backup policy");
	finding_forbid_alert(f, site, "backup-target-failing");
	finding_forbid_alert(f, site, "backup-key-not-exported");
	finding_pass(f,
		     "a policy and a target exist, each target has passed its test, and the keys have been exported");
	for (size_t i = 0; i < n; i++)
		if (!backups_target_has_passed(backup_state(site->api)->backups, names[i]))
			finding_leave_open(f, "target %s has not been tested yet: run `kedge backup-target test %s`",
					   names[i], names[i]);
}

static bool needs_backups(struct api *api, const struct store_vm *vm)
{
	const enum vm_condition condition = store_vm_condition(api->store, vm);
	size_t n_disks;

	(void)node_guest_disks(api->node, vm, &n_disks);
	return n_disks > 0 && condition != VM_IS_EXPORT && condition != VM_IS_DELETING &&
	       compliance_judges(api, &vm_ops, vm->spec.name) && !store_is_drill(api->store, "vm", vm->spec.name);
}

/* Returns the number of VMs that need backups. */
static size_t check_ages(const struct site_facts *site, bool of_drills, struct finding *f)
{
	size_t n, judged = 0;
	const struct store_vm *vms = node_vms(site->api->node, &n);

	for (const struct store_vm *vm = vms; vm < vms + n; vm++) {
		usec_t backup = 0, drill = 0;

		if (!needs_backups(site->api, vm))
			continue;
		judged++;
		store_last_backup(site->api->store, vm->spec.uuid, &backup, &drill);
		if (of_drills && drill + DRILL_AGE_MAX < clock_cluster())
			finding_fail(f, "give its backup policy a drill, and run `kedge backup drill NAME`",
				     "no restore drill of VM %s has passed in the last 90 days", vm->spec.name);
		else if (!of_drills && backup + BACKUP_AGE_MAX < clock_cluster())
			finding_fail(f, "add it to a backup policy, and run `kedge backup run NAME`",
				     "VM %s has no backup from the last 26 hours outside the cluster", vm->spec.name);
	}
	return judged;
}

/* The backups of a VM lack its attachments, such as Kubernetes claims. Only their owner knows whether they matter. */
static void find_other_volumes(struct api *api, struct finding *f)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (const struct store_volume *v = volumes; v < volumes + n; v++) {
		usec_t backup = 0, drill = 0;
		char uuid[UUID_BYTES];

		if (v->filling || !subject_is_volume(api->store, v) ||
		    store_site_volume_role(api->store, v->name) != SITE_ACTIVE)
			continue;
		site_volume_uuid(api->store, v, uuid);
		store_last_backup(api->store, uuid, &backup, &drill);
		if (backup + BACKUP_AGE_MAX < clock_cluster())
			finding_leave_open(f, "each VM has a recent backup, but volume %s has none", v->name);
	}
}

static void check_backups(const struct site_facts *site, struct finding *f)
{
	const size_t n = has_target(site, f) ? check_ages(site, false, f) : 0;
	size_t n_vms;
	const struct store_vm *vms = node_vms(site->api->node, &n_vms);

	finding_forbid_alert(f, site, "backup-damaged");
	finding_pass(f, "each of the %zu VMs with disks has a backup from the last 26 hours", n);
	find_other_volumes(site->api, f);
	for (const struct store_vm *vm = vms; vm < vms + n_vms; vm++) {
		struct skipped_disks skipped;

		skipped_find_unprotected(site->api->store, site->api->node, vm, &skipped);
		if (skipped.set && needs_backups(site->api, vm))
			finding_leave_open(f, "each VM has a recent backup, but those of %s leave out %s",
					   vm->spec.name, skipped_describe(&skipped).text);
	}
}

static void check_drills(const struct site_facts *site, struct finding *f)
{
	const size_t n = has_target(site, f) ? check_ages(site, true, f) : 0;

	finding_forbid_alert(f, site, "backup-at-risk");
	finding_pass(f, "each of the %zu VMs with disks has passed a restore drill in the last 90 days", n);
}

const struct requirement backup_requirements[] = {
	{"backup-targets", "12.10.1", "Backups are set up, and can be read without the cluster",
	 .check = check_targets},
	{"recent-backups", "12.10.1", "Every VM has a recent backup", .check = check_backups},
	{"restore-drills", "12.10.2", "Restores are tested", .check = check_drills},
	{"backup-location", "9.4.1", "Backups are stored in a secure place",
	 .advice = "see where the targets in `kedge backup-target ls` are"},
	{0},
};
