/* SPDX-License-Identifier: Apache-2.0
 * Runs debsecan on package lists. The feed is kept in a temporary directory. Everything blocks. */
#ifndef KEDGE_FEATURES_POLICY_DEBSECAN_H
#define KEDGE_FEATURES_POLICY_DEBSECAN_H

#include "proto/proto.h"

#define DEBSECAN_FEED_BYTES_MAX (64U << 20) /* also when unpacked */
#define DEBSECAN_FILE_SCHEME    "file://"

/* A feed has no date of its own. */
struct debsecan_version {
	uint64_t digest;
	usec_t made_by; /* it existed at this time */
};

struct debsecan {
	const char *source; /* a URL or an absolute directory, with a file for each release */
	int (*download)(const void *ctx, const char *url, const char *path, struct err *e);
	const void *ctx;
	struct debsecan_version feed; /* of the last run; @download may give its file the server's time */
	/* private */
	char dir[64];
	char suite[NAME_BYTES_MAX]; /* of the last run */
	struct buf feeds;           /* the outcome for each release that was tried */
};

[[nodiscard]] int debsecan_open(struct debsecan *d, struct err *e);
void debsecan_close(struct debsecan *d);

/* Append its output for the contents of os-release with /proc/version, and of dpkg's status file, as a string. */
[[nodiscard]] int debsecan_run(struct debsecan *d, const char *release, const char *status, struct buf *ret,
			       struct err *e);

/* Fails if the last run does not prove that there are no further findings: @feed is too old, or the release is out of
 * support. */
[[nodiscard]] int debsecan_check_age(const struct debsecan *d, const struct debsecan_version *feed, struct err *e);

/* The next finding in that output, or NULL. It reads "CVE-2030-1234 PACKAGE (fixed, high urgency)". */
char *debsecan_next(char **output);
#define DEBSECAN_FIXABLE " (fixed"
#define DEBSECAN_URGENT  "high urgency"

#endif
