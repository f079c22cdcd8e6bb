/* SPDX-License-Identifier: Apache-2.0
 * The parameters for the options --freeze and --crash-consistent. Without them, the cluster decides. */
#ifndef KEDGE_CLI_FREEZE_ARGS_H
#define KEDGE_CLI_FREEZE_ARGS_H

#include "cli/command.h"

#define FREEZE_ARGS(args)                                 \
	ARG_IF((args)->freeze, ARG_BOOL("freeze", true)), \
		ARG_IF(option_flag(args, "--crash-consistent"), ARG_BOOL("crash_consistent", true))

#endif
