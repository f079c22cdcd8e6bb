/* SPDX-License-Identifier: Apache-2.0
 * The audit trail: who did what from where (docs/guides/audit.md, decision 0067).
 *
 * Each node writes its own hash chains and copies them to two other nodes, outside the Raft log. The loop only queues
 * text; worker threads hash and access files. Everything here is [loop]. */
#ifndef KEDGE_AUDIT_AUDIT_H
#define KEDGE_AUDIT_AUDIT_H

#include "features/audit/event.h"
#include "agent/job/job.h"
#include "features/metrics/metrics.h"

#define AUDIT_TARGET_KIND          "audit-target"
#define AUDIT_LOGIN_WINDOW_MINUTES 10

struct audit;

/* All pointers must outlive the trail. */
struct audit_config {
	struct uv_loop_s *loop;
	const char *dir; /* the data directory */
	node_id_t self;
	uint32_t number; /* in this node's certificate */
	const char *name;
	const struct worker_settings *settings;
	struct store *store;
	struct net *net;
	guests_answer answer;
	struct caller caller;
};

struct audit *audit_open(const struct audit_config *config);
/* Once per turn. */
void audit_step(struct audit *a);
void audit_link_down(struct audit *a, node_id_t node);
/* Valid, and kept current, until audit_free(). */
const struct audit_status *audit_status(const struct audit *a);
/* Writes what is queued. Call audit_free() after the loop has ended; it accepts and returns NULL. */
void audit_close(struct audit *a);
struct audit *audit_free(struct audit *a);

/* ---- recording ---- */

enum audit_class {
	AUDIT_CHANGE,     /* always an entry of its own */
	AUDIT_ACCESS,     /* repetitions are counted, here and in the classes below */
	AUDIT_CONNECTION, /* the refusals; each class has its own rate limit */
	AUDIT_CREDENTIAL,
	AUDIT_DENIAL,
	AUDIT_CLASSES,
};

/* Never blocks. @a may be NULL. */
void audit_record(struct audit *a, enum audit_class class, const struct audit_event *event);
/* Count a wrong password, code or token towards the alert. */
void audit_count_failed_login(struct audit *a, const char *source);

/* ---- requests (docs/internals/wire.md); each @r is answered once, through config.answer ---- */

extern const struct result audit_list_result, audit_verify_result;
extern const struct result audit_search_result, audit_check_result, audit_copy_result;

/* For the whole cluster. */
void audit_list(struct audit *a, struct request *r, const struct msgpack_object *params);
void audit_verify(struct audit *a, struct request *r);

/* What the former ask of each node, and the receipt of a copy from the node @from. */
void audit_serve_search(struct audit *a, struct request *r, const struct msgpack_object *params);
void audit_serve_check(struct audit *a, struct request *r, const struct msgpack_object *params);
void audit_serve_copy(struct audit *a, struct request *r, node_id_t from, const struct msgpack_object *params);

#endif
