/* SPDX-License-Identifier: Apache-2.0
 * Objects that a controller manages for another object, and the events of controllers (FEATURE_VM_SETS). */
#ifndef KEDGE_STORE_OWNERS_H
#define KEDGE_STORE_OWNERS_H

#include "store/objects/project.h"

enum { COMMAND_RESOURCE_OWN = 210, COMMAND_RESOURCE_EVENT };

/* Replace the owner, which may be empty, and the status of an object. This adds no reference. */
struct command_resource_own {
	struct resource_key key, owner;
	struct message_bin status;
};

struct command_resource_event {
	struct resource_key key;
	char text[EVENT_BYTES_MAX];
};

extern const struct message_type command_resource_own_type, command_resource_event_type;

/* [loop] The first @max objects of @kind that @owner owns. Their names must begin with its name and a hyphen. */
size_t store_resource_owned(struct store *s, const struct resource_key *owner, const char *kind,
			    char (*ret)[NAME_BYTES_MAX], size_t max);

/* [loop] A status is a map with the fields of @type, which are strings and 64-bit numbers. Missing ones are zero. */
void store_status_load(struct store *s, const char *kind, const char *name, const struct message_type *type, void *ret);
void store_status_pack(const struct message_type *type, const void *status, struct buf *ret);

/* ---- project.c: everything is [loop]. @kinds are those that projects own, each between spaces. ---- */

/* Does a resource of another kind, such as a backup target or a project, refer to the object? */
bool store_is_used_beyond(struct store *s, const char *kinds, const char *kind, const char *name);
/* For the store: before an object moves to @project, its backups and their jobs do. */
void store_project_take_along(struct store *s, const struct resource_key *key, const char *project);

/* From FEATURE_OWNERS on, the key of an alert about an object of a project ends with this and a hash of the project. */
#define ALERT_PROJECT_MARK '@'
uint64_t store_project_hash(const char *project);
/* The project that @key names; "" if there is none, or it was deleted. */
void store_project_of_alert(struct store *s, const char *key, char ret[NAME_BYTES_MAX]);

struct vm_set_status {
	uint64_t revision; /* of the definition that it describes */
	uint64_t desired, ready, updated;
	uint64_t last_number;
	char state[16], error[ANSWER_BYTES_MAX], scaled[REASON_BYTES_MAX];
};

/* Of a load balancer or a VPN. */
struct service_status {
	uint64_t holder;   /* a node, or 0 */
	uint64_t previous; /* the holder that it was withdrawn from */
	uint64_t epoch;    /* the applied index when the holder was last changed */
	uint64_t up, down; /* backends or peers */
	char error[NAME_BYTES_MAX + REASON_BYTES_MAX + 8];
	bool is_address_taken; /* the cause of @error */
};

extern const struct message_type vm_set_status_type, service_status_type;

#endif
