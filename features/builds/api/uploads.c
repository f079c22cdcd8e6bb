/* SPDX-License-Identifier: Apache-2.0
 * Builds whose input is an uploaded file. Only the node that received the file has it, so the job is assigned to that
 * node from the start, consumes the file, and is not retried. */
#include "features/builds/api/feature.h"

#include "agent/api/apply/apply_files.h"
#include "agent/api/apply/apply_spec.h"
#include "agent/api/objects/jobs.h"
#include "agent/api/requests/scope.h"
#include "agent/job/attempt.h"
#include "agent/job/call.h"
#include "agent/service/service.h"
#include "base/storage/data_file.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define SPARE_BYTES (1ULL << 30) /* as the worker demands */
#define GONE        "the uploaded file is not on a reachable node, or has expired; upload it again"

const struct param params_convert[] = {
	{"name", PARAM_STRING, "the name of the new image", .required = true},
	{"digest", PARAM_STRING, "the SHA-256 of an uploaded VMDK, VHDX, VHD or VDI", .required = true},
	{"project", PARAM_STRING, .help = "the project that owns the image"},
	{0},
};

static node_id_t find_holder(struct api *api, const char *digest)
{
	uint64_t holders = store_holders(api->store, digest);

	for (node_id_t node = 1; node <= NODES_MAX; node++) {
		struct node_peer_status peer;

		if (!(holders & node_set_of(node)))
			continue;
		node_peer_status(api->node, node, &peer);
		if (peer.lease)
			return node;
	}
	return 0;
}

int uploads_add_job(struct api *api, const char *kind, const char *project, struct build_spec *spec, struct change *c,
		    struct err *e)
{
	struct command_job_update assign = {.action = JOB_ASSIGN};

	for (char *digit = spec->digest; *digit; digit++)
		*digit = (char)tolower((unsigned char)*digit);
	assign.node = find_holder(api, spec->digest);
	/* A repeated request gets the result of the first, whose job may have consumed the file. */
	if (!assign.node && !store_job(api->store, spec->id, &(struct store_job){0}))
		return err_set(e, PROTO_E_NOT_FOUND, GONE);
	builds_add_job(kind, "an uploaded file", project, spec, c);
	memcpy(assign.id, spec->id, sizeof assign.id);
	change_add(c, &command_job_update_type, &assign);
	return 0;
}

static int read_request(struct api *api, const struct msgpack_object *params, struct build_spec *ret, struct err *e)
{
	if (!unpack_str(unpack_key(params, "name"), ret->name, sizeof ret->name) || !name_is_valid(ret->name))
		return err_set_in(e, PROTO_E_INVALID, "name",
				  "invalid name: use at most 63 letters, digits, '.', '_' and '-'");
	if (!unpack_str(unpack_key(params, "digest"), ret->digest, sizeof ret->digest) || !image_is_digest(ret->digest))
		return err_set_in(e, PROTO_E_INVALID, "digest", "the digest must have 64 lowercase hexadecimal digits");
	jobs_derive_id(params, ret->id);
	if (store_job(api->store, ret->id, &(struct store_job){0}))
		return 0;
	if (store_image(api->store, ret->name, &(struct store_image){0}))
		return err_set_in(e, PROTO_E_EXISTS, "name", "image '%s' already exists; choose another name",
				  ret->name);
	return apply_file_is_usable(api, ret->digest) ? 0 : err_set(e, PROTO_E_NOT_FOUND, GONE);
}

int method_image_convert(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct build_spec spec = {.copies = BUILD_COPIES};
	char project[NAME_BYTES_MAX];
	int rc = scope_choose_project(api->caller, "image", "", project, e);

	if (rc == 0)
		rc = read_request(api, params, &spec, e);
	if (rc == 0)
		rc = uploads_add_job(api, JOB_CONVERT, project, &spec, c, e);
	if (rc < 0)
		return rc;
	result_encode(&job_id_result, &(struct job_reference){spec.id}, &c->result);
	return 0;
}

/* ---- the job ---- */

struct expiry {
	const struct core *core;
	const char *digest;
};

static void expire_on_core(void *, void *arg)
{
	const struct expiry *x = arg;

	images_expire(x->core->images, x->digest);
}

static int expire_cb(void *arg)
{
	core_call(((struct expiry *)arg)->core, expire_on_core, arg);
	return 0;
}

static int copy(struct job_attempt *a, int from, int to, struct err *e)
{
	struct statvfs space;
	struct stat st;

	if (fstat(from, &st) == 0 && fstatvfs(to, &space) == 0 &&
	    (uint64_t)space.f_bavail * space.f_frsize < (uint64_t)st.st_size + SPARE_BYTES)
		return err_set(e, -ENOSPC,
			       "the node lacks the space to convert the file; free some, or use another node");
	if (data_file_copy(from, to, &a->control.cancel) < 0)
		return err_set(e, -EIO, "copy the uploaded file: %s", strerror(errno));
	return 0;
}

/* A copy, because the worker may change what it owns, and the same content may also be an image. */
int uploads_take(struct job_attempt *a, const char *digest, int directory, uid_t owner, const struct data_grant *grant,
		 struct err *e)
{
	char path[IMAGE_PATH_MAX];
	int from, to, rc;

	if (!image_is_digest(digest))
		return err_set(e, -EINVAL, "malformed job spec");
	image_path(images_folder(a->config->core->images), digest, path);
	from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
		return err_set(e, -EINVAL, GONE);
	rc = job_on_loop(a->gate, expire_cb, &(struct expiry){a->config->core, digest}, e);
	to = openat(directory, BUILD_UPLOAD, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (to < 0 || fchown(to, owner, (gid_t)-1) < 0 || data_file_begin(to, grant) < 0)
		rc = err_set(e, -EIO, "copy the uploaded file: %s", strerror(errno));
	if (rc == 0)
		rc = copy(a, from, to, e);
	if (to >= 0)
		(void)close(to);
	(void)close(from);
	return rc;
}
