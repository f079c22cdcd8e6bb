/* SPDX-License-Identifier: Apache-2.0
 * A subject is what a repository holds backups of: a VM, a volume without a VM, an image or the cluster's
 * configuration.
 *
 * The other subjects use the same `vm` and `uuid` fields as a VM. Their names, such as "volume:data", contain a colon,
 * which no VM's name does. Their IDs begin with a tag, such as "vol-", which no UUID does. A long name is shortened and
 * ends in a hash, so only the ID identifies a subject. */
#ifndef KEDGE_BACKUP_SUBJECT_H
#define KEDGE_BACKUP_SUBJECT_H

#include "agent/node/node.h"
#include "features/backup/spec.h"
#include "store/backups/backup_site.h"

#define BACKUP_ATTACHED_DISK "attached-%zu" /* the disk name for a restored attached volume, by its position */

enum subject_kind { SUBJECT_VM, SUBJECT_VOLUME, SUBJECT_IMAGE, SUBJECT_CONFIGURATION };

/* An existing subject. The pointers are valid only during the current loop iteration. */
struct subject {
	enum subject_kind kind;
	const struct store_vm *vm; /* NULL unless the subject is a VM */
	const struct store_volume *disks;
	size_t n_disks;
	char digest[DIGEST_BYTES_MAX]; /* the digest of an image, a kernel or an initrd */
};

/* [any] Returns the kind of the subject with the ID @uuid. */
enum subject_kind subject_kind(const char *uuid);
/* [any] Returns the prefix of the names of subjects of @kind, such as "volume:". VMs have the prefix "". */
const char *subject_prefix(enum subject_kind kind);

/* [any] Returns @name without a prefix such as "volume:". */
const char *subject_bare_name(const char *name);

/* [any] Returns whether @name is a valid name for the kind of subject that has the ID @uuid. */
bool subject_name_is_valid(const char *name, const char *uuid);

/* [any] Returns the word to print before @name in a message: "vm " for a VM, and "" for subjects with a prefix. */
const char *subject_noun(const char *name);

/* [any] Returns the subject name and ID of the image @digest. The cluster and the target stay empty. */
struct backup_source subject_of_image(const char *digest);
/* [any] Returns the subject name and ID of the cluster's configuration. The cluster and the target stay empty. */
struct backup_source subject_of_configuration(void);

/* [loop] Returns the subject name and ID of the volume @v. The cluster and the target stay empty. */
struct backup_source subject_of_volume(struct store *store, const struct store_volume *v);

/* [loop] Returns whether the volume @v is backed up on its own: it is not a VM's disk, and is not about to be
 * erased. */
bool subject_is_volume(struct store *store, const struct store_volume *v);

/* [loop] Looks up the subject with @name and the ID @uuid. Returns false if the subject no longer exists. */
bool subject_find(struct store *store, const struct node *node, const char *name, const char *uuid,
		  struct subject *ret);
/* [loop] Returns whether the subject of the repository @row still exists. */
bool subject_exists(struct store *store, const struct node *node, const struct store_repository *row);

/* [loop] Looks up the subject that has @name now, and returns false if there is none. Sets only ret->key.uuid, and
 * ret->vm to the name that the subject's repositories use. */
bool subject_named(struct store *store, const struct node *node, const char *name, struct backup_source *ret);

#endif
