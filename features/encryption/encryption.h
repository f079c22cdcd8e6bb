/* SPDX-License-Identifier: Apache-2.0
 * A node's part in encryption at rest: it keeps DIR/unlock in line with the policy, checks that it could unlock,
 * reports to the cluster, and begins its conversion. Worker threads contact the providers and write the file. */
#ifndef KEDGE_ENCRYPTION_ENCRYPTION_H
#define KEDGE_ENCRYPTION_ENCRYPTION_H

#include "features/encryption/opener.h"
#include "features/encryption/plan.h"
#include "features/encryption/recovery.h"
#include "features/encryption/report.h"
#include "features/encryption/unlock_file.h"

/* In the node's private directory: `kedge encryption unlock` was used, and kedged has not recorded that yet. */
#define ENCRYPTION_RECOVERED_FILE "recovered"

struct encryption;

/* All pointers must outlive the module. */
struct encryption_config {
	struct uv_loop_s *loop;
	const char *dir;
	node_id_t self;
	struct keys_options options;
	struct store *store;
	void *ctx;
	/* Send the encoded @report to the leader, and call encryption_reported() later. */
	void (*report)(void *ctx, const struct buf *report);
	bool (*is_up)(void *ctx, node_id_t node);
	/* [worker] Could the next start convert this node's files? */
	int (*can_convert)(void *ctx, struct err *e);
	/* DIR/unlock is written; restart kedged to convert. */
	void (*restart)(void *ctx);
};

/* [loop] An encrypted node must be unlocked. */
struct encryption *encryption_open(const struct encryption_config *config);
/* [loop] Once per turn, but only while the applied state is current. */
void encryption_step(struct encryption *enc);
/* [loop] */
void encryption_reported(struct encryption *enc, bool is_accepted);
/* [loop] Call encryption_free() after the loop has ended; it accepts and returns NULL. */
void encryption_close(struct encryption *enc);
struct encryption *encryption_free(struct encryption *enc);

#endif
