/* SPDX-License-Identifier: Apache-2.0
 * Changes the secrets of a site by name, although they are one write-only text. */
#include "agent/api/apply/apply_place.h"
#include "agent/api/objects/effects.h"
#include "features/fleet/api/fleet.h"
#include "features/fleet/scan.h"
#include "proto/resource/write.h"

#include <string.h>

static const char FIELD[] = "secrets";

void fleet_list_site_secrets(struct api *api, const char *site, struct buf *ret)
{
	char text[FLEET_SITE_SECRETS_BYTES_MAX];
	struct buf list = {0};

	kind_load_secret(api, FLEET_SITE_KIND, site, FIELD, text, sizeof text);
	if (scan_site_secrets(text, &list))
		for (size_t at = 0; at < list.len; at += sizeof(struct site_secret))
			buf_append(ret, ((const struct site_secret *)(list.data + at))->name, NAME_BYTES_MAX);
	buf_free(&list);
}

static void name_removed(const struct plan *plan, const char *old, const char *now)
{
	struct buf before = {0}, after = {0};
	bool can_split = scan_site_secrets(old, &before) && scan_site_secrets(now, &after);
	const struct site_secret *entries = (const void *)before.data;

	for (size_t i = 0; can_split && i < before.len / sizeof *entries; i++)
		if (!scan_find_site_secret(&after, entries[i].name))
			effect_add(plan->places->effects, EFFECT_WARNING, FLEET_SITE_KIND, plan->name,
				   "loses its secret %s", entries[i].name);
	buf_free(&before);
	buf_free(&after);
}

/* The bytes are those that write_only_merge() produces from them. */
static void store_text(struct plan *plan, const char *text)
{
	struct buf stored = plan->secret;
	struct pack p = {.out = &plan->secret};
	struct unpack u;
	size_t empty;

	plan->secret = (struct buf){0};
	pack_map(&p);
	empty = plan->secret.len;
	if (text[0])
		pack_kv_str(&p, FIELD, text);
	fleet_copy_except(kind_open(&u, &stored), " secrets ", &p);
	pack_end(&p);
	if (plan->secret.len == empty)
		plan->secret.len = 0;
	unpack_free(&u);
	buf_free(&stored);
}

int fleet_merge_site_secrets(struct plan *plan, struct mistake *m)
{
	char old[FLEET_SITE_SECRETS_BYTES_MAX], given[FLEET_SITE_SECRETS_BYTES_MAX] = "";
	struct fleet_site_spec *spec = plan->spec;
	struct buf merged = {0};
	struct unpack u;
	int rc = 0;

	kind_load_secret(plan->api, FLEET_SITE_KIND, plan->name, FIELD, old, sizeof old);
	(void)unpack_str(unpack_key(kind_open(&u, &plan->secret), FIELD), given, sizeof given);
	unpack_free(&u);
	if (!given[0] || strcmp(given, old) == 0) {
		name_removed(plan, old, given);
	} else if (!scan_merge_site_secrets(old, given, &merged)) {
		if (old[0])
			rc = mistake_in(m, nullptr, FIELD,
					"only unindented lines of NAME: VALUE can be merged with the stored secrets: "
					"write those, or first remove all with secrets=none");
	} else if (merged.len >= sizeof old) {
		rc = mistake_in(m, nullptr, FIELD,
				"the secrets of the site exceed %zu bytes: remove one with NAME: none", sizeof old - 1);
	} else {
		buf_append(&merged, "", 1);
		name_removed(plan, old, (const char *)merged.data);
		store_text(plan, (const char *)merged.data);
		if (merged.len == 1 || strcmp((const char *)merged.data, old) == 0)
			text_fit(spec->secrets, sizeof spec->secrets, merged.len > 1 ? VALUE_KEPT : "");
	}
	buf_free(&merged);
	return rc;
}
