/* SPDX-License-Identifier: Apache-2.0
 * Replaces inline user-data and the literal values of secrets with markers, and back.
 *
 * A marker is a quoted string with a digest of the scalar, so it restores only the text that it replaced, and only
 * where the indentation of a block still fits. The digest is salted with the cluster's ID, which a file in git does not
 * have. */
#include "features/fleet/api/rollout_secrets.h"

#include "agent/api/apply/apply_place.h"
#include "agent/api/objects/effects.h"
#include "base/features.h"
#include "features/fleet/kinds/fleet.h"
#include "features/fleet/scan.h"
#include "proto/resource/write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MARK         "(kept "
#define MARKER_BYTES sizeof "\"#cloud-config " MARK "0123abcd)\""

/* The kinds check the form of their other write-only fields, so those cannot hold a marker. */
static bool is_hidden(const struct private_scalar *s)
{
	return !s->field || s->kind == &secret_kind;
}

static bool next_hidden(const char *text, struct private_scalar *s)
{
	while (scan_next_private(text, s))
		if (is_hidden(s))
			return true;
	return false;
}

/* That of user-data begins like user-data, so that no client takes it for a path. */
static void format_marker(struct api *api, const struct private_scalar *s, char ret[MARKER_BYTES])
{
	struct net_digest *sum = net_digest_new();
	char digest[DIGEST_BYTES_MAX];

	net_digest_add(sum, api->cluster, strlen(api->cluster));
	net_digest_add(sum, s->start, (size_t)(s->end - s->start));
	net_digest_end(sum, digest);
	(void)net_digest_free(sum);
	(void)snprintf(ret, MARKER_BYTES, "\"%s" MARK "%.8s)\"", s->field ? "" : "#cloud-config ", digest);
}

/* Below the level, the leader may be of a release that would roll the markers out. Markers can be longer than what
 * they replace; documents that then do not fit end in one that restores nothing. */
void rollout_secrets_hide(struct api *api, void *spec)
{
	static const char overflow[] = "\n---\n{kind: secret, name: truncated, value: \"" MARK "nothing)\"}\n";
	char *documents = ((struct fleet_rollout_spec *)spec)->documents, marker[MARKER_BYTES];
	const char *copied = documents;
	struct buf hidden = {0};

	if (store_level(api->store) < FEATURE_ENDED_LOGINS)
		return;
	for (struct private_scalar s = {0}; next_hidden(documents, &s); copied = s.end) {
		format_marker(api, &s, marker);
		buf_printf(&hidden, "%.*s%s", (int)(s.start - copied), copied, marker);
	}
	buf_append(&hidden, copied, strlen(copied) + 1);
	if (hidden.len > FLEET_DOCUMENTS_BYTES_MAX) {
		hidden.len = FLEET_DOCUMENTS_BYTES_MAX - sizeof overflow;
		buf_append(&hidden, overflow, sizeof overflow);
	}
	memcpy(documents, hidden.data, hidden.len);
	buf_free(&hidden);
}

/* Append the scalar of @old for which @marked stands. */
static bool add_original(struct api *api, const char *old, const struct private_scalar *marked, struct buf *ret)
{
	char marker[MARKER_BYTES];

	for (struct private_scalar s = {0}; next_hidden(old, &s);) {
		format_marker(api, &s, marker);
		marker[strlen(marker) - 1] = '\0'; /* an editor may have changed the quotes */
		if (scan_contains(marked, marker + 1) && (s.column == marked->column || !scan_contains(&s, "\n"))) {
			buf_append(ret, s.start, (size_t)(s.end - s.start));
			return true;
		}
	}
	return false;
}

int rollout_secrets_restore(struct plan *plan, struct mistake *m)
{
	const struct fleet_rollout_spec *old = plan->old;
	char *documents = ((struct fleet_rollout_spec *)plan->spec)->documents;
	const char *copied = documents;
	struct buf whole = {0};
	int rc = 0;

	for (struct private_scalar s = {0}; rc == 0 && next_hidden(documents, &s);) {
		if (!scan_contains(&s, MARK) || (size_t)(s.end - s.start) >= MARKER_BYTES)
			continue;
		buf_append(&whole, copied, (size_t)(s.start - copied));
		copied = s.end;
		if (!add_original(plan->api, old ? old->documents : "", &s, &whole))
			rc = mistake_in(m, NULL, "documents",
					"the rollout has no text for %.*s at that indentation: write the text instead",
					(int)(s.end - s.start), s.start);
	}
	buf_append(&whole, copied, strlen(copied) + 1);
	if (rc == 0 && whole.len > FLEET_DOCUMENTS_BYTES_MAX)
		rc = mistake_in(m, NULL, "documents", "the documents are too large with their kept texts: split them");
	if (rc == 0 && copied != documents) {
		memcpy(documents, whole.data, whole.len);
		plan_set(plan, "documents");
	}
	buf_free(&whole);
	return rc;
}

void rollout_secrets_warn(const struct plan *plan)
{
	const char *documents = ((const struct fleet_rollout_spec *)plan->spec)->documents;
	bool hides = store_level(plan->api->store) >= FEATURE_ENDED_LOGINS;

	for (struct private_scalar s = {0}; scan_next_private(documents, &s);)
		if (s.field && !(hides && is_hidden(&s)) && !scan_contains(&s, VALUE_KEPT)) {
			effect_add(plan->places->effects, EFFECT_WARNING, FLEET_ROLLOUT_KIND, plan->name,
				   "shows the %s of %s to the admins of the hub: use the field secrets", s.field->name,
				   s.kind->article);
			return;
		}
}
