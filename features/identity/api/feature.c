/* SPDX-License-Identifier: Apache-2.0
 * Registers users and identity providers with kedged. */
#include "features/identity/api/feature.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/dry_run.h"
#include "features/audit/api/audit.h"
#include "features/identity/api/accounts.h"
#include "features/identity/api/directory.h"
#include "features/identity/api/directory_users.h"
#include "features/identity/api/last_use.h"
#include "features/identity/api/listed_sessions.h"
#include "features/identity/api/logins.h"
#include "features/identity/api/password_rules.h"
#include "features/identity/api/people.h"
#include "features/identity/api/role_grants.h"
#include "features/identity/api/second_factor.h"
#include "features/identity/api/shared_sessions.h"
#include "features/identity/api/token_expiry.h"
#include "features/identity/api/users.h"

#include <stdlib.h>

static const struct kind_ops *const kinds[] = {
	&user_ops, &identity_provider_ops, &user_token_ops, &role_grant_ops, &login_policy_ops, &directory_user_ops,
	NULL};

/* clang-format off */
/* Anyone with a role may log in and out, hence VERB_READ on the cluster. */
static const struct method methods[] = {
	{"user.link", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, .local = method_user_link,
	 .scope = SCOPE_FILTERED,
	 .after = "key-provider.test", .summary = "Create a login link",
	 .result = &login_link_result},
	{"user.token", METHOD_LOCAL, VERB_WRITE, "user", params_user_token, .is_strict = true,
	 .local = method_user_token, .summary = "Create a bearer token",
	 .result = &credential_result},
	{"user.password", METHOD_LOCAL, VERB_WRITE, "user", params_user_password, .is_strict = true,
	 .catches_up = true, .local = method_user_password, .summary = "Set the password",
	 .result = &credential_result},
	{"user.grant", METHOD_LOCAL, VERB_WRITE, "user", params_user_grant, .is_strict = true, .catches_up = true,
	 .local = method_user_grant, .result = &credential_result,
	 .summary = "Give the consoles and the power of one VM for a limited time"},
	{"user.change_password", METHOD_LOCAL, VERB_READ, "cluster", params_user_change_password, .is_strict = true,
	 .local = method_user_change_password, .scope = SCOPE_FILTERED, .summary = "Change your own password",
	 .result = &credential_result, .admits_console = true},
	{"user.new_totp", METHOD_LOCAL, VERB_READ, "cluster", params_user_new_totp, .is_strict = true,
	 .local = method_user_new_totp, .scope = SCOPE_FILTERED, .summary = "Generate a key for two-factor login",
	 .result = &totp_offer_result, .admits_console = true},
	{"user.enrol_totp", METHOD_LOCAL, VERB_READ, "cluster", params_user_enrol_totp, .is_strict = true,
	 .local = method_user_enrol_totp, .scope = SCOPE_FILTERED, .summary = "Turn on your own two-factor login",
	 .result = &credential_result, .admits_console = true},
	{"user.remove_totp", METHOD_LOCAL, VERB_READ, "cluster", params_user_remove_totp, .is_strict = true,
	 .local = method_user_remove_totp, .scope = SCOPE_FILTERED, .summary = "Turn off your own two-factor login",
	 .result = &credential_result, .admits_console = true},
	{"user.set_totp", METHOD_LOCAL, VERB_WRITE, "user", params_user_set_totp, .is_strict = true,
	 .local = method_user_set_totp, .summary = "Turn on two-factor login",
	 .result = &credential_result},
	{"user.reset_totp", METHOD_LOCAL, VERB_WRITE, "user", params_user_reset_totp, .is_strict = true,
	 .local = method_user_reset_totp, .summary = "Turn off two-factor login, and end the user's sessions",
	 .result = &credential_result},
	{DRY_RUN "user.reset_totp", METHOD_READ, VERB_WRITE, "user", params_user_reset_totp, .is_strict = true,
	 .read = method_dry_run_reset_totp},
	{"user.unlock", METHOD_DERIVED, VERB_OPERATE, "user", params_user_unlock, .is_strict = true,
	 .change = method_user_unlock, .summary = "End a lockout or inactivity"},
	{"directory-user.unlock", METHOD_DERIVED, VERB_OPERATE, "directory-user", params_directory_user,
	 .is_strict = true, .change = method_directory_user_unlock, .summary = "End a lockout",
	 .result = &directory_account_result},
	{"directory-user.reset", METHOD_DERIVED, VERB_DELETE, "directory-user", params_directory_user,
	 .is_strict = true, .change = method_directory_user_reset,
	 .summary = "Turn off two-factor login, and end the user's sessions",
	 .result = &directory_account_result},
	{"directory-user.enrol", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true,
	 .change = method_directory_user_enrol},
	{"user.attempt", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true, .change = method_user_attempt},
	{"user.password_checked", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true,
	 .change = method_user_password_checked},
	{"user.spend_totp", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true,
	 .change = method_user_spend_totp},
	{"user.token_seen", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true,
	 .change = method_user_token_seen},
	{"access.list", METHOD_READ, VERB_READ, LOGIN_KIND, .is_strict = true, .read = method_access_list,
	 .summary = "List everyone who has access",
	 .result = &access_list_result},
	{"user.activity", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, .local = method_user_activity,
	 .scope = SCOPE_FILTERED, .summary = "Restart the idle timeout of your session",
	 .admits_console = true},
	{"login.list", METHOD_READ, VERB_READ, LOGIN_KIND, .is_strict = true, .read = method_login_list,
	 .after = "token.seed", .summary = "List the logins",
	 .result = &login_list_result},
	{"login.revoke", METHOD_DERIVED, VERB_DELETE, LOGIN_KIND, params_login_revoke, .is_strict = true,
	 .change = method_login_revoke, .summary = "Revoke one login or web session, or all that a person holds",
	 .result = &revocation_result},
	{"login.end", METHOD_LOCAL, VERB_READ, "cluster", .is_strict = true, .local = method_login_end,
	 .scope = SCOPE_FILTERED, .summary = "End the login of this connection",
	 .admits_console = true},
	{"login.add", METHOD_DERIVED, VERB_READ, "cluster", .is_internal = true, .change = method_login_add,
	 .applied = method_login_added, .scope = SCOPE_FILTERED,
	 .result = &login_index_result, .admits_console = true},
	{"login.delete", METHOD_DERIVED, VERB_READ, "cluster", .is_internal = true, .change = method_login_revoke,
	 .scope = SCOPE_FILTERED,
	 .result = &revocation_result, .admits_console = true},
	{"session.add", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true, .change = method_session_add},
	{"session.touch", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true, .change = method_session_touch},
	{"session.delete", METHOD_DERIVED, VERB_REPORT, "cluster", .is_internal = true,
	 .change = method_session_delete},
	{0},
};
/* clang-format on */

