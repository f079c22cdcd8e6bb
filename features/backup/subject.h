/* SPDX-License-Identifier: Apache-2.0
 * What a repository holds: a VM, or from FEATURE_SITE_BACKUP a volume without a VM, an image or the configuration.
 *
 * The others stand wherever a VM does. Their names, such as "volume:data", have a colon, which no VM's name has, and
 * their IDs begin with a tag that no UUID does. A long name ends in a hash; the ID identifies a subject. */
#ifndef KEDGE_BACKUP_SUBJECT_H
#define KEDGE_BACKUP_SUBJECT_H

#include "agent/node/node.h"
#include "features/backup/spec.h"
#include "store/backups/backup_site.h"

#define BACKUP_ATTACHED_DISK "attached-%zu" /* in a restored VM, by its position */

enum subject_kind { SUBJECT_VM, SUBJECT_VOLUME, SUBJECT_IMAGE, SUBJECT_CONFIGURATION };

/* Valid for one turn of the loop. */
struct subject {
	enum subject_kind kind;
	const struct store_vm *vm; /* NULL for the other kinds */
	const struct store_volume *disks;
	size_t n_disks;
	char digest[DIGEST_BYTES_MAX]; /* of an image, which may also be a kernel or an initrd */
};

/* [any] */
enum subject_kind subject_kind(const char *uuid);
const char *subject_prefix(enum subject_kind kind);

/* [any] @name without its prefix. */
const char *subject_bare_name(const char *name);

/* [any] Whether @name is valid for a subject with this ID. */
bool subject_name_suits(const char *name, const char *uuid);

/* [any] What precedes @name in a sentence. */
const char *subject_noun(const char *name);

/* [any] The name and the ID, without a cluster and a target. */
struct backup_source subject_of_image(const char *digest);
struct backup_source subject_of_configuration(void);

/* Everything below is [loop]. */
struct backup_source subject_of_volume(struct store *store, const struct store_volume *v);

/* Whether the object @name of @kind exists only for a drill. */
bool subject_is_drill(struct store *store, const char *kind, const char *name);

/* Whether @v has no VM, and is not about to be erased. */
bool subject_is_volume(struct store *store, const struct store_volume *v);

/* False: it no longer exists. */
bool subject_find(struct store *store, const struct node *node, const char *name, const char *uuid,
		  struct subject *ret);
bool subject_exists(struct store *store, const struct node *node, const struct store_repository *row);

/* The subject that has @name now. Sets only its ID, and the name of its repositories. */
bool subject_named(struct store *store, const struct node *node, const char *name, struct backup_source *ret);

#endif
