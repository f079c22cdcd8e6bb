/* SPDX-License-Identifier: Apache-2.0
 * An incident: the interruptions that have one cause. Everything is [loop]. */
#ifndef KEDGE_INCIDENTS_INCIDENT_H
#define KEDGE_INCIDENTS_INCIDENT_H

#include "store/history/interruptions.h"

struct incident {
	uint64_t id;
	uint32_t cause;
	usec_t began, recorded;
	usec_t ended; /* or the present, while it @is_open */
	bool is_open;
	bool is_planned; /* all its parts are */
	bool has_note;
	struct interruption_note note; /* the latest */
	char title[256];
	size_t n;
	struct interruption *parts;  /* by their beginning */
	struct guest_record *guests; /* one for each */
};

/* With only the VMs of @projects, which may be NULL. False: there is none, and nothing to free. */
bool incident_load(struct store *s, uint64_t id, const struct project_set *projects, struct incident *ret);
void incident_free(struct incident *incident);

/* By its cause, or because it has lasted for longer than a boot. */
bool incident_is_critical(const struct incident *incident);
/* Append the names of the first @max VMs, and the number of the others. */
void incident_print_vms(const struct incident *incident, size_t max, struct buf *ret);

/* The row of the first is a struct incident, and that of the second a struct interruption_note. */
extern const struct result incident_result, incident_note_result;
/* Of incident.show, also for a struct incident. It adds the interruptions and the timeline. */
extern const struct result incident_report_result;

/* The lines of a notification, with times in UTC. */
void incident_print(const struct incident *incident, struct buf *ret);

#endif
