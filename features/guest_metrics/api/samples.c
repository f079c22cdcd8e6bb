/* SPDX-License-Identifier: Apache-2.0
 * Keeps the latest sample of each guest, and exchanges samples between the hosts. Nothing is written to a disk. */
#include "features/guest_metrics/api/internal.h"

#include "agent/api/objects/controller.h"

#include <stdlib.h>
#include <string.h>

#define SAMPLE_AGE_MAX (180 * USEC_PER_SEC)

struct peer_guest_sample {
	char uuid[UUID_BYTES];
	struct message_bin sample; /* a packed map */
};

#define F(kind, field) MESSAGE_FIELD(struct peer_guest_sample, kind, field)
static const struct message_field fields[] = {F(STR, uuid), F(BIN, sample)};
static const struct message_type sample_type = {PEER_GUEST_SAMPLE, "peer_guest_sample",
						sizeof(struct peer_guest_sample), ARRAY_LEN(fields), fields};

struct subject *samples_find(struct api *api, const char *uuid, bool creates)
{
	struct guest_metrics *all = guest_metrics_of(api);
	size_t low = 0, high = all->n_subjects;
	struct subject *s;

	while (low < high) {
		size_t middle = (low + high) / 2;
		int order = strcmp(uuid, all->subjects[middle]->uuid);

		if (order == 0)
			return all->subjects[middle];
		if (order < 0)
			high = middle;
		else
			low = middle + 1;
	}
	if (!creates)
		return NULL;
	s = xcalloc(1, sizeof *s);
	text_fit(s->uuid, sizeof s->uuid, uuid);
	all->subjects = xrealloc(all->subjects, (all->n_subjects + 1) * sizeof(struct subject *));
	memmove(all->subjects + low + 1, all->subjects + low, (all->n_subjects++ - low) * sizeof(struct subject *));
	all->subjects[low] = s;
	return s;
}

const struct guest_sample *guest_metrics_sample(struct api *api, const struct store_vm *vm)
{
	const struct subject *s = vm->spec.run && !vm->is_export ? samples_find(api, vm->spec.uuid, false) : NULL;

	return s && clock_boottime() < s->sampled + SAMPLE_AGE_MAX ? s->sample : NULL;
}

void samples_frame(struct api *api, node_id_t, const uint8_t *p, size_t n)
{
	struct peer_guest_sample message;
	struct unpack u = {0};
	struct subject *s;
	uint32_t id;

	if (message_id(p, n, &id) < 0 || id != PEER_GUEST_SAMPLE ||
	    message_decode(&sample_type, p, n, &message, NULL) < 0)
		return;
	s = samples_find(api, message.uuid, guest_metrics_of(api)->n_subjects < (size_t)2 * VMS_MAX);
	if (s && unpack_open(&u, message.sample.p, message.sample.n) == 0) {
		if (!s->sample)
			s->sample = xcalloc(1, sizeof *s->sample);
		sample_unpack(u.root, s->sample);
		s->sampled = clock_boottime();
	}
	unpack_free(&u);
}

void samples_publish(struct api *api, const char *uuid, const struct guest_sample *sample)
{
	struct peer_guest_sample message = {0};
	struct buf packed = {0}, frame = {0};

	result_encode(&sample_result, sample, &packed);
	text_fit(message.uuid, sizeof message.uuid, uuid);
	message.sample = (struct message_bin){packed.data, packed.len};
	message_encode(&sample_type, &message, &frame);
	samples_frame(api, api->self, frame.data, frame.len);
	node_report_broadcast(api, &frame);
	buf_free(&frame);
	buf_free(&packed);
}

void samples_expire(struct api *api, usec_t now)
{
	struct guest_metrics *all = guest_metrics_of(api);
	size_t kept = 0;

	for (size_t i = 0; i < all->n_subjects; i++) {
		struct subject *s = all->subjects[i];

		if (s->is_probed || now < s->sampled + SAMPLE_AGE_MAX || now < s->next_probe + SAMPLE_AGE_MAX) {
			all->subjects[kept++] = s;
		} else {
			free(s->sample);
			free(s);
		}
	}
	all->n_subjects = kept;
}

void samples_free(struct api *api)
{
	struct guest_metrics *all = guest_metrics_of(api);

	for (size_t i = 0; i < all->n_subjects; i++) {
		free(all->subjects[i]->sample);
		free(all->subjects[i]);
	}
	for (size_t i = 0; i < PROBES_MAX && all->probes; i++)
		probe_release(&all->probes[i]);
	free(all->subjects);
	free(all->probes);
}
