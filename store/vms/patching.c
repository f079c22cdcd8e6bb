/* SPDX-License-Identifier: Apache-2.0
 * Finds the VMs that are being patched. */
#include "store/vms/patching.h"

#include "store/objects/owners.h"

#include <string.h>

#define KIND "patch-plan"

struct progress {
	uint64_t phase, is_drained, uid;
	char vm[NAME_BYTES_MAX];
};

static const struct message_field fields[] = {
	MESSAGE_FIELD(struct progress, U64, phase), MESSAGE_FIELD(struct progress, U64, is_drained),
	MESSAGE_FIELD(struct progress, U64, uid), MESSAGE_FIELD(struct progress, STR, vm)};
static const struct message_type progress_type = {0, "patch_progress", sizeof(struct progress), ARRAY_LEN(fields),
						  fields};

/* The VM may have been deleted, and its name reused. */
static bool is_current(struct store *s, const struct progress *p)
{
	struct store_resource row;

	return store_resource(s, "vm", p->vm, &row) && row.uid == p->uid;
}

/* Any VM if @vm is NULL. */
static bool find_between(struct store *s, const char *vm, enum patch_phase first, enum patch_phase last,
			 struct progress *ret)
{
	char names[PATCH_PLANS_MAX][NAME_BYTES_MAX];

	for (size_t i = 0, n = store_resource_names(s, KIND, "", names, PATCH_PLANS_MAX); i < n; i++) {
		store_status_load(s, KIND, names[i], &progress_type, ret);
		if (ret->phase >= first && ret->phase <= last && (!vm || strcmp(ret->vm, vm) == 0) &&
		    is_current(s, ret))
			return true;
	}
	return false;
}

bool store_find_patched(struct store *s, const char *vm, char ret[NAME_BYTES_MAX])
{
	struct progress p;

	if (!find_between(s, vm, PATCH_CHECKING, PATCH_PHASES - 1, &p))
		return false;
	memcpy(ret, p.vm, sizeof p.vm);
	return true;
}

bool store_is_being_patched(struct store *s, const char *vm)
{
	return find_between(s, vm, PATCH_INSTALLING, PATCH_REBOOTING, &(struct progress){0});
}

bool store_is_being_rolled_back(struct store *s, const char *vm)
{
	return find_between(s, vm, PATCH_STOPPING, PATCH_RESTORING, &(struct progress){0});
}

void store_drained_for_patching(struct store *s, char ret[PATCH_PLANS_MAX][NAME_BYTES_MAX])
{
	char names[PATCH_PLANS_MAX][NAME_BYTES_MAX];
	struct progress p;

	memset(ret, 0, sizeof names);
	for (size_t i = 0, n = store_resource_names(s, KIND, "", names, PATCH_PLANS_MAX); i < n; i++) {
		store_status_load(s, KIND, names[i], &progress_type, &p);
		if (p.is_drained && is_current(s, &p))
			memcpy(*ret++, p.vm, sizeof p.vm);
	}
}
