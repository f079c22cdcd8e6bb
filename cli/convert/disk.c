/* SPDX-License-Identifier: Apache-2.0
 * Opens disk images and converts them. qemu-img gets descriptors only: a VMDK's text descriptor is replaced by a
 * generated one that names the extents as /dev/fd/N. */
#include "cli/convert/disk.h"

#include "base/storage/data_file.h"
#include "cli/convert/vmdk.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#define CHECK_LEAKS 3 /* the exit code of qemu-img check for unused clusters */

#define SAMPLES      64
#define SAMPLE_BYTES (128u << 10)
#define GOLDEN_RATIO 0x9e3779b97f4a7c15ULL

static const char *const drivers[] = {
	[DISK_RAW] = "\"raw\"",
	[DISK_QCOW2] = "\"qcow2\",\"backing\":null",
	[DISK_VMDK] = "\"vmdk\",\"backing\":null",
	[DISK_VMDK_DESCRIPTOR] = "\"vmdk\",\"backing\":null",
	[DISK_VHDX] = "\"vhdx\"",
	[DISK_VHD] = "\"vpc\",\"force_size_calc\":\"current_size\"", /* the geometry may cover less */
	[DISK_VDI] = "\"vdi\"",
};

static void keep(struct disk *d, int fd)
{
	d->fds = xrealloc(d->fds, (d->n_fds + 1) * sizeof *d->fds);
	d->fds[d->n_fds++] = fd;
}

static void note_origin(struct disk *d, const struct part *data)
{
	d->origins = xrealloc(d->origins, (d->n_origins + 1) * sizeof *d->origins);
	d->origins[d->n_origins++] = part_origin_of(data);
}

static void set_name(struct disk *d, const struct part *file)
{
	char range[100] = "", spec[DATA_FILE_SPEC_BYTES];

	data_file_describe(file->fd, file->fd, spec);
	if (file->offset > 0) /* tar pads members to whole sectors */
		(void)snprintf(range, sizeof range, "{\"driver\":\"raw\",\"offset\":%llu,\"size\":%llu,\"file\":",
			       (unsigned long long)file->offset,
			       (unsigned long long)(file->size + SECTOR_BYTES - 1) / SECTOR_BYTES * SECTOR_BYTES);
	CHECK(snprintf(d->name, sizeof d->name, "json:{\"driver\":%s,\"file\":%s%s%s}", drivers[d->format], range, spec,
		       range[0] ? "}" : "") < (int)sizeof d->name);
}

/* ---- VMDK descriptors ---- */

/* qemu-img would skip the type ZERO. */
static int add_zero_extent(struct disk *d, const struct vmdk_extent *x, struct buf *text, struct err *e)
{
	struct part file = {.fd = -1};
	int rc = part_create(NULL, &file, e);

	if (rc < 0)
		return rc;
	keep(d, file.fd);
	if (ftruncate(file.fd, (off_t)(x->sectors * SECTOR_BYTES)) < 0)
		return err_set(e, PROTO_E_INVALID, "create a temporary file: %s", strerror(errno));
	buf_printf(text, "RW %llu FLAT \"/dev/fd/%d\" 0\n", (unsigned long long)x->sectors, file.fd);
	return 0;
}

static int check_extent(const struct vmdk_extent *x, struct part *file, watch_fn watch, struct err *e)
{
	int rc;

	if (x->type == EXTENT_FLAT && file->size / SECTOR_BYTES < x->start + x->sectors)
		return err_set(e, PROTO_E_INVALID, "the extent is truncated; copy or download it again");
	if (x->type == EXTENT_FLAT)
		return 0;
	rc = disk_check_header(file, DISK_VMDK, e);
	return rc == 0 && file->offset > 0 ? part_extract(file, false, watch, e) : rc;
}

static int open_extent(struct disk *d, struct package *p, const char *descriptor, const struct vmdk_extent *x,
		       struct part *ret, struct err *e)
{
	const char *slash = strrchr(descriptor, '/');
	char name[2 * PACKAGE_NAME_BYTES];
	struct part file = {.fd = -1};
	int rc;

