/* SPDX-License-Identifier: Apache-2.0
 * What the files of pki/ share. */
#ifndef KEDGE_PKI_INTERNAL_H
#define KEDGE_PKI_INTERNAL_H

#include "agent/pki/pki.h"

#define PKI_CERT_DAYS    3650
#define PKI_RENEW_BEFORE (USEC_PER_SEC * 365 * 86400)
#define PKI_KEYS_MAX     (STORE_SECRETS_MAX + 2) /* with the current CA's and the one in ca.key */

static_assert(STORE_KEY_ID_BYTES == NET_KEY_ID_BYTES && STORE_CA_BYTES_MAX == NET_CERT_BYTES_MAX, "they are copied");

struct pki_key {
	char id[NET_KEY_ID_BYTES];
	struct buf pem;
};

struct pki_keyring {
	size_t n;
	struct pki_key v[PKI_KEYS_MAX];
};

/* What a member's files hold. */
struct pki_files {
	struct store_pki record;
	struct buf ca_cert, cert;
	char ca_id[NET_KEY_ID_BYTES]; /* of @ca_cert */
	struct pki_keyring keys;
	struct store_pki_member self;
};

/* A CA that a leader has generated. */
struct pki_new_ca {
	struct buf key, cert, cross;
};

/* Brings the files up to date on a worker. */
struct pki_update {
	struct store_pki record;
	struct pki_keyring keys; /* received or generated */
	struct buf offered;      /* a certificate for this member from the leader */
	struct buf first_key;    /* not empty: generate @new_ca, and cross-sign it with this key */
	struct pki_new_ca new_ca;
	node_id_t renews; /* the member that gets a successor of @theirs, which replaces it */
	char their_name[32];
	struct buf theirs;
};

/* What a member tells the nodes that it is connected to. */
struct pki_report {
	char ca_id[NET_KEY_ID_BYTES]; /* that it trusts */
	uint64_t revision;            /* of its record */
	struct message_bin keys;      /* the IDs of the keys that it has stored, NET_KEY_ID_BYTES each */
	char cert[NET_CERT_BYTES_MAX];
	struct store_pki_member self;
};

struct pki_peer {
	struct buf encoded; /* its report on the current link; empty: none */
	struct pki_report report;
	bool is_told;       /* it has this member's current report */
	usec_t next_supply; /* of what its report lacks */
};

struct pki {
	struct pki_config config;
	struct pki_links links;
	struct store_pki record; /* in effect; the files may be behind */
	struct pki_files files;
	struct pki_ca ca;
	struct buf report;
	struct pki_peer peers[NODES_MAX + 1];

	struct pki_update next; /* for the next run of the worker */
	bool is_dirty, is_working, is_closed;
	usec_t next_update, next_tick;

	struct pki_new_ca new_ca; /* may have been proposed */
	bool is_proposing;
	bool is_undecided; /* something other than the store has changed since the last decision */
	uint64_t decided;  /* store_changes() then */
};

/* ---- files.c [worker] ---- */

/* @ret is zeroed, and must be freed in any case. */
[[nodiscard]] int pki_files_load(const struct pki_config *config, struct pki_files *ret, struct err *e);
/* Every prefix of its writes leaves files that the next call completes. @f is as loaded, and must be loaded again. */
[[nodiscard]] int pki_files_update(const struct pki_config *config, struct pki_files *f, const struct pki_update *u,
				   struct err *e);
void pki_files_free(struct pki_files *f);

/* [any] */
const struct buf *pki_keyring_find(const struct pki_keyring *keys, const char *id);
void pki_keyring_add(struct pki_keyring *keys, const char *id, const struct buf *pem);
void pki_keyring_free(struct pki_keyring *keys);
/* [any] Wipe and free. */
void pki_forget(struct buf *secret);
/* [any] Is @member's certificate from another CA than @ca_id, or close to its expiry? */
bool pki_is_due(const struct store_pki_member *member, const char *ca_id);

/* ---- pki.c ---- */

void pki_adopt(struct pki *p, const struct store_pki *record);
/* Does the record in effect name this CA key? */
bool pki_needs_key(const struct pki *p, const char *id);

/* ---- exchange.c ---- */

/* After the record or the files have changed. */
void pki_compose_report(struct pki *p);
bool pki_reports_key(const struct pki_report *report, const char *id);
void pki_exchange(struct pki *p, usec_t now);
void pki_send_certificate(struct pki *p, node_id_t to, const struct buf *cert);

/* ---- leader.c ---- */

void pki_lead(struct pki *p);

#endif
