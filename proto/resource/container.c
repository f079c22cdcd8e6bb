/* SPDX-License-Identifier: Apache-2.0
 * The fields of a VM's container, and their rules. */
#include "proto/resource/container.h"
#include "proto/resource/table.h"
#include "proto/resource/variables.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define DIGEST_DIGITS 64
#define AT_START      .counts = COUNTS_NEXT_START
#define PERIOD        .max = 86400 * USEC_PER_SEC, AT_START

#define S struct container_word
static const struct field argument_fields[] = {
	{"argument", "one word of the command", TEXT(text), .is_exact = true, .required = true, AT_START,
	 .example = "--verbose"},
};
static const struct kind argument_kind = {"argument", "an argument", "an argument", FIELDS(argument_fields)};
static const struct field variable_fields[] = {
	{"variable", "NAME=VALUE", TEXT(text), .is_exact = true, .required = true, AT_START, .example = "TZ=UTC"},
};
static const struct kind variable_kind = {"variable", "a variable", "an environment variable", FIELDS(variable_fields)};
#undef S

#define S struct container_pair
static const struct field secret_fields[] = {
	{"secret",
	 "NAME=SECRET for an environment variable, /PATH=SECRET for a file, $(NAME)=SECRET for each argument that is "
	 "exactly $(NAME), or SECRET for the file "
	 "/run/secrets/SECRET",
	 TEXT(text), .required = true, AT_START, .example = "PASSWORD=db-password"},
};
static const struct kind secret_use_kind = {"secret", "a secret", "the use of a secret", FIELDS(secret_fields)};
static const struct field mount_fields[] = {
	{"mount", "DISK:PATH", TEXT(text), .required = true, AT_START, .example = "data:/var/lib/app"},
};
static const struct kind mount_kind = {"mount", "a mount", "a data volume", FIELDS(mount_fields)};
static const struct field host_fields[] = {
	{"host", "NAME=ADDRESS", TEXT(text), .required = true, AT_START, .example = "plc=192.168.1.9"},
};
static const struct kind host_kind = {"host", "a host", "an entry of /etc/hosts", FIELDS(host_fields)};
static const struct field volume_fields[] = {
	{"volume", "NAME:PATH, or NAME/DIRECTORY:PATH for a part of it; :ro may follow", TEXT(text), .required = true,
	 AT_START, .example = "data:/var/lib/app"},
};
static const struct kind volume_use_kind = {"volume", "a volume", "a named directory", FIELDS(volume_fields)};
static const struct field tmpfs_fields[] = {
	{"tmpfs", "PATH or PATH:OPTIONS", TEXT(text), .required = true, AT_START, .example = "/run"},
};
static const struct kind tmpfs_kind = {"tmpfs", "a tmpfs", "a file system in memory", FIELDS(tmpfs_fields)};
static const struct field sysctl_fields[] = {
	{"sysctl", "NAME=VALUE", TEXT(text), .required = true, AT_START, .example = "net.ipv4.ip_forward=1"},
};
static const struct kind sysctl_kind = {"sysctl", "a sysctl", "a setting of the kernel", FIELDS(sysctl_fields)};
static const struct field server_fields[] = {
	{"server", "an IP address", TEXT(text), .required = true, AT_START, .example = "192.168.1.1"},
};
static const struct kind server_kind = {"server", "a server", "a DNS server", FIELDS(server_fields)};
static const struct field group_fields[] = {
	{"group", "a name or a number", TEXT(text), .required = true, AT_START, .example = "dialout"},
};
static const struct kind user_group_kind = {"group", "a group", "a supplementary group", FIELDS(group_fields)};
static const struct field probe_word_fields[] = {
	{"argument", "one word of the command", TEXT(text), .is_exact = true, .required = true, AT_START,
	 .example = "pg_isready"},
};
static const struct kind probe_word_kind = {"argument", "an argument", "an argument", FIELDS(probe_word_fields)};
#undef S

