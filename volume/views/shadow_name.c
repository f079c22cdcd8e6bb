/* SPDX-License-Identifier: Apache-2.0
 * What the name of a shadow says about its mark, and where a spec places it. */
#include "base/codec.h"
#include "volume/views/shadow_engine.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define IS_ENCRYPTED   1U
#define OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_CLOEXEC)

/* Big-endian, so that the names of a volume's shadows sort by age. */
struct name {
	uint8_t volume[VOLUME_ID_BYTES];
	uint64_t since;
	uint32_t history;
	uint32_t random; /* with IS_ENCRYPTED */
};

static_assert(2 * sizeof(struct name) < DIGEST_BYTES_MAX, "a name is as long as a digest");

/* B7: it changes with each FORCE and COLD. */
static uint32_t history_of(const struct vol *v)
{
	return v->row.fork > v->row.cold ? v->row.fork : v->row.cold;
}

void shadow_name_new(const struct vol *v, char ret[DIGEST_BYTES_MAX])
{
	struct name name = {.since = htobe64(volume_ballot_pack(volume_core_next_mark(v->core))),
			    .history = htobe32(history_of(v)),
			    .random = htobe32((uint32_t)random_u64() << 1 | (v->cipher ? IS_ENCRYPTED : 0))};

	memcpy(name.volume, v->id, sizeof name.volume);
	hex_encode(&name, sizeof name, ret);
}

/* All zero for an image. */
static struct name parse(const char *spec)
{
	char text[DIGEST_BYTES_MAX];
	struct name name;

	(void)snprintf(text, sizeof text, "%.*s", (int)strcspn(spec, " "), spec);
	if (shadow_spec_is_image(spec) || !hex_decode(text, sizeof name, (uint8_t *)&name))
		return (struct name){0};
	return name;
}

bool shadow_volume_is_damaged(const struct vol *v)
{
	struct volume_core_status st;

	volume_core_status(v->core, &st);
	return v->row.damaged || st.damage.unreadable || st.damage.undecided;
}

uint64_t shadow_name_since(const struct vol *v, const char *spec)
{
	struct name name = parse(spec);
	struct volume_core_status st;

	volume_core_status(v->core, &st);
	if (shadow_volume_is_damaged(v) || memcmp(name.volume, v->id, sizeof v->id) != 0 ||
	    be32toh(name.history) != history_of(v) || be64toh(name.since) > volume_ballot_pack(st.lead))
		return 0;
	return be64toh(name.since);
}

bool shadow_name_fits(const struct vol *v, const char *spec)
{
	struct name name = parse(spec);

	if (be32toh(name.random) & IS_ENCRYPTED)
		return v->cipher && memcmp(name.volume, v->id, sizeof v->id) == 0;
	return !v->cipher && !key_is_missing(v);
}

/* ---- places ---- */

/* The directory of @node, up to a space; NULL: it has none. */
static const char *place_of(const char *spec, node_id_t node)
{
	char prefix[16];
	int n = snprintf(prefix, sizeof prefix, " %u:", node);
	const char *found = strstr(spec, prefix);

	return found ? found + n : NULL;
}

uint64_t shadow_spec_nodes(const char *spec, uint64_t all)
{
	uint64_t nodes = place_of(spec, 0) ? all : 0;

	for (node_id_t node = 1; node <= NODES_MAX; node++)
		if (place_of(spec, node))
			nodes |= node_set_of(node);
	return nodes;
}

bool shadow_spec_is_image(const char *spec)
{
	const char *place = place_of(spec, 0);

	return place && strcmp(place, ENGINE_IMAGE_SHADOWS) == 0;
}

/* Some of the directories belong to an unprivileged user, so no link is followed. Closes @at. */
static int descend(int at, char *path)
{
	char *rest = NULL;

	for (const char *name = strtok_r(path, "/", &rest); name && at >= 0; name = strtok_r(NULL, "/", &rest)) {
		int parent = at;

		errno = EINVAL;
		at = name[0] == '.' ? -1 : openat(parent, name, OPEN_DIRECTORY | O_NOFOLLOW);
		if (at < 0)
			at = -errno;
		(void)close(parent);
	}
	return at;
}

int shadow_spec_directory(const struct engine *g, const char *spec, bool creates, char ret_file[VOLUME_SPEC_BYTES])
{
	const char *place = place_of(spec, shadow_spec_is_image(spec) ? 0 : g->node);
	char path[PATH_BYTES_MAX + 16];
	int volumes;

	(void)snprintf(ret_file, VOLUME_SPEC_BYTES, "%.*s", (int)strcspn(spec, " "), spec);
	if (!place || strchr(ret_file, '/') || strlen(ret_file) < 2 * sizeof(struct name))
		return -ENOENT;
	volumes = erase_open_parent(g->dir);
	if (volumes < 0)
		return volumes;
	if (creates && shadow_spec_is_image(spec))
		(void)mkdirat(volumes, place, 0700);
	(void)snprintf(path, sizeof path, "%.*s", (int)strcspn(place, " "), place);
	return descend(volumes, path);
}

int shadow_spec_open(const struct engine *g, const char *spec, struct shadow *ret)
{
	char file[VOLUME_SPEC_BYTES];
	int directory = shadow_spec_directory(g, spec, false, file), rc;

	if (directory < 0)
		return directory;
	rc = shadow_open(directory, file, ret);
	(void)close(directory);
	return rc;
}
