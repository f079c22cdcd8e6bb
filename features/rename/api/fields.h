/* SPDX-License-Identifier: Apache-2.0
 * The fields that name a VM. The VM need not exist, so the store has no references for them.
 * tests/features/rename/test_rename.c finds a field that is missing. */
#ifndef KEDGE_FEATURES_RENAME_API_FIELDS_H
#define KEDGE_FEATURES_RENAME_API_FIELDS_H

#include "base/base.h"

struct vm_field {
	const char *kind;
	const char *path;    /* through groups and lists */
	bool is_in_project;  /* it means only VMs of the object's own project */
	const char *refusal; /* why it cannot follow, with the remedy; NULL: it does */
};

#define IN_TEMPLATE "a change would update all members; remove the name there first"

static const struct vm_field vm_fields[] = {
	{"vm", "placement.after", .is_in_project = true},
	{"vm", "placement.after-healthy", .is_in_project = true},
	{"vm", "placement.after-completed", .is_in_project = true},
	{"backup-policy", "vms", .is_in_project = false},
	{"maintenance-window", "vms", .is_in_project = true},
	{"patch-plan", "vms", .is_in_project = true},
	{"policy", "exemptions.name", .is_in_project = false},
	{"vm-set", "template.placement.after", true, IN_TEMPLATE},
	{"vm-set", "template.placement.after-healthy", true, IN_TEMPLATE},
	{"vm-set", "template.placement.after-completed", true, IN_TEMPLATE},
	{"recovery-plan", "vms", .is_in_project = false},
};

#endif
