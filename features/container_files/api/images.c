/* SPDX-License-Identifier: Apache-2.0
 * Stores the files disk of a request as an image.
 *
 * The request is refused with `not-yet` while a worker thread writes the image, and the leader adds it. The repeated
 * request finds it by the VM and the digest of the files. Its key is only in this node's memory until that request
 * succeeds, so another leader begins again, and the sweep of builds removes what was left. */
#include "features/container_files/api/container_files.h"

#include "agent/api/objects/controller.h"
#include "agent/api/requests/scope.h"
#include "base/container_names.h"

#include <stdio.h>
#include <string.h>
#include <uv.h>

#define PREPARED_MAX 64 /* containers with new files in one request */
#define COPIES       2

struct prepared {
	char vm[NAME_BYTES_MAX], project[NAME_BYTES_MAX], digest[DIGEST_BYTES_MAX], image[NAME_BYTES_MAX];
	uint8_t key[BUNDLE_KEY_BYTES];
};

struct container_files_state {
	struct prepared prepared[PREPARED_MAX];
	size_t next;
	/* One image is written at a time. */
	struct api *api;
	bool is_busy, is_closed;
	uv_work_t work;
	const struct prepared *current;
	struct buf text;
	struct command_image_add add;
	struct err error;
};

static void write_cb(uv_work_t *work)
{
	struct container_files_state *state = work->data;
	struct image_writer *writer = NULL;
	struct buf disk = {0};
	int rc = image_writer_open(images_space(state->api->core->images), &writer, &state->error);

	container_files_seal(&state->text, state->current->key, &disk);
	if (rc == 0)
		rc = image_writer_add(writer, disk.data, disk.len, &state->error);
	if (rc == 0)
		rc = image_writer_finish(writer, NULL, &state->error);
	if (rc == 0 && image_writer_keep(writer, &state->error) == 0)
		memcpy(state->add.digest, image_writer_digest(writer), sizeof state->add.digest);
	state->add.bytes = state->add.size = disk.len;
	(void)image_writer_free(writer);
	buf_free(&disk);
	buf_free(&state->text);
}

static void added_cb(void *ctx, int status, const struct store_result *result)
{
	struct container_files_state *state = ctx;

	state->is_busy = false;
	if (status == 0 && result->code)
		(void)err_set(&state->error, result->code, "%s", result->text);
}

static void written_cb(uv_work_t *work, int)
{
	struct container_files_state *state = work->data;
	const struct resource_key key = resource_key("vm", state->current->vm);
	struct change c = {0};

	state->is_busy = false;
	if (state->is_closed || state->error.code)
		return;
	core_adopt_image(state->api->core, state->add.digest);
	scope_enter(state->current->project, &c);
	change_add(&c, &command_image_add_type, &state->add);
	state->is_busy = controller_propose(state->api, &key, &c, added_cb, state);
}

static void begin(struct api *api, struct prepared *p, const struct container_files_bundle *bundle)
{
	struct container_files_state *state = feature_state(api, container_files_feature);

	memcpy(p->digest, bundle->digest, sizeof p->digest);
	(void)snprintf(p->image, sizeof p->image, CONTAINER_FILES_IMAGE "%0*x", CONTAINER_FILES_DIGITS,
		       (uint32_t)random_u64());
	random_bytes(p->key, sizeof p->key);
	state->add = (struct command_image_add){.format = "raw", .copies = COPIES, .node = api->self};
	memcpy(state->add.name, p->image, sizeof p->image);
	buf_append(&state->text, bundle->text.data, bundle->text.len);
	state->api = api;
	state->current = p;
	state->work.data = state;
	state->is_busy = true;
	CHECK(service_queue_work(api->loop, &state->work, write_cb, written_cb) == 0);
}

/* A project that the request creates cannot own the image yet, and may use those of the default one. */
int container_files_find_image(struct api *api, const char *vm, const char *project,
			       const struct container_files_bundle *bundle, char ret_image[NAME_BYTES_MAX],
			       uint8_t ret_key[BUNDLE_KEY_BYTES], struct err *e)
{
	struct container_files_state *state = feature_state(api, container_files_feature);
	struct prepared *p = state->prepared;

	while (p < state->prepared + PREPARED_MAX && (strcmp(p->vm, vm) != 0 || strcmp(p->digest, bundle->digest) != 0))
		p++;
	if (p < state->prepared + PREPARED_MAX && store_image(api->store, p->image, &(struct store_image){0})) {
		memcpy(ret_image, p->image, NAME_BYTES_MAX);
		memcpy(ret_key, p->key, BUNDLE_KEY_BYTES);
		return 0;
	}
	if (!state->is_busy && state->error.code) {
		(void)err_set(e, PROTO_E_CONFLICT, "cannot store its files: %s", state->error.text);
		state->error.code = 0;
		return e->code;
	}
	if (!state->is_busy && !state->is_closed) {
		p = p < state->prepared + PREPARED_MAX ? p : &state->prepared[state->next++ % PREPARED_MAX];
		text_fit(p->vm, sizeof p->vm, vm);
		text_fit(p->project, sizeof p->project,
			 store_project_exists(api->store, project) ? project : PROJECT_DEFAULT);
		begin(api, p, bundle);
	}
	return err_set(e, PROTO_E_NOT_YET, "a node is storing its files, so nothing has changed yet");
}

static void close_state(struct api *api)
{
	((struct container_files_state *)feature_state(api, container_files_feature))->is_closed = true;
}

const struct feature container_files_feature[] = {{.state_bytes = sizeof(struct container_files_state),
						   .close = close_state,
						   .objects.complete_vm = container_files_complete_vm}};