	(void)snprintf(name, sizeof name, "%.*s%s", slash ? (int)(slash + 1 - descriptor) : 0, descriptor, x->file);
	rc = package_open(p, name, &file, e);
	if (rc == 0) {
		const struct part flat = {file.fd, file.offset + x->start * SECTOR_BYTES, x->sectors * SECTOR_BYTES};

		note_origin(d, x->type == EXTENT_FLAT ? &flat : &file);
		rc = check_extent(x, &file, p->watch, e);
	}
	if (rc < 0) {
		part_close(&file);
		return err_wrap(e, rc, "%.100s", x->file);
	}
	*ret = file;
	return 0;
}

static int add_extent(struct disk *d, struct package *p, const char *descriptor, const struct vmdk_extent *x,
		      struct buf *text, struct err *e)
{
	struct part file = {.fd = -1};
	int rc = open_extent(d, p, descriptor, x, &file, e);

	if (rc < 0)
		return rc;
	keep(d, file.fd);
	if (x->type == EXTENT_SPARSE)
		buf_printf(text, "RW %llu SPARSE \"/dev/fd/%d\"\n", (unsigned long long)x->sectors, file.fd);
	else
		buf_printf(text, "RW %llu FLAT \"/dev/fd/%d\" %llu\n", (unsigned long long)x->sectors, file.fd,
			   (unsigned long long)x->start + file.offset / SECTOR_BYTES);
	return 0;
}

/* Each extent takes one descriptor here and two in qemu-img. */
static void raise_file_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &limit);
	}
}

static int use_descriptor(struct disk *d, const struct buf *text, struct err *e)
{
	struct part file = {.fd = memfd_create("descriptor", MFD_CLOEXEC)};

	if (file.fd < 0)
		return err_set(e, PROTO_E_INVALID, "create a descriptor: %s", strerror(errno));
	keep(d, file.fd);
	set_name(d, &file);
	return part_append(&file, text->data, text->len, e);
}

/* A descriptor can name only plain files, so the encrypted extents are joined to a raw disk. */
static int join_extents(struct disk *d, struct package *p, const char *descriptor, const struct vmdk *v, struct err *e)
{
	struct part whole = {.fd = -1};
	int rc = part_create(NULL, &whole, e);

	if (rc < 0)
		return rc;
	keep(d, whole.fd);
	for (const struct vmdk_extent *x = v->extents; rc == 0 && x < v->extents + v->n_extents; x++) {
		struct part file = {.fd = -1};

		if (x->type != EXTENT_FLAT)
			return err_set(
				e, PROTO_E_INVALID,
				"an encrypted node cannot read a VMDK that is split into sparse files; use kedge "
				"import on a workstation");
		rc = open_extent(d, p, descriptor, x, &file, e);
		if (rc < 0)
			return rc;
		file.offset += x->start * SECTOR_BYTES;
		file.size = x->sectors * SECTOR_BYTES;
		rc = part_stream(&file, part_append, &whole, p->watch, e);
		part_close(&file);
	}
	d->format = DISK_RAW;
	set_name(d, &whole);
	return rc;
}

static int describe_extents(struct disk *d, struct package *p, const char *name, const struct vmdk *v, struct err *e)
{
	struct buf text = {0};
	int rc = 0;

	raise_file_limit();
	buf_printf(&text, "# Disk DescriptorFile\nversion=1\nCID=fffffffe\nparentCID=ffffffff\n"
			  "createType=\"twoGbMaxExtentSparse\"\n");
	for (size_t i = 0; rc == 0 && i < v->n_extents; i++)
		rc = v->extents[i].type == EXTENT_ZERO ? add_zero_extent(d, &v->extents[i], &text, e)
						       : add_extent(d, p, name, &v->extents[i], &text, e);
	if (rc == 0)
		rc = use_descriptor(d, &text, e);
	buf_free(&text);
	return rc;
}

static int open_extents(struct disk *d, struct package *p, const char *name, const struct part *file, struct err *e)
{
	struct vmdk *v = xcalloc(1, sizeof *v);
	struct buf given = {0};
	int rc = part_text(file, &given, e);

	if (rc == 0)
		rc = vmdk_parse((char *)given.data, v, e);
	if (rc == 0)
		rc = (data_file_is_encrypted(file->fd) ? join_extents : describe_extents)(d, p, name, v, e);
	buf_free(&given);
	free(v);
	return rc;
}

/* One file of a split VMDK is a valid image by itself, but has no embedded descriptor. */
static int check_standalone(const struct part *file, struct err *e)
{
	char first = 0;

	if (part_read(file, SECTOR_BYTES, &first, 1) && first != '\0')
		return 0;
	return err_set(e, PROTO_E_INVALID, "the file is one extent of a split VMDK; specify the descriptor instead");
}

