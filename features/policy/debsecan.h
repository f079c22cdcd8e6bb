/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on package lists. The feed is kept in a temporary directory. Everything blocks. */
#ifndef KEDGE_FEATURES_POLICY_DEBSECAN_H
#define KEDGE_FEATURES_POLICY_DEBSECAN_H

#include "proto/proto.h"

#include <time.h>

#define DEBSECAN_FEED_BYTES_MAX (64U << 20) /* also when unpacked */

struct debsecan {
	const char *source; /* a URL or an absolute directory, with a file for each release */
	int (*download)(const void *ctx, const char *url, const char *path, struct err *e);
	const void *ctx;
	time_t modified; /* of the file that @download wrote, for the feed of the last run */
	/* private */
	char dir[64];
	struct buf feeds; /* the outcome for each release that was tried */
};

int debsecan_open(struct debsecan *d, struct err *e) KEDGE_MUST_CHECK;
void debsecan_close(struct debsecan *d);

/* Append its output for the contents of os-release and of dpkg's status file, as a string. */
int debsecan_run(struct debsecan *d, const char *release, const char *status, struct buf *ret,
		 struct err *e) KEDGE_MUST_CHECK;

/* The next finding in that output, or NULL. It reads "CVE-2030-1234 PACKAGE (fixed, high urgency)". */
char *debsecan_next(char **output);
#define DEBSECAN_FIXABLE " (fixed"

#endif
