/* SPDX-License-Identifier: Apache-2.0
 * The leader's part of builds: it starts pulls, advances imports, and removes the images that jobs have left. */
#include "features/builds/api/feature.h"

#include "features/containers/api/feature.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP_EVERY  (500 * USEC_PER_MS)
#define TAKEN_KEPT  (60 * USEC_PER_SEC) /* for further containers of the same image */
#define SWEEP_EVERY (10 * USEC_PER_SEC)

bool builds_next(struct api *api, struct resource_key *key)
{
	const struct resource_key last = *key;

	return store_resource_names(api->store, last.kind, last.name, &key->name, 1) > 0;
}

static void proposed_cb(void *ctx, int status, const struct store_result *result)
{
	struct builds_state *state = ctx;

	state->is_proposing = false;
	if (status == 0 && state->importing[0])
		text_fit(state->refusal, sizeof state->refusal, result->code ? result->text : "");
}

static bool propose(struct api *api, const struct resource_key *key, struct change *c)
{
	struct builds_state *state = feature_state(api, builds_feature);

	state->is_proposing = controller_propose(api, key, c, proposed_cb, state);
	if (state->is_proposing) {
		text_fit(state->importing, sizeof state->importing,
			 strcmp(key->kind, import_kind.name) == 0 ? key->name : "");
		state->refusal[0] = '\0';
	}
	return state->is_proposing;
}

/* Has the container of the pull got a disk from it? */
static bool is_taken(struct api *api, const struct store_job *job)
{
	const struct store_vm *vm = node_find_vm(api->node, job->object);
	size_t n = 0;
	const struct store_volume *disks = vm ? node_disks(api->node, vm, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if (strstr(disks[i].image, job->id))
			return true;
	return false;
}

static bool is_left_over(struct api *api, const struct store_image *image)
{
	const char *start = image->name + strlen(BUILD_IMAGE_PREFIX);
	char id[BUILD_ID_DIGITS + 1] = "";
	struct store_job job = {0};

	if (strncmp(image->name, BUILD_IMAGE_PREFIX, strlen(BUILD_IMAGE_PREFIX)) != 0 ||
	    strspn(start, "0123456789abcdef") != BUILD_ID_DIGITS || start[BUILD_ID_DIGITS] != '-')
		return containers_image_is_spent(api, image);
	memcpy(id, start, BUILD_ID_DIGITS);
	if (store_job(api->store, id, &job) && strcmp(job.kind, JOB_IMPORT) == 0)
		return !imports_need(api, &job);
	return clock_cluster() > image->created + (is_taken(api, &job) ? TAKEN_KEPT : BUILD_KEPT) &&
	       store_resource_users(api->store, "image", image->name, &(struct resource_key){0}, 1) == 0;
}

/* One image per step. The store refuses to remove one from which a volume is still being filled. */
static void sweep(struct api *api, struct builds_state *state)
{
	struct store_image *images = xrealloc(NULL, IMAGES_MAX * sizeof *images);
	size_t n = store_images(api->store, images, IMAGES_MAX), i = 0;
	struct change c = {0};

	while (i < n && (strcmp(images[i].name, state->swept) <= 0 || !is_left_over(api, &images[i])))
		i++;
	text_fit(state->swept, sizeof state->swept, i < n ? images[i].name : "");
	if (i < n) {
		struct command_image_rm rm;

		memcpy(rm.name, images[i].name, sizeof rm.name);
		change_add(&c, &command_image_rm_type, &rm);
	} else {
		containers_delete_replaced(api, &c);
		state->next_sweep = clock_boottime() + SWEEP_EVERY;
	}
	(void)propose(api, &(struct resource_key){"job", "cleanup"}, &c);
	free(images);
}

/* A pull that is lost here is asked for again by the repeated request. */
bool builds_step(struct api *api)
{
	struct builds_state *state = feature_state(api, builds_feature);
	usec_t now = clock_boottime();

	if (!node_leads(api->node))
		change_free(&state->wanted);
	if (state->is_proposing || !node_is_settled(api->node))
		return false;
	if ((state->wanted.n_bodies > 0 && propose(api, &state->wanted_by, &state->wanted)) || now < state->next_step)
		return false;
	state->next_step = now + STEP_EVERY;
	for (struct resource_key key = resource_key(import_kind.name, ""); builds_next(api, &key);) {
		struct change c = {0};

		imports_plan(api, key.name, &c);
		if (propose(api, &key, &c))
			return false;
	}
	if (now >= state->next_sweep)
		sweep(api, state);
	return false;
}
