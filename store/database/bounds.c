/* SPDX-License-Identifier: Apache-2.0
 * The limit of every table. Most follow from the limit of their objects; the others are quotas, enforced here. A quota
 * refuses only an entry that defines something and increases the usage, so deletions and failovers always work. */
#include "store/internal.h"
#include "store/vms/home.h"
#include "store/backups/site_report.h"

#include "store/volumes/declaration.h"
#include "store/vms/deleted.h"
#include "store/backups/former_copies.h"
#include "store/history/interruptions.h"
#include "store/cluster/unreliable.h"

#include <string.h>

#define RESOURCES_MAX       16384
#define REFERENCES_MAX      32768
#define PROJECT_OBJECTS_MAX 16384
#define SITE_VMS_MAX        (4ULL * VMS_MAX)
#define FORMER_ROWS_MAX     ((uint64_t)REPOSITORIES_MAX * FORMER_COPIES_MAX)
#define MEMBERS_MAX         ((uint64_t)VOLUMES_MAX * ENGINE_REPLICAS_MAX)

/* In addition, there are DEFINITION_BYTES_TOTAL in `resources` and SEED_BYTES_TOTAL in `vm_files`. */
const struct store_bound store_bounds[] = {
	{"meta", 1, 256},
	{"timing", 1, 32},
	{"nodes", NODES_MAX, 512},
	{"node_numbers", NODES_MAX, 32},
	{"leaving_nodes", NODES_MAX, 32},
	{"removals", NODES_MAX, 32},
	{"sleeping_nodes", NODES_MAX, 384},
	{"tokens", JOIN_TOKENS_MAX, 160},
	{"replacements", JOIN_TOKENS_MAX, 64},
	{"vms", VMS_MAX, 2 * PATH_BYTES_MAX + CMDLINE_BYTES_MAX + 512},
	{"placements", VMS_MAX, 512},
	{"addresses", VMS_MAX, sizeof(struct command_vm_answers) + 32},
	{"guest_sizes", VMS_MAX, 96},
	{"failures", VMS_MAX, 288},
	{"failure_codes", VMS_MAX, 96},
	{"failing_nodes", NODES_MAX, 320},
	{"unreliable_nodes", (uint64_t)NODES_MAX * UNRELIABLE_CAUSES, 256},
	{"outages", NODES_MAX, 288},
	{"guests", GUEST_RECORDS_MAX, 256},
	{"interruptions", 2 * INTERRUPTIONS_MAX + INTERRUPTIONS_TRIM_EVERY + GUEST_RECORDS_MAX, 544},
	{"guest_labels", DELETED_GUESTS_MAX + INTERRUPTIONS_TRIM_EVERY, 2304},
	{"interruption_counts", 8, 48},
	{"interruption_notes", INTERRUPTIONS_MAX + INTERRUPTIONS_TRIM_EVERY + GUEST_RECORDS_MAX, 272},
	{"downtime", (uint64_t)(DOWNTIME_MONTHS + 1) * GUEST_RECORDS_MAX, 224},
	{"shutdowns", VMS_MAX, 96},
	{"boots", VMS_MAX, 256},
	{"migrations", VMS_MAX, 512},
	{"deleted_vms", DELETED_VMS_MAX, 640 + DELETED_BYTES_TOTAL / DELETED_VMS_MAX},
	{"deleted_disks", (uint64_t)VM_DISKS_MAX * DELETED_VMS_MAX, 160},
	{"vm_files", VMS_MAX, 256},
	{"site_vms", SITE_VMS_MAX, sizeof(struct site_vm) + sizeof(struct site_reports) + 256},
	{"volumes", VOLUMES_MAX, 640},
	{"growing", VOLUMES_MAX, 64},
	{"encrypted_volumes", VOLUMES_MAX, 64},
	{"idle", VOLUMES_MAX, 64},
	{"doubts", VOLUMES_MAX, 64},
	{"findings", VOLUMES_MAX, 96},
	{"sources", VOLUMES_MAX, 192},
	{"restoring", VOLUMES_MAX + JOBS_MAX * VM_DISKS_MAX, 256},
	{"wanted", MEMBERS_MAX, 64},
	{"replicas", MEMBERS_MAX, 128},
	{"absent", MEMBERS_MAX, 160},
	{"rewinds", VOLUMES_MAX, 64},
	{"fetches", VOLUMES_MAX, 64},
	{"adaptive_volumes", VOLUMES_MAX, 64},
	{"restored_copies", VOLUMES_MAX, 64},
	{"key_ids", VOLUMES_MAX, 96},
	{"origins", VOLUMES_MAX, 96},
	{"rooms", MEMBERS_MAX, 64},
	{"pools", MEMBERS_MAX + VOLUMES_MAX, 128},
	{"seals", MEMBERS_MAX, 64},
	{"openings", MEMBERS_MAX, 64},
	{"specs", 0, 0}, /* empty since level 6 */
	{"resources", RESOURCES_MAX, RESOURCE_STATUS_BYTES_MAX + 384},
	{"refs", REFERENCES_MAX, 384},
	{"project_objects", PROJECT_OBJECTS_MAX, 224},
	{"jobs", JOBS_MAX, JOB_SPEC_BYTES_MAX + 1024},
	{"certificates", STORE_REVOCATIONS_MAX, 512},
	{"repositories", REPOSITORIES_MAX, 15U << 10}, /* 12 KiB are the repository's state */
	{"backup_watches", REPOSITORIES_MAX, 384},
	{"verified_slices", REPOSITORIES_MAX, 528},
	{"snapshot_copies", (uint64_t)REPOSITORIES_MAX * SNAPSHOT_COPIES_MAX, 64},
	{"former_copies", FORMER_ROWS_MAX, 192 + FORMER_STATE_BYTES_TOTAL / FORMER_ROWS_MAX},
	{"images", IMAGES_MAX, 192},
	{"uefi_images", IMAGES_MAX, 96},
	{"declarations", DECLARATIONS_MAX, 352},
	{"holders", FILES_MAX, 96},
	{"alerts", ALERTS_MAX, 384},
	{"events", EVENTS_MAX, EVENT_BYTES_MAX + PRINCIPAL_BYTES_MAX + 192},
	{"sessions", SESSIONS_MAX_2, 64},
	{"windows", SESSION_WINDOWS_MAX, 64},
	{"answers", SESSIONS_MAX_2 + SESSION_WINDOWS_MAX * SESSION_ANSWERS_MAX, ANSWER_BYTES_MAX + 32},
	{NULL, 0, 0},
};

