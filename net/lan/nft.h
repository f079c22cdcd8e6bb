/* SPDX-License-Identifier: Apache-2.0
 * A libnftables context with access to its netlink socket. The caller serializes all calls within the process. */
#ifndef KEDGE_LAN_NFT_H
#define KEDGE_LAN_NFT_H

#include "base/base.h"

struct nft {
	struct nft_ctx *ctx; /* NULL when closed */
	int fd;              /* owned by @ctx, close-on-exec; -1 if it was not found */
	bool has_cache;
};

/* Fails if the kernel has no nftables. */
[[nodiscard]] int nft_open(struct nft *nft, struct err *e);
void nft_close(struct nft *nft);
/* Use the netlink socket @fd from now on, and thereby own its tables. Takes ownership of @fd. */
void nft_use_socket(struct nft *nft, int fd);

/* Run @commands as one transaction. Returns the output, valid until the next call, or NULL on failure. */
const char *nft_execute(struct nft *nft, const char *commands, struct err *e);
/* The same, with the output as JSON and protocols as numbers. */
const char *nft_execute_json(struct nft *nft, const char *commands);
/* Free the library's copy of the ruleset, which takes 512 KiB per table. The next command reads it again. */
void nft_drop_cache(struct nft *nft);
/* The body of a table, without the owner flag, counts and the elements of dynamic sets. free() it. NULL if it is
 * missing. */
char *nft_table_body(struct nft *nft, const char *family, const char *name);
/* A counter that every transaction in this network namespace increments; 0 if unknown. */
uint32_t nft_generation(const struct nft *nft);

/* Add the packets of a named counter in a netdev table to @sum, without loading the ruleset. False: it is missing. */
bool nft_add_packets(const struct nft *nft, const char *table, const char *counter, uint64_t *sum);

#endif
