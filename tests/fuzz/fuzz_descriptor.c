/* SPDX-License-Identifier: Apache-2.0
 * Definitions of VMs, VMDK descriptors and disk headers: whatever is accepted has valid names and stays inside its
 * package. */
#include "cli/convert/convert.h"
#include "cli/convert/vmdk.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum parser { OVF, VMX, PROXMOX, LIBVIRT, EXTENTS, PARSERS };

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
		"bios: ovmf\nboot: order=scsi0;net0\nefidisk0: a:1/e.raw\nmemory: current=64\nsockets: 2\nostype: wxp\n"
		"scsi0: a:1/a.qcow2,size=1.5G\nide0: /dev/a\nnet0: e1000=BC:24:11:00:00:01,bridge=b,tag=2\n"
		"#a%3A\ntags: a;b\nstartup: 1,down=5\ncpu: EPYC\ncpulimit: 0.5\naffinity: 0-1\nide2: a:vm-1-cloudinit\n"
		"ciuser: a\nsshkeys: ssh-rsa%20A%0A\nipconfig0: ip=10.0.0.2/8\nsata0: "
		"a:b,serial=a%20b,iops_rd=1,iops_wr=1\n"
		"smbios1: "
		"product=QQ==,uuid=5d0c1f5e-7a3b-4c62-9d11-0b6f2e8a4c01,base64=1,serial=U04=\n[PENDING]\n[a]\nvmstate: "
		"a:b\n",
		"scsi0: a:b\ncpu: host,flags=+nested-virt\nnet0: "
		"virtio,firewall=1,queues=2,trunks=2;5-9\n[OPTIONS]\nenable: 1\n"
		"policy_out: ACCEPT\n[RULES]\nIN SSH(ACCEPT) -source 10.0.0.0/8,::1 -log nolog # a\n|IN DROP\n"
		"OUT REJECT -p udp -dport 1,3:5 -i net0\n",
		"<domain><name>a</name><memory unit='MB'>99</memory><vcpu current='1'>2</vcpu><cpu><topology "
		"sockets='2'/>"
		"</cpu><os firmware='efi'><type machine='q35'>hvm</type><nvram>/a.fd</nvram><boot dev='network'/></os>"
		"<devices><disk><source file='/a'/><target dev='sda'/><boot order='1'/><serial>a</serial>"
		"<iotune><total_iops_sec>1</total_iops_sec></iotune></disk><controller type='scsi' "
		"model='virtio-scsi'/><interface><model type='e1000'/><address "
		"bus='0x01'/></interface></devices></domain>",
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

static void check_machine(struct appliance *a, struct machine *m)
{
	machine_choose_hardware(a, m);
	CHECK(machine_devices(m));
	CHECK(name_is_valid(m->name) && m->n_disks > 0 && m->memory > 0 && m->vcpus > 0);
	for (size_t i = 0; i < m->n_disks; i++)
		CHECK(m->disks[i].file[0] == '\0' || package_check_name(m->disks[i].file, NULL) == 0);
}

static void parse_machines(struct buf *text, enum parser parser)
{
	struct appliance *a = xcalloc(1, sizeof *a);
	char *rules = xstrdup((char *)text->data); /* each of the two files ignores the other's lines */
	struct err e = {0};
	int rc = parser == OVF       ? ovf_parse(text, NULL, a, &e)
		 : parser == VMX     ? vmx_parse((char *)text->data, a, &e)
		 : parser == PROXMOX ? proxmox_parse((char *)text->data, rules, "a", a, &e)
				     : libvirt_parse(text, a, &e);

	CHECK(rc == 0 || e.text[0]);
	for (size_t i = 0; rc == 0 && i < a->n_machines; i++)
		check_machine(a, &a->machines[i]);
	appliance_free(a);
	free(a);
	free(rules);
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
	for (enum parser parser = OVF; parser < PARSERS; parser++) {
		struct buf text = {0};

		CHECK(part_text(&part, &text, NULL) == 0);
		if (parser != EXTENTS)
			parse_machines(&text, parser);
		else
			parse_extents(&text);
		buf_free(&text);
	}
	return 0;
}
