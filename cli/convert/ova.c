/* SPDX-License-Identifier: Apache-2.0
 * An OVA as a package. The archive is indexed and never unpacked, so its member names do not reach the file system. */
#include "cli/convert/package.h"

#include "base/storage/data_file.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BLOCK_BYTES 10240
#define INCOMPLETE  "the archive is truncated or damaged; copy or download it again"

struct ova_file {
	char name[PACKAGE_NAME_BYTES];
	uint64_t offset, size;
};

struct ova {
	struct package package;
	struct part file;
	struct ova_file *members;
	size_t n_members;
	char directory[PACKAGE_NAME_BYTES]; /* of the descriptor: "", or with a final slash */
};

static const struct ova_file *find(const struct ova *o, const char *directory, const char *name)
{
	size_t n = strlen(directory);

	for (size_t i = 0; i < o->n_members; i++)
		if (strncmp(o->members[i].name, directory, n) == 0 && strcmp(o->members[i].name + n, name) == 0)
			return &o->members[i];
	return NULL;
}

static int ova_open(struct package *p, const char *name, struct part *ret, struct err *e)
{
	const struct ova *o = (const struct ova *)p;
	const struct ova_file *m = find(o, o->directory, name);
	int fd;

	if (!m)
		return err_set(e, PROTO_E_NOT_FOUND, "missing from the archive, which may be truncated");
	fd = fcntl(o->file.fd, F_DUPFD_CLOEXEC, 0);
	if (fd < 0)
		return err_set(e, PROTO_E_INVALID, "%s", strerror(errno));
	*ret = (struct part){fd, m->offset, m->size};
	return 0;
}

static void ova_free(struct package *p)
{
	struct ova *o = (struct ova *)p;

	part_close(&o->file);
	free(o->members);
}

static size_t descriptor_rank(const char *name)
{
	static const char *const suffixes[] = {".xml", ".conf", ".vmx", ".disks", ".ovf"};
	size_t rank = ARRAY_LEN(suffixes);

	while (rank > 0 && !package_has_suffix(name, suffixes[rank - 1]))
		rank--;
	return rank;
}

/* The first descriptor of the highest rank is the main one. macOS adds "._NAME" for the attributes of NAME. */
static void note_descriptor(struct ova *o, const char *name)
{
	const char *slash = strrchr(name, '/'), *base = slash ? slash + 1 : name;

	if (descriptor_rank(base) <= descriptor_rank(o->package.main) || strncmp(base, "._", 2) == 0)
		return;
	text_fit(o->package.main, sizeof o->package.main, base);
	memcpy(o->directory, name, (size_t)(base - name));
	o->directory[base - name] = '\0';
}

static int add(struct ova *o, struct archive_entry *entry, uint64_t offset, struct err *e)
{
	const char *name = archive_entry_pathname(entry) ? archive_entry_pathname(entry) : "";
	struct ova_file m = {.offset = offset, .size = (uint64_t)archive_entry_size(entry)};

	if (archive_entry_filetype(entry) == AE_IFDIR)
		return 0;
	name += strncmp(name, "./", 2) == 0 ? 2 : 0;
	if (package_check_name(name, NULL) < 0)
		return err_set(e, PROTO_E_INVALID, "the member '%.100s' has a path that leads outside the archive",
			       name);
	if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry) ||
	    archive_entry_sparse_count(entry) > 0)
		return err_set(e, PROTO_E_INVALID, "the member '%.100s' is a link, a device or a sparse file", name);
	if (offset > o->file.size || m.size > o->file.size - offset)
		return err_set(e, PROTO_E_INVALID, INCOMPLETE);
	if (find(o, "", name))
		return err_set(e, PROTO_E_INVALID, "the archive contains '%.100s' twice", name);
	if (o->n_members == PACKAGE_FILES_MAX)
		return err_set(e, PROTO_E_INVALID, "the archive has more than %d files", PACKAGE_FILES_MAX);
	text_fit(m.name, sizeof m.name, name);
	o->members = xrealloc(o->members, (o->n_members + 1) * sizeof m);
	o->members[o->n_members++] = m;
	note_descriptor(o, name);
	return 0;
}

struct reader {
	const struct part *file;
	uint64_t at;
	uint8_t block[BLOCK_BYTES];
};

static la_int64_t skip_cb(struct archive *, void *reader, la_int64_t wanted)
{
	struct reader *r = reader;
	uint64_t n = r->file->size - r->at < (uint64_t)wanted ? r->file->size - r->at : (uint64_t)wanted;

	r->at += n;
	return (la_int64_t)n;
}

static la_ssize_t read_cb(struct archive *a, void *reader, const void **ret)
{
	struct reader *r = reader;
	la_int64_t n = skip_cb(a, r, sizeof r->block);

	*ret = r->block;
	return part_read(r->file, r->at - (uint64_t)n, r->block, (size_t)n) ? n : ARCHIVE_FATAL;
}

static int index_members(struct ova *o, struct err *e)
{
	struct reader reader = {.file = &o->file};
	struct archive *a = archive_read_new();
	struct archive_entry *entry;
	int rc = 0, status;

	CHECK(a && archive_read_support_format_tar(a) == ARCHIVE_OK);
	if (archive_read_open2(a, &reader, NULL, read_cb, skip_cb, NULL) != ARCHIVE_OK)
		rc = err_set(e, PROTO_E_INVALID, "not a tar archive; if it is compressed, decompress it first");
	while (rc == 0 && (status = archive_read_next_header(a, &entry)) != ARCHIVE_EOF)
		rc = status == ARCHIVE_OK || status == ARCHIVE_WARN /* a name that is not in our locale */
			     ? add(o, entry, (uint64_t)archive_filter_bytes(a, 0), e)
			     : err_set(e, PROTO_E_INVALID, INCOMPLETE);
	(void)archive_read_free(a);
	if (rc == 0 && !o->package.main[0])
		rc = err_set(e, PROTO_E_INVALID,
			     "the archive contains no .ovf descriptor, nor a .vmx, .conf or .xml file");
	return rc;
}

int package_from_ova(const char *path, watch_fn watch, struct package **ret, struct err *e)
{
	struct ova *o = xcalloc(1, sizeof *o);
	char real[PATH_MAX];
	struct stat st;
	int rc;

	o->package = (struct package){.watch = watch, .open = ova_open, .free = ova_free};
	o->file.fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (o->file.fd < 0 || data_file_stat(o->file.fd, &st) < 0) {
		rc = err_set(e, PROTO_E_INVALID, "%s", strerror(errno));
	} else {
		o->file.size = (uint64_t)st.st_size;
		rc = S_ISREG(st.st_mode) ? index_members(o, e) : err_set(e, PROTO_E_INVALID, "not a regular file");
	}
	(void)snprintf(o->package.place, sizeof o->package.place, "%.1000s:", realpath(path, real) ? real : path);
	if (rc < 0)
		(void)package_free(&o->package);
	else
		*ret = &o->package;
	return rc;
}
