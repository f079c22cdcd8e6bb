/* SPDX-License-Identifier: Apache-2.0
 * What all kinds of packages share, and the kind that is a local directory. */
#include "cli/convert/package.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define OUTSIDE "the path leads outside the import; put the file next to the descriptor and correct the reference"

int package_check_name(const char *name, struct err *e)
{
	char framed[PACKAGE_NAME_BYTES + 2];

	if (name[0] == '\0' || strlen(name) >= PACKAGE_NAME_BYTES - 1)
		return err_set(e, PROTO_E_INVALID, "the file name is empty or too long");
	(void)snprintf(framed, sizeof framed, "/%s/", name);
	if (name[0] == '/' || strchr(name, '\\') || strstr(name, ":/") || strstr(framed, "/../"))
		return err_set(e, PROTO_E_INVALID, OUTSIDE);
	return 0;
}

/* OVF splits a file into NAME.000000000, NAME.000000001 and so on. */
static int join_chunks(struct package *p, const char *name, struct part *ret, struct err *e)
{
	struct part whole = {.fd = -1}, chunk = {.fd = -1};
	char numbered[PACKAGE_NAME_BYTES + 16];
	int rc = 0;

	for (unsigned i = 0; rc == 0; i++) {
		(void)snprintf(numbered, sizeof numbered, "%s.%09u", name, i);
		rc = p->open(p, numbered, &chunk, e);
		if (rc == 0 && i == 0)
			rc = part_create(NULL, &whole, e);
		if (rc == 0)
			rc = part_stream(&chunk, part_append, &whole, p->watch, e);
		part_close(&chunk);
	}
	if (rc != PROTO_E_NOT_FOUND || whole.fd < 0) {
		part_close(&whole);
		return rc;
	}
	*ret = whole;
	return 0;
}

int package_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	int rc = package_check_name(name, e);

	if (rc < 0)
		return rc;
	name += strncmp(name, "./", 2) == 0 ? 2 : 0;
	rc = p->open(p, name, ret, e);
	return rc == PROTO_E_NOT_FOUND && !p->is_remote ? join_chunks(p, name, ret, e) : rc;
}

int package_text(struct package *p, const char *name, struct buf *ret, struct err *e)
{
	struct part part = {.fd = -1};
	int rc = package_open(p, name, &part, e);

	if (rc == 0)
		rc = part_text(&part, ret, e);
	part_close(&part);
	return rc;
}

struct package *package_home(struct package *p, const char **name)
{
	return p->home ? p->home(p, name) : p;
}

void package_path(struct package *p, const char *name, char ret[PACKAGE_PATH_BYTES])
{
	size_t n;

	text_fit(ret, PACKAGE_PATH_BYTES, package_home(p, &name)->place);
	n = strlen(ret);
	text_fit(ret + n, PACKAGE_PATH_BYTES - n, name);
}

void package_sibling(const struct package *p, const char *suffix, char ret[PACKAGE_NAME_BYTES])
{
	const char *dot = strrchr(p->main, '.');

	(void)snprintf(ret, PACKAGE_NAME_BYTES, "%.*s%s", (int)(dot ? (size_t)(dot - p->main) : strlen(p->main)),
		       p->main, suffix);
}

bool package_has(struct package *p, const char *name)
{
	struct part part = {.fd = -1};
	int rc = package_open(p, name, &part, NULL);

	part_close(&part);
	return rc != PROTO_E_NOT_FOUND;
}

bool package_has_suffix(const char *name, const char *suffix)
{
	return strlen(name) > strlen(suffix) && strcasecmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

struct package *package_free(struct package *p)
{
	if (p && p->free)
		p->free(p);
	free(p);
	return NULL;
}

/* ---- a directory ---- */

struct directory {
	struct package package;
	char path[PATH_MAX]; /* without symbolic links, and with a final slash */
};

static int directory_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	const struct directory *d = (const struct directory *)p;
	char path[PATH_MAX + PACKAGE_NAME_BYTES], real[PATH_MAX];
	struct stat st;
	int fd;

	(void)snprintf(path, sizeof path, "%s%s", d->path, name);
	if (!realpath(path, real))
		return err_set(e, errno == ENOENT ? PROTO_E_NOT_FOUND : PROTO_E_INVALID, "%s", strerror(errno));
	if (strncmp(real, d->path, strlen(d->path)) != 0)
		return err_set(e, PROTO_E_INVALID, OUTSIDE);
	if (stat(real, &st) < 0 || !S_ISREG(st.st_mode))
		return err_set(e, PROTO_E_INVALID, "not a regular file");
	fd = open(real, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return err_set(e, PROTO_E_INVALID, "%s", strerror(errno));
	(void)!data_file_stat(fd, &st);
	*ret = (struct part){.fd = fd, .size = (uint64_t)st.st_size};
	return 0;
}

int package_from_directory(const char *path, watch_fn watch, struct package **ret, struct err *e)
{
	struct directory *d = xcalloc(1, sizeof *d);
	char *name;

	if (!realpath(path, d->path)) {
		int rc = err_set(e, PROTO_E_INVALID, "%s", strerror(errno));

		free(d);
		return rc;
	}
	d->package = (struct package){.watch = watch, .open = directory_open};
	name = strrchr(d->path, '/') + 1;
	text_fit(d->package.main, sizeof d->package.main, name);
	*name = '\0';
	text_fit(d->package.place, sizeof d->package.place, d->path);
	*ret = &d->package;
	return 0;
}
