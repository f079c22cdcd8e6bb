/* SPDX-License-Identifier: Apache-2.0
 * Registers the assessment with kedged. The node that is asked verifies the audit trail, and the leader judges. */
#include "features/assessment/api/assessment.h"

#include "agent/api/requests/ctl_internal.h"

static void judged_cb(void *ctx, const struct reply *reply)
{
	struct buf result = {0};

	if (reply->result)
		pack_copy(&(struct pack){.out = &result}, reply->result);
	ctl_answer(ctx, reply->error.code, reply->error.text, &result);
	buf_free(&result);
}

static void verified_cb(void *ctx, const struct reply *reply)
{
	struct request *r = ctx;

	if (reply->result)
		call_send(api_caller(r->ctl->api), "compliance.judge", ARGS(ARG_COPY("trail", reply->result)),
			  judged_cb, r);
	else
		ctl_answer(r, reply->error.code, reply->error.text, NULL);
}

static void method_assess(struct api *, struct request *r)
{
	call_send(ctl_caller_for(r), "audit.verify", NULL, verified_cb, r);
}

/* clang-format off */
static const struct method methods[] = {
	{"compliance.assess", METHOD_LOCAL, VERB_READ, "audit", .is_strict = true, .local = method_assess,
	 .after = "compliance.fixes", .route = "GET /v1/compliance/assessment",
	 .summary = "Check the site's logins, audit trail, encryption and backups",
	 .result = &assessment_result},
	{"compliance.judge", METHOD_READ, VERB_REPORT, "audit", .is_internal = true, .read = method_compliance_judge,
	 .result = &assessment_result},
	{0},
};
/* clang-format on */

const struct feature assessment_feature[] = {{.methods = methods}};
