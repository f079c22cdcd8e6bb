/* SPDX-License-Identifier: Apache-2.0
 * The group `container` of a VM. See docs/internals/containers.md. */
#ifndef KEDGE_RESOURCE_CONTAINER_H
#define KEDGE_RESOURCE_CONTAINER_H

#include "proto/resource/kind.h"

#define CONTAINER_SCHEME        "docker://"
#define CONTAINER_DIGEST_PREFIX "sha256:"
#define CONTAINER_ROOT_PREFIX   "image-" /* of the first disk's name, which continues with the start of the digest */
#define CONTAINER_ROOT_DIGITS   12
#define CONTAINER_LAYERED_MARK  'r'                  /* replaces the last of them with `root: fresh` */
#define CONTAINER_SERIAL_BYTES  20                   /* of a disk's name, the guest sees this much */
#define CONTAINER_NODE_KERNEL   "/container/vmlinuz" /* the path in a container that a node has built */
#define CONTAINER_RESOLVER      "127.0.0.11"         /* kedge-init forwards DNS queries for this address */
#define CONTAINER_PLACEHOLDER   "$("                 /* begins an entry of `secrets` that stands for an argument */
#define CONTAINER_CMDLINE       "console=ttyS0 quiet loglevel=2 panic=1 no_timer_check"

struct container_word {
	uint64_t said;
	char text[512];
};

struct container_pair {
	uint64_t said;
	char text[192];
};

struct container_file {
	uint64_t said;
	char path[192], mode[16];
	char source[512]; /* only the command line sees it */
};

/* What is zero is taken from the image. */
struct container_probe {
	uint64_t said;
	usec_t interval, timeout, start_period, start_interval;
	uint32_t retries, n_command;
	struct container_pair command[16];
};

/* A further program in the same VM. Without an image, it names the container's own, and adds to its settings. */
struct container_service {
	uint64_t said;
	char name[NAME_BYTES_MAX], image[256], digest[72];
	char settings[4096]; /* lines KEY=VALUE */
};

struct vm_container {
	uint64_t said;
	char image[256]; /* "": the VM is not a container */
	char digest[72];
	char healthcheck[8], restart[12];
	uint32_t max_retries;
	struct container_probe check;
	uint32_t entrypoint_words;
	char entrypoint[256], user[NAME_BYTES_MAX], workdir[256];
	uint64_t space, volume_size;
	uint32_t n_command, n_env, n_secrets, n_mounts, n_hosts, n_files;
	struct container_word command[64], env[32];
	struct container_pair secrets[96], mounts[VM_DISKS_MAX], hosts[16];
	struct container_file files[48];

	char root[8], repair[8], hostname[NAME_BYTES_MAX], stop_signal[16];
	bool init;
	uint64_t shm_size, disk_limit;
	uint32_t root_version, n_volumes, n_tmpfs, n_sysctls, n_dns, n_groups, n_services;
	struct container_pair volumes[32], tmpfs[8], sysctls[16], dns[3], groups[8];
	struct container_service services[24];
};

/* A cursor over the entries of `mounts` and `volumes`, also those of `services`. Zero-initialize. */
struct container_use {
	char volume[NAME_BYTES_MAX];
	char path[2 * NAME_BYTES_MAX + 192]; /* as in `files` */
	size_t entry, offset;                /* private */
};

struct vm_spec;

extern const struct kind container_kind;

/* Everything is [any]. */
bool container_digest_is_valid(const char *digest);
/* The name of the first disk, which holds the image. "" without a valid digest. */
void container_root_name(const struct vm_container *c, char ret[NAME_BYTES_MAX]);
/* Likewise for a service with an image, which may be that of @c. */
void container_service_root(const struct vm_container *c, const struct container_service *s, char ret[NAME_BYTES_MAX]);
/* Whether @disk holds the image of @c or of one of its services. */
bool container_has_root(const struct vm_container *c, const char *disk);
/* Whether @c replaces a disk with an image of @old, which it can only while it is stopped. */
bool container_is_update(const struct vm_container *old, const struct vm_container *c);
/* Whether its writes go to a layer above the image, which a change of its settings replaces. */
bool container_is_layered(const struct vm_container *c);
/* Whether it boots without its programs. */
bool container_is_in_repair(const struct vm_container *c);
/* Give the services the digests that @c or @old, which may be NULL, has for their images. */
void container_reuse_digests(struct vm_container *c, const struct vm_container *old);
/* False: @use was the last one. */
bool container_next_use(const struct vm_container *c, struct container_use *use);
/* The rules for the fields from `root` to `repair`. 0 or mistake_set(). */
int container_check_runtime(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m);
/* Whether it uses one of those fields that an earlier kedge-init would ignore. */
bool container_needs_runtime(const struct vm_container *c);
bool container_is_reference(const char *image);
/* The secret that an entry of `secrets` names. */
const char *container_secret_of(const struct container_pair *entry);
/* Whether an entry of `secrets` is $(NAME)=SECRET. */
bool container_is_placeholder(const struct container_pair *entry);

/* The generations of kedge-init, oldest first. A VM keeps the one in its stored boot files until they are replaced. */
enum container_init_level {
	CONTAINER_INIT_BASIC,
	CONTAINER_INIT_SECRET_FILES,
	CONTAINER_INIT_DISKS_AND_CHECKS,
	CONTAINER_INIT_RUNTIME,
};

/* The first generation that ignores none of the settings of @vm. */
enum container_init_level container_init_level(const struct vm_spec *vm);

void container_forget_source(struct container_file *file);
/* The disk that an entry of `mounts` names. Returns its path. */
const char *container_mount_of(const struct container_pair *entry, char ret_disk[NAME_BYTES_MAX]);
bool container_mounts(const struct vm_container *c, const char *disk);
/* Those of the @paths, separated by spaces, that no mount of @c covers. False: there are none. */
bool container_unmounted(const struct vm_container *c, const char *paths, char *ret, size_t size);
/* The rules that concern only the group. 0 or mistake_set(). */
int container_check(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m);

#endif
