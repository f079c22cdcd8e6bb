/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of background jobs. Everything is [loop]. */
#ifndef KEDGE_API_JOBS_H
#define KEDGE_API_JOBS_H

#include "agent/api/requests/methods.h"

struct trouble_list;

extern const struct param params_download[];
extern const struct result job_list_result, job_details_result;

/* The result of a method that creates or changes a job, and its row. */
extern const struct result job_id_result;
struct job_reference {
	const char *id;
};

int method_image_download(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_job_list(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_job_show(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_job_cancel(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* From the node that runs the attempt. */
int method_job_progress(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_job_finish(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* The ID of the job that a request creates. A repeated request yields the same one. */
void jobs_derive_id(const struct msgpack_object *params, char ret[NAME_BYTES_MAX]);

void jobs_find_alerts(struct trouble_list *l);

/* Validates @url and removes what may be a credential: the user information and the query. */
bool jobs_summarize_url(const char *url, char ret[JOB_TEXT_BYTES_MAX]);

#endif