/* Anything unknown is raw, including a damaged header. */
static int check_raw(const char *name, struct err *e)
{
	static const char *const suffixes[] = {".vmdk", ".vhd", ".vhdx", ".vdi", ".qcow2"};

	for (size_t i = 0; i < ARRAY_LEN(suffixes); i++)
		if (package_has_suffix(name, suffixes[i]))
			return err_set(e, PROTO_E_INVALID, "not a valid %s file; copy or download it again",
				       suffixes[i]);
	return 0;
}

/* ---- qemu-img ---- */

static int run(const struct disk *d, const char *const *argv, int output, struct buf *ret_text, struct err *e)
{
	return tool_run(&(struct tool){argv, d->fds, d->n_fds, output, d->watch, 0}, ret_text, e);
}

static int read_size(struct disk *d, struct err *e)
{
	const char *const argv[] = {"qemu-img", "info", d->name, NULL};
	struct buf text = {0};
	int rc = run(d, argv, -1, &text, e);
	const char *line = rc == 0 ? strstr((char *)text.data, "\nvirtual size: ") : NULL;
	const char *bytes = line ? strchr(line, '(') : NULL;

	d->size = bytes ? strtoull(bytes + 1, NULL, 10) : 0;
	buf_free(&text);
	if (rc == 0 && (d->size == 0 || d->size > VOLUME_BYTES_MAX))
		rc = err_set(e, PROTO_E_INVALID, "the disk's virtual size is 0 or exceeds 64 TiB");
	return rc;
}

/* A conversion would silently read zeroes for the missing clusters of these formats. */
static int check_clusters(const struct disk *d, struct err *e)
{
	const char *const argv[] = {"qemu-img", "check", d->name, NULL};
	int rc = 0;

	if (d->format == DISK_VMDK || d->format == DISK_VMDK_DESCRIPTOR || d->format == DISK_QCOW2)
		rc = tool_run(&(struct tool){argv, d->fds, d->n_fds, -1, d->watch, CHECK_LEAKS}, NULL, e);
	return rc == PROTO_E_INVALID ? err_wrap(e, rc, "the disk is truncated or damaged") : rc;
}

int disk_open(struct package *p, const char *name, bool is_gzip, struct disk *ret, struct err *e)
{
	struct part file = {.fd = -1};
	int rc = package_open(p, name, &file, e);

	if (rc < 0)
		return rc;
	*ret = (struct disk){.watch = p->watch};
	note_origin(ret, &file);
	if (is_gzip && (rc = part_extract(&file, true, p->watch, e)) < 0)
		return rc;
	ret->format = ret->signature = disk_format_of(&file);
	p = package_home(p, &name);
	if (ret->format == DISK_VMDK_DESCRIPTOR) {
		rc = open_extents(ret, p, name, &file, e);
		part_close(&file);
	} else {
		keep(ret, file.fd);
		set_name(ret, &file);
		rc = ret->format == DISK_RAW ? check_raw(name, e) : disk_check_header(&file, ret->format, e);
	}
	if (rc == 0 && ret->format == DISK_VMDK)
		rc = check_standalone(&file, e);
	if (rc == 0)
		rc = read_size(ret, e);
	return rc < 0 ? rc : check_clusters(ret, e);
}

int disk_from_part(const struct part *file, watch_fn watch, struct disk *ret, struct err *e)
{
	*ret = (struct disk){.format = DISK_RAW, .signature = disk_format_of(file), .watch = watch};
	note_origin(ret, file);
	keep(ret, file->fd);
	set_name(ret, file);
	return read_size(ret, e);
}

int disk_open_raw(struct package *p, const char *name, struct disk *ret, struct err *e)
{
	struct part file = {.fd = -1};
	int rc = package_open(p, name, &file, e);

	return rc < 0 ? rc : disk_from_part(&file, p->watch, ret, e);
}

void disk_close(struct disk *d)
{
	for (size_t i = 0; i < d->n_fds; i++)
		(void)close(d->fds[i]);
	free(d->fds);
	free(d->origins);
	*d = (struct disk){0};
}

bool disk_shares_data(const struct disk *a, const struct disk *b)
{
	for (size_t i = 0; i < a->n_origins; i++)
		for (size_t k = 0; k < b->n_origins; k++)
			if (part_origins_overlap(&a->origins[i], &b->origins[k]))
				return true;
	return false;
}

