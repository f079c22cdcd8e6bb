/* SPDX-License-Identifier: Apache-2.0
 * Live migration on this node: as a source, as a target, and during a drain (docs/internals/migration.md). The leader's
 * part is agent/node/node_migration.c. Everything is [loop]. */
#ifndef KEDGE_MIGRATION_MIGRATION_H
#define KEDGE_MIGRATION_MIGRATION_H

#include "agent/host/host.h"

#define MIGRATION_TIME_LIMIT_MAX (86400 * USEC_PER_SEC)

struct migrations;

/* The pointers must outlive the migrations. */
struct migrations_config {
	struct uv_loop_s *loop;
	node_id_t self;
	const char *name, *listen;
	const char *ca_cert, *cert, *key; /* paths of PEM files */
	struct store *store;
	struct node *node;
	struct net *net;
	struct guests *guests;
	struct caller caller;
};

struct migrations *migrations_open(const struct migrations_config *config);
/* Once per turn, after guests_step(). */
void migrations_step(struct migrations *m);
/* True if it was one of this module's. */
bool migrations_frame(struct migrations *m, node_id_t from, const uint8_t *p, size_t n);
/* A connection that asks for kedge-migrate/1, of which @n bytes were read. Takes @fd. */
void migrations_accept(struct migrations *m, int fd, const uint8_t *first, size_t n);
/* How the source described the guest of the incoming migration @id; NULL: that is not the current one. */
const char *migrations_description(const struct migrations *m, uint64_t id);

/* As struct node_env describes vm_may_migrate. */
bool migrations_drain_waits(struct migrations *m, const struct store_vm *vm);
/* Guests that are still here @limit from now are shut down. Repeating the same limit does not extend it. */
void migrations_drain_limit(struct migrations *m, usec_t limit);
/* The keys `migrated`, `restarted` and `migrating`. The row is the struct migrations. */
extern const struct result migrations_drain_result;

/* Streams end. Call migrations_free() after the loop has ended; it accepts and returns NULL. */
void migrations_close(struct migrations *m);
struct migrations *migrations_free(struct migrations *m);

/* [any loop] Ask the leader to migrate this generation of a local VM to a node that has its disks. */
void migration_ask_evacuation(struct caller caller, const char *vm, uint64_t gen, reply_fn done, void *ctx);

#endif
