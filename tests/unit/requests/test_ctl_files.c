/* SPDX-License-Identifier: Apache-2.0
 * Which files somebody who is no administrator may name in a document. */
#include "agent/api/requests/ctl_internal.h"
#include "tests/unit/store/store_help.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static struct fixture f;
static const struct principal caller = {.role = NET_ROLE_OPERATOR};
static struct api api = {.caller = &caller};

static int set_up(void **)
{
	const struct command_genesis genesis = {.cluster = "c", .name = "test"};
	const struct command_vm_put vm = {.name = "till",
					  .vcpus = 1,
					  .memory_bytes = 64 << 20,
					  .kernel = "/boot/vmlinuz", /* of the nodes, by an administrator */
					  .uuid = "01234567-89ab-cdef-0123-456789abcdef",
					  .machine = "q"};

	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	assert_int_equal(apply(&f, &command_genesis_type, &genesis), 0);
	assert_int_equal(apply(&f, &command_vm_put_type, &vm), 0);
	api.store = f.s;
	return 0;
}

static int tear_down(void **)
{
	f.s = store_close(f.s);
	return 0;
}

static int ask(const char *vm, const char *kernel, const char *initrd, const char *initrd_digest, struct err *e)
{
	struct buf params = {0};
	struct pack p = {.out = &params};
	struct unpack u;
	int rc;

	pack_map(&p);
	pack_key(&p, "documents");
	pack_array(&p);
	pack_map(&p);
	pack_kv_str(&p, "kind", "vm");
	pack_kv_str(&p, "name", vm);
	pack_kv_str(&p, "where", "vm.yaml:1:1");
	pack_kv_str(&p, "kernel", kernel);
	pack_kv_str(&p, "initrd", initrd);
	pack_kv_str(&p, "initrd_digest", initrd_digest);
	pack_end(&p);
	pack_end(&p);
	pack_end(&p);
	assert_int_equal(unpack_open(&u, params.data, params.len), 0);
	rc = ctl_files_check(&api, u.root, e);
	unpack_free(&u);
	buf_free(&params);
	return rc;
}

static void a_file_of_the_nodes_is_for_administrators(void **)
{
	struct err e = {0};

	assert_int_equal(ask("new", "", "/etc/shadow", NULL, &e), PROTO_E_DENIED);
	assert_non_null(strstr(e.text, "vm.yaml:1:1: vm 'new': file /etc/shadow not found"));
	assert_int_equal(ask("new", "/boot/vmlinuz", "", NULL, &e), PROTO_E_DENIED);
	assert_int_equal(ask("till", "/boot/vmlinuz", "/etc/shadow", NULL, &e), PROTO_E_DENIED);
	assert_int_equal(ask("till", "/boot/other", "", NULL, &e), PROTO_E_DENIED);
}

static void what_was_sent_or_named_before_is_free(void **)
{
	struct err e = {0};

	assert_int_equal(ask("new", "", "/srv/files/initrd", "a digest", &e), 0);
	assert_int_equal(ask("new", "", "", NULL, &e), 0);
	assert_int_equal(ask("till", "/boot/vmlinuz", "", NULL, &e), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_file_of_the_nodes_is_for_administrators),
		cmocka_unit_test(what_was_sent_or_named_before_is_free),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
