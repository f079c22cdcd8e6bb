/* SPDX-License-Identifier: Apache-2.0
 * The roots, the volumes and the services of a container, and the rules for those fields. */
#include "proto/resource/container.h"

#include "base/container_names.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define VOLUME_KEY "volume="

static const char service_keys[] =
	" entrypoint command env file user workdir hostname init stop-signal shm-size tmpfs group volume healthcheck"
	" check check-interval check-timeout check-start-period check-start-interval check-retries restart max-retries"
	" after after-healthy after-completed alias job disabled ";

bool container_is_layered(const struct vm_container *c)
{
	return strcmp(c->root, "fresh") == 0;
}

bool container_is_in_repair(const struct vm_container *c)
{
	return c->repair[0] && strcmp(c->repair, "no") != 0;
}

bool container_needs_runtime(const struct vm_container *c)
{
	return container_is_layered(c) || c->hostname[0] || c->stop_signal[0] || c->init || c->shm_size ||
	       c->disk_limit || c->n_volumes + c->n_tmpfs + c->n_sysctls + c->n_dns + c->n_groups + c->n_services > 0;
}

/* ---- roots ---- */

/* A disk that was written in place cannot lie below a layer, so the two have different names. */
void container_root_name(const struct vm_container *c, char ret[NAME_BYTES_MAX])
{
	ret[0] = '\0';
	if (!container_digest_is_valid(c->digest))
		return;
	(void)snprintf(ret, NAME_BYTES_MAX, CONTAINER_ROOT_PREFIX "%.*s", CONTAINER_ROOT_DIGITS,
		       c->digest + strlen(CONTAINER_DIGEST_PREFIX));
	if (container_is_layered(c))
		ret[strlen(ret) - 1] = CONTAINER_LAYERED_MARK;
}

void container_service_root(const struct vm_container *c, const struct container_service *s, char ret[NAME_BYTES_MAX])
{
	ret[0] = '\0';
	if (!s->image[0] || strcmp(s->digest, c->digest) == 0)
		container_root_name(c, ret);
	else if (container_digest_is_valid(s->digest))
		(void)snprintf(ret, NAME_BYTES_MAX, CONTAINER_SERVICE_DISK "%.*s",
			       (int)(CONTAINER_SERIAL_BYTES - strlen(CONTAINER_SERVICE_DISK)),
			       s->digest + strlen(CONTAINER_DIGEST_PREFIX));
}

bool container_has_root(const struct vm_container *c, const char *disk)
{
	char root[NAME_BYTES_MAX];

	container_root_name(c, root);
	for (size_t i = 0; i < c->n_services && strcmp(root, disk) != 0; i++)
		container_service_root(c, &c->services[i], root);
	return disk[0] && strcmp(root, disk) == 0;
}

bool container_is_update(const struct vm_container *old, const struct vm_container *c)
{
	char root[NAME_BYTES_MAX];

	if (!old->digest[0])
		return false;
	for (size_t i = 0; i < old->n_services; i++) {
		container_service_root(old, &old->services[i], root);
		if (!container_has_root(c, root))
			return true;
	}
	return strcmp(old->digest, c->digest) != 0 || container_is_layered(old) != container_is_layered(c);
}

static const char *digest_for(const struct vm_container *c, const char *image)
{
	if (strcmp(c->image, image) == 0)
		return c->digest;
	for (size_t i = 0; i < c->n_services; i++)
		if (c->services[i].digest[0] && strcmp(c->services[i].image, image) == 0)
			return c->services[i].digest;
	return "";
}

/* A document from `kedge get` still has the old digest of a service whose image has been edited. */
static bool is_stale(const struct container_service *s, const struct vm_container *old)
{
	for (size_t i = 0; old && i < old->n_services; i++)
		if (strcmp(old->services[i].name, s->name) == 0)
			return strcmp(old->services[i].image, s->image) != 0 &&
			       strcmp(old->services[i].digest, s->digest) == 0;
	return false;
}

void container_reuse_digests(struct vm_container *c, const struct vm_container *old)
{
	for (struct container_service *s = c->services; s < c->services + c->n_services; s++) {
		const char *digest;

		if (is_stale(s, old))
			s->digest[0] = '\0';
		if (!s->image[0] || s->digest[0])
			continue;
		digest = digest_for(c, s->image);
		text_fit(s->digest, sizeof s->digest, digest[0] || !old ? digest : digest_for(old, s->image));
	}
}

/* ---- volumes ---- */

/* @entry is NAME[/DIRECTORY]:PATH[:ro], and ends at a line break. */
static void read_use(const char *service, const char *entry, struct container_use *ret)
{
	size_t source = strcspn(entry, ":\n");
	const char *path = entry + source + (entry[source] == ':');
	size_t n = strcspn(path, "\n");

	if (n > strlen(":ro") && strncmp(path + n - strlen(":ro"), ":ro", strlen(":ro")) == 0)
		n -= strlen(":ro");
	(void)snprintf(ret->volume, sizeof ret->volume, "%.*s", (int)strcspn(entry, "/:\n"), entry);
	(void)snprintf(ret->path, sizeof ret->path, "%s%s%.*s", service, service[0] ? ":" : "", (int)n, path);
}

