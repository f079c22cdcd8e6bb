/* SPDX-License-Identifier: Apache-2.0
 * The records of a vulnerability scan. kedged passes one for each system to the worker, which returns them with their
 * findings. They are stored in the same form. */
#ifndef KEDGE_FEATURES_SCANS_PROTOCOL_H
#define KEDGE_FEATURES_SCANS_PROTOCOL_H

#include "features/policy/debsecan.h"

#define SCAN_KIND "vulnerability-scan" /* of the resource, its job and the worker's task */
#define SCAN_NAME "default"

#define SCAN_RESULTS_BYTES_MAX (RESOURCE_LARGE_BYTES_MAX - 1024)
#define SCAN_RECORD_BYTES_MAX  (REASON_BYTES_MAX + 96) /* without its text */
#define SCAN_FINDINGS_MAX      20                      /* that are listed for one system */

static_assert((VMS_MAX + NODES_MAX) * SCAN_RECORD_BYTES_MAX < SCAN_RESULTS_BYTES_MAX, "every system has a result");

/* Debian rates only a part of the vulnerabilities. */
enum severity { SEVERITY_HIGH, SEVERITY_MEDIUM, SEVERITY_UNRATED, SEVERITY_LOW, SEVERITIES };

struct scan_job {
	uint64_t uid; /* of the definition */
	char source[PATH_BYTES_MAX];
	bool rates_unfixed; /* false only in stored jobs that predate it */
	/* Set for the worker. */
	uint32_t n_systems;
	usec_t time;
};

/* What a scan cannot replace stays from the earlier ones. */
struct scan_record {
	uint64_t id;     /* differs when a name is reused */
	bool is_skipped; /* by the last scan */
	char error[REASON_BYTES_MAX];
	usec_t time; /* of the rest; 0: it was never assessed */
	struct debsecan_version feed;
	uint32_t fixable[SEVERITIES], unfixed, unfixed_high;
	/* Lines of "SEVERITY ID PACKAGE", worst first. To the worker, unless skipped: os-release and the package list.
	 */
	struct message_bin text;
};

extern const char *const severity_names[SEVERITIES];
extern const struct message_type scan_job_type, scan_record_type;

/* [any] Take the first record off @rest. False: there is none. */
bool scan_record_next(struct message_bin *rest, struct scan_record *ret);

#endif
