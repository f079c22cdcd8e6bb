/* SPDX-License-Identifier: Apache-2.0
 * Raises the alerts of the built-in snapshot storage, and checks whether snapshots still depend on a node that is to be
 * removed. */
#include "features/snapshots/api/snapshots.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/api/ownership.h"
#include "features/snapshots/builtin.h"
#include "store/vms/deleted.h"

#include <stdio.h>
#include <string.h>

static bool has_snapshots(const struct store_repository *row)
{
	return row->points > 0 && store_target_is_builtin(row->key.target);
}

/* Sets the remedy of @alert: start the node with the snapshots, or adopt the older copy on another node. */
static void suggest_former(struct trouble *alert, const struct store_repository *row,
			   const struct builtin_holders *holders)
{
	char since[32], remedy[2 * sizeof alert->remedy];

	clock_format(holders->former.since, since, sizeof since);
	(void)snprintf(
		remedy, sizeof remedy,
		"start %s; if it is lost for good, use the older copy on %s, which lacks the snapshots since %s: "
		"`kedge snapshot adopt %s --accept-data-loss`",
		holders->of[0].name, holders->former.name, since, row->vm);
	text_fit(alert->remedy, sizeof alert->remedy, remedy);
}

/* Raises an alert if fewer copies of the repository @row are available than wanted. With none, the alert is
 * critical. */
static void find_degraded(struct trouble_list *l, size_t first, const struct store_repository *row)
{
	struct builtin_holders holders;
	struct trouble *alert;

	builtin_holders(backup_state(l->api)->backups, row->key.uuid, &holders);
	if (holders.n_available >= holders.wanted)
		return;
	alert = trouble_add(l, &snapshots_alerts[ALERT_SNAPSHOTS_DEGRADED], row->vm,
			    "vm %s: %zu of %zu copies of its snapshots are available%s%s", row->vm, holders.n_available,
			    holders.wanted, row->failures ? ": " : "", row->failures ? row->error : "");
	if (holders.n_available == 0)
		alert->severity = ALERT_CRITICAL;
	if (holders.n_available == 0 && holders.former.copy.id)
		suggest_former(alert, row, &holders);
	backup_set_alert_owner(l, first, &row->key);
}

/* Raises `backup-at-risk` if the last scrub could not read all copies of the repository @row. If a backup policy covers
 * the repository, backup_health_find_alerts() raises the alert instead. */
static void find_unverified(struct trouble_list *l, const struct backup_plan *plan, const struct store_repository *row)
{
	const struct alert_type *type = &backup_alerts[ALERT_BACKUP_AT_RISK];

	if (row->damage[0] || !backup_verification_has_failed(row, clock_cluster()) ||
	    backup_plan_duty(plan, &row->key))
		return;
	(void)trouble_add(l, type, row->vm, "vm %s: the last scrub could not read all copies of its snapshots",
			  row->vm);
	backup_set_alert_owner(l, 0, &row->key);
}

/* Returns true if the VM of @row was deleted, and its snapshots are to be erased together with it. */
static bool awaits_erasure(struct api *api, const struct store_repository *row)
{
	struct deleted_vm vm;

	return store_deleted_vm(api->store, row->key.uuid, &vm) && vm.snapshots != ERASES_NO_SNAPSHOTS;
}

void snapshots_find_alerts(struct trouble_list *l)
{
	const struct backup_plan *plan =
		backup_state(l->api)->backups ? backups_plan(backup_state(l->api)->backups) : NULL;
	size_t first = l->n;

	for (size_t i = 0; plan && i < plan->n_rows; i++) {
		const struct store_repository *row = &plan->rows[i];
		const struct store_vm *vm;

		if (!has_snapshots(row))
			continue;
		find_degraded(l, first, row);
		find_unverified(l, plan, row);
		vm = node_find_vm(l->api->node, row->vm);
		if ((vm && strcmp(vm->spec.uuid, row->key.uuid) == 0) || awaits_erasure(l->api, row))
			continue;
		(void)trouble_add(l, &snapshots_alerts[ALERT_SNAPSHOTS_ORPHANED], row->vm,
				  "vm %s was deleted, but its snapshots still take %llu MiB per copy", row->vm,
				  (unsigned long long)(row->stored_bytes >> 20));
		backup_set_alert_owner(l, first, &row->key);
	}
}

const char *snapshots_need_node(struct api *api, node_id_t node, uint64_t others)
{
	const struct backup_plan *plan = backups_plan(backup_state(api)->backups);

	for (size_t i = 0; i < plan->n_rows; i++) {
		struct builtin_holders holders = {0};
		size_t elsewhere = 0;
		bool holds = false;

		if (has_snapshots(&plan->rows[i]))
			builtin_holders(backup_state(api)->backups, plan->rows[i].key.uuid, &holders);
		for (size_t k = 0; k < holders.n; k++) {
			holds |= holders.of[k].node == node;
			elsewhere += holders.of[k].is_available && (others & node_set_of(holders.of[k].node));
		}
		if (holds && elsewhere < holders.wanted && elsewhere < (size_t)__builtin_popcountll(others))
			return plan->rows[i].vm;
	}
	return NULL;
}
