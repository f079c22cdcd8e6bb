/* SPDX-License-Identifier: Apache-2.0
 * The worker thread's copy of the specs of VMs and volumes. The loop only copies the bytes of those that have changed.
 */
#include "features/planning/internal.h"

#include <stdlib.h>
#include <string.h>

/* Followed by @bytes of its spec. */
struct changed {
	struct resource_key key;
	struct store_resource row;
	size_t bytes;
};

static void copy_cb(void *ctx, const struct resource_key *key, const struct store_resource *row,
		    struct message_bin spec)
{
	buf_append(ctx, &(struct changed){*key, *row, spec.n}, sizeof(struct changed));
	buf_append(ctx, spec.p, spec.n);
}

void subjects_take(struct metrics *m, struct buf *ret)
{
	uint64_t applied = store_applied(m->config.store), read = m->planning->read_index;

	if (applied == read)
		return;
	store_resources_since(m->config.store, "vm", applied > read ? read : 0, copy_cb, ret);
	store_resources_since(m->config.store, "volume", applied > read ? read : 0, copy_cb, ret);
	m->planning->read_index = applied;
}

static int compare(const void *a, const void *b)
{
	const struct subject *x = a, *y = b;

	return x->is_volume != y->is_volume ? x->is_volume - y->is_volume : strcmp(x->name, y->name);
}

static struct subject *find(const struct planning *p, size_t n, bool is_volume, const char *name)
{
	struct subject wanted = {.is_volume = is_volume};

	text_fit(wanted.name, sizeof wanted.name, name);
	return n ? bsearch(&wanted, p->subjects, n, sizeof wanted, compare) : NULL;
}

struct subject *subject_of(const struct study *s, bool is_volume, const char *name)
{
	return find(s->m->planning, s->m->planning->n_subjects, is_volume, name);
}

static void mark(struct planning *p, size_t n_sorted, bool is_volume, const char *name)
{
	struct subject *subject = find(p, n_sorted, is_volume, name);

	if (!subject) {
		p->subjects = xrealloc(p->subjects, ++p->n_subjects * sizeof *subject);
		subject = &p->subjects[p->n_subjects - 1];
		*subject = (struct subject){.is_volume = is_volume, .project = PROJECT_DEFAULT};
		text_fit(subject->name, sizeof subject->name, name);
	}
	subject->is_seen = true;
}

static void follow_view(struct planning *p, const struct view *v)
{
	size_t n_sorted = p->n_subjects, n = 0;

	for (size_t i = 0; i < v->n_vms; i++)
		mark(p, n_sorted, false, v->vms[i].name);
	for (size_t i = 0; i < v->n_volumes; i++)
		mark(p, n_sorted, true, v->volumes[i].name);
	if (p->n_subjects > n_sorted)
		qsort(p->subjects, p->n_subjects, sizeof *p->subjects, compare);
	for (size_t i = 0; i < p->n_subjects; i++) {
		if (!p->subjects[i].is_seen) {
			free(p->subjects[i].labels);
			continue;
		}
		p->subjects[i].is_seen = false;
		p->subjects[n++] = p->subjects[i];
	}
	p->n_subjects = n;
}

/* A volume has its labels under the same key as a VM. */
static void read_spec(struct subject *subject, const struct changed *c, const uint8_t *bytes)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	struct unpack u = {0};

	note_read(&vm_kind, c->bytes && unpack_open(&u, bytes, c->bytes) == 0 ? u.root : NULL, spec);
	memcpy(subject->project, c->row.project, sizeof subject->project);
	subject->owner_key = c->row.owner.kind[0] ? history_key(c->row.owner.kind, c->row.owner.name) : 0;
	subject->is_baseline = vm_cpu_level(spec->cpu) > 0;
	subject->is_balanced = !spec->placement.skip_balancing;
	subject->resizes_itself = spec->scaling.automatic;
	subject->n_labels = spec->n_labels;
	subject->labels = xrealloc(subject->labels, spec->n_labels * sizeof *spec->labels + 1);
	memcpy(subject->labels, spec->labels, spec->n_labels * sizeof *spec->labels);
	unpack_free(&u);
	free(spec);
}

void subjects_update(struct planning *p, const struct buf *specs, const struct view *v)
{
	struct changed c;

	follow_view(p, v);
	for (size_t at = 0; at < specs->len; at += sizeof c + c.bytes) {
		struct subject *subject;

		memcpy(&c, specs->data + at, sizeof c);
		subject = find(p, p->n_subjects, strcmp(c.key.kind, "volume") == 0, c.key.name);
		if (subject)
			read_spec(subject, &c, specs->data + at + sizeof c);
	}
}

void subjects_free(struct planning *p)
{
	for (size_t i = 0; i < p->n_subjects; i++)
		free(p->subjects[i].labels);
	free(p->subjects);
}
