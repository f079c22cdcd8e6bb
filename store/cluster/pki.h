/* SPDX-License-Identifier: Apache-2.0
 * The replicated part of the cluster's PKI (FEATURE_PKI): one record of the CA and the members' keys, and the users'
 * certificates, and ACME orders, which alone have secrets. docs/internals/certificates.md has the rules. */
#ifndef KEDGE_STORE_PKI_H
#define KEDGE_STORE_PKI_H

#include "proto/proto.h"

#define STORE_KEY_ID_BYTES     33
#define STORE_CA_BYTES_MAX     2048
#define STORE_SECRETS_MAX      32
#define STORE_CERTIFICATES_MAX 1024 /* that are recorded when they are issued */
#define STORE_REVOCATIONS_MAX  2048 /* rows in all */

struct store;
struct store_result;

enum { COMMAND_PKI = 240, COMMAND_CERT_RECORD, COMMAND_CERT_REVOKE, COMMAND_ACME };

/* Stored. */
enum pki_phase : uint32_t {
	PKI_STABLE,
	PKI_REPLACING, /* the old CA is withdrawn; a leader without the new key may replace that CA too */
	PKI_WAITING,   /* the new CA is in service, but some members do not have their certificates yet */
	PKI_PHASES,
};

struct store_pki_member {
	uint32_t number;
	bool is_witness;
	char key[STORE_KEY_ID_BYTES];
	char issuer[STORE_KEY_ID_BYTES]; /* "": not known, or a withdrawn CA */
	usec_t expires;
	char admin_key[STORE_KEY_ID_BYTES]; /* of its admin.crt; "": it has none */
	usec_t admin_expires;
};

struct store_pki {
	uint64_t revision; /* index of the entry that wrote it; 0: there is no record */
	uint64_t request;  /* that started the last rotation, so that its retry starts nothing */
	enum pki_phase phase;
	uint32_t rotations;
	char ca[STORE_CA_BYTES_MAX]; /* PEM; "": none, or before the first rotation the one in the files */
	usec_t ca_expires;
	char first_ca[STORE_CA_BYTES_MAX]; /* PEM; "" before the first rotation */
	char cross[STORE_CA_BYTES_MAX];    /* PEM: the key of @ca, signed by @first_ca; empty if @ca is empty */
	size_t n_members;
	struct store_pki_member members[NODES_MAX];
	/* The CA keys that have encrypted a witness's log, newest first. The last is always that of @first_ca. */
	size_t n_secrets;
	char secrets[STORE_SECRETS_MAX][STORE_KEY_ID_BYTES];
};

/* Replaces the record if it still has the revision in @record. A rotation voids join tokens and users' certificates. */
struct command_pki {
	struct message_bin record;   /* from store_pki_encode() */
	char event[EVENT_BYTES_MAX]; /* "": none */
};

/* A certificate that was just issued. */
struct command_cert_record {
	char id[STORE_KEY_ID_BYTES];
	char name[NAME_BYTES_MAX];
	char role[16];
	uint64_t expires;
	char project[NAME_BYTES_MAX]; /* to which @role is limited; "": none */
};

/* Without an ID: all certificates with this name, except those that are recorded later. */
struct command_cert_revoke {
	struct command_cert_record cert;
};

#define STORE_ACME_KIND "acme" /* for store_resource() */

/* The last ACME order for a web-server. */
struct store_acme {
	char settings[DIGEST_BYTES_MAX]; /* a digest of those with which it was attempted */
	usec_t attempted;
	uint32_t failures; /* in a row */
	char error[REASON_BYTES_MAX];
	char subject[DIGEST_BYTES_MAX]; /* a digest of the directory and the names that @cert is for */
	usec_t issued, expires;
	struct message_bin cert;             /* a PEM chain; may be empty */
	struct message_bin key, account_key; /* PEM; secret */
};

/* Replaces the order of the web-server @name, or deletes it. */
struct command_acme {
	char name[NAME_BYTES_MAX];
	bool deletes;
	struct store_acme order;
};

extern const struct message_type command_acme_type, command_pki_type, command_cert_record_type,
	command_cert_revoke_type;

/* A row with an empty ID stands for the unrecorded certificates of its name. */
struct store_certificate {
	struct command_cert_record cert;
	usec_t issued, revoked; /* 0: not known; not revoked */
};

/* [any] */
void store_pki_encode(const struct store_pki *pki, struct buf *ret);
bool store_pki_decode(const uint8_t *p, size_t n, struct store_pki *ret);
/* [any] NULL: it is not pinned. */
const struct store_pki_member *store_pki_member(const struct store_pki *pki, uint32_t number);

/* [loop] All zeroes if there is no record. */
void store_pki(struct store *s, struct store_pki *ret);
uint64_t store_pki_revision(struct store *s);

/* [loop] By name, then by expiry. The caller free()s the result. */
struct store_certificate *store_certificates(struct store *s, size_t *ret_n);
/* [any] Is row @i of that list the last of its name that is not revoked? */
bool store_certificate_is_newest(const struct store_certificate *rows, size_t n, size_t i);
/* [loop] */
bool store_certificate_is_revoked(struct store *s, const char *id, const char *name);

/* [loop] All zeroes if there is none. @ret points into @ret_bytes, which the caller frees. */
void store_acme(struct store *s, const char *name, struct store_acme *ret, struct buf *ret_bytes);

/* For store_apply() only. */
void store_apply_acme(struct store *s, const struct command_acme *c, struct store_result *r);
void store_apply_pki(struct store *s, const struct command_pki *c, struct store_result *r);
void store_apply_cert_record(struct store *s, const struct command_cert_record *c, struct store_result *r);
void store_apply_cert_revoke(struct store *s, const struct command_cert_revoke *c, struct store_result *r);

#endif
