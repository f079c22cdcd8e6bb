/* SPDX-License-Identifier: Apache-2.0
 * The parameters of the methods in user_credentials.c. */
#include "features/identity/api/users.h"

#include "features/identity/api/second_factor.h"

#define NAME "name", PARAM_STRING, "the user, who is created if necessary", .required = true

const struct param params_user_token[] = {
	{NAME},
	{"role", PARAM_STRING, .help = "viewer, auditor, operator or admin; by default the user's role, or viewer"},
	{"project", PARAM_STRING, .help = "limit the token to this project; a new user gets a role only there"},
	{"expires_sec", PARAM_INTEGER, .help = "the lifetime in seconds; by default 90 days"},
	{"renew", PARAM_BOOLEAN, .help = "count the lifetime from the last use"},
	{0},
};

const struct param params_user_password[] = {
	{NAME},
	{"password", PARAM_STRING, .help = "at least 8 characters, or as the login policy requires", .required = true},
	{"role", PARAM_STRING, .help = "viewer, auditor, operator or admin; by default unchanged, or viewer"},
	{"project", PARAM_STRING, .help = "the role applies to this project; a new user gets no other"},
	{"remove_last_admin", PARAM_BOOLEAN, .help = "proceed although no admin could log in afterwards"},
	{0},
};

#define CURRENT "current", PARAM_STRING, "the caller's current password", .required = true
#define CODE    SECOND_FACTOR_PARAM, PARAM_STRING, .help = "the authenticator's current code"
#define SECRET  "secret", PARAM_STRING, "from user.new_totp", .required = true
#define USER    "name", PARAM_STRING, "the user", .required = true

const struct param params_user_change_password[] = {
	{CURRENT},
	{"password", PARAM_STRING, .help = "at least 8 characters, or as the login policy requires", .required = true},
	{CODE},
	{0},
};

const struct param params_user_enrol_totp[] = {{CURRENT}, {SECRET}, {CODE, .required = true}, {0}};
const struct param params_user_remove_totp[] = {{CURRENT}, {CODE, .required = true}, {0}};
const struct param params_user_set_totp[] = {{USER}, {SECRET}, {CODE, .required = true}, {0}};
const struct param params_user_reset_totp[] = {{USER}, {0}};
