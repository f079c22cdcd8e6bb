/* SPDX-License-Identifier: Apache-2.0
 * The fields of an import. */
#include "features/builds/kinds/kinds.h"

#include "proto/resource/table.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct import_spec *import = spec;

	if (import->uploaded && import->url[0])
		return mistake_set(m, unpack_key(root, "url"), "an uploaded file has no url; remove one of the two");
	if (!import->uploaded && !import->url[0])
		return mistake_in(m, root, "url", "an import requires a url, unless its file is uploaded");
	if (strspn(import->sha256, "0123456789abcdefABCDEF") != DIGEST_BYTES_MAX - 1)
		return mistake_set(m, unpack_key(root, "sha256"), "sha256 must have 64 hexadecimal digits");
	return 0;
}

#define S struct import_network
static const struct field network_fields[] = {
	{"network", "network name", NAME(name), .required = true, .example = "lan"},
};
static const struct kind nic_kind = {"import-network", "a network", "the network of a NIC", FIELDS(network_fields)};
#undef S

#define S struct import_spec
static const struct field fields[] = {
	{"kind", "ova-import", .type = FIELD_KIND, .required = true},
	{"name", "also the name of the VM, or the prefix of several", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "firewall"},
	{"url",
	 "the OVA file, a .vma backup, or a tar file with a definition and its disks; required unless it is uploaded",
	 URL(url, "https", "http"), .in_specs = true, .example = "https://127.0.0.1:8443/firewall.ova"},
	{"uploaded", "the file has just been sent to POST /v1/files", BOOL(uploaded), .in_specs = true,
	 .preset = "false"},
	{"sha256", "its checksum", TEXT(sha256), .required = true, .in_specs = true,
	 .example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},
	{"vm-project", "the project of the VM", NAME(vm_project), .in_specs = true, .preset = "default"},
	{"networks",
	 "of the NICs, in order; the last one also applies to further NICs. If omitted, lan, unless the source has "
	 "several networks; [none] omits the NICs",
	 LIST(networks, nic_kind), .by_name = true, .in_specs = true, .example = "[lan]"},
	{"configuration", "an OVF deployment option other than the default", TEXT(configuration), .in_specs = true,
	 .example = "small"},
	{"encrypt", "encrypt the volumes", BOOL(encrypt), .shows_default = true, .in_specs = true, .preset = "false"},
	{"run", "start the VM", BOOL(run), .shows_default = true, .in_specs = true, .preset = "false"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "for the tills"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind import_kind = {"ova-import", "an import", "makes a node create VMs from an OVA file, once",
				 FIELDS(fields), .check = check};
