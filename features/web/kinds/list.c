/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/web/kinds/web_server.h"
#include "proto/resource/kinds.h"

const struct kind_row web_kinds[] = {
	{&web_server_kind, "project"},
	{0},
};
