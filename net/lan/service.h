/* SPDX-License-Identifier: Apache-2.0
 * Health checks, and their TCP and HTTP probes. */
#ifndef KEDGE_LAN_SERVICE_H
#define KEDGE_LAN_SERVICE_H

#include "base/base.h"

#define HEALTH_PATH_BYTES_MAX 256

enum health_type { HEALTH_NONE, HEALTH_AGENT, HEALTH_TCP, HEALTH_HTTP, HEALTH_IMAGE };

/* A VM's ha.check, or the HEALTHCHECK of its container image. */
struct health_check {
	enum health_type type;
	uint16_t port;
	char path[HEALTH_PATH_BYTES_MAX];
	char host[NAME_BYTES_MAX]; /* for the Host header; "": the address */
	usec_t interval, timeout, start_period;
	uint32_t failures; /* that restart the VM; 0: it is never restarted */
	bool is_optional;  /* HEALTH_IMAGE: the image may have none, so a guest that does not respond passes */
};

/* Of the results for a guest's several addresses, the greatest applies. */
enum health_result {
	HEALTH_SKIPPED,     /* there is no check, or the guest is paused */
	HEALTH_UNAVAILABLE, /* this node cannot perform the check, which says nothing about the guest */
	HEALTH_FAILED,
	HEALTH_PASSED,
	HEALTH_CRASHED, /* independent of any check */
};

/* [any] Send a probe's request on the connected @fd. 0 or a negative errno. */
[[nodiscard]] int health_http_send(int fd, const char *address, uint16_t port, const char *path);
/* [any] */
bool health_http_passes(unsigned status);
/* [any] The status code at the start of an HTTP response, or 0. */
unsigned health_http_status(const char *response, size_t n);
/* [worker] Perform @check against @address, an on-link neighbour of @interface. Blocks for at most its timeout.
 * Unless it passes, @e has the reason, which contains no text from the guest. */
enum health_result health_probe_service(const struct health_check *check, const char *interface, const char *address,
					struct err *e);

#endif
