/* SPDX-License-Identifier: Apache-2.0
 * Which path carries the traffic to one peer. A pure decision: paths are only compared with each other, so a peer that
 * stalls briefly changes nothing. [any] */
#ifndef KEDGE_FEATURES_LINKS_CHOICE_H
#define KEDGE_FEATURES_LINKS_CHOICE_H

#include "base/base.h"

#define PATH_NONE (-1)

/* Bit i is set if the probe of i rounds ago was answered. */
typedef uint64_t path_history_t;

enum path_quality { PATH_DOWN, PATH_LOSSY, PATH_CLEAN };

enum path_quality path_quality(path_history_t history);

/* Sets of paths have a bit each. */

/* The paths with at most a quarter of the speed of a clean one. A speed of 0 is unknown. */
unsigned paths_outpaced(const path_history_t *histories, const unsigned *speeds, int n);

/* Does @path queue its packets while another does not? @prompt has the probes that were answered within their round. */
bool path_lags(const path_history_t *histories, const path_history_t *prompt, int n, int path);

/* @histories are in the order of preference, but those in @slow follow all others. @current may be PATH_NONE, and stays
 * while nothing is better. */
int path_choose(const path_history_t *histories, int n, unsigned slow, int current);

#endif
