/* SPDX-License-Identifier: Apache-2.0
 * The spec of a host update. */
#ifndef KEDGE_FEATURES_UPDATES_KINDS_HOST_UPDATE_H
#define KEDGE_FEATURES_UPDATES_KINDS_HOST_UPDATE_H

#include "base/calendar.h"
#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define HOST_UPDATE_KIND "host-update"

struct host_update_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], version[NAME_BYTES_MAX], node[NAME_BYTES_MAX];
	char window[CALENDAR_BYTES_MAX], schedule[CALENDAR_BYTES_MAX];
	bool allow_restart;
	uint32_t attempt;
	usec_t deadline;
	char description[DESCRIPTION_BYTES_MAX];
};

struct release {
	unsigned long major, minor;
};

extern const struct kind host_update_kind;

/* [any] The release that @version begins with. False: the version is invalid. */
bool host_update_release(const char *version, struct release *ret);

#endif
