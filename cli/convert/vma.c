/* SPDX-License-Identifier: Apache-2.0
 * Reads a VMA archive in one pass, as vma_spec.txt of Proxmox's QEMU describes it.
 *
 * The header names the devices, and holds the configuration. Extents follow. Each lists up to 59 clusters of 64 KiB,
 * with a mask of the 4 KiB blocks that it stores. Only headers have checksums. Nothing marks the end, but every cluster
 * of every device is listed exactly once, so a bitmap for each device detects truncation. */
#include "cli/convert/vma.h"

#include <archive.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DAMAGED          "the backup is truncated or damaged (%s); copy it again"
#define HEADER_BYTES_MAX (16u << 20)
#define TOTAL_BYTES_MAX  (VM_DISKS_MAX * VOLUME_BYTES_MAX)

enum { BLOCK = 4096, BLOCKS = 16, CLUSTER = BLOCKS * BLOCK, ID_BYTES = 16 };
/* Offsets in the header, and in that of an extent. */
enum { VERSION_AT = 4, UUID_AT = 8, SUM_AT = 32, BLOBS_AT = 48, SIZE_AT = 56, NAMES_AT = 2044, TEXTS_AT = 3068 };
enum { DEVICES_AT = 4096, DEVICE_BYTES = 32, DEVICE_SIZE_AT = 8, FIXED_BYTES = 12288 };
enum { COUNT_AT = 6, EXTENT_SUM_AT = 24, CLUSTERS_AT = 40, CLUSTER_INFO_BYTES = 8, EXTENT_BYTES = 512 };

struct vma_device {
	const char *name; /* NULL: there is none */
	uint64_t size, missing;
	uint8_t *seen; /* a bit for each cluster */
};

struct vma {
	const struct part *file;
	uint64_t consumed;
	struct archive *stream;
	struct buf header;
	struct vma_device devices[VMA_DEVICES];
	uint8_t input[PART_CHUNK_BYTES], cluster[CLUSTER];
};

static uint64_t big(const uint8_t *p, size_t n)
{
	uint64_t value = 0;

	while (n-- > 0)
		value = value << 8 | *p++;
	return value;
}

/* Zeroes the checksum at @at. */
static bool is_intact(uint8_t *p, size_t n, size_t at)
{
	uint8_t stored[ID_BYTES], sum[EVP_MAX_MD_SIZE];

	memcpy(stored, p + at, sizeof stored);
	memset(p + at, 0, sizeof stored);
	return EVP_Digest(p, n, sum, NULL, EVP_md5(), NULL) == 1 && memcmp(sum, stored, sizeof stored) == 0;
}

static la_ssize_t input_cb(struct archive *stream, void *ctx, const void **ret)
{
	struct vma *v = ctx;
	size_t n = v->file->size - v->consumed < sizeof v->input ? v->file->size - v->consumed : sizeof v->input;

	if (!part_read(v->file, v->consumed, v->input, n)) {
		archive_set_error(stream, EIO, "cannot read the file");
		return -1;
	}
	v->consumed += n;
	*ret = v->input;
	return (la_ssize_t)n;
}

/* 1: the archive ends here, which @may_end permits. */
static int take(struct vma *v, uint8_t *ret, size_t n, bool may_end, struct err *e)
{
	for (size_t done = 0; done < n;) {
		la_ssize_t got = archive_read_data(v->stream, ret + done, n - done);
		const char *why = got < 0 ? archive_error_string(v->stream) : NULL;

		if (got == 0 && done == 0 && may_end)
			return 1;
		if (got <= 0)
			return err_set(e, PROTO_E_INVALID, DAMAGED, why ? why : "unexpected end");
		done += (size_t)got;
	}
	return 0;
}

/* ---- the header ---- */

/* The blob that the field at @at points to, or NULL. Unlike all other numbers, its length is little-endian. */
static const char *blob(const struct vma *v, size_t at, size_t *ret_length)
{
	const uint8_t *header = v->header.data;
	uint64_t pointer = big(header + at, 4), start = big(header + BLOBS_AT, 4) + pointer + 2;

	if (pointer == 0 || start > v->header.len)
		return NULL;
	*ret_length = header[start - 2] | (size_t)header[start - 1] << 8;
	return *ret_length <= v->header.len - start ? (const char *)header + start : NULL;
}

