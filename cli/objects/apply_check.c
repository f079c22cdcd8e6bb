/* SPDX-License-Identifier: Apache-2.0
 * The files that resource files name, before anything is sent. */
#include "cli/objects/apply_check.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

/* @group.@key is where the path was said. */
static int check_file(const struct msgpack_object *group, const char *key, const char *path, struct mistake *m)
{
	struct stat st;

	if (path[0] == '\0' || strcmp(path, VALUE_KEPT) == 0)
		return 0;
	if (stat(path, &st) < 0 || access(path, R_OK) < 0) {
		bool is_missing = errno == ENOENT;
		int rc = mistake_set(m, unpack_key(group, key),
				     "%s '%.200s': %s (apply uploads this file to the cluster)", key, path,
				     strerror(errno));

		return is_missing ? mistake_reference(m, rc, "") : rc;
	}
	if (!S_ISREG(st.st_mode))
		return mistake_set(m, unpack_key(group, key), "%s '%.200s' is not a regular file", key, path);
	return 0;
}

static off_t size_of(const char *text, const char *path)
{
	struct stat st;

	if (text)
		return (off_t)strlen(text);
	return path[0] && stat(path, &st) == 0 ? st.st_size : 0;
}

static int check_seed(const struct document *doc, const struct msgpack_object *group, struct mistake *m)
{
	const struct vm_cloud_init *c = &document_vm(doc)->cloud_init;
	int rc = doc->user_data ? 0 : check_file(group, "user-data", c->user_data, m);

	if (rc == 0 && !doc->meta_data)
		rc = check_file(group, "meta-data", c->meta_data, m);
	if (rc == 0 && size_of(doc->user_data, c->user_data) + size_of(doc->meta_data, c->meta_data) > SEED_BYTES_MAX)
		rc = mistake_set(m, group, "user-data and meta-data together exceed %u KiB", SEED_BYTES_MAX >> 10);
	return rc;
}

int apply_check_files(const struct document *doc, const struct msgpack_object *root, struct mistake *m)
{
	const struct msgpack_object *at = doc->kind->sample_vm ? unpack_key(root, "template") : root;
	const struct msgpack_object *boot = unpack_key(at, "boot");
	const struct vm_spec *vm = document_vm(doc);
	int rc;

	if (!vm)
		return 0;
	rc = check_seed(doc, unpack_key(at, "cloud-init"), m);
	if (rc == 0 && vm->run)
		rc = check_file(boot, "kernel", vm->boot.kernel, m);
	if (rc == 0 && vm->run)
		rc = check_file(boot, "initrd", vm->boot.initrd, m);
	return rc;
}

static int unpack_gzip(const char *path, struct buf *text, struct err *e)
{
	struct buf whole = {0};
	z_stream z = {.next_in = text->data, .avail_in = (uInt)text->len};
	int rc;

	if (inflateInit2(&z, 16 + MAX_WBITS) != Z_OK) /* 16: gzip's head, and no other */
		return err_set(e, -ENOMEM, "decompress %s: out of memory", path);
	z.next_out = buf_reserve(&whole, SEED_BYTES_MAX + 1);
	z.avail_out = SEED_BYTES_MAX + 1;
	rc = inflate(&z, Z_FINISH);
	whole.len = SEED_BYTES_MAX + 1 - z.avail_out;
	(void)inflateEnd(&z);
	if (whole.len > SEED_BYTES_MAX)
		rc = err_set(e, -EFBIG, "%s: more than %u KiB after decompression", path, SEED_BYTES_MAX >> 10);
	else if (rc != Z_STREAM_END)
		rc = err_set(e, -EBADMSG, "%s: corrupt or truncated gzip data", path);
	else
		rc = 0;
	buf_free(rc < 0 ? &whole : text);
	if (rc == 0)
		*text = whole;
	return rc;
}

int apply_read_seed(const char *path, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = file_read(path, SEED_BYTES_MAX, &text, e);

	if (rc == 0 && text.len > 2 && text.data[0] == 0x1f && text.data[1] == 0x8b)
		rc = unpack_gzip(path, &text, e);
	if (rc == 0)
		*ret = text;
	else
		buf_free(&text);
	return rc;
}
