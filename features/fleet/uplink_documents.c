/* SPDX-License-Identifier: Apache-2.0
 * Turns an offer into the documents that the site applies. If the hub starts the runs of their schedule, that becomes
 * SCHEDULE_BY_ROLLOUT, and the number of the run is added to their attempt (features/fleet/hub_runs.c). */
#include "features/fleet/files/rollout.h"
#include "features/fleet/uplink.h"
#include "features/updates/kinds/host_update.h"
#include "proto/resource/recurring.h"

#include <stdlib.h>
#include <string.h>

bool uplink_says(const struct msgpack_object *map, const char *key, const char *value)
{
	char text[ANSWER_BYTES_MAX];

	return unpack_str(unpack_key(map, key), text, sizeof text) && strcmp(text, value) == 0;
}

/* Pin the release that has passed in the earlier rings. A site that is further ahead stays on its own. */
static void pack_version(struct uplink *u, const struct task *t, struct pack *p)
{
	char proven[FLEET_VERSION_BYTES], own[FLEET_VERSION_BYTES];

	if (!unpack_str(unpack_key(t->context, "version"), proven, sizeof proven) || !proven[0])
		return;
	uplink_find_release(u, true, own);
	pack_kv_str(p, "version", strverscmp(own, proven) > 0 ? own : proven);
}

static void pack_scheduled(struct uplink *u, const struct task *t, const struct msgpack_object *doc, uint64_t run,
			   struct pack *p)
{
	char text[NAME_BYTES_MAX] = "1";
	uint64_t attempt;

	(void)unpack_str(unpack_key(doc, "attempt"), text, sizeof text);
	attempt = strtoull(text, nullptr, 10) + run;
	pack_map(p);
	fleet_copy_except(doc, " schedule attempt ", p);
	pack_kv_str(p, "schedule", SCHEDULE_BY_ROLLOUT);
	pack_kv_u64(p, "attempt", attempt);
	if (attempt > 1 && uplink_says(doc, "kind", HOST_UPDATE_KIND) && !unpack_key(doc, "version"))
		pack_version(u, t, p);
	pack_end(p);
}

static int adapt(struct uplink *u, const struct task *t, const struct msgpack_object *all, bool omits_host_updates,
		 struct pack *p)
{
	const struct msgpack_object *doc;
	bool has_any = false;
	uint64_t run;

	pack_key(p, "documents");
	pack_array(p);
	for (size_t i = 0; (doc = unpack_at(unpack_key(all, "documents"), i)); i++) {
		if (omits_host_updates && uplink_says(doc, "kind", HOST_UPDATE_KIND))
			continue;
		has_any = true;
		if (fleet_schedule_of(doc) && unpack_u64(unpack_key(t->context, "run"), &run))
			pack_scheduled(u, t, doc, run, p);
		else
			pack_copy(p, doc);
	}
	pack_end(p);
	pack_key(p, "files");
	pack_copy(p, unpack_key(all, "files"));
	return has_any;
}

int uplink_pack_documents(struct uplink *u, const struct task *t, bool omits_host_updates, struct pack *p,
			  struct err *e)
{
	struct buf rendered = {0};
	struct pack all = {.out = &rendered};
	struct unpack opened = {0};
	int rc;

	pack_map(&all);
	rc = fleet_render(t->offer.documents, unpack_key(t->context, "values"), &all, e);
	if (rc == 0) {
		pack_end(&all);
		rc = fleet_open(&opened, fleet_view(&rendered))
			     ? adapt(u, t, opened.root, omits_host_updates, p)
			     : err_set(e, PROTO_E_INVALID, "the documents are nested too deeply");
	}
	unpack_free(&opened);
	buf_free(&rendered);
	return rc < 0 ? e->code = PROTO_E_INVALID : rc;
}
