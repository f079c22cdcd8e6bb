/* SPDX-License-Identifier: Apache-2.0
 * The request that makes kedge-worker deliver a notification. The body arrives on WORKER_INPUT_FD. */
#ifndef KEDGE_WORKER_NOTIFY_H
#define KEDGE_WORKER_NOTIFY_H

#include "proto/proto.h"

/* Ends the error of a refused login. */
#define NOTIFICATION_LOGIN_REMEDY " (check user and secret)"

#define WORKER_WEBHOOK "webhook"
#define WORKER_MAIL    "mail"

struct worker_notify {
	char url[1024];
	char user[256], secret[4096];
	char from[256], to[1024], subject[256]; /* WORKER_MAIL; printable ASCII */
	bool starttls;
	bool needs_all_recipients; /* otherwise one closed mailbox does not keep the mail from the others */
	char headers[512];         /* WORKER_WEBHOOK; one per line */
	bool is_get;
	char token_url[1024], client_id[256], scope[256], refresh_token[4096]; /* WORKER_MAIL with XOAUTH2 */
	/* Deliver nothing. A mail server is asked to accept the login, the sender and one recipient. A webhook gets an
	 * OPTIONS request without the secret, and must not answer it with an error of a firewall or a proxy. */
	bool is_probe;
	bool accepts_any_status; /* in such a probe of a webhook */
};

extern const struct message_type worker_notify_type;

#endif
