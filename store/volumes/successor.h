/* SPDX-License-Identifier: Apache-2.0
 * Replacing a volume by a copy of it, its successor (FEATURE_ENCRYPT_NEW). See docs/internals/storage-encryption.md.
 * Everything is [loop]. */
#ifndef KEDGE_STORE_SUCCESSOR_H
#define KEDGE_STORE_SUCCESSOR_H

#include "store/store.h"

#define SUCCESSOR_STAMP_BYTES 200

enum { COMMAND_SUCCESSOR_BEGIN = 300, COMMAND_SUCCESSOR_END };

/* In the entry that creates both the volume and the job. The volume is then locked like that of a restore, and likewise
 * deleted if the job ends without the next command. */
struct command_successor_begin {
	char job[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
};

/* The successor of @job takes the place of the volume with the ID @original, which is deleted. */
struct command_successor_end {
	char job[NAME_BYTES_MAX], original[VOLUME_NAME_ID];
	char stamp[SUCCESSOR_STAMP_BYTES]; /* of the original, from before it was read */
	uint32_t primary_since;            /* of the successor, from before it was written */
};

extern const struct message_type command_successor_begin_type, command_successor_end_type;

/* Backups, other sites and the guest's generation ID know a volume by its *origin*: the ID of the volume that it has
 * succeeded, or else its own. Whatever describes the files of replicas goes by the ID itself. */
void store_volume_origin(struct store *s, const char *id, char ret[VOLUME_NAME_ID]);
/* The reverse: the ID of the volume that has succeeded @origin, or else @origin. */
void store_volume_current_id(struct store *s, const char *origin, char ret[VOLUME_NAME_ID]);

/* Whether @v is a successor that has not yet taken the place of its original. */
bool store_volume_is_pending_successor(struct store *s, const struct store_volume *v);

/* The origin of a row of `volumes`, in SQL. */
#define VOLUME_ORIGIN_SQL "ifnull((SELECT origin FROM origins WHERE origins.volume=volumes.id), volumes.id)"

/* A text that changes whenever the content of @v may have. */
void store_volume_stamp(struct store *s, const struct store_volume *v, char ret[SUCCESSOR_STAMP_BYTES]);

/* 0, or PROTO_E_CONFLICT with the reason why @v cannot get a successor now. */
[[nodiscard]] int store_check_replaceable(struct store *s, const struct store_volume *v, struct err *e);

/* Find both volumes. -EINVAL: the copy has become useless. -EAGAIN: it must be repeated. @ret_is_complete: the
 * successor has enough replicas in sync. */
[[nodiscard]] int store_check_successor(struct store *s, const struct command_successor_end *c,
					struct store_volume *ret_original, struct store_volume *ret_successor,
					bool *ret_is_complete, struct err *e);

/* For the store only. @successor takes the name and the place of @original, which gets its name and no VM. */
void store_volume_exchange(struct store *s, struct store_volume *original, struct store_volume *successor);
void store_apply_successor_begin(struct store *s, const struct command_successor_begin *c, struct store_result *r);
void store_apply_successor_end(struct store *s, const struct command_successor_end *c, struct store_result *r);

#endif
