/* SPDX-License-Identifier: Apache-2.0
 * What the steps of the conversion share. */
#ifndef KEDGE_FEATURES_COMPOSE_INTERNAL_H
#define KEDGE_FEATURES_COMPOSE_INTERNAL_H

#include "features/compose/compose.h"
#include "proto/resource/container.h"

#define COMPOSE_DEPTH_MAX 32 /* of values, of defaults of variables, and of `extends` */
#define SERVICE_LABEL     STACK_SERVICE_LABEL
#define REPLACE_MARK      '\1' /* before a key that is tagged !reset or !override */
#define MEMBERS_FOREACH   json_object_foreach
#define VM_NAME_BYTES     (NAME_BYTES_MAX - sizeof "." - CONTAINER_SERIAL_BYTES)
#define DIGITS            "0123456789"
#define LETTERS           "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* A service while it is converted. */
struct service {
	struct compose *c;
	const char *name, *vm_name;
	json_t *keys;           /* as in the file */
	json_t *vm, *container; /* of a guest, they are drafts */

	const struct service *host; /* whose VM it runs in as a guest, or NULL */
	json_t *lines;              /* its settings as one of several in a VM; NULL: it is alone */
	json_t *old;                /* the spec that its VM has in the cluster, or NULL */
	bool has_fixed_disks;       /* one for each volume, as in an existing VM without a disk-limit */
};

struct mount {
	const char *source; /* a normalized path, the name of a volume, or "" */
	const char *target;
	const char *part; /* of a volume, with a leading slash, or "" */
	bool is_bind, is_read_only;
};

/* ---- value.c ---- */