static bool step(struct api *api)
{
	providers_step(api);
	second_factor_step(api, clock_boottime());
	listed_sessions_step(api, users_sessions(api));
	directory_users_step(api, clock_boottime());
	shared_sessions_step(api);
	user_credentials_step(api, clock_boottime());
	role_grants_step(api, clock_boottime());
	token_expiry_step(api, clock_boottime());
	return false;
}

static void close_feature(struct api *api)
{
	providers_close(api);
	second_factor_step(api, UINT64_MAX);
	directory_users_step(api, UINT64_MAX);
	shared_sessions_close(api);
	user_credentials_step(api, UINT64_MAX);
}

static void release(struct api *api)
{
	providers_free(api);
	logins_free(api);
	second_factor_free(api);
	accounts_free(api);
	free(identity_state(api)->activities);
	(void)users_free(identity_state(api)->users);
	(void)role_grants_free(identity_state(api)->role_grants);
}

static void on_response(const struct request *r)
{
	if (audit_is_applied(r))
		role_grants_audit(r->ctl->api, &r->who, unpack_key(r->params, "documents"));
}

static void find_alerts(struct trouble_list *l)
{
	providers_find_alerts(l);
	directory_find_alerts(l);
	accounts_find_alerts(l);
	token_expiry_find_alerts(l);
	user_certificates_find_alerts(l);
}

const struct feature identity_feature[] = {{
	.state_bytes = sizeof(struct identity_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = identity_alerts,
	.find_alerts = find_alerts,
	.step = step,
	.free = release,
	.close = close_feature,
	.objects.check_change = last_admin_check,
	.on.response = on_response,
	.logins.admit = logins_admit,
	.logins.has_ended = logins_has_ended,
}};
