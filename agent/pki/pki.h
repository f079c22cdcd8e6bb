/* SPDX-License-Identifier: Apache-2.0
 * A member's certificates and CA keys over time: pinning, renewal and CA rotation (docs/internals/certificates.md).
 * Everything is [loop]; worker threads sign and write files. */
#ifndef KEDGE_PKI_PKI_H
#define KEDGE_PKI_PKI_H

#include "net/net.h"
#include "agent/node/node.h"

struct pki;

/* All pointers must outlive the module. */
struct pki_config {
	struct uv_loop_s *loop;
	const char *dir, *cluster;
	const char *ca_path, *cert_path;
	node_id_t self;
	bool is_witness;
	void *ctx;
	/* The CA or the keys have changed. Called from pki_step() or pki_frame(), and from the loop. */
	void (*changed)(void *ctx);
};

struct pki_links {
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	struct net *net;
};

/* Its address is stable. */
struct pki_ca {
	struct buf cert;           /* of the last CA */
	struct buf cross;          /* follows every member's certificate from that CA (C7); may be empty */
	struct buf key;            /* empty unless that CA is trusted and this node has stored its key */
	char fingerprint[65];      /* of @cert */
	char id[NET_KEY_ID_BYTES]; /* "": no CA is trusted */
	struct buf secret;         /* the CA key from which the nodes derive shared keys (C5); may be empty */
};

/* Read the files, and set this process's trust. */
[[nodiscard]] int pki_open(const struct pki_config *config, struct pki **ret, struct err *e);
/* Before the first step. */
void pki_attach(struct pki *p, const struct pki_links *links);
/* Once per turn, after node_step(). */
void pki_step(struct pki *p);
/* True: the frame was consumed. That includes a user's request from a node that trusts another CA (C6). */
bool pki_frame(struct pki *p, node_id_t from, const uint8_t *frame, size_t n);
void pki_link_down(struct pki *p, node_id_t node);
/* Call pki_free() after the loop has ended; it accepts and returns NULL. */
void pki_close(struct pki *p);
struct pki *pki_free(struct pki *p);

const struct pki_ca *pki_ca(const struct pki *p);
/* The CA keys that this node has, in PEM form; NULL past the last. */
const struct buf *pki_key_at(const struct pki *p, size_t i);

/* Can this leader cross-sign a new CA (C7)? -ENOKEY, -EFBIG. */
[[nodiscard]] int pki_check_rotation(const struct pki *p, const struct store_pki *record, struct err *e);
/* Turn the current @record into the one that starts a rotation. */
void pki_begin_rotation(const struct pki *p, struct store_pki *record);
/* Does @row have a certificate from the CA that this node trusts, according to @record? */
bool pki_is_renewed(const struct pki_ca *ca, const struct store_pki *record, const struct store_node *row);
/* Append a COMMAND_PKI. */
void pki_encode_command(const struct store_pki *record, const char *event, struct buf *ret);

#endif
