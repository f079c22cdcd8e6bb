/* SPDX-License-Identifier: Apache-2.0
 * Renaming a stopped VM (FEATURE_RENAME). See docs/internals/renaming.md. */
#ifndef KEDGE_STORE_RENAME_H
#define KEDGE_STORE_RENAME_H

#include "store/store.h"

struct store_repository;

enum { COMMAND_VM_RENAME = 155, COMMAND_RESOURCE_EDIT, COMMAND_VOLUME_RENAME = 159 };

/* Every row that names the VM follows, and its volumes NAME.DISK become TO.DISK. Specs are not interpreted. */
struct command_vm_rename {
	char name[NAME_BYTES_MAX];
	char to[NAME_BYTES_MAX];
};

/* Replace the spec of an object, which keeps its references, its owner and its secrets. */
struct command_resource_edit {
	struct resource_key key;
	struct message_bin spec;
};

/* For the volumes of standbys (FEATURE_SITE_NOTES). It is refused if the volume's row is no longer at @version. */
struct command_volume_rename {
	char id[VOLUME_NAME_ID];
	uint64_t version;
	char to[NAME_BYTES_MAX];
};

extern const struct message_type command_vm_rename_type, command_volume_rename_type, command_resource_edit_type;

/* [any] The name of @volume after the renaming. It is cut, and the result is false, if it does not fit. */
bool rename_volume_name(const struct command_vm_rename *c, const char *volume, char ret[NAME_BYTES_MAX]);

/* [loop] The name that a repository has on its target, or "" if that is its VM's present name. */
void store_repository_directory(struct store *s, const struct repository_key *key, char ret[NAME_BYTES_MAX]);

/* For store_apply() only. */
void store_rename_migrate(struct store *s);
/* Give @row the name in a claim, if an earlier level has renamed its volume without it. */
void store_rename_catch_up(struct store *s, const struct store_repository *row, const char *claimed);
void store_apply_vm_rename(struct store *s, const struct command_vm_rename *c, struct store_result *r);
void store_apply_volume_rename(struct store *s, const struct command_volume_rename *c, struct store_result *r);
void store_apply_resource_edit(struct store *s, const struct command_resource_edit *c, struct store_result *r);

#endif
