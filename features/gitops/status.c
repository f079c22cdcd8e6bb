/* SPDX-License-Identifier: Apache-2.0
 * The stored status of a source, from which every node derives alerts and metrics. */
#include "features/gitops/gitops.h"

#include "store/store.h"

#include <string.h>

const char *gitops_state_name(enum gitops_state state)
{
	static const char *const names[GITOPS_STATES] = {
		[GITOPS_PENDING] = "pending",     [GITOPS_SYNCED] = "synced",           [GITOPS_DRIFTED] = "drifted",
		[GITOPS_PAUSED] = "paused",       [GITOPS_UNREACHABLE] = "unreachable", [GITOPS_UNSIGNED] = "unsigned",
		[GITOPS_REWRITTEN] = "rewritten", [GITOPS_INVALID] = "invalid",         [GITOPS_REFUSED] = "refused"};

	return names[state];
}

void gitops_status_pack(const struct gitops_status *status, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_map(&p);
	pack_kv_str(&p, "state", gitops_state_name(status->state));
	pack_kv_u64(&p, "drifted", status->drifted);
	pack_kv_str(&p, "error", status->error.text);
	pack_end(&p);
}

void gitops_status_load(struct store *store, const char *source, struct gitops_status *ret)
{
	char name[NAME_BYTES_MAX] = "";
	struct buf stored = {0};
	struct unpack u = {0};

	*ret = (struct gitops_status){0};
	if (store_resource_part(store, SOURCE_KIND, source, RESOURCE_STATUS, &stored) &&
	    unpack_open(&u, stored.data, stored.len) == 0) {
		(void)unpack_str(unpack_key(u.root, "state"), name, sizeof name);
		(void)unpack_u64(unpack_key(u.root, "drifted"), &ret->drifted);
		(void)unpack_str(unpack_key(u.root, "error"), ret->error.text, sizeof ret->error.text);
	}
	for (enum gitops_state state = GITOPS_PENDING; state < GITOPS_STATES; state++)
		if (strcmp(gitops_state_name(state), name) == 0)
			ret->state = state;
	unpack_free(&u);
	buf_free(&stored);
}
