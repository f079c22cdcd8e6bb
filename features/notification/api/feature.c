/* SPDX-License-Identifier: Apache-2.0
 * Registers notifications with kedged. */
#include "features/notification/api/feature.h"
#include "features/notification/api/notifier.h"

static const struct kind_ops *const kinds[] = {&notification_ops, NULL};

/* clang-format off */
static const struct method methods[] = {
	{"notification.test", METHOD_LOCAL, VERB_OPERATE, "notification", params_name, .is_strict = true,
	 .catches_up = true, .local = method_notification_test,
	 .after = "token.create", .summary = "Send a test notification", .result = &notification_test_result},
	{0},
};
/* clang-format on */

static void open_feature(struct api *api)
{
	notification_state(api)->notifier = notifier_new(api);
}

static bool step(struct api *api)
{
	relay_step(api);
	notifier_step(notification_state(api)->notifier);
	return false;
}

static void close_feature(struct api *api)
{
	notifier_close(notification_state(api)->notifier);
	relay_close(api);
}

static void release(struct api *api)
{
	(void)notifier_free(notification_state(api)->notifier);
}

const struct feature notification_feature[] = {{
	.state_bytes = sizeof(struct notification_feature_state),
	.kinds = kinds,
	.methods = methods,
	.alerts = notification_alerts,
	.find_alerts = notifier_find_alerts,
	.standby_checks = notification_checks,
	.open = open_feature,
	.step = step,
	.close = close_feature,
	.free = release,
	.on.frame = relay_frame,
}};
