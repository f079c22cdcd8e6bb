/* SPDX-License-Identifier: Apache-2.0
 * The state and the tables of users and identity providers in kedged. [loop] */
#ifndef KEDGE_FEATURES_IDENTITY_API_FEATURE_H
#define KEDGE_FEATURES_IDENTITY_API_FEATURE_H

#include "agent/api/feature.h"

struct identity_feature_state {
	/* Each is created on first use. */
	struct users *users;
	struct providers *providers;
	struct directories *directories;
	struct throttle *device_throttles; /* per address and per node */
	struct role_grants *role_grants;
	struct second_factor *second_factor;
	struct activity *activities;
	struct counted_failures *counted_failures;

	struct credential_update *updates;  /* committed, but not yet applied here */
	struct directory_login *enrolments; /* likewise */
	unsigned n_token_reports;
	usec_t next_token_sweep;

	/* shared_sessions.c */
	bool shares_sessions;
	struct session_change *session_changes;
	usec_t next_session_deletion;
	usec_t next_session_comparison; /* listed_sessions.c */
};

/* Indexes into identity_alerts. */
enum { ALERT_IDENTITY_PROVIDER_FAILING, ALERT_TOKEN_EXPIRES, ALERT_CERTIFICATE_EXCEEDS_USER, ALERT_ACCOUNT_LOCKED };

extern const struct feature identity_feature[];
extern const struct kind_ops user_ops, identity_provider_ops, user_token_ops, role_grant_ops, login_policy_ops,
	directory_user_ops;
extern const struct alert_type identity_alerts[];
extern const struct result access_list_result, credential_result, directory_account_result,
	directory_user_status_result, login_index_result, login_link_result, login_list_result, revocation_result,
	token_status_result, totp_offer_result, user_status_result;

static inline struct identity_feature_state *identity_state(struct api *api)
{
	return feature_state(api, identity_feature);
}

/* ---- identity_providers.c ---- */

/* Once per turn. */
void providers_step(struct api *api);
/* Cancel all calls to providers. Call providers_free() after the loop has ended. */
void providers_close(struct api *api);
void providers_free(struct api *api);

/* ---- last_admin.c ---- */

/* For objects.check_change. */
int last_admin_check(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- login_exchange.c ---- */

/* After the loop has ended. */
void logins_free(struct api *api);

/* ---- users.c ---- */

/* After the loop has ended. NULL is allowed; returns NULL. */
struct users *users_free(struct users *users);

/* [loop] role_grants.c: note the deadlines of new grants and, as leader, delete the expired ones. */
void role_grants_step(struct api *api, usec_t now);
struct role_grants *role_grants_free(struct role_grants *all);

#endif
