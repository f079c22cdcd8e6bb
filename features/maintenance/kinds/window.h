/* SPDX-License-Identifier: Apache-2.0
 * The spec of a maintenance window. Everything is [any]. */
#ifndef KEDGE_MAINTENANCE_KINDS_WINDOW_H
#define KEDGE_MAINTENANCE_KINDS_WINDOW_H

#include "base/calendar.h"
#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define WINDOW_KIND     "maintenance-window"
#define WINDOWS_MAX     128
#define WINDOW_DAYS_MAX 90

struct window_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX], project[NAME_BYTES_MAX];
	uint32_t n_vms;
	char vms[64][NAME_BYTES_MAX];
	uint32_t n_match_labels;
	struct named_text match_labels[4];
	uint32_t n_nodes;
	char nodes[16][NAME_BYTES_MAX];
	bool site;
	char window[CALENDAR_BYTES_MAX], start[40], end[40];
	bool temporary;
	char description[DESCRIPTION_BYTES_MAX];
};

extern const struct kind window_kind;

/* When a window is open. */
struct openings {
	usec_t start, end;
	bool recurs;
	struct calendar calendar;
};

/* A window in a time zone that this machine lacks never opens. */
struct openings openings_of(const struct window_spec *spec);
/* The end of the opening that contains @wall; 0: it is closed then. */
usec_t openings_close(const struct openings *o, usec_t wall);
/* The first time from @wall on at which it is open; 0: there is none. */
usec_t openings_next(const struct openings *o, usec_t wall);
/* Is it open without a break from @from to @to? */
bool openings_contain(const struct openings *o, usec_t from, usec_t to);

#endif
