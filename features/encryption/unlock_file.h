/* SPDX-License-Identifier: Apache-2.0
 * The file DIR/unlock, from which a node obtains its storage key after a reboot. docs/internals/unlock.md has the
 * format. Everything is [any], except for the two functions that access the file. */
#ifndef KEDGE_ENCRYPTION_UNLOCK_FILE_H
#define KEDGE_ENCRYPTION_UNLOCK_FILE_H

#include "features/encryption/recovery.h"

#define UNLOCK_KEY_BYTES    32
#define UNLOCK_DIGEST_BYTES 33

/* One provider's way to the share of its group. */
struct unlock_slot {
	char provider[NAME_BYTES_MAX];
	char digest[UNLOCK_DIGEST_BYTES]; /* of the settings with which it was wrapped */
	struct buf blob;                  /* from which the provider obtains @key */
	uint8_t key[UNLOCK_KEY_BYTES];
};

struct unlock_group {
	size_t n;
	struct unlock_slot slots[ENCRYPTION_CHOICES_MAX];
};

/* What the holder of the storage key sees. A node that has just joined has no groups. */
struct unlock_content {
	char recovery[RECOVERY_PUBLIC_TEXT_BYTES];
	size_t n_groups;
	struct unlock_group groups[ENCRYPTION_GROUPS_MAX];
};

/* Wipe and free. */
void unlock_slot_free(struct unlock_slot *slot);
void unlock_group_free(struct unlock_group *group);
void unlock_content_free(struct unlock_content *content);

/* Split @key into new shares and append the file, after checking that every slot yields @key. -EINVAL: the public
 * recovery key is unusable. */
[[nodiscard]] int unlock_encode(const struct unlock_content *content, const uint8_t key[UNLOCK_KEY_BYTES],
				struct buf *ret, struct err *e);
/* False if any byte is damaged, or if the file belongs to another key. */
bool unlock_decode(const struct buf *file, const uint8_t key[UNLOCK_KEY_BYTES], struct unlock_content *ret);

/* [worker] Read or atomically replace the file of the data directory @dir. */
[[nodiscard]] int unlock_read(const char *dir, struct buf *ret, struct err *e);
[[nodiscard]] int unlock_write(const char *dir, const struct buf *file, struct err *e);

/* ---- opening the file without the storage key, group by group ---- */

struct unlock_reader {
	size_t n_groups, group;                    /* @group is the next one to open */
	uint8_t key[UNLOCK_KEY_BYTES];             /* the storage key, once all groups are open */
	char recovery[RECOVERY_PUBLIC_TEXT_BYTES]; /* the public key */
	struct unpack outer, inner;                /* private */
};

/* @file must outlive the reader, which must be closed also after a failure. -EBADMSG, -EPROTONOSUPPORT. */
[[nodiscard]] int unlock_reader_open(struct unlock_reader *r, const struct buf *file, struct err *e);
void unlock_reader_close(struct unlock_reader *r);
/* The slots of the next group, without keys and digests. A damaged slot has an empty blob. */
void unlock_reader_slots(const struct unlock_reader *r, struct unlock_group *ret);
/* Open the next group with the key of its slot number @i. False: the key does not fit. */
bool unlock_reader_advance(struct unlock_reader *r, size_t i, const uint8_t slot_key[UNLOCK_KEY_BYTES]);
/* Open all groups with the recovery key. */
bool unlock_reader_recover(struct unlock_reader *r, const struct recovery_key *key);

#endif
