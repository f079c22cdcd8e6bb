/* SPDX-License-Identifier: Apache-2.0
 * Shows the silences of alerts. */
#include "agent/api/silences.h"

#include "agent/api/scope.h"

#include <string.h>

uint32_t silence_severity(const struct trouble *t, const struct store_alert *known, size_t n_known)
{
	uint32_t severity = t->severity;

	for (size_t i = 0; i < n_known; i++)
		if (known[i].severity > severity && strcmp(known[i].key, t->key) == 0)
			severity = known[i].severity;
	return severity;
}

bool silence_is_shown(struct api *api, const struct silence *s, char ret_project[NAME_BYTES_MAX])
{
	struct store_resource row;

	alert_project(api->store, s->key, s->object, ret_project);
	if (strcmp(ret_project, PROJECT_DEFAULT) != 0 && store_resource(api->store, PROJECT_KIND, ret_project, &row) &&
	    row.uid > s->revision)
		ret_project[0] = '\0'; /* a later project has the same name */
	return scope_shows_alert(api, api->caller, alert_code_of_key(s->key), s->object, ret_project);
}

void silence_pack(const struct silence *s, struct pack *p)
{
	char until[32];

	clock_format(s->until, until, sizeof until);
	pack_map(p);
	pack_kv_str(p, "code", s->code);
	pack_kv_str(p, "object", s->object);
	pack_kv_str(p, "until", until);
	pack_kv_str(p, "by", s->by);
	pack_kv_str(p, "reason", s->reason);
	pack_end(p);
}

void silences_pack(struct api *api, const struct silences *all, struct pack *p)
{
	char project[NAME_BYTES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < all->n; i++) {
		if (all->v[i].until <= all->now || !silence_is_shown(api, &all->v[i], project))
			continue;
		if (n++ == 0) {
			pack_key(p, "silences");
			pack_array(p);
		}
		silence_pack(&all->v[i], p);
	}
	if (n > 0)
		pack_end(p);
}