static const char *next_line(const char *line)
{
	line += strcspn(line, "\n");
	return line + (*line == '\n');
}

bool container_next_use(const struct vm_container *c, struct container_use *use)
{
	const size_t own = (size_t)c->n_mounts + c->n_volumes;

	if (use->entry < own) {
		read_use("",
			 use->entry < c->n_mounts ? c->mounts[use->entry].text
						  : c->volumes[use->entry - c->n_mounts].text,
			 use);
		use->entry++;
		return true;
	}
	for (; use->entry < own + c->n_services; use->entry++, use->offset = 0) {
		const struct container_service *s = &c->services[use->entry - own];

		for (const char *line = s->settings + use->offset; *line; line = next_line(line))
			if (strncmp(line, VOLUME_KEY, strlen(VOLUME_KEY)) == 0) {
				read_use(s->image[0] ? s->name : "", line + strlen(VOLUME_KEY), use);
				use->offset = (size_t)(next_line(line) - s->settings);
				return true;
			}
	}
	return false;
}

/* ---- rules ---- */

static int check_uses(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	for (struct container_use use = {.entry = c->n_mounts}; container_next_use(c, &use);) {
		bool is_absolute = use.path[0] == '/' || (use.offset > 0 && strstr(use.path, ":/"));

		if (!name_is_valid(use.volume) || strlen(use.volume) > CONTAINER_SERIAL_BYTES ||
		    strncmp(use.volume, CONTAINER_ROOT_PREFIX, strlen(CONTAINER_ROOT_PREFIX)) == 0 ||
		    strcmp(use.volume, "cidata") == 0 || !is_absolute)
			return mistake_set(
				m, unpack_key(group, "volumes"),
				"container.volumes: expected NAME:/PATH, with a name of at most %d characters "
				"that does not begin with " CONTAINER_ROOT_PREFIX,
				CONTAINER_SERIAL_BYTES);
	}
	if ((c->n_volumes > 0 || c->n_services > 0) && !c->volume_size)
		return mistake_in(m, group, "volume-size", "container.volumes and container.services need volume-size");
	return 0;
}

static int check_settings(const struct container_service *s, const struct msgpack_object *at, struct mistake *m)
{
	for (const char *line = s->settings; *line; line = next_line(line)) {
		int n = (int)strcspn(line, "= \n");
		char word[NAME_BYTES_MAX];

		(void)snprintf(word, sizeof word, " %.*s ", n, line);
		if (line[n] != '=' || n + sizeof "  " > sizeof word || !strstr(service_keys, word))
			return mistake_set(m, at,
					   "container.services: '%s': unknown setting '%.*s'; expected KEY=VALUE",
					   s->name, n < 40 ? n : 40, line);
	}
	return 0;
}

static int check_services(const struct vm_container *c, const struct msgpack_object *at, struct mistake *m)
{
	size_t n_own = 0;

	for (const struct container_service *s = c->services; s < c->services + c->n_services; s++) {
		n_own += !s->image[0];
		if ((s->image[0] && !container_is_reference(s->image)) ||
		    (s->digest[0] && !container_digest_is_valid(s->digest)))
			return mistake_set(m, at, "container.services: '%s' has an invalid image or digest", s->name);
		for (const struct container_service *other = c->services; other < s; other++)
			if (strcmp(other->name, s->name) == 0)
				return mistake_set(m, at, "container.services: '%s' is listed twice", s->name);
		if (check_settings(s, at, m) < 0)
			return -EINVAL;
	}
	if (c->n_services > 0 && (n_own != 1 || !container_is_layered(c)))
		return mistake_set(m, at,
				   "container.services needs root: fresh, and one entry without an image, which names "
				   "the container's own program");
	return 0;
}

static bool is_sysctl(const char *entry)
{
	size_t n = strspn(entry, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");

	return n > 0 && entry[n] == '=';
}

static int check_system(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	struct in6_addr address;

	for (size_t i = 0; i < c->n_tmpfs; i++)
		if (c->tmpfs[i].text[0] != '/')
			return mistake_in(m, group, "tmpfs", "container.tmpfs: entry %zu is no absolute path", i + 1);
	for (size_t i = 0; i < c->n_sysctls; i++)
		if (!is_sysctl(c->sysctls[i].text))
			return mistake_in(m, group, "sysctls", "container.sysctls: entry %zu is not NAME=VALUE", i + 1);
	for (size_t i = 0; i < c->n_dns; i++)
		if (inet_pton(strchr(c->dns[i].text, ':') ? AF_INET6 : AF_INET, c->dns[i].text, &address) != 1)
			return mistake_in(m, group, "dns", "container.dns: entry %zu is not an IP address", i + 1);
	if (c->hostname[0] && !name_is_valid(c->hostname))
		return mistake_in(m, group, "hostname",
				  "container.hostname: expected letters, digits, dots and hyphens");
	return 0;
}

int container_check_runtime(const struct vm_container *c, const struct msgpack_object *group, struct mistake *m)
{
	if (check_system(c, group, m) < 0 || check_services(c, unpack_key(group, "services"), m) < 0)
		return -EINVAL;
	return check_uses(c, group, m);
}