#define S struct container_file
static const struct field file_fields[] = {
	{"path", "where the container sees it; SERVICE:PATH for one of its services", TEXT(path), .required = true,
	 AT_START, .example = "/etc/nginx"},
	{"source", "a local file or directory, which kedge apply uploads; if omitted, the uploaded one stays",
	 PATH(source), AT_START, .example = "./nginx"},
	{"mode",
	 "writable keeps the container's version of a file that both sides have changed, and overwrite does not; "
	 "initial only fills a new disk in mounts, also from a tar file",
	 ENUM(mode, "writable", "overwrite", "read-only", "initial"), .preset = "writable", AT_START},
};
static const struct kind file_kind = {"file", "a file", "a mounted file or directory", FIELDS(file_fields)};
#undef S

#define S struct container_service
static const struct field service_fields[] = {
	{"name", "precedes its lines in the log", NAME(name), .required = true, AT_START, .example = "worker"},
	{"image", "the image in a registry; omitted in the one entry that stands for the container's own program",
	 TEXT(image), AT_START, .example = "docker://docker.io/library/redis:7"},
	{"digest", "pins the image", TEXT(digest), .is_computed = true, AT_START},
	{"settings", "the service's options as lines KEY=VALUE, written by kedge compose", LINES(settings), AT_START,
	 .example = "restart=always"},
};
static const struct kind service_kind = {"service", "a service", "a program that shares the VM",
					 FIELDS(service_fields)};
#undef S

#define S struct container_probe
static const struct field probe_fields[] = {
	{"command", "a program and its arguments; the status 0 means healthy", LIST(command, probe_word_kind),
	 .by_name = true, AT_START, .example = "[pg_isready]"},
	{"interval", "time between checks", DURATION(interval), PERIOD, .example = "30s"},
	{"timeout", "time limit of one check", DURATION(timeout), PERIOD, .example = "30s"},
	{"start-period", "time after the start in which failures do not count", DURATION(start_period), PERIOD,
	 .example = "1m"},
	{"start-interval", "time between checks until the first one passes", DURATION(start_interval), PERIOD,
	 .example = "5s"},
	{"retries", "consecutive failures that make it unhealthy; 0 means the image's value, or 3", U32(retries),
	 .max = 1000000, .preset = "0", AT_START},
};
static const struct kind probe_kind = {"check", "a health check", "a check that runs in the container",
				       FIELDS(probe_fields)};
#undef S

static bool has_files(const struct vm_container *c)
{
	for (size_t i = 0; i < c->n_secrets; i++)
		if (c->secrets[i].text[0] == '/')
			return true;
	return false;
}

bool container_is_placeholder(const struct container_pair *entry)
{
	return strncmp(entry->text, CONTAINER_PLACEHOLDER, strlen(CONTAINER_PLACEHOLDER)) == 0;
}

static bool needs_life_init(const struct vm_spec *vm)
{
	const struct container_probe *p = &vm->container.check;

	for (size_t i = 0; i < vm->n_networks; i++)
		if (vm->networks[i].n_dns > 0 && strcmp(vm->networks[i].dns[0].text, CONTAINER_RESOLVER) == 0)
			return true;
	return vm->container.n_hosts || p->n_command || p->interval || p->timeout || p->start_period ||
	       p->start_interval || p->retries;
}

enum container_init_level container_init_level(const struct vm_spec *vm)
{
	if (container_needs_runtime(&vm->container))
		return CONTAINER_INIT_RUNTIME;
	if (vm->container.n_files || vm->container.volume_size || needs_life_init(vm))
		return CONTAINER_INIT_DISKS_AND_CHECKS;
	return has_files(&vm->container) ? CONTAINER_INIT_SECRET_FILES : CONTAINER_INIT_BASIC;
}

void container_forget_source(struct container_file *file)
{
	memset(file->source, 0, sizeof file->source);
	file->said &= ~(1ULL << (kind_field(&file_kind, "source") - file_fields));
}