int disk_measure(struct package *p, const char *name, uint64_t *ret, struct err *e)
{
	struct vmdk *v = xcalloc(1, sizeof *v);
	struct part file = {.fd = -1};
	struct buf text = {0};
	struct disk d = {0};
	int rc = package_open(p, name, &file, e);

	if (rc == 0 && disk_format_of(&file) == DISK_VMDK_DESCRIPTOR) {
		rc = part_text(&file, &text, e);
		rc = rc < 0 ? rc : vmdk_parse((char *)text.data, v, e);
		d.size = v->sectors * SECTOR_BYTES;
	} else if (rc == 0) {
		rc = disk_open(p, name, false, &d, e);
	}
	if (rc == 0)
		*ret = d.size;
	disk_close(&d);
	part_close(&file);
	buf_free(&text);
	free(v);
	return rc;
}

int disk_to_qcow2(const struct disk *d, int fd, struct err *e)
{
	char spec[DATA_FILE_SPEC_BYTES], target[TOOL_NAME_BYTES];
	const char *const argv[] = {"qemu-img", "convert", "-p",    "-n",   "--target-is-zero",
				    "-O",       "qcow2",   d->name, target, NULL};

	if (data_file_begin(fd, NULL) < 0 || data_file_format_qcow2(fd, d->size) < 0)
		return err_set(e, PROTO_E_INVALID, "write the image: %s", strerror(errno));
	data_file_describe(fd, fd, spec);
	(void)snprintf(target, sizeof target, "json:{\"file\":%s}", spec);
	return run(d, argv, fd, NULL, e);
}

int disk_to_nbd(const struct disk *d, int fd, const char *volume, struct err *e)
{
	char target[TOOL_NAME_BYTES];
	const char *const argv[] = {"qemu-img",         "convert", "-p",  "-n",    "-W",   "-m16",
				    "--target-is-zero", "-O",      "raw", d->name, target, NULL};

	tool_nbd_name(fd, volume, target);
	return run(d, argv, fd, NULL, e);
}

int disk_flush(const struct disk *d, int fd, const char *volume, struct err *e)
{
	char target[TOOL_NAME_BYTES];
	const char *const argv[] = {"qemu-io", "-f", "raw", "-c", "flush", target, NULL};
	int rc;

	tool_nbd_name(fd, volume, target);
	rc = tool_run(&(struct tool){.argv = argv, .output = fd, .watch = d->watch}, NULL, e);
	return rc < 0 ? err_wrap(e, rc, "flush") : 0;
}

/* Both ends hold partition tables. The others are scattered, and half of them favour the start, where a disk that is
 * mostly empty has its data. They are not random, or a second comparison could miss what the first has found. */
static uint64_t choose_sample(uint64_t i, uint64_t pieces)
{
	if (pieces <= SAMPLES || i == 0)
		return i;
	if (i == 1)
		return pieces - 1;
	return (i * GOLDEN_RATIO >> 32) % (i % 2 ? pieces : (pieces >> i / 2 % 8) + 1);
}

/* QEMU's driver blkverify reads from both sides, and exits at the first difference. */
int disk_compare(const struct disk *d, int fd, const char *volume, struct err *e)
{
	char target[TOOL_NAME_BYTES], both[3 * TOOL_NAME_BYTES], reads[SAMPLES][64];
	const char *argv[SAMPLES + 4] = {"qemu-io", "-r", both};
	uint64_t pieces = (d->size + SAMPLE_BYTES - 1) / SAMPLE_BYTES;

	tool_nbd_name(fd, volume, target);
	(void)snprintf(both, sizeof both, "json:{\"driver\":\"blkverify\",\"raw\":%s,\"test\":{\"driver\":\"raw\",%s}",
		       d->name + strlen("json:"), target + strlen("json:{"));
	for (uint64_t i = 0; i < SAMPLES && i < pieces; i++) {
		uint64_t at = choose_sample(i, pieces) % pieces * SAMPLE_BYTES;

		(void)snprintf(reads[i], sizeof reads[i], "-cread -q %llu %llu", (unsigned long long)at,
			       (unsigned long long)(d->size - at < SAMPLE_BYTES ? d->size - at : SAMPLE_BYTES));
		argv[3 + i] = reads[i];
	}
	return run(d, argv, fd, NULL, e);
}