json_t *compose_keep(struct compose *c, json_t *value);
const char *compose_format(struct compose *c, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* False: there is an error, perhaps because this exceeds COMPOSE_WORK_MAX. */
bool compose_spend(struct compose *c, size_t bytes);
void compose_fail(struct compose *c, const char *fmt, ...) KEDGE_PRINTF(2, 3);
void compose_note(struct compose *c, const char *text);
void service_refuse(const struct service *s, const char *key, const char *fmt, ...) KEDGE_PRINTF(3, 4);
void service_note(const struct service *s, const char *key, const char *fmt, ...) KEDGE_PRINTF(3, 4);
/* A valid name of fewer than @size bytes. It ends in a hash if @text had to be changed. */
const char *compose_name(struct compose *c, size_t size, const char *text);

/* The member at keys that are separated by dots. A null counts as missing. */
json_t *value_at(json_t *object, const char *path);
/* The same as a string, or "". */
const char *text_at(json_t *object, const char *path);
const char *value_text(const json_t *value);
/* The array @key of @object, which is added if it is missing. */
json_t *list_at(json_t *object, const char *key);
bool list_has(const json_t *list, const char *text);
void list_add(json_t *list, const char *text);
void text_put(json_t *object, const char *key, const char *text);
/* @words has a space on both sides of each word. */
bool is_one_of(const char *word, const char *words);
/* A duration such as 1m30s or 0.5s, rounded up. -1 if it is invalid, or longer than a day. */
int seconds_of(const char *text);

/* ---- yaml.c ---- */

/* The list of its documents, or NULL after an error. Scalars become strings or null. */
json_t *compose_parse(struct compose *c, const char *file, const char *text);

/* ---- variables.c ---- */

/* @more has further variables, and may be NULL. @where is for errors. */
const char *compose_interpolate(struct compose *c, const char *where, const char *text, json_t *more);
/* Set the variables of @text, which has the format of .env, in @ret. */
void compose_read_variables(struct compose *c, const char *file, const char *text, json_t *ret);

/* ---- model.c ---- */

/* The services that the profiles enable, by name. */
json_t *compose_services(struct compose *c);
/* Merge a file whose relative paths start from @directory, which is relative to the stack's. */
void compose_add_from(struct compose *c, const char *file, const char *text, const char *directory, unsigned depth);

/* ---- include.c ---- */

/* Add the files that @document includes, and remove that key. */
void compose_include(struct compose *c, json_t *document, const char *directory, unsigned depth);
/* Make the relative paths of @document, which start from @directory, start from the stack's. */
void compose_rebase(struct compose *c, json_t *document, const char *directory);

/* ---- groups.c ---- */

/* Decide which services share a VM, and name the VMs. */
void compose_group(struct compose *c, json_t *services);
/* The service whose VM runs @service; often itself. */
const char *compose_host(const struct compose *c, const char *service);
const char *compose_vm_name(struct compose *c, const char *service);
/* Whether @path is @directory, or inside it. */
bool path_is_below(const char *path, const char *directory);
/* The widest source among those that services of this VM write, of which @m is a part; NULL: there is none. */
json_t *service_find_bind(const struct service *s, const struct mount *m);

/* ---- shared_vm.c ---- */

/* Add a line to the settings of a service that shares its VM. */
void service_add_line(const struct service *s, const char *key, const char *value);
/* The placeholder for a secret of a guest. */
const char *service_share_secret(const struct service *s, const char *use, const char *value);
/* After @s is converted, enter it into its VM. The host comes first. */
void service_join(const struct service *s);
/* After all have joined the VM of @host. */
void service_close_vm(const struct service *host);
/* The converted document of a VM, or NULL. */
json_t *compose_find_vm(const struct compose *c, const char *name);
/* After all VMs are converted: two that wait for each other would never start. */
void compose_break_cycles(struct compose *c);

/* ---- volumes.c ---- */

/* [SOURCE:]TARGET[:OPTIONS], or the long form. */
struct mount mount_read(const struct service *s, json_t *entry);
/* A bind mount that can become a volume: neither a file nor a part of the host. */
bool mount_is_directory(struct compose *c, const struct mount *m);
bool path_is_of_host(const char *path);
bool path_looks_like_file(const char *path);
/* The path by which `files` knows @target. */
const char *service_path(const struct service *s, const char *target);
/* Mount the volume of @m. With @needs_disk, or with fixed disks, it gets a disk of its own. */
/* The volumes of a VM's spec or document, as NAME[/PART] by SERVICE:TARGET. */
json_t *compose_volumes_of(struct compose *c, json_t *vm);
void service_add_volume(const struct service *s, const struct mount *m, bool needs_disk);
/* The sizes, the root and its disk. */
void service_convert_disks(const struct service *s);

/* ---- files.c ---- */

enum source_type { SOURCE_MISSING, SOURCE_FILE, SOURCE_DIRECTORY };

/* @path without dots and repeated slashes. One in the stack's directory becomes relative. */
const char *source_normalize(struct compose *c, const char *path);
/* Only a relative path is looked for. */
enum source_type source_type_of(struct compose *c, const char *path);
/* NULL unless it is a text of at most @bytes_max. */
const char *source_read(struct compose *c, const char *path, size_t bytes_max);

/* ---- passwords.c ---- */

bool password_is(const char *name, const char *value);
/* If a variable is a password, password_within() finds its value from now on. */
void password_remember(struct compose *c, const char *name, const char *value);
void password_remember_all(struct compose *c, json_t *variables);
/* The name of a password whose value is a part of @text, or NULL. */
const char *password_within(struct compose *c, const char *text);

/* ---- placeholders.c ---- */

/* Whether the conversion is for a rollout, and a string at any depth of @value has a placeholder. */
bool compose_has_placeholder(const struct compose *c, json_t *value);
/* Refuse the placeholders in the keys that the conversion has to interpret. */
void service_check_placeholders(const struct service *s);
void compose_check_placeholders(struct compose *c);

/* ---- the parts of a service ---- */

void service_convert_program(const struct service *s); /* program.c */
void service_convert_mounts(const struct service *s);  /* mounts.c */
void service_convert_ports(const struct service *s);   /* ports.c */
void service_convert_system(const struct service *s);  /* system.c */
/* system.c: bytes, as in 64m or 1.5gb; 0 if @text is no size. */
uint64_t bytes_of(const char *text);

void service_convert_networks(const struct service *s, json_t *services); /* networks.c */
void service_convert_life(const struct service *s, json_t *services);     /* life.c */
/* program.c: replace word @i of the command @key by a placeholder for a secret, unless it has fewer than @size bytes.
 */
void service_fit_argument(const struct service *s, const char *key, json_t *words, size_t i, size_t size);

/* ---- convert.c ---- */

/* Add a document with the stack's label. */
json_t *compose_document(struct compose *c, const char *kind, const char *name);
/* Give the container a secret as the variable or the path @use. */
void service_add_secret(const struct service *s, const char *use, const char *value);
/* The value of @key in the service's `x-kedge`, or else in the file's. */
const char *service_setting(const struct service *s, const char *key, const char *otherwise);

#endif
