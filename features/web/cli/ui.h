/* SPDX-License-Identifier: Apache-2.0
 * kedge ui and its local proxy. */
#ifndef KEDGE_CLI_UI_H
#define KEDGE_CLI_UI_H

#include "cli/command.h"

#define UI_HEAD_BYTES_MAX (32U << 10) /* a browser also sends the cookies of every other port on the host */
#define UI_SECRET_BYTES   33

/* ui_proxy.c: [worker] Serve the UI on the loopback address until --timeout, with the context's certificate. */
[[nodiscard]] int ui_proxy(const struct args *args, struct err *e);

enum ui_target {
	UI_FILE, /* part of the login page: needs no cookie */
	UI_LOGIN,
	UI_LOGOUT,
	UI_API,
};

struct ui_request {
	enum ui_target target;
	uint64_t body_bytes;
	bool is_upgrade;
	bool is_forgeable; /* it changes something, but lacks the CSRF header */
	char cookie[UI_SECRET_BYTES];
};

/* ui_request.c: [any] Parse the request line and headers in @head, which is terminated and ends with a blank line.
 * @host is the proxy's own HOST:PORT. Appends the head for the node to @ret_head: it has only known headers, and none
 * with credentials. Returns 0, or the HTTP status of a refusal. */
int ui_request_parse(char *head, const char *host, const char *cookie_name, struct ui_request *ret,
		     struct buf *ret_head);

#endif
