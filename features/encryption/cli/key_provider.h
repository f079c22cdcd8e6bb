/* SPDX-License-Identifier: Apache-2.0
 * The commands of key providers. */
#ifndef KEDGE_CLI_KEY_PROVIDER_H
#define KEDGE_CLI_KEY_PROVIDER_H

#include "cli/command.h"

int command_key_provider_test(const struct args *args, struct err *e);

#endif
