/* SPDX-License-Identifier: Apache-2.0
 * What the API shows of notifications, and the method notification.test. Everything is [loop]. */
#ifndef KEDGE_API_NOTIFIER_H
#define KEDGE_API_NOTIFIER_H

#include "agent/api/requests/methods.h"
#include "features/notification/notification.h"

struct trouble_list;

/* ---- notifier.c ---- */

extern const struct result notification_status_result;

void notifier_pack_status(struct api *api, const char *name, struct pack *p);
/* Fail @r if the last delivery of any kind of message has failed. */
struct readiness;
void notifier_judge(struct api *api, const char *name, struct readiness *r);
void notifier_find_alerts(struct trouble_list *l);

/* ---- notifier_test.c ---- */

extern const struct result notification_test_result;

void method_notification_test(struct api *api, struct request *r);
/* With @is_closing, cancel the test in progress. */
void notifier_test_step(struct api *api, bool is_closing);

#endif
