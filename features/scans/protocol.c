/* SPDX-License-Identifier: Apache-2.0
 * The formats of a vulnerability scan. */
#include "features/scans/protocol.h"

const char *const severity_names[SEVERITIES] = {"high", "medium", "unrated", "low"};

#define F(kind, field) MESSAGE_FIELD(struct scan_job, kind, field)
static const struct message_field job_fields[] = {F(U64, uid), F(STR, source), F(U32, n_systems), F(U64, time),
						  F(BOOL, rates_unfixed)};
const struct message_type scan_job_type = {1, "scan_job", sizeof(struct scan_job), ARRAY_LEN(job_fields), job_fields};
#undef F

#define F(kind, field) MESSAGE_FIELD(struct scan_record, kind, field)
static const struct message_field record_fields[] = {
	F(U64, id),          F(STR, error),        F(U32, fixable[0]),  F(U32, fixable[1]),  F(U32, fixable[2]),
	F(U32, fixable[3]),  F(U32, unfixed),      F(BIN, text),        F(BOOL, is_skipped), F(U64, time),
	F(U64, feed.digest), F(U64, feed.made_by), F(U32, unfixed_high)};
const struct message_type scan_record_type = {2, "scan_record", sizeof(struct scan_record), ARRAY_LEN(record_fields),
					      record_fields};

bool scan_record_next(struct message_bin *rest, struct scan_record *ret)
{
	size_t used;

	if (rest->n == 0 || message_decode(&scan_record_type, rest->p, rest->n, ret, &used) < 0)
		return false;
	rest->p += used;
	rest->n -= used;
	return true;
}
