/* SPDX-License-Identifier: Apache-2.0
 * Server operations for notifications. */
#include "agent/api/kinds.h"
#include "features/notification/api/feature.h"
#include "features/notification/api/notifier.h"
#include "features/notification/kinds/notification.h"

/* Only for administrators: a URL makes the nodes connect somewhere, and often contains a credential. */
const struct kind_ops notification_ops = {.kind = &notification_kind,
					  .limit = NOTIFICATIONS_MAX,
					  .status = notifier_pack_status,
					  .status_result = &notification_status_result,
					  .readiness = notifier_judge};
