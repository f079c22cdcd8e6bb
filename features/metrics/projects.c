/* SPDX-License-Identifier: Apache-2.0
 * The projects in a view, and the part of a view that their members see. */
#include "features/metrics/internal.h"

#include <string.h>

void view_take_projects(struct metrics *m, struct view *v)
{
	if (!store_has_projects(m->config.store))
		return;
	v->n_projects = store_projects(m->config.store, &v->projects);
	for (size_t i = 0; i < v->n_vms; i++)
		(void)store_project_of(m->config.store, "vm", v->vms[i].name, v->vms[i].project);
}

/* Each of the @n items has the name of an object of @kind at @offset. Returns how many are left, in their order. */
static size_t keep_shown(const struct metrics_filter *filter, struct request *r, const char *kind, void *items,
			 size_t n, size_t size, size_t offset)
{
	char *first = items;
	size_t kept = 0;

	for (size_t i = 0; i < n; i++)
		if (filter->shows(r, kind, first + i * size + offset))
			memmove(first + kept++ * size, first + i * size, size);
	return kept;
}

static void narrow_samples(struct buf *all, const struct metrics_filter *filter, struct request *r)
{
	struct metric_sample *samples = (void *)all->data;
	size_t kept = 0;

	for (size_t i = 0; i < all->len / sizeof *samples; i++)
		if (samples[i].metric->object_kind &&
		    filter->shows(r, samples[i].metric->object_kind, samples[i].labels[0]))
			samples[kept++] = samples[i];
	all->len = kept * sizeof *samples;
}

void view_narrow(struct view *v, const struct metrics_filter *filter, struct request *r)
{
	size_t n_alerts = 0;

	v->is_narrow = true;
	v->n_devices = 0; /* their labels name nodes and other projects' VMs */
	v->n_vms = keep_shown(filter, r, "vm", v->vms, v->n_vms, sizeof *v->vms, offsetof(struct view_vm, name));
	v->n_volumes = keep_shown(filter, r, "volume", v->volumes, v->n_volumes, sizeof *v->volumes,
				  offsetof(struct view_volume, name));
	narrow_samples(&v->samples, filter, r);
	v->n_projects = keep_shown(filter, r, PROJECT_KIND, v->projects, v->n_projects, sizeof *v->projects,
				   offsetof(struct store_project, name));
	for (size_t i = 0; i < v->n_alerts; i++)
		if (filter->shows_alert(r, v->alerts[i].code, v->alerts[i].object, v->alerts[i].key))
			v->alerts[n_alerts++] = v->alerts[i];
	v->n_alerts = n_alerts;
}
