/* SPDX-License-Identifier: Apache-2.0
 * The steps of a diagnosis on one NIC. Each adds its result to the report, and returns whether the next may follow. */
#ifndef KEDGE_REACH_STEPS_H
#define KEDGE_REACH_STEPS_H

#include "features/reach/diagnosis.h"
#include "features/reach/wire.h"

struct walk {
	const struct reach_question *q;
	const struct reach_nic *nic;
	struct reach_report *report;
	usec_t deadline;
	struct wire wire;
	struct lan_ip own, host;
	struct ether_addr next_hop;
	enum { HOP_UNKNOWN, HOP_GUESSED, HOP_CONFIGURED, HOP_SEEN } hop; /* HOP_SEEN: the guest has used it */
	bool may_use_other_nic;                                          /* the failure may concern only this one */
};

/* diagnosis.c: add a step. Returns false if it has failed. */
bool walk_note(struct walk *w, const char *step, enum reach_result result, const char *fmt, ...) KEDGE_PRINTF(4, 5);

/* A probe that is repeated until its response arrives. */
struct exchange {
	const struct lan_frame *probes;
	size_t n;
	bool as_guest; /* otherwise the probes go to the guest */
	bool is_brief; /* it waits for half the patience */
	/* Sees every frame. True: this is the response. */
	bool (*accepts)(const struct exchange *x, const struct lan_frame *frame, bool is_from_guest);
	void *ctx;
};

enum outcome { RESPONDED, SILENT, NOT_TRIED /* for lack of time, or because of a fault of the node */ };

/* diagnosis.c: @ret is valid until the next exchange. */
enum outcome walk_exchange(struct walk *w, const struct exchange *x, struct lan_frame *ret);
/* Note that @step was NOT_TRIED. Returns false. */
bool walk_give_up(struct walk *w, const char *step);

/* steps_nic.c */
bool step_link(struct walk *w);
bool step_address(struct walk *w);
bool step_rules(struct walk *w);
/* Note a failure of @step if the VM's rules block @flow. @prefix begins the text. */
bool walk_passes_rules(struct walk *w, const char *step, const struct lan_flow *flow, const char *prefix);

/* steps_path.c */
bool step_dns(struct walk *w);
bool step_route(struct walk *w);
bool step_host(struct walk *w);
bool step_service(struct walk *w);
bool step_source(struct walk *w);

#endif
