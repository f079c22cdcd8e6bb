/* SPDX-License-Identifier: Apache-2.0
 * OVF, VMX and VMDK descriptors, and disk headers: whatever is accepted has valid names and stays inside its package.
 */
#include "cli/convert/convert.h"
#include "cli/convert/vmdk.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static int file;

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const struct machine m = {.name = "a",
					 .vcpus = 1,
					 .memory = 1 << 30,
					 .n_disks = 1,
					 .disks = {{.file = "a.vmdk", .size = 512}},
					 .n_nics = 1,
					 .nics = {{.mac = "00:50:56:00:00:01", .network = "lan"}}};
	static const char *const texts[] = {
		"memsize = \"64\"\ndisplayName = \"a|22b\"\nscsi0:0.present = \"TRUE\"\nscsi0:0.fileName = \"a.vmdk\"\n"
		"ethernet0.present = \"TRUE\"\nethernet0.address = \"00:50:56:00:00:01\"\nusb.present = \"TRUE\"\n",
		"# Disk DescriptorFile\nRW 8 FLAT \"a-flat.vmdk\" 0\nRW 8 ZERO\nRDONLY 8 SPARSE \"a-s001.vmdk\"\n"};

	if (i < ARRAY_LEN(texts))
		buf_printf(ret, "%s", texts[i]);
	else if (i == ARRAY_LEN(texts))
		ovf_write(&m, &(uint64_t){512}, ret);
	return i <= ARRAY_LEN(texts);
}

void fuzz_begin(void)
{
	file = memfd_create("disk", 0);
	CHECK(file >= 0);
}

static void check_machine(const struct machine *m)
{
	CHECK(name_is_valid(m->name) && m->n_disks > 0 && m->memory > 0 && m->vcpus > 0);
	for (size_t i = 0; i < m->n_disks; i++)
		CHECK(m->disks[i].file[0] == '\0' || package_check_name(m->disks[i].file, NULL) == 0);
}

static void parse_machines(struct buf *text, bool is_ovf)
{
	struct appliance *a = xcalloc(1, sizeof *a);
	struct err e = {0};
	int rc = is_ovf ? ovf_parse(text, NULL, a, &e) : vmx_parse((char *)text->data, a, &e);

	CHECK(rc == 0 || e.text[0]);
	for (size_t i = 0; rc == 0 && i < a->n_machines; i++)
		check_machine(&a->machines[i]);
	appliance_free(a);
	free(a);
}

static void parse_extents(struct buf *text)
{
	struct vmdk *v = xcalloc(1, sizeof *v);
	int rc = vmdk_parse((char *)text->data, v, NULL);

	for (size_t i = 0; rc == 0 && i < v->n_extents; i++)
		CHECK(v->extents[i].type == EXTENT_ZERO || package_check_name(v->extents[i].file, NULL) == 0);
	free(v);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct part part = {.fd = file, .size = n};

	CHECK(pwrite(file, p, n, 0) == (ssize_t)n);
	(void)disk_check_header(&part, disk_format_of(&part), NULL);
	for (int parser = 0; parser < 3; parser++) {
		struct buf text = {0};

		CHECK(part_text(&part, &text, NULL) == 0);
		if (parser < 2)
			parse_machines(&text, parser == 0);
		else
			parse_extents(&text);
		buf_free(&text);
	}
	return 0;
}
