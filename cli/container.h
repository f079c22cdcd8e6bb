/* SPDX-License-Identifier: Apache-2.0
 * Containers: the command line installs their images, and completes their documents to those of ordinary VMs. */
#ifndef KEDGE_CLI_CONTAINER_H
#define KEDGE_CLI_CONTAINER_H

#include "cli/command.h"
#include "proto/resource/resource.h"

#include <limits.h>

/* A container whose image an apply replaces. The last one in an array has no name. */
struct container_update {
	char vm[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	char old_digest[DIGEST_BYTES_MAX + 8];
	bool was_running, was_stopped;
};

/* ---- container.c ---- */

/* Complete the containers among @docs. The caller frees @ret, whatever is returned. */
int containers_complete(const struct args *args, struct document *docs, size_t n, struct container_update **ret,
			struct err *e) KEDGE_MUST_CHECK;
/* Stop those that get another image. That would break the precondition args->revision, so it is checked here. */
int containers_stop(struct args *args, struct container_update *updates, struct err *e) KEDGE_MUST_CHECK;
/* After a failure, start the stopped containers again. After a success, delete what is two updates old. */
void containers_finish(const struct args *args, const struct container_update *updates, bool is_applied);

/* ---- container_image.c ---- */

int container_helper_path(char ret[PATH_MAX], struct err *e) KEDGE_MUST_CHECK;
int container_resolve(const char *image, char *ret_digest, size_t size, struct err *e) KEDGE_MUST_CHECK;
/* Set the kernel and the initial RAM disk. */
int container_boot_files(struct vm_boot *ret, struct err *e) KEDGE_MUST_CHECK;
/* The project of an upload without --project; "" if the cluster cannot tell. */
int container_find_project(const struct args *args, char ret[NAME_BYTES_MAX], struct err *e) KEDGE_MUST_CHECK;
/* The cluster's name for the image with @digest, or for NULL the empty data volume. Each project has its own. */
void container_image_name(const char *project, const char *digest, char ret[NAME_BYTES_MAX]);
/* Add the image of @c, or for NULL the empty data volume, unless the cluster has it. With --dry-run, the size of a
 * missing one is 0. */
int container_add_image(const struct args *args, const struct vm_container *c, uint64_t *ret_size,
			struct err *e) KEDGE_MUST_CHECK;

/* ---- container_commands.c ---- */

int command_run(const struct args *args, struct err *e);
int command_vm_pull(const struct args *args, struct err *e);
int command_vm_logs(const struct args *args, struct err *e);
int command_registry_login(const struct args *args, struct err *e);

/* As containers_complete(), for the template @vm of the resource @kind @name. */
int container_complete_template(const struct args *given, const char *kind, const char *name, const char *project,
				struct vm_spec *vm, struct err *e);

#endif