#define S struct vm_container
static const struct field fields[] = {
	{"image", "the image in a registry", TEXT(image), .required = true, AT_START,
	 .example = "docker://docker.io/library/nginx:1.27"},
	{"digest", "pins the image; if omitted, the tag is resolved once, and again by kedge vm pull", TEXT(digest),
	 .is_computed = true, AT_START},
	{"entrypoint",
	 "a program that replaces the image's entry point and command; an empty one runs the command alone",
	 TEXT(entrypoint), .is_exact = true, AT_START, .example = "/bin/sh"},
	{"command", "arguments that replace the image's command; use secrets for those over 511 bytes",
	 LIST(command, argument_kind), .by_name = true, AT_START, .example = "[nginx, -g, daemon off;]"},
	{"env", "environment variables, whose values viewers do not see; use secrets for longer values",
	 LIST(env, variable_kind), .by_name = true, AT_START, .example = "[TZ=UTC]"},
	{"secrets", "secrets, as environment variables, files or arguments", LIST(secrets, secret_use_kind),
	 .by_name = true, AT_START, .example = "[PASSWORD=db-password]"},
	{"mounts", "where the VM's disks are mounted; they outlive an image update", LIST(mounts, mount_kind),
	 .by_name = true, AT_START, .example = "[data:/var/lib/app]"},
	{"files", "files and directories from the machine that runs kedge apply", LIST(files, file_kind), AT_START},
	{"volume-size",
	 "the disk that keeps the image's volumes that are not in mounts; if omitted, the first update adds one of the "
	 "root's size",
	 SIZE(volume_size), .min = 32 << 20, .max = VOLUME_BYTES_MAX, .is_computed = true, AT_START,
	 .example = "10GiB"},
	{"user", "USER or USER:GROUP, by name or number; the image's if omitted", TEXT(user), AT_START,
	 .example = "1000"},
	{"workdir", "the working directory; the image's if omitted", TEXT(workdir), AT_START, .example = "/srv"},
	{"healthcheck", "what a failing check or HEALTHCHECK causes, unless there is an ha.check",
	 ENUM(healthcheck, "report", "restart", "none"), .preset = "report", AT_START},
	{"check", "overrides the image's HEALTHCHECK, field by field", GROUP(check, probe_kind), AT_START},
	{"restart", "on-failure stops the VM once the program exits with the status 0",
	 ENUM(restart, "always", "on-failure"), .preset = "always"},
	{"max-retries",
	 "on-failure: stop the VM if the program still fails after so many restarts in a row; 0 means no limit",
	 U32(max_retries), .max = 1000000, .preset = "0"},
	{"hosts", "further entries of /etc/hosts", LIST(hosts, host_kind), .by_name = true, AT_START,
	 .example = "[plc=192.168.1.9]"},
	{"space", "free space in the root file system when an image is installed", SIZE(space), .min = 1 << 20,
	 .max = 1ULL << 40, .preset = "512MiB", AT_START},
	{"root", "fresh starts from the image again whenever the program's settings have changed",
	 ENUM(root, "keep", "fresh"), .preset = "keep", AT_START},
	{"root-version", "another number also gives a fresh root", U32(root_version), .max = UINT32_MAX, .preset = "0",
	 AT_START},
	{"volumes", "named directories on the disk image-data, or on the disk of that name if there is one",
	 LIST(volumes, volume_use_kind), .by_name = true, AT_START, .example = "[data:/var/lib/app]"},
	{"disk-limit", "each disk grows with its data, up to this size", SIZE(disk_limit), .min = 32 << 20,
	 .max = VOLUME_BYTES_MAX, .example = "100GiB"},
	{"hostname", "the host name; the VM's name if omitted", TEXT(hostname), AT_START, .example = "rabbit"},
	{"init", "run the program below a process that forwards signals and reaps orphans", BOOL(init),
	 .preset = "false", AT_START},
	{"stop-signal", "asks the program to exit; the image's if omitted", TEXT(stop_signal), AT_START,
	 .example = "SIGQUIT"},
	{"shm-size", "the size of /dev/shm; half of the memory if omitted", SIZE(shm_size), .min = 4096,
	 .max = 1ULL << 40, AT_START, .example = "256MiB"},
	{"tmpfs", "directories in memory", LIST(tmpfs, tmpfs_kind), .by_name = true, AT_START, .example = "[/run]"},
	{"sysctls", "settings of the VM's kernel", LIST(sysctls, sysctl_kind), .by_name = true, AT_START,
	 .example = "[net.ipv4.ip_forward=1]"},
	{"dns", "servers for the names outside its managed networks", LIST(dns, server_kind), .by_name = true, AT_START,
	 .example = "[192.168.1.1]"},
	{"groups", "further groups of the program", LIST(groups, user_group_kind), .by_name = true, AT_START,
	 .example = "[dialout]"},
	{"entrypoint-words",
	 "how many of the first words of command belong to the entry point, which kedge stack run keeps",
	 U32(entrypoint_words), .max = 1000, .preset = "0", AT_START},
	{"services", "programs that share the VM, its addresses and its volumes; they need root: fresh",
	 LIST(services, service_kind), AT_START},
	{"repair", "set while kedge vm exec has booted it without its program: the state to which it returns",
	 ENUM(repair, "no", "stopped", "running"), .preset = "no"},
};
const struct kind container_kind = {"container", "a container", "a container image that runs as the VM",
				    FIELDS(fields)};

