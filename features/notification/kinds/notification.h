/* SPDX-License-Identifier: Apache-2.0
 * Where alerts and heartbeats are sent. */
#ifndef KEDGE_RESOURCE_KINDS_NOTIFICATION_H
#define KEDGE_RESOURCE_KINDS_NOTIFICATION_H

#include "base/calendar.h"
#include "proto/resource/spec.h"

#define NOTIFICATIONS_MAX 8

struct notification_oauth2 {
	uint64_t said;
	char token_url[1024]; /* "": the secret is a password */
	char client_id[256], scope[256];
	char refresh_token[NAME_BYTES_MAX];
};

struct notification_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char url[1024];
	char format[16];
	char from[256], to[1024];
	bool starttls;
	char user[256];
	char secret[NAME_BYTES_MAX];
	struct notification_oauth2 oauth2;
	char severity[16];
	usec_t delay;
	bool all_clear, incidents;
	usec_t remind;
	char summary[CALENDAR_BYTES_MAX], time_zone[CALENDAR_ZONE_BYTES_MAX];
	char link[256];
	char body[4096], content_type[40];
	char heartbeat[1024];
	char heartbeat_method[8];
	usec_t heartbeat_interval;
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] Is @url that of a mail server rather than a webhook? */
bool notification_is_mail(const char *url);

/* What a body template can contain, each between {{ and }}. */
enum placeholder {
	FOR_TITLE,
	FOR_TEXT,
	FOR_STATUS,
	FOR_SEVERITY,
	FOR_CLUSTER,
	FOR_VMS,
	FOR_TIME,
	FOR_LINK,
	PLACEHOLDERS
};
/* [any] The one at the beginning of @text, and its length. PLACEHOLDERS: there is none. */
enum placeholder notification_placeholder(const char *text, size_t *ret_length);

extern const struct kind notification_kind;

#endif