static const char *blob_string(const struct vma *v, size_t at)
{
	size_t n = 0;
	const char *text = blob(v, at, &n);

	return text && n > 0 && text[n - 1] == '\0' ? text : NULL;
}

static int read_devices(struct vma *v, struct err *e)
{
	uint64_t total = 0;

	for (size_t i = 1; i < VMA_DEVICES; i++) {
		size_t at = DEVICES_AT + i * DEVICE_BYTES;
		uint64_t size = big(v->header.data + at + DEVICE_SIZE_AT, 8);

		if (size == 0 || !blob_string(v, at))
			continue;
		total += size;
		if (size > VOLUME_BYTES_MAX || total > TOTAL_BYTES_MAX)
			return err_set(e, PROTO_E_INVALID, "a disk exceeds 64 TiB, the maximum volume size");
		v->devices[i] = (struct vma_device){blob_string(v, at), size, (size + CLUSTER - 1) / CLUSTER, NULL};
	}
	return 0;
}

static int read_header(struct vma *v, struct err *e)
{
	uint8_t *start = buf_reserve(&v->header, FIXED_BYTES);
	uint64_t size;

	if (take(v, start, VERSION_AT, false, NULL) < 0 || memcmp(start, "VMA", VERSION_AT) != 0)
		return err_set(e, PROTO_E_NOT_FOUND, "not a VMA archive");
	if (take(v, start + VERSION_AT, FIXED_BYTES - VERSION_AT, false, e) < 0)
		return PROTO_E_INVALID;
	v->header.len = FIXED_BYTES;
	size = big(start + SIZE_AT, 4);
	if (big(start + VERSION_AT, 4) != 1)
		return err_set(e, PROTO_E_INVALID, "only version 1 of the VMA format is supported");
	if (size < FIXED_BYTES || size > HEADER_BYTES_MAX)
		return err_set(e, PROTO_E_INVALID, DAMAGED, "the size of its header");
	if (take(v, buf_reserve(&v->header, size - FIXED_BYTES), size - FIXED_BYTES, false, e) < 0)
		return PROTO_E_INVALID;
	v->header.len = size;
	if (!is_intact(v->header.data, size, SUM_AT))
		return err_set(e, PROTO_E_INVALID, DAMAGED, "the checksum of its header");
	return read_devices(v, e);
}

int vma_open(const struct part *file, struct vma **ret, struct err *e)
{
	struct vma *v = xcalloc(1, sizeof *v);
	struct archive_entry *entry;
	int rc;

	v->file = file;
	v->stream = archive_read_new();
	CHECK(v->stream && archive_read_support_format_raw(v->stream) == ARCHIVE_OK);
	(void)archive_read_support_filter_gzip(v->stream);
	(void)archive_read_support_filter_zstd(v->stream);
	(void)archive_read_support_filter_lzop(v->stream); /* it may run the program lzop */
	if (archive_read_open(v->stream, v, NULL, input_cb, NULL) == ARCHIVE_OK &&
	    archive_read_next_header(v->stream, &entry) == ARCHIVE_OK)
		rc = read_header(v, e);
	else
		rc = err_set(e, PROTO_E_NOT_FOUND, "cannot decompress the file: %.200s",
			     archive_error_string(v->stream) ? archive_error_string(v->stream) : "it is empty");
	if (rc < 0)
		(void)vma_free(v);
	else
		*ret = v;
	return rc;
}

struct vma *vma_free(struct vma *v)
{
	if (!v)
		return NULL;
	for (size_t i = 0; i < VMA_DEVICES; i++)
		free(v->devices[i].seen);
	(void)archive_read_free(v->stream);
	buf_free(&v->header);
	free(v);
	return NULL;
}

