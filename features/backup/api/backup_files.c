/* SPDX-License-Identifier: Apache-2.0
 * The methods that list and read a guest's files inside a restore point. They require the same rights as a restore. */
#include "features/backup/api/backups.h"

#include "agent/api/requests/ctl_internal.h"
#include "features/backup/api/feature.h"
#include "features/backup/backup.h"

const struct param params_backup_files[] = {
	POINT_PARAMS,
	{"path", PARAM_STRING, .help = "/FILESYSTEM/PATH; / lists the file systems"},
	{"offset", PARAM_INTEGER, .help = "the first entry or byte: `next` of the previous response"},
	{0},
};

/* Authorizes and validates a backup.files or backup.fetch request, and passes it to the session that reads the
 * files. */
static void handle_request(struct api *api, struct request *r, bool is_fetch)
{
	const struct msgpack_object *path = unpack_key(r->params, "path");
	struct files_request request = {.path = "/", .is_fetch = is_fetch};
	const struct principal *caller = api->caller;
	struct backup_job job = {0};
	struct err e = {0};
	int rc;

	api->caller = &r->who;
	rc = backup_read_point(api, r->params, &job, &e);
	api->caller = caller;
	(void)unpack_u64(unpack_key(r->params, "offset"), &request.offset);
	if (rc == 0 && path && (!unpack_str(path, request.path, sizeof request.path) || request.path[0] != '/'))
		rc = err_set(&e, PROTO_E_INVALID,
			     "the path must begin with a slash and a file system, such as /sda1/etc");
	if (rc == 0 && subject_kind(job.source.key.uuid) > SUBJECT_VOLUME)
		rc = err_set(&e, PROTO_E_INVALID, "only the points of VMs and volumes have files");
	if (rc < 0)
		ctl_answer(r, rc, e.text, NULL);
	else
		backups_read_files(backup_state(api)->backups, r, &job, &request);
}

void method_backup_files(struct api *api, struct request *r)
{
	handle_request(api, r, false);
}

void method_backup_fetch(struct api *api, struct request *r)
{
	handle_request(api, r, true);
}
