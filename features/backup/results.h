/* SPDX-License-Identifier: Apache-2.0
 * The results that the tasks of backups pack. [any] */
#ifndef KEDGE_BACKUP_RESULTS_H
#define KEDGE_BACKUP_RESULTS_H

#include "proto/result.h"

extern const struct result point_list_result, target_test_result, rebuild_plan_result;

/* The size, the free space and the recycle bin of a target, for RESULT_KEYS. The row is a struct repository_space. */
extern const struct result target_space_result;

/* The row of point_job_result. */
struct point_job {
	const char *id, *warning;
};

extern const struct result point_job_result;

#endif
