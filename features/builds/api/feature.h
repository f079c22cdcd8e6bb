/* SPDX-License-Identifier: Apache-2.0
 * Builds inside kedged. Everything is [loop]. */
#ifndef KEDGE_FEATURES_BUILDS_API_FEATURE_H
#define KEDGE_FEATURES_BUILDS_API_FEATURE_H

#include "agent/api/objects/controller.h"
#include "agent/api/feature.h"
#include "features/builds/builds.h"
#include "features/builds/kinds/kinds.h"

#include <sys/types.h>

struct data_grant;

struct job_attempt;
struct job_process;

#define BUILD_COPIES 2
#define BUILD_KEPT   (USEC_PER_SEC * 6 * 3600) /* the images of a pull, and with them the meaning of its tag */

#define IMPORT_FIRST_EPOCH 1 /* the primary_since of a volume that still has its first primary */

/* The request of a running import, which can outlast its job. */
struct import_call {
	_Atomic bool is_taken;
	struct pending_call pending;
};

struct builds_state {
	struct import_call calls[JOBS_PER_NODE];
	struct change wanted; /* a pull that a refused apply has asked for */
	struct resource_key wanted_by;
	bool is_proposing;
	usec_t next_step, next_sweep;
	char swept[NAME_BYTES_MAX]; /* the last image that the current sweep has visited */
	char importing[NAME_BYTES_MAX], refusal[ANSWER_BYTES_MAX]; /* of the last step of an import, by the store */
};

extern const struct feature builds_feature[];
extern const struct kind_ops import_ops, registry_ops;
extern const struct job_kind *const builds_jobs[];
extern const struct alert_type builds_alerts[];

/* job.c: add a job to @c. Its ID is random unless @spec has one. */
void builds_add_job(const char *kind, const char *summary, const char *project, struct build_spec *spec,
		    struct change *c);
/* [worker] Append what the worker has left as BUILD_PLAN in @directory. */
void builds_read_plan(int directory, struct buf *ret);

/* uploads.c */
extern const struct param params_convert[];
int method_image_convert(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* As builds_add_job(), on the node that has the uploaded file of @spec. PROTO_E_NOT_FOUND: no reachable node has it. */
[[nodiscard]] int uploads_add_job(struct api *api, const char *kind, const char *project, struct build_spec *spec,
				  struct change *c, struct err *e);
/* [worker] Copy the uploaded file into the job's @directory, for the user @owner, and give up the original. */
[[nodiscard]] int uploads_take(struct job_attempt *a, const char *digest, int directory, uid_t owner,
			       const struct data_grant *grant, struct err *e);

/* pulls.c: the finished pull of @container for the VM or set @vm. This sets its digest. PROTO_E_NOT_YET: the pull is
 * active. A dry run succeeds without a pull: @ret stays zero, and an unknown digest gets a placeholder. */
[[nodiscard]] int pulls_resolve(struct api *api, const struct applying *a, const char *vm,
				struct vm_container *container, struct store_job *ret, struct err *e);
/* Refuses a document that was read and edited, and still has the digest of the @old image. */
[[nodiscard]] int pulls_check_digest(const struct applying *a, const struct vm_container *c,
				     const struct vm_container *old, struct err *e);
/* False: @pull is zero, or has lost that image. */
bool pulls_output(struct api *api, const struct store_job *pull, const char *output, struct store_image *ret);

/* complete.c */
int builds_complete_vm(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
		       struct err *e);

/* imports.c: add the next step of the import @name to @c, if there is one. */
void imports_plan(struct api *api, const char *name, struct change *c);
/* Does an import still need the images of @job? */
bool imports_need(struct api *api, const struct store_job *job);
void imports_find_alerts(struct trouble_list *l);
/* False: @job is not that of an import as it is defined now. */
bool imports_load(struct api *api, const struct store_job *job, struct import_spec *ret);
/* Add the VMs of @plan to the empty @c. */
[[nodiscard]] int imports_apply(struct api *api, const struct import_spec *import, const struct msgpack_object *plan,
				struct change *c, struct err *e);
/* Add the deletion of the VMs that @job has not finished. False: there are none. */
bool imports_discard(struct api *api, const char *job, struct change *c);
void imports_add_done(struct api *api, const char *name, struct change *c);

/* import_methods.c */
extern const struct result import_placement_result;
int method_import_begin(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_import_end(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* -EINVAL: the volume has left its VM. */
[[nodiscard]] int import_find_volume(struct store *store, const struct store_restoring *row, struct store_volume *ret,
				     struct err *e);

/* import_job.c: [worker] as job_run_worker(). Unless @ret_is_complete, the worker has left images and their plan. */
[[nodiscard]] int import_job_run(struct job_attempt *a, struct job_process *p, bool *ret_is_complete, struct err *e);

/* controller.c */
bool builds_step(struct api *api);
/* Advance @key to the next object of its kind. False: there is none. */
bool builds_next(struct api *api, struct resource_key *key);

#endif
