/* SPDX-License-Identifier: Apache-2.0
 * Images and cloud-init in resource files. */
#include "cli/objects/apply_check.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

static char folder[] = "/tmp/kt-yaml-XXXXXX";

static int set_up(void **state)
{
	char path[64];
	FILE *f;

	(void)state;
	if (!mkdtemp(folder))
		return -1;
	(void)snprintf(path, sizeof path, "%s/user-data", folder);
	f = fopen(path, "w");
	(void)fputs("#cloud-config\n", f);
	(void)fclose(f);
	(void)snprintf(path, sizeof path, "%s/large", folder);
	f = fopen(path, "w");
	for (unsigned i = 0; i <= SEED_BYTES_MAX; i++)
		(void)fputc('x', f);
	return fclose(f);
}

static int tear_down(void **state)
{
	char path[64];

	(void)state;
	(void)snprintf(path, sizeof path, "%s/user-data", folder);
	(void)unlink(path);
	(void)snprintf(path, sizeof path, "%s/large", folder);
	(void)unlink(path);
	return rmdir(folder);
}

static int read_text(const char *text, struct document *ret, struct err *e)
{
	struct document *docs = NULL;
	struct buf b = {0};
	size_t n = 0;
	int rc;

	buf_printf(&b, "%s", text);
	rc = documents_read("f", folder, &b, apply_check_files, &docs, &n, e);
	if (rc == 0) {
		assert_int_equal(n, 1);
		*ret = docs[0];
	}
	free(docs);
	buf_free(&b);
	return rc;
}

static void refused(const char *text, const char *word)
{
	struct document doc;
	struct err e = {0};

	assert_int_equal(read_text(text, &doc, &e), -EINVAL);
	assert_non_null(strstr(e.text, word));
}

static void images_of_disks_and_volumes(void **state)
{
	struct document doc;

	(void)state;
	assert_int_equal(read_text("kind: vm\nname: a\nmemory: 64MiB\n"
				   "disks: [{name: root, size: 1MiB, image: debian-12}, {name: data, size: 1MiB}]\n",
				   &doc, NULL),
			 0);
	assert_string_equal(doc.vm.disks[0].image, "debian-12");
	assert_string_equal(doc.vm.disks[1].image, "");
	assert_int_equal(read_text("kind: volume\nname: a\nsize: 1MiB\nimage: x\n", &doc, NULL), 0);
	assert_string_equal(doc.volume.image, "x");
	refused("kind: volume\nname: a\nsize: 1MiB\nimage: ../x\n", "f:4:8: '../x' is not a valid image name");
	refused("kind: volume\nname: a\nsize: 1MiB\nimage: [x]\n", "must be a string");
}

#define VM "kind: vm\nname: a\nmemory: 64MiB\nrun: false\n"

static void cloud_init(void **state)
{
	struct document doc;
	char path[80];

	(void)state;
	(void)snprintf(path, sizeof path, "%s/user-data", folder);
	assert_int_equal(read_text(VM "cloud-init: {user-data: ./user-data}\n", &doc, NULL), 0);
	assert_string_equal(doc.vm.cloud_init.user_data, path);
	assert_string_equal(doc.vm.cloud_init.meta_data, "");
	refused(VM "cloud-init: {user-data: ./none}\n", "f:5:25: user-data");
	refused(VM "cloud-init: {user-data: ./large}\n", "64 KiB");
	refused(VM "cloud-init: {userdata: ./user-data}\n", "did you mean 'user-data'?");
	refused("kind: volume\nname: a\nsize: 1MiB\ncloud-init: {}\n", "unknown key");
}

