/* SPDX-License-Identifier: Apache-2.0
 * The definition of a domain that the hypervisor module writes for libvirt. */
#include "hypervisor/domain_xml.h"
#include "hypervisor/quick_start.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define UUID "5dd0d3a8-7b5f-4a3c-9c55-1f2f6a1e0001"

static struct hypervisor_vm vm_named(const char *name)
{
	struct hypervisor_vm vm = {
		.uuid = UUID, .machine = HYPERVISOR_MACHINE, .vcpus = 2, .memory_bytes = 128ULL << 20};

	(void)snprintf(vm.name, sizeof vm.name, "%s", name);
	return vm;
}

static const char golden[] =
	"<?xml version=\"1.0\"?>\n"
	"<domain type=\"qemu\"><name>web</name><uuid>" UUID "</uuid><title>kedge /d</title>"
	"<memory unit=\"bytes\">134217728</memory><vcpu>2</vcpu><os>"
	"<type arch=\"x86_64\" machine=\"pc-q35-7.2\">hvm</type><kernel>/b/k</kernel><initrd>/b/i</initrd>"
	"<cmdline>a=&lt;&amp;\"'&gt; ]]&gt;</cmdline></os><features><acpi/><apic/></features>"
	"<cpu mode=\"maximum\"><feature policy=\"disable\" name=\"la57\"/></cpu>"
	"<clock offset=\"utc\"/><on_poweroff>destroy</on_poweroff><on_reboot>restart</on_reboot><on_crash>destroy"
	"</on_crash><devices><controller type=\"usb\" model=\"none\"/><serial type=\"unix\">"
	"<source mode=\"bind\" path=\"/c/web.sock\"/><log file=\"/c/&lt;&amp;&quot;.log\" append=\"on\"/>"
	"<target port=\"0\"/></serial><controller type=\"virtio-serial\" index=\"0\">"
	"<address type=\"pci\" domain=\"0x0\" bus=\"0x0\" slot=\"0x1e\" function=\"0x0\"/></controller>"
	"<channel type=\"unix\"><target type=\"virtio\" name=\"org.qemu.guest_agent.0\"/></channel>"
	"<memballoon model=\"none\"/>"
	"<graphics type=\"vnc\" sharePolicy=\"ignore\"><listen type=\"none\"/></graphics>"
	"<video><model type=\"vga\" vram=\"4096\"/>"
	"<address type=\"pci\" domain=\"0x0\" bus=\"0x0\" slot=\"0x1d\" "
	"function=\"0x0\"/></video>"
	"<panic model=\"isa\"/></devices></domain>\n";

static void test_definition(void **)
{
	struct domain_place place = {
		.type = "qemu", .title = "kedge /d", .console = "/c/<&\".log", .typed = "/c/web.sock"};
	struct hypervisor_vm vm = vm_named("web");
	char *xml;

	(void)snprintf(vm.kernel, sizeof vm.kernel, "/b/k");
	(void)snprintf(vm.initrd, sizeof vm.initrd, "/b/i");
	(void)snprintf(vm.cmdline, sizeof vm.cmdline, "a=<&\"'> ]]>");
	xml = domain_xml(&vm, &place);
	assert_non_null(xml);
	assert_string_equal(xml, golden);
	free(xml);
	vm.initrd[0] = vm.cmdline[0] = '\0';
	place.type = "kvm";
	vm.own_files = true; /* then libvirt gives none to QEMU's user */
	xml = domain_xml(&vm, &place);
	assert_non_null(strstr(xml, "<seclabel type=\"none\" model=\"dac\"/>"));
	assert_non_null(strstr(xml, "<domain type=\"kvm\">"));
	assert_non_null(strstr(xml, "<cpu mode=\"host-passthrough\" migratable=\"on\""));
#ifdef __x86_64__
	assert_int_equal(strstr(xml, "\"disable\" name=\"arch-capabilities\"") != NULL, !__builtin_cpu_is("intel"));
#endif
	assert_true(!strstr(xml, "initrd") && !strstr(xml, "cmdline"));
	free(xml);
}

/* The longest that the limits allow arrives whole. */
static void test_long_definition(void **)
{
	struct domain_place place = {.type = "qemu"};
	struct hypervisor_vm vm = vm_named("web");
	char *xml;

	memset(vm.cmdline, 'c', sizeof vm.cmdline - 1);
	memset(vm.kernel, 'k', sizeof vm.kernel - 1);
	xml = domain_xml(&vm, &place);
	assert_non_null(xml);
	assert_int_equal(strspn(strstr(xml, "<cmdline>") + 9, "c"), CMDLINE_BYTES_MAX - 1);
	assert_int_equal(strspn(strstr(xml, "<kernel>") + 8, "k"), PATH_BYTES_MAX - 1);
	free(xml);
}

static void test_version_3(void **)
{
	static const char *const parts[] = {"<topology sockets=\"1\" cores=\"6\" threads=\"1\"/>", "<tlbflush",
					    "<direct", "\"aes\"", "ssbd"};
	struct hypervisor_vm vm = vm_named("web");

	vm.cpu_level = 2;
	vm.platform.has_hyperv = true;
	vm.platform.qos.max_vcpus = 6;
	for (int version = 2; version <= 3; version++) {
		char *xml;

		vm.platform.is_version_3 = version == 3;
		xml = domain_xml(&vm, &(struct domain_place){.type = "kvm"});
		for (size_t i = 0; i < ARRAY_LEN(parts); i++)
			assert_int_equal(strstr(xml, parts[i]) != NULL, version == 3);
		free(xml);
	}
}

static void test_cpu_levels(void **)
{
	struct hypervisor_vm vm = vm_named("web");

	vm.platform.hides_nesting = true;
	for (vm.cpu_level = 0; vm.cpu_level <= 4; vm.cpu_level += vm.cpu_level ? 1 : 2) {
		char *xml = domain_xml(&vm, &(struct domain_place){.type = "kvm"});
		const char *svm = strstr(xml, "\"disable\" name=\"svm\"");

		assert_int_equal(strstr(xml, "\"avx2\"") != NULL, vm.cpu_level >= 3);
		assert_int_equal(strstr(xml, "\"avx512vl\"") != NULL, vm.cpu_level == 4);
		assert_non_null(strstr(xml, "\"disable\" name=\"vmx\""));
		assert_true(svm && !strstr(svm + 1, "\"disable\" name=\"svm\"")); /* libvirt refuses a duplicate */
		free(xml);
	}
}

static void test_quick_start(void **)
{
	struct hypervisor_vm vm = vm_named("till");
	char *xml = domain_xml(&vm, &(struct domain_place){.type = "kvm"});
	char *quick = quick_start_add(xml, 11003000), *plain = quick_start_remove(quick);

	assert_non_null(strstr(quick, "<qemu:del "));
	assert_null(strstr(plain, "qemu:capabilities"));
	assert_null(quick_start_add(xml, 11002000));
	assert_null(quick_start_add(xml, 11004000));
	assert_null(quick_start_remove(NULL));
	free(plain);
	free(quick);
	free(xml);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_definition),      cmocka_unit_test(test_version_3),
		cmocka_unit_test(test_cpu_levels),      cmocka_unit_test(test_quick_start),
		cmocka_unit_test(test_long_definition),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