enum { QUOTA_DEFINITIONS };

static const struct {
	const char *name, *query;
	uint64_t limit;
} quotas[STORE_QUOTAS] = {
	[QUOTA_DEFINITIONS] = {"bytes of definitions", "SELECT sum(length(spec) + length(secret)) FROM resources",
			       DEFINITION_BYTES_TOTAL},
	{"objects", "SELECT count(*) FROM resources", RESOURCES_MAX},
	{"references between objects", "SELECT count(*) FROM refs", REFERENCES_MAX},
	{"files and jobs of projects", "SELECT count(*) FROM project_objects", PROJECT_OBJECTS_MAX},
	{"VM records of recovery plans", "SELECT count(*) FROM site_vms", SITE_VMS_MAX},
	{"unexpired join tokens", "SELECT count(*) FROM tokens", JOIN_TOKENS_MAX},
};

static uint64_t number(struct store *s, const char *query)
{
	return sql_number(&s->q, sql_query(&s->q, query, ""));
}

uint64_t store_bytes(struct store *s)
{
	return (number(s, "PRAGMA page_count") - number(s, "PRAGMA freelist_count")) * number(s, "PRAGMA page_size");
}

/* The usage, or @least if that is more. The size of the file only saves the scan: the result is the same on all nodes.
 */
static uint64_t usage(struct store *s, size_t quota, uint64_t least)
{
	uint64_t used = quota == QUOTA_DEFINITIONS && store_bytes(s) <= least ? 0 : number(s, quotas[quota].query);

	return used > least ? used : least;
}

const char *store_nearly_full(struct store *s, unsigned percent)
{
	for (size_t i = 0; i < STORE_QUOTAS; i++) {
		uint64_t below = quotas[i].limit * percent / 100 - 1;

		if (usage(s, i, below) > below)
			return quotas[i].name;
	}
	return NULL;
}

/* Administrators must still log in, nodes unlock, and drains migrate. These kinds have small limits of their own. */
static bool is_vital(const char *kind)
{
	static const char *const kinds[] = {
		"login",           "login-revocation",        "web-session", STORE_DATA_KEY_KIND,
		STORE_REWRAP_KIND, STORE_ENCRYPTED_NODE_KIND, HOME_KIND};

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (strcmp(kind, kinds[i]) == 0)
			return true;
	return false;
}

static bool defines(uint32_t command, const void *body)
{
	switch (command) {
	case COMMAND_RESOURCE_PUT:
		return !is_vital(((const struct command_resource_put *)body)->key.kind);
	case COMMAND_SPEC:
	case COMMAND_VM_PUT:
	case COMMAND_VOLUME_CREATE:
	case COMMAND_IMAGE_ADD:
	case COMMAND_IMAGE_HELD:
	case COMMAND_SITE_PUT:
	case COMMAND_SITE_ASK:
	case COMMAND_TOKEN_ADD:
		return true;
	default:
		return false;
	}
}

void store_bounds_watch(struct store *s, uint32_t command, const void *body)
{
	if (s->level < FEATURE_BOUNDED_STATE || s->entry.may_grow || !defines(command, body))
		return;
	s->entry.may_grow = true;
	for (size_t i = 0; i < STORE_QUOTAS; i++)
		s->entry.allowed[i] = usage(s, i, quotas[i].limit);
}

void store_bounds_check(struct store *s, struct store_result *r)
{
	for (size_t i = 0; i < STORE_QUOTAS && s->entry.may_grow && r->code == 0; i++)
		if (usage(s, i, s->entry.allowed[i]) > s->entry.allowed[i])
			store_refuse(r, PROTO_E_TOO_MANY,
				     "the cluster state has reached its limit of %llu %s; delete unused objects, or "
				     "wait for tokens to expire",
				     (unsigned long long)quotas[i].limit, quotas[i].name);
}
