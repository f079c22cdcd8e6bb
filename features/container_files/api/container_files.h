/* SPDX-License-Identifier: Apache-2.0
 * Mounted files that arrive inside a request, as from a rollout or from git (docs/internals/containers.md).
 *
 * The flat document of such a container has `sources`: for each entry of container.files, a map from "" and the paths
 * below it, which begin with a slash, to a text or to {content, mode, uid, gid}. Errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_CONTAINER_FILES_API_CONTAINER_FILES_H
#define KEDGE_FEATURES_CONTAINER_FILES_API_CONTAINER_FILES_H

#include "agent/api/feature.h"
#include "features/container_files/seal.h"

/* The plain text of a files disk. */
struct container_files_bundle {
	struct buf text;
	char digest[DIGEST_BYTES_MAX]; /* as the command line computes it */
	struct {
		uint64_t space; /* that the files need in a file system */
		bool has_content;
	} sources[ARRAY_LEN(((struct vm_container *)0)->files)];
};

extern const struct feature container_files_feature[];

/* [any] bundle.c. Free the text of the zeroed @ret in any case. */
[[nodiscard]] int container_files_bundle(const struct vm_container *c, const struct msgpack_object *sources,
					 struct container_files_bundle *ret, struct err *e);

/* [loop] images.c: the image with @bundle for a VM of @project, and its key. PROTO_E_NOT_YET: it is being written. */
[[nodiscard]] int container_files_find_image(struct api *api, const char *vm, const char *project,
					     const struct container_files_bundle *bundle,
					     char ret_image[NAME_BYTES_MAX], uint8_t ret_key[BUNDLE_KEY_BYTES],
					     struct err *e);

/* [loop] complete.c */
int container_files_complete_vm(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
				struct err *e);

#endif
