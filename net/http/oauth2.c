/* SPDX-License-Identifier: Apache-2.0
 * The messages of an OAuth 2.0 client. The caller sends them, with its own rules for trust and retries. */
#include "net/http/http.h"

#include "base/codec.h"

#include <jansson.h>
#include <stdlib.h>

#define LIFETIME_SEC_UNKNOWN 300

void oauth2_grant_client(struct oauth2_request *r, const char *scope)
{
	form_add(&r->form, "grant_type", "client_credentials");
	if (scope[0])
		form_add(&r->form, "scope", scope);
}

void oauth2_authenticate(struct oauth2_request *r, const char *client_id, const char *secret, bool uses_basic)
{
	if (uses_basic) {
		percent_append(client_id, PERCENT_COMPONENT, &r->user);
		percent_append(secret, PERCENT_COMPONENT, &r->password);
		return;
	}
	form_add(&r->form, "client_id", client_id);
	if (secret[0])
		form_add(&r->form, "client_secret", secret);
}

void oauth2_request_free(struct oauth2_request *r)
{
	buf_free(&r->form);
	buf_free(&r->user);
	buf_free(&r->password);
}

/* Some servers send the number as a string. */
static uint64_t lifetime_of(const json_t *value)
{
	if (json_is_string(value))
		return strtoull(json_string_value(value), NULL, 10);
	return json_integer_value(value) > 0 ? (uint64_t)json_integer_value(value) : LIFETIME_SEC_UNKNOWN;
}

struct oauth2_response oauth2_parse(const json_t *json)
{
	const char *error = json_string_value(json_object_get(json, "error"));
	const char *description = json_string_value(json_object_get(json, "error_description"));

	return (struct oauth2_response){.token = json_string_value(json_object_get(json, "access_token")),
					.lifetime_sec = lifetime_of(json_object_get(json, "expires_in")),
					.error = error,
					.reason = description ? description : error};
}
