/* SPDX-License-Identifier: Apache-2.0
 * User-data that guests ignore without a word. */
#ifndef KEDGE_RESOURCE_CLOUD_INIT_H
#define KEDGE_RESOURCE_CLOUD_INIT_H

#include "base/base.h"

/* [any] Would cloud-init take @text as user-data? Else -EINVAL, and @e says: @file: what, why, what to do. */
[[nodiscard]] int user_data_check(const char *file, const struct buf *text, struct err *e);

/* [any] Has @line a public key for ssh, as in authorized_keys? */
bool ssh_key_is_valid(const char *line);

/* [any] Check that @config is empty, or YAML that looks like a network-config. Returns 0 or -EINVAL. */
[[nodiscard]] int cloud_init_check_network(const char *config, struct err *e);

#endif
