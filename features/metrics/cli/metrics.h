/* SPDX-License-Identifier: Apache-2.0
 * The commands for metrics. */
#ifndef KEDGE_CLI_METRICS_H
#define KEDGE_CLI_METRICS_H

#include "cli/command.h"

int command_top(const struct args *args, struct err *e);
int command_metrics(const struct args *args, struct err *e);
int command_history(const struct args *args, struct err *e);
int command_failovers(const struct args *args, struct err *e);

#endif
