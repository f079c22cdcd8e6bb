/* SPDX-License-Identifier: Apache-2.0
 * Writes an OVF 1 descriptor for VMware and VirtualBox. All names in it are valid Kedge names, which need no escaping.
 */
#include "cli/convert/machine.h"

#include <string.h>

#define CIM           "http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/"
#define CONTROLLER_ID 3

static void write_files(const struct machine *m, const uint64_t *file_bytes, struct buf *ret)
{
	buf_printf(ret, "  <References>\n");
	for (size_t i = 0; i < m->n_disks; i++)
		buf_printf(ret, "    <File ovf:id=\"file%zu\" ovf:href=\"%s\" ovf:size=\"%llu\"/>\n", i,
			   m->disks[i].file, (unsigned long long)file_bytes[i]);
	buf_printf(ret, "  </References>\n  <DiskSection>\n    <Info>Virtual disks</Info>\n");
	for (size_t i = 0; i < m->n_disks; i++)
		buf_printf(ret,
			   "    <Disk ovf:diskId=\"disk%zu\" ovf:fileRef=\"file%zu\" ovf:capacity=\"%llu\" ovf:format="
			   "\"http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized\"/>\n",
			   i, i, (unsigned long long)m->disks[i].size);
	buf_printf(ret, "  </DiskSection>\n");
}

static void write_networks(const struct machine *m, struct buf *ret)
{
	if (m->n_nics == 0)
		return;
	buf_printf(ret, "  <NetworkSection>\n    <Info>Logical networks</Info>\n");
	for (size_t i = 0; i < m->n_nics; i++) {
		size_t first = 0;

		while (strcmp(m->nics[first].network, m->nics[i].network) != 0)
			first++;
		if (first == i)
			buf_printf(ret, "    <Network ovf:name=\"%s\"/>\n", m->nics[i].network);
	}
	buf_printf(ret, "  </NetworkSection>\n");
}

/* The schema requires the elements of an item in alphabetical order. */
static void write_items(const struct machine *m, struct buf *ret)
{
	unsigned id = CONTROLLER_ID;

	buf_printf(ret,
		   "      <Item><rasd:AllocationUnits>hertz * 10^6</rasd:AllocationUnits>"
		   "<rasd:ElementName>CPUs</rasd:ElementName><rasd:InstanceID>1</rasd:InstanceID>"
		   "<rasd:ResourceType>3</rasd:ResourceType><rasd:VirtualQuantity>%llu</rasd:VirtualQuantity>"
		   "<vmw:CoresPerSocket ovf:required=\"false\">%llu</vmw:CoresPerSocket></Item>\n"
		   "      <Item><rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits>"
		   "<rasd:ElementName>Memory</rasd:ElementName><rasd:InstanceID>2</rasd:InstanceID>"
		   "<rasd:ResourceType>4</rasd:ResourceType><rasd:VirtualQuantity>%llu</rasd:VirtualQuantity></Item>\n"
		   "      <Item><rasd:Address>0</rasd:Address><rasd:ElementName>SATA controller</rasd:ElementName>"
		   "<rasd:InstanceID>%u</rasd:InstanceID><rasd:ResourceSubType>vmware.sata.ahci</rasd:ResourceSubType>"
		   "<rasd:ResourceType>20</rasd:ResourceType></Item>\n",
		   (unsigned long long)m->vcpus,
		   (unsigned long long)(m->cores && m->vcpus % m->cores == 0 ? m->cores : m->vcpus),
		   (unsigned long long)(m->memory + (1 << 20) - 1) >> 20, id);
	for (size_t i = 0; i < m->n_disks; i++)
		buf_printf(
			ret,
			"      <Item><rasd:AddressOnParent>%zu</rasd:AddressOnParent>"
			"<rasd:ElementName>Disk %zu</rasd:ElementName>"
			"<rasd:HostResource>ovf:/disk/disk%zu</rasd:HostResource><rasd:InstanceID>%u</rasd:InstanceID>"
			"<rasd:Parent>%d</rasd:Parent><rasd:ResourceType>17</rasd:ResourceType></Item>\n",
			i, i, i, ++id, CONTROLLER_ID);
	for (size_t i = 0; i < m->n_nics; i++)
		buf_printf(
			ret,
			"      <Item><rasd:Address>%s</rasd:Address>"
			"<rasd:AutomaticAllocation>%s</rasd:AutomaticAllocation><rasd:Connection>%s</rasd:Connection>"
			"<rasd:ElementName>NIC %zu</rasd:ElementName><rasd:InstanceID>%u</rasd:InstanceID>"
			"<rasd:ResourceSubType>E1000</rasd:ResourceSubType>"
			"<rasd:ResourceType>10</rasd:ResourceType></Item>\n",
			m->nics[i].mac, m->nics[i].is_unplugged ? "false" : "true", m->nics[i].network, i, ++id);
	if (m->has_tpm)
		buf_printf(
			ret,
			"      <Item ovf:required=\"false\"><rasd:ElementName>TPM</rasd:ElementName>"
			"<rasd:InstanceID>%u</rasd:InstanceID><rasd:ResourceSubType>vmware.vtpm</rasd:ResourceSubType>"
			"<rasd:ResourceType>1</rasd:ResourceType></Item>\n",
			id + 1);
}

