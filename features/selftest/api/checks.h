/* SPDX-License-Identifier: Apache-2.0
 * The checks of a node's hardware. Each packs `{check, result, detail, remedy}` into an open array. [worker] */
#ifndef KEDGE_FEATURES_SELFTEST_API_CHECKS_H
#define KEDGE_FEATURES_SELFTEST_API_CHECKS_H

#include "proto/proto.h"
#include "store/store.h"

enum check_result { CHECK_PASSED, CHECK_UNKNOWN, CHECK_WARNING, CHECK_FAILED };

extern const struct result node_check_result;

/* @remedy is omitted from a check that has passed. */
void check_pack(struct pack *p, const char *check, enum check_result result, const char *remedy, const char *format,
		...) KEDGE_PRINTF(5, 6);

void check_sync(const char *directory, struct pack *p);
/* Those of the data directory @directory, of its volumes and of its pools. */
void check_file_systems(const char *directory, struct pack *p);
/* Packs nothing unless the CPU detects split locks. @proc is "/proc". */
void check_split_locks(const char *proc, struct pack *p);
void check_speed(const char *interface, struct pack *p);
/* Packs nothing unless @interface has a driver that is known to hang. */
void check_offloads(const char *interface, struct pack *p);
/* A second link must reach one peer, and the LAN all of them. */
void check_link(const char *interface, const struct store_node *peers, size_t n, struct pack *p);
void check_mtu(const char *interface, const struct store_node *peers, size_t n, struct pack *p);

#endif
