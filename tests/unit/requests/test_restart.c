/* SPDX-License-Identifier: Apache-2.0
 * A VM that runs with less than its definition says is told from one that has all, by the arguments of its QEMU. */
#include "agent/api/vms/restart.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define ARGS                                                                 \
	"qemu\0-name\0guest=a\0-m\0size=98304k\0-smp\0"                      \
	"2,sockets=2\0-kernel\0/n1/images/abc\0-append\0quiet\0"             \
	"-blockdev\0{\"driver\":\"nbd\",\"export\":\"a.root\",\"node\":1}\0" \
	"-S"

static struct store_vm vm;
static struct store_volume disks[2];
static bool lacks_cards;

static int set_up(void **)
{
	vm = (struct store_vm){.spec = {.name = "a",
					.vcpus = 2,
					.memory_bytes = 96 << 20,
					.kernel = "/srv/vmlinuz",
					.cmdline = "quiet"},
			       .kernel_digest = "abc"};
	lacks_cards = false;
	disks[0] = (struct store_volume){.name = "a.root"};
	disks[1] = (struct store_volume){.name = "a.roo"};
	return 0;
}

static void due(size_t n_disks, const char *text)
{
	struct buf args = {0};
	struct peer_wait said = {0};

	buf_append(&args, ARGS, sizeof ARGS);
	restart_explain(&args, &vm, (struct vm_size){0}, disks, n_disks, lacks_cards, &said);
	assert_string_equal(said.text, text);
	buf_free(&args);
}

static void has_all(void **)
{
	due(1, "");
	vm.spec.run = true;
	vm.spec.priority = 7;
	due(1, "");
	vm.spec.memory_bytes = (95 << 20) + 1;
	due(1, "");
}

static void lacks_a_card(void **)
{
	lacks_cards = true;
	due(1, "networks");
}

static void lacks_something(void **)
{
	vm.spec.vcpus = 1;
	vm.spec.memory_bytes = 160 << 20;
	due(1, "vcpus 2 -> 1, memory 96 -> 160 MiB");
	set_up(NULL);
	vm.kernel_digest[0] = 'b';
	(void)snprintf(vm.spec.initrd, sizeof vm.spec.initrd, "/srv/initrd");
	due(1, "kernel, initrd");
	set_up(NULL);
	vm.spec.cmdline[0] = '\0';
	due(1, "cmdline");
}

static void other_disks(void **)
{
	due(0, "disks");
	due(2, "disks");
	disks[0] = disks[1];
	due(1, "disks");
}

static void nothing_is_known(void **)
{
	struct buf args = {0};
	struct peer_wait said = {0};

	restart_explain(&args, &vm, (struct vm_size){0}, disks, 1, false, &said); /* a process that has ended */
	assert_string_equal(said.text, "");
}

static void unmeasured_size(void **)
{
	const struct hypervisor_qos qos = {.max_memory = 1ULL << 32};
	struct vm_size size = restart_live_size(&vm, &qos, (struct vm_size){0});

	assert_int_equal(size.memory_bytes, vm.spec.memory_bytes);
	assert_int_equal(size.vcpus, 0);
	assert_int_equal(restart_live_size(&vm, &qos, (struct vm_size){1, 4096}).memory_bytes, 4096);
}

static void still_emulated(void **)
{
	uint8_t kvm[] = "qemu\0-accel\0kvm", tcg[] = "qemu\0-accel\0tcg";
	char text[REASON_BYTES_MAX] = "";

	restart_explain_emulation(&(struct buf){.data = kvm, .len = sizeof kvm}, text);
	assert_string_equal(text, "");
	restart_explain_emulation(&(struct buf){.data = tcg, .len = sizeof tcg}, text);
	assert_string_equal(text, "emulation -> KVM");
}

static void a_full_text_hides_no_field(void **)
{
	uint8_t plain[] = "qemu\0-accel\0kvm";
	const struct buf args = {.data = plain, .len = sizeof plain};

	for (size_t n = 0; n < REASON_BYTES_MAX; n++) {
		struct peer_wait report = {.pending = PENDING_REPORTED};

		memset(report.text, 'x', n);
		restart_explain_platform(&args, &(struct hypervisor_platform){.has_secure_boot = true}, &report);
		assert_int_equal(report.pending, PENDING_REPORTED | PENDING_SECURE_BOOT);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(has_all, set_up),
		cmocka_unit_test_setup(lacks_a_card, set_up),
		cmocka_unit_test_setup(lacks_something, set_up),
		cmocka_unit_test_setup(other_disks, set_up),
		cmocka_unit_test_setup(nothing_is_known, set_up),
		cmocka_unit_test_setup(unmeasured_size, set_up),
		cmocka_unit_test(still_emulated),
		cmocka_unit_test(a_full_text_hides_no_field),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