static void write_boot_order(const struct machine *m, struct buf *ret)
{
	size_t n = m->network_boot && m->n_nics > 0 ? 2 : 1;

	for (size_t i = 0; i < n; i++) {
		bool is_nic = n == 2 && (i == 0) == (m->network_boot == NETWORK_BOOT_FIRST);

		buf_printf(ret,
			   "    <vmw:BootOrderSection ovf:required=\"false\" vmw:instanceId=\"%zu\" vmw:type=\"%s\">"
			   "<Info>Boot order</Info></vmw:BootOrderSection>\n",
			   CONTROLLER_ID + 1 + (is_nic ? m->n_disks : 0), is_nic ? "net" : "disk");
	}
}

static void write_config(const char *key, const char *value, struct buf *ret)
{
	buf_printf(ret, "      <vmw:Config ovf:required=\"false\" vmw:key=\"%s\" vmw:value=\"%s\"/>\n", key, value);
}

void ovf_write(const struct machine *m, const uint64_t *file_bytes, struct buf *ret)
{
	char uuid[40];

	buf_printf(ret, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
			"<Envelope xmlns=\"http://schemas.dmtf.org/ovf/envelope/1\"\n"
			"  xmlns:ovf=\"http://schemas.dmtf.org/ovf/envelope/1\"\n"
			"  xmlns:rasd=\"" CIM "CIM_ResourceAllocationSettingData\"\n"
			"  xmlns:vssd=\"" CIM "CIM_VirtualSystemSettingData\"\n"
			"  xmlns:vmw=\"http://www.vmware.com/schema/ovf\">\n");
	write_files(m, file_bytes, ret);
	write_networks(m, ret);
	buf_printf(ret,
		   "  <VirtualSystem ovf:id=\"%s\">\n    <Info>A virtual machine</Info>\n    <Name>%s</Name>\n"
		   "    <OperatingSystemSection ovf:id=\"%d\" vmw:osType=\"%s\">\n"
		   "      <Info>The guest operating system</Info>\n    </OperatingSystemSection>\n"
		   "    <VirtualHardwareSection>\n      <Info>Virtual hardware</Info>\n"
		   "      <System><vssd:ElementName>Virtual Hardware Family</vssd:ElementName>"
		   "<vssd:InstanceID>0</vssd:InstanceID>"
		   "<vssd:VirtualSystemType>vmx-%d</vssd:VirtualSystemType></System>\n",
		   m->name, m->name, m->is_windows ? 1 : 102, /* CIM's "Other" and "Other 64-Bit" */
		   m->is_windows ? "windows9_64Guest" : "otherGuest64", m->has_tpm ? 14 : 13);
	write_items(m, ret);
	write_config("firmware", m->is_uefi ? "efi" : "bios", ret);
	machine_uuid(m->uuid, true, uuid);
	if (uuid[0])
		write_config("uuid", uuid, ret);
	if (m->has_secure_boot)
		write_config("bootOptions.efiSecureBootEnabled", "true", ret);
	if (m->is_encrypted)
		buf_printf(ret, "      <vmw:ExtraConfig ovf:required=\"false\" vmw:key=\"kedge.encrypted\" "
				"vmw:value=\"true\"/>\n");
	buf_printf(ret, "    </VirtualHardwareSection>\n");
	write_boot_order(m, ret);
	buf_printf(ret, "  </VirtualSystem>\n</Envelope>\n");
}