bool container_digest_is_valid(const char *digest)
{
	size_t n = strlen(CONTAINER_DIGEST_PREFIX);

	return strncmp(digest, CONTAINER_DIGEST_PREFIX, n) == 0 && strlen(digest + n) == DIGEST_DIGITS &&
	       strspn(digest + n, "0123456789abcdef") == DIGEST_DIGITS;
}

const char *container_secret_of(const struct container_pair *entry)
{
	const char *equals = strchr(entry->text, '=');

	return equals ? equals + 1 : entry->text;
}

const char *container_mount_of(const struct container_pair *entry, char ret_disk[NAME_BYTES_MAX])
{
	size_t n = strcspn(entry->text, ":");

	(void)snprintf(ret_disk, NAME_BYTES_MAX, "%.*s", (int)n, entry->text);
	return entry->text[n] ? entry->text + n + 1 : "";
}

bool container_is_reference(const char *image)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/:@";
	size_t n = strlen(CONTAINER_SCHEME);

	return strncmp(image, CONTAINER_SCHEME, n) == 0 && image[n] && image[n + strspn(image + n, allowed)] == '\0';
}

static int check_mount(const struct vm_container *c, size_t i, const struct msgpack_object *at, struct mistake *m)
{
	char disk[NAME_BYTES_MAX], other[NAME_BYTES_MAX];
	const char *path = container_mount_of(&c->mounts[i], disk);

	if (!name_is_valid(disk) || strlen(disk) > CONTAINER_SERIAL_BYTES || path[0] != '/' ||
	    !path[strspn(path, "/")] || strncmp(disk, CONTAINER_ROOT_PREFIX, strlen(CONTAINER_ROOT_PREFIX)) == 0 ||
	    strcmp(disk, "cidata") == 0)
		return mistake_set(m, at,
				   "container.mounts: expected DISK:/PATH, with a disk name of at most %d characters "
				   "that does not begin with " CONTAINER_ROOT_PREFIX,
				   CONTAINER_SERIAL_BYTES);
	for (size_t k = 0; k < i; k++)
		if (strcmp(container_mount_of(&c->mounts[k], other), path) == 0 || strcmp(other, disk) == 0)
			return mistake_set(m, at, "container.mounts: each disk and each path can be used once");
	return 0;
}

static bool is_host(const char *entry)
{
	size_t n = strcspn(entry, "= #");
	struct in6_addr address;

	return n > 0 && entry[n] == '=' &&
	       inet_pton(strchr(entry + n, ':') ? AF_INET6 : AF_INET, entry + n + 1, &address) == 1;
}

