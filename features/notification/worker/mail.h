/* SPDX-License-Identifier: Apache-2.0
 * The parts of a mail that strict servers check: the encoding of the body, and the name in the greeting. */
#ifndef KEDGE_NOTIFICATION_WORKER_MAIL_H
#define KEDGE_NOTIFICATION_WORKER_MAIL_H

#include "base/buf.h"

/* [any] Append @text as quoted-printable (RFC 2045, 6.7), whose lines are ASCII and have at most 76 characters. */
void mail_encode(const struct buf *text, struct buf *ret);

/* [main] Append @url and a NUL. libcurl greets the server with the URL's path, so a URL without one gets a fully
 * qualified name: this machine's, or else its host name in the domain of the address @from. */
void mail_url_with_greeting(const char *url, const char *from, struct buf *ret);

#endif
