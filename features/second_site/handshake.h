/* SPDX-License-Identifier: Apache-2.0
 * Lets a handover at one site and a failover at the other wait for each other (docs/internals/sites.md, S17). The
 * conventions are those of features/backup/internal.h. */
#ifndef KEDGE_BACKUP_SITE_HANDSHAKE_H
#define KEDGE_BACKUP_SITE_HANDSHAKE_H

#include "features/second_site/heartbeat.h"
#include "features/second_site/internal.h"

/* [loop] Fills in what a heartbeat's @entry reports about the active job of @plan. */
void handshake_report(const struct backups *b, const char *plan, struct heartbeat_entry *entry);
/* [loop] Returns PROTO_E_CONFLICT if a standby of @plan is stalled or, unless @no_start, would not start here. */
[[nodiscard]] int handshake_check_standbys(const struct backups *b, const struct recovery_plan_spec *plan,
					   bool no_start, struct err *e);

/* Returns 0 once the handover @t may stop the members, and -EINVAL if the other site would not take them over. With
 * @warns, the job gets a warning if that site has not reported recently. */
[[nodiscard]] int handshake_await_consent(struct task *t, bool warns);
/* Answers the other site's handover for the failover @t, and returns once that has ended or has not come. If the
 * preparation has failed, @refusal has its error, and the handover is refused. Returns -EINVAL if the other site has
 * kept the members for that reason or another, and otherwise sets @ret_is_handed_over. */
[[nodiscard]] int handshake_await_handover(struct task *t, struct err refusal, bool *ret_is_handed_over);

/* Shows users what the job @t waits for. */
void handshake_show(struct task *t, const char *text);

#endif
