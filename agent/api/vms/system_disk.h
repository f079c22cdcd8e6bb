/* SPDX-License-Identifier: Apache-2.0
 * The job that gives a running VM another system disk. Everything is [loop], and errors are PROTO_E_*. */
#ifndef KEDGE_AGENT_API_SYSTEM_DISK_H
#define KEDGE_AGENT_API_SYSTEM_DISK_H

#include "agent/api/requests/methods.h"

struct job_kind;

extern const struct job_kind system_disk_job;

/* The name of the system disk @volume while it has @image and is not attached. */
void system_disk_name_aside(const char *volume, const char *image, char ret[NAME_BYTES_MAX]);
void system_disk_add_rename(const struct store_volume *v, const char *to, struct change *c);
/* Detach the system disk @old of a VM that is not placed, and give it its name aside. */
void system_disk_set_aside(const struct store_volume *old, struct change *c);

/* Add the job that replaces @old by its successor with @image, which has its name aside once @c is applied. With
 * @starts, the VM runs afterwards. */
void system_disk_add_job(const struct store_volume *old, const char *image, bool starts, struct change *c);
/* The active job of @vm, or NULL. */
const struct store_job *system_disk_find_job(struct api *api, const char *vm);
/* Refuse while @vm has one, which would start it again after a stop that is not a request for the VM itself. */
[[nodiscard]] int system_disk_check_idle(struct api *api, const char *vm, struct err *e);
/* If @job is such a job and has stopped its VM, add the start of that. */
void system_disk_add_resumption(struct api *api, const struct store_job *job, struct change *c);
/* If @vm has such a job, make that leave it running or stopped, as a user has now asked with @run. */
void system_disk_add_wish(struct api *api, const char *vm, bool run, struct change *c);

/* From the node that runs the attempt: take the job's next step. */
int method_vm_replace_disk(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

#endif
