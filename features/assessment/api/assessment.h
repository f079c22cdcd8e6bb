/* SPDX-License-Identifier: Apache-2.0
 * The requirements of an assessment, and what their checks share. Everything is [loop], on the leader. */
#ifndef KEDGE_FEATURES_ASSESSMENT_API_ASSESSMENT_H
#define KEDGE_FEATURES_ASSESSMENT_API_ASSESSMENT_H

#include "agent/api/feature.h"
#include "features/identity/kinds/login_policy.h"

#define NODE_AWAY_REMEDY "repeat the assessment when the node is back, or remove the node"

/* What several checks read. */
struct site_facts {
	struct api *api;
	struct trouble *alerts; /* also those that are silenced */
	size_t n_alerts;
	struct store_node hosts[NODES_MAX];
	size_t n_hosts;
	bool has_login_policy;
	struct login_policy_spec login_policy;
	const struct msgpack_object *access; /* the rows of access.list */
	const struct msgpack_object *trail;  /* the result of audit.verify */
};

/* Zero is not a pass, so a check that says nothing claims nothing. */
enum finding_result { FINDING_MANUAL, FINDING_PASSED, FINDING_FAILED, FINDING_RESULTS };

struct finding {
	enum finding_result result;
	char evidence[400];
	char remedy[ALERT_REMEDY_BYTES_MAX];
	size_t further; /* failures after the one in @evidence */
};

/* A row has either a check, or @advice for the assessor. */
struct requirement {
	const char *id;
	const char *control; /* of PCI DSS 4.0.1 */
	const char *title;
	void (*check)(const struct site_facts *site, struct finding *f);
	const char *advice;
};

/* Each ends with an empty row. */
extern const struct requirement login_requirements[], trail_requirements[], encryption_requirements[],
	backup_requirements[];

/* The first failure stays, and later ones are counted. */
void finding_fail(struct finding *f, const char *remedy, const char *fmt, ...) KEDGE_PRINTF(3, 4);
/* These do nothing after a failure. */
void finding_pass(struct finding *f, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void finding_leave_open(struct finding *f, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* Fail for each alert with @code. */
void finding_forbid_alert(struct finding *f, const struct site_facts *site, const char *code);
/* Leave the finding open if there is such an alert, because of @why. */
void finding_doubt_alert(struct finding *f, const struct site_facts *site, const char *code, const char *why);

/* Call @visit with the spec of each object of a kind. Returns their number. @visit may be NULL. */
size_t assessment_visit(const struct site_facts *site, const struct kind_ops *ops,
			void (*visit)(const struct site_facts *site, const void *spec, struct finding *f),
			struct finding *f);

extern const struct result assessment_result;

int method_compliance_judge(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

#endif