int vma_configuration(const struct vma *v, const char *file, struct buf *ret, struct err *e)
{
	for (size_t at = 0; at < TEXTS_AT - NAMES_AT; at += 4) {
		size_t n = 0;
		const char *name = blob_string(v, NAMES_AT + at), *text = blob(v, TEXTS_AT + at, &n);

		if (name && text && strcmp(name, file) == 0) {
			buf_append(ret, text, n);
			buf_append(ret, "", 1);
			return 0;
		}
	}
	return err_set(e, PROTO_E_INVALID, "the backup contains no %s", file);
}

unsigned vma_find(const struct vma *v, const char *id, uint64_t *ret_size)
{
	for (unsigned i = 1; i < VMA_DEVICES; i++) {
		const char *name = v->devices[i].name;

		if (name && strncmp(name, "drive-", strlen("drive-")) == 0 &&
		    strcmp(name + strlen("drive-"), id) == 0) {
			*ret_size = v->devices[i].size;
			return i;
		}
	}
	return 0;
}

/* ---- extents ---- */

static int mark(struct vma_device *d, uint64_t cluster, struct err *e)
{
	if (!d->name || cluster * CLUSTER >= d->size)
		return err_set(e, PROTO_E_INVALID, DAMAGED, "a cluster is outside its disk");
	if (!d->seen)
		d->seen = xcalloc(d->missing / 8 + 1, 1);
	if (d->seen[cluster / 8] & 1 << cluster % 8)
		return err_set(e, PROTO_E_INVALID, DAMAGED, "a cluster occurs twice");
	d->seen[cluster / 8] |= (uint8_t)(1 << cluster % 8);
	CHECK(d->missing-- > 0);
	return 0;
}

/* Each run of stored blocks is passed on as one piece. */
static int read_cluster(struct vma *v, const uint8_t *info, vma_sink sink, void *ctx, struct err *e)
{
	uint64_t mask = big(info, 2), cluster = big(info + 4, 4), size = v->devices[info[3]].size;
	int rc = mark(&v->devices[info[3]], cluster, e);

	for (uint64_t block = 0, run; rc == 0 && block < BLOCKS; block += run + 1) {
		uint64_t offset = cluster * CLUSTER + block * BLOCK;

		run = (uint64_t)__builtin_ctzll(~(mask >> block));
		rc = take(v, v->cluster, run * BLOCK, false, e);
		if (rc == 0 && run > 0 && offset < size)
			rc = sink(ctx, info[3], offset, v->cluster,
				  run * BLOCK < size - offset ? run * BLOCK : size - offset, e);
	}
	return rc;
}

/* 1: there are no more. */
static int read_extent(struct vma *v, vma_sink sink, void *ctx, struct err *e)
{
	uint8_t head[EXTENT_BYTES];
	uint64_t blocks = 0;
	int rc = take(v, head, sizeof head, true, e);

	if (rc != 0)
		return rc;
	if (memcmp(head, "VMAE", 4) != 0 || memcmp(head + UUID_AT, v->header.data + UUID_AT, ID_BYTES) != 0 ||
	    !is_intact(head, sizeof head, EXTENT_SUM_AT))
		return err_set(e, PROTO_E_INVALID, DAMAGED, "the header of an extent");
	for (const uint8_t *info = head + CLUSTERS_AT; rc == 0 && info < head + sizeof head; info += CLUSTER_INFO_BYTES)
		if (info[3] != 0) {
			blocks += (uint64_t)__builtin_popcountll(big(info, 2));
			rc = read_cluster(v, info, sink, ctx, e);
		}
	if (rc == 0 && blocks != big(head + COUNT_AT, 2))
		return err_set(e, PROTO_E_INVALID, DAMAGED, "the length of an extent");
	return rc;
}

int vma_extract(struct vma *v, vma_sink sink, void *ctx, watch_fn watch, struct err *e)
{
	int rc = 0;

	while (rc == 0) {
		rc = watch((unsigned)(v->consumed * 100 / v->file->size), e);
		if (rc == 0)
			rc = read_extent(v, sink, ctx, e);
	}
	for (size_t i = 1; rc > 0 && i < VMA_DEVICES; i++)
		if (v->devices[i].missing > 0)
			return err_set(e, PROTO_E_INVALID, DAMAGED, "clusters are missing");
	return rc < 0 ? rc : 0;
}
