/* SPDX-License-Identifier: Apache-2.0
 * The command line installs the images and files of containers, and completes their documents to those of ordinary
 * VMs. Errors are PROTO_E_*. */
#ifndef KEDGE_FEATURES_CONTAINERS_CLI_CONTAINERS_H
#define KEDGE_FEATURES_CONTAINERS_CLI_CONTAINERS_H

#include "cli/vms/container.h"
#include "features/containers/bundle.h"
#include "features/containers/disks.h"

#include <limits.h>
#include <stdio.h>

/* ---- complete.c ---- */

extern const struct cli_containers containers_hooks;
/* The template @vm of the resource @kind @name. */
int container_complete_template(const struct args *given, const char *kind, const char *name, const char *project,
				struct vm_spec *vm, struct err *e);

struct container_volume {
	uint64_t size; /* 0: it does not exist */
	bool is_encrypted;
};

[[nodiscard]] int container_find_volume(const struct args *args, const char *vm, const char *disk,
					struct container_volume *ret, struct err *e);

/* ---- image.c ---- */

[[nodiscard]] int container_helper_path(char ret[PATH_MAX], struct err *e);
[[nodiscard]] int container_resolve(const char *image, char *ret_digest, size_t size, struct err *e);
/* Set the kernel and the initial RAM disk. */
[[nodiscard]] int container_boot_files(struct vm_boot *ret, struct err *e);
/* The project of an upload without --project; "" if the cluster cannot tell. */
[[nodiscard]] int container_find_project(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e);
/* Add the image of @c, or for NULL the empty data volume, unless the cluster has it. With --dry-run, the size of a
 * missing one is 0. */
[[nodiscard]] int container_add_image(const struct args *args, const struct vm_container *c, uint64_t *ret_size,
				      struct err *e);
/* The volumes that the image declares. False: neither the cluster nor the registry can tell. */
bool container_declared(const struct args *args, const struct vm_container *c, char ret[PATH_BYTES_MAX]);
/* A file without a name, so that an interrupt leaves nothing behind. */
[[nodiscard]] int container_open_temporary(FILE **ret, struct err *e);
/* Write to such a @file a data volume with the content of a directory or a tar file. */
[[nodiscard]] int container_write_data(const char *source, FILE *file, struct err *e);
[[nodiscard]] int container_upload(const struct args *args, FILE *file, const char *image, struct err *e);
/* Remove those images again, unless they @are_used. */
void container_end_uploads(const struct args *args, bool are_used);

/* ---- files.c ---- */

/* Upload the sources in container.files if they have changed, list their disks, and remove them from @vm. */
[[nodiscard]] int container_send_files(const struct args *args, struct vm_spec *vm, struct container_disks *ret_present,
				       struct err *e);

/* ---- bundle.c ---- */

struct bundle_source {
	char *path;
	struct bundle_list list;
	struct bundle_entry **entries;
	size_t n;
	uint64_t space;   /* that the files need in a file system */
	bool has_content; /* more than directories */
};

/* @ret is a zeroed member of an allocated array, which bundle_free() frees whatever is returned. */
[[nodiscard]] int bundle_list(const struct container_file *file, struct bundle_source *ret, struct err *e);
void bundle_free(struct bundle_source *sources, size_t n);
/* It ignores times, which differ between checkouts. */
void bundle_digest(const struct bundle_source *sources, size_t n, char ret[DIGEST_BYTES_MAX]);
[[nodiscard]] int bundle_write(struct bundle_source *sources, size_t n, const uint8_t key[BUNDLE_KEY_BYTES], FILE *file,
			       struct err *e);

#endif
