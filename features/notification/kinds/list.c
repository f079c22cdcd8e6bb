/* SPDX-License-Identifier: Apache-2.0
 * Registers the field tables of this feature. */
#include "features/notification/kinds/notification.h"
#include "proto/resource/kinds.h"

const struct kind_row notification_kinds[] = {
	{&notification_kind, "role-grant"},
	{0},
};
