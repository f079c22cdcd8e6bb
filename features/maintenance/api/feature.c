/* SPDX-License-Identifier: Apache-2.0
 * Registers maintenance windows with kedged, and silences the alerts that an open one covers. */
#include "features/maintenance/api/maintenance.h"

#include "agent/api/alerts/silences.h"

#include <stdlib.h>
#include <string.h>

/* The alerts of a VM that is down follow its interruption, so that a window does not hide another outage. */
static bool covers_vm(struct api *api, const struct window *w, const char *name, usec_t now)
{
	const struct store_vm *vm = node_find_vm(api->node, name);
	struct interruption open;
	uint64_t id = 0;

	if (vm)
		(void)store_guest_signs(api->store, vm->spec.uuid, &id);
	if (!store_interruption(api->store, id, &open))
		return window_selects_vm(api, w, name);
	if (cause_is_planned(open.cause))
		return window_selects_vm(api, w, name) || window_has_node(w, open.from);
	return window_covers(api, w, &open, now);
}

static bool covers(struct api *api, const struct window *w, const struct store_alert *a, usec_t now)
{
	const struct alert_type *code = alert_code_of_key(a->key);
	const char *kind = code ? code->object_kind : NULL;

	if (w->spec.site || (!kind && window_has_node(w, a->object)))
		return true;
	for (size_t i = 0; i < w->spec.n_nodes; i++) {
		node_id_t node = method_find_node(api, w->spec.nodes[i]);

		if (node && alert_follows_from(api, a, node))
			return true;
	}
	return kind && strcmp(kind, "vm") == 0 && covers_vm(api, w, a->object, now);
}

/* An older alert would be sent again after each opening. A window without a start covers what its author saw. */
static bool began_within(const struct window *w, const struct store_alert *a, usec_t now)
{
	return !a->since || openings_contain(&w->openings, a->since, now);
}

static void withhold(struct api *api, const struct store_alert *alerts, size_t n, struct silences *all)
{
	const struct maintenance *m = n > 0 ? maintenance_of(api) : NULL;

	for (size_t i = 0; m && i < m->n_windows; i++) {
		const struct window *w = &m->windows[i];
		struct silence terms = {.until = openings_close(&w->openings, all->now),
					.revision = w->row.revision,
					.by = "a maintenance window"};

		memcpy(terms.window, w->spec.name, sizeof terms.window);
		text_fit(terms.reason, sizeof terms.reason,
			 w->spec.description[0] ? w->spec.description : w->spec.name);
		for (size_t k = 0; k < n && terms.until; k++)
			if (began_within(w, &alerts[k], all->now) && covers(api, w, &alerts[k], all->now))
				silences_derive(all, &alerts[k], terms);
	}
}

static bool step(struct api *api)
{
	maintenance_follow_nodes(api);
	return maintenance_step(api);
}

static void release(struct api *api)
{
	free(((struct maintenance *)feature_state(api, maintenance_feature))->windows);
}

static const struct kind_ops *const kinds[] = {&window_ops, NULL};

const struct feature maintenance_feature[] = {{
	.state_bytes = sizeof(struct maintenance),
	.kinds = kinds,
	.withhold = withhold,
	.step = step,
	.free = release,
}};