static void inline_texts(void **state)
{
	struct document *docs = NULL;
	struct buf b = {0};
	size_t n = 0;

	(void)state;
	buf_printf(&b, "%s",
		   VM "cloud-init:\n  user-data: |\n    #cloud-config\n    a: b\n---\n"
		      "{kind: volume, name: v, size: 1MiB}\n---\n"
		      "{kind: vm, name: b, memory: 64MiB, run: false, cloud-init: {meta-data: \"x: y\\n\", user-data: "
		      "./user-data}}\n---\n"
		      "{kind: vm-set, name: s, template: {memory: 64MiB, cdrom: [c], cloud-init: {user-data: '#include "
		      "u'}}}\n");
	assert_int_equal(documents_read("f", folder, &b, apply_check_files, &docs, &n, NULL), 0);
	assert_int_equal(n, 4);
	assert_string_equal(document_inline_text(&docs[0], "user_data", docs[0].vm.cloud_init.user_data),
			    "#cloud-config\na: b\n");
	assert_null(document_inline_text(&docs[0], "user_data", "/another/file"));
	assert_null(docs[1].user_data);
	assert_null(docs[2].user_data);
	assert_string_equal(docs[2].meta_data, "x: y\n");
	assert_string_equal(docs[3].user_data, "#include u");
	free(docs);

	b.len = 0;
	buf_printf(&b, VM "cloud-init: {user-data: \"#!\\n%0*d\"}\n", (int)SEED_BYTES_MAX, 0);
	buf_append(&b, "", 1);
	refused((char *)b.data, "user-data is longer than 64 KiB");
	buf_free(&b);
}

/* ---- user-data ---- */

static void ignored(const char *text, const char *why)
{
	struct buf b = {0};
	struct err e = {0};

	buf_printf(&b, "%s", text);
	assert_int_equal(user_data_check("u", &b, &e), why ? -EINVAL : 0);
	if (why && (!strstr(e.text, "u:") || !strstr(e.text, why)))
		fail_msg("'%s' says not '%s'", e.text, why);
	buf_free(&b);
}

static void user_data_that_guests_ignore(void **state)
{
	(void)state;
	ignored("", NULL);
	ignored("#cloud-config\r\nusers: [{name: admin}]\r\n", NULL);
	ignored("#cloud-config\n", NULL);
	ignored("#cloud-config-archive\n- a\n", NULL);
	ignored("#!/bin/sh\necho [\n", NULL);
	ignored("## template: jinja\n#cloud-config\n{% if x %}\n", NULL);
	ignored("Content-Type: multipart/mixed; boundary=x\nMIME-Version: 1.0\n\n--x\n", NULL);
	ignored("users: [{name: admin}]\n", "u:1:1: cloud-init would ignore");
	ignored("\n#cloud-config\nusers: []\n", "first line");
	ignored("\xef\xbb\xbf#cloud-config\nusers: []\n", "byte-order mark");
	ignored("#cloud-config\nusers: [{name: admin}\n", "u:3:1: invalid YAML");
	ignored("#cloud-config\n- users\n", "u:2:1: cloud-config must be a mapping");
	ignored("#!/bin/sh\r\necho\r\n", "CRLF");
}

static void packed_user_data(void **state)
{
	/* "#cloud-config\n", by gzip -n */
	static const uint8_t packed[] = {0x1f, 0x8b, 0x08, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x03, 0x53, 0x4e,
					 0xce, 0xc9, 0x2f, 0x4d, 0xd1, 0x4d, 0xce, 0xcf, 0x4b, 0xcb, 0x4c, 0xe7,
					 0x02, 0x00, 0x05, 0x56, 0xb3, 0xb8, 0x0e, 0x00, 0x00, 0x00};
	struct buf text = {0};
	char path[80];

	(void)state;
	(void)snprintf(path, sizeof path, "%s/packed", folder);
	assert_int_equal(file_replace(path, packed, sizeof packed, 0600, NULL), 0);
	assert_int_equal(apply_read_seed(path, &text, NULL), 0);
	assert_int_equal(text.len, 14);
	assert_memory_equal(text.data, "#cloud-config\n", 14);
	buf_free(&text);
	assert_int_equal(file_replace(path, packed, sizeof packed - 9, 0600, NULL), 0);
	assert_int_equal(apply_read_seed(path, &text, NULL), -EBADMSG);
	assert_int_equal(unlink(path), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(images_of_disks_and_volumes), cmocka_unit_test(cloud_init),
					   cmocka_unit_test(inline_texts),
					   cmocka_unit_test(user_data_that_guests_ignore),
					   cmocka_unit_test(packed_user_data)};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
