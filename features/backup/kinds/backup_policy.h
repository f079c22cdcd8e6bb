/* SPDX-License-Identifier: Apache-2.0
 * The spec of a backup policy. */
#ifndef KEDGE_RESOURCE_KINDS_BACKUP_POLICY_H
#define KEDGE_RESOURCE_KINDS_BACKUP_POLICY_H

#include "proto/resource/kind.h"
#include "base/calendar.h"
#include "proto/resource/spec.h"

#define BACKUP_POLICIES_MAX       32
#define BACKUP_POLICY_VMS_MAX     64
#define BACKUP_CONSOLE_BYTES_MAX  128
#define BACKUP_PAUSE_REASON_BYTES 101

/* The retention: how many of the newest backups to keep, and for how many hours, days and so on to keep the last backup
 * of each. */
struct backup_keep {
	uint64_t said;
	uint32_t last, hourly, daily, weekly, monthly, yearly;
};

/* The settings of drills, which restore a temporary copy of a VM and test that it boots. */
struct backup_drill {
	uint64_t said;
	usec_t interval; /* between drills; 0 and no schedule: there are no drills */
	char schedule[CALENDAR_BYTES_MAX];
	char console[BACKUP_CONSOLE_BYTES_MAX];
	usec_t timeout;
	usec_t goal; /* the longest restore and boot that raises no alert; 0: not set */
};

/* The last pause of a policy, which its status stores. The times are 0 if it never had one. */
struct backup_pause {
	usec_t since, until;
	char by[NAME_BYTES_MAX], reason[BACKUP_PAUSE_REASON_BYTES];
};

struct backup_policy_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char target[NAME_BYTES_MAX];
	uint32_t n_vms;
	char vms[BACKUP_POLICY_VMS_MAX][NAME_BYTES_MAX];
	uint32_t n_match_labels;
	struct named_text match_labels[LABELS_MAX];
	uint32_t n_include;
	char include[3][NAME_BYTES_MAX];
	usec_t interval, max_age;
	char schedule[CALENDAR_BYTES_MAX], window[CALENDAR_BYTES_MAX];
	uint64_t bandwidth;
	bool freeze, crash_consistent, hold_unusual;
	struct backup_keep keep;
	usec_t keep_erased, prune_interval, verify_interval;
	uint32_t verify_percent;
	struct backup_drill drill;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];

	struct backup_pause pause; /* no field: backup_plan_refresh() adds it */
};

/* [any] Returns whether the policy's `include` lists @what: "configuration", "volumes" or "images". */
bool backup_policy_includes(const struct backup_policy_spec *p, const char *what);

extern const struct kind backup_policy_kind;

#endif
