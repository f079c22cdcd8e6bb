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

/* @histories are in the order of preference. @current may be PATH_NONE, and stays while nothing is better. */
int path_choose(const path_history_t *histories, int n, int current);

#endif
