/* SPDX-License-Identifier: Apache-2.0
 * The results of guests_ask_agent() and guests_ask_screen(). */
#ifndef KEDGE_AGENT_HOST_GUESTS_RESULTS_H
#define KEDGE_AGENT_HOST_GUESTS_RESULTS_H

#include "proto/result.h"

extern const struct result guests_agent_result, guests_screen_result;

#endif
