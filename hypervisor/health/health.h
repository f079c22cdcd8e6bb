/* SPDX-License-Identifier: Apache-2.0
 * Detects a dead guest inside a live QEMU (docs/guides/health.md). */
#ifndef KEDGE_HEALTH_HEALTH_H
#define KEDGE_HEALTH_HEALTH_H

#include "net/lan/lan.h"

/* ---- policy.c: when to restart. Pure; [any] ---- */

/* All zero for a guest that is starting. */
struct health_state {
	usec_t last_tick;
	usec_t booting_for; /* excludes interruptions */
	bool has_passed;    /* since it booted */
	bool is_stale;      /* the probe in progress overlaps an interruption */
	uint32_t failures;  /* consecutive */
};

/* Call at least once per second; a longer gap is an interruption, because the guest may have been frozen in it. */
void health_tick(struct health_state *s, bool can_run, usec_t now);
/* The guest has rebooted inside the same QEMU. */
void health_rebooted(struct health_state *s);
void health_probe_started(struct health_state *s);
/* Returns true if the guest must be restarted. */
bool health_probe_finished(struct health_state *s, const struct health_check *check, enum health_result result);
bool health_is_booting(const struct health_state *s, const struct health_check *check);

/* ---- console_owner.c: a console log outlives its VM, and another project may reuse the name ---- */

/* [worker] Call before QEMU starts. Discards the log at @path if it is another project's. */
void health_console_claim(const char *path, const char *uuid, const char *project);
/* [any] Whether the log at @path is missing, or was written by this VM or by an earlier one in its project. */
bool health_console_is_own(const char *path, const char *uuid, const char *project);

/* ---- panic.c: Linux panics without a pvpanic driver ---- */

/* [any] Whether the last line of console output is the last line of a panic. */
bool health_ends_with_panic(const char *output, size_t n);
/* [worker] The same for the console log at @path. */
bool health_console_shows_panic(const char *path);
/* [worker] Call before QEMU starts, so that the previous instance's panic is not attributed to the new one. */
void health_console_begin(const char *path);
/* [any] Whether QEMU's "info registers -a" is consistent with a panic: no vCPU is idle or in user mode. */
bool health_registers_show_panic(const char *dump);

#endif