static int check_lists(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	int rc = 0;

	for (size_t i = 0; i < c->n_env; i++)
		if (c->env[i].text[0] == '=' || !strchr(c->env[i].text, '='))
			return mistake_set(m, unpack_key(group, "env"), "container.env: entry %zu is not NAME=VALUE",
					   i + 1);
	for (size_t i = 0; i < c->n_secrets; i++)
		if (c->secrets[i].text[0] == '=' || !name_is_valid(container_secret_of(&c->secrets[i])))
			return mistake_set(m, unpack_key(group, "secrets"),
					   "container.secrets: entry %zu is neither SECRET nor NAME=SECRET", i + 1);
	for (size_t i = 0; i < c->n_hosts; i++)
		if (!is_host(c->hosts[i].text))
			return mistake_set(m, unpack_key(group, "hosts"),
					   "container.hosts: entry %zu is not NAME=ADDRESS", i + 1);
	for (size_t i = 0; i < c->n_mounts && rc == 0; i++)
		rc = check_mount(c, i, unpack_key(group, "mounts"), m);
	return rc;
}

static int check_files(const struct vm_container *c, const struct msgpack_object *at, struct mistake *m)
{
	for (const struct container_file *f = c->files; f < c->files + c->n_files; f++) {
		const char *path = c->n_services > 0 && strstr(f->path, ":/") ? strchr(f->path, '/') : f->path;

		if (path[0] != '/' || path[strlen(path) - 1] == '/')
			return mistake_set(m, at,
					   "container.files: a path must be absolute, and must not end in a slash");
		for (const struct container_file *other = c->files; other < f; other++)
			if (strcmp(other->path, f->path) == 0)
				return mistake_set(m, at, "container.files: %s is listed twice", f->path);
	}
	return 0;
}

int container_check(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	if (!c->image[0] && !c->digest[0] && c->n_secrets == 0)
		return 0;
	if (!container_is_reference(c->image))
		return mistake_set(m, unpack_key(group, "image"),
				   "container.image: expected " CONTAINER_SCHEME "REGISTRY/NAME:TAG");
	if (c->digest[0] && !container_digest_is_valid(c->digest))
		return mistake_set(m, unpack_key(group, "digest"),
				   "container.digest: expected " CONTAINER_DIGEST_PREFIX " and 64 hexadecimal digits");
	if (c->workdir[0] && c->workdir[0] != '/')
		return mistake_set(m, unpack_key(group, "workdir"), "container.workdir must be an absolute path");
	if (container_check_runtime(c, group, m) < 0 || variables_check(c, group, m) < 0)
		return -EINVAL;
	return check_lists(c, group, m) < 0 ? -EINVAL : check_files(c, unpack_key(group, "files"), m);
}

bool container_mounts(const struct vm_container *c, const char *disk)
{
	for (struct container_use use = {0}; container_next_use(c, &use);)
		if (strcmp(use.volume, disk) == 0)
			return true;
	return false;
}

static bool is_mounted(const struct vm_container *c, const char *path, size_t length)
{
	for (struct container_use use = {0}; container_next_use(c, &use);) {
		const char *mount = use.path;
		size_t n = strlen(mount);

		while (n > 0 && mount[n - 1] == '/')
			n--;
		if (n <= length && memcmp(path, mount, n) == 0 && (n == length || path[n] == '/'))
			return true;
	}
	return false;
}

bool container_unmounted(const struct vm_container *c, const char *paths, char *ret, size_t size)
{
	ret[0] = '\0';
	for (size_t n; *paths; paths += n + strspn(paths + n, " ")) {
		size_t used = strlen(ret);

		n = strcspn(paths, " ");
		while (paths[n] && paths[n + 1] != '/') /* a space within a path */
			n += 1 + strcspn(paths + n + 1, " ");
		if (!is_mounted(c, paths, n))
			(void)snprintf(ret + used, size - used, "%s%.*s", used ? " " : "", (int)n, paths);
	}
	return ret[0] != '\0';
}
