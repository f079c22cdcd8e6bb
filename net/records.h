/* SPDX-License-Identifier: Apache-2.0
 * A faster record layer for control connections that carry disks. The bytes on the wire are the same TLS, so each end
 * decides for itself.
 *
 * A client asks for it by offering only AES-128-GCM, which a server otherwise never chooses. Such a connection must be
 * replaced before it has carried RECORD_SESSION_BYTES_MAX. */
#ifndef KEDGE_NET_RECORDS_H
#define KEDGE_NET_RECORDS_H

#include "base/base.h"

struct bulk_handover;
struct iovec;
struct record;

/* The functions of volume/link/record.h. Only some programs can afford to load its library. */
struct net_records {
	int (*create)(const struct bulk_handover *h, struct record **ret, struct err *e);
	struct record *(*destroy)(struct record *r);
	int (*seal)(struct record *r, const struct iovec *v, int n_v, struct buf *ret);
	long (*open)(struct record *r, const uint8_t *p, size_t n, struct buf *ret);
	int (*close_notify)(struct record *r, struct buf *ret);
};

/* volume/link/record_module.c */
#define NET_RECORDS_MODULE "kedge-records.so"
extern const struct net_records kedge_records;

/* [any] Use @records, which must stay, for later connections. */
void net_records_use(const struct net_records *records);

/* [worker] The same with NET_RECORDS_MODULE from this program's directory. */
[[nodiscard]] int net_records_load(struct err *e);

#endif
