/* SPDX-License-Identifier: Apache-2.0
 * Writes the identity and the settings of an imported VM as YAML, and fits them to the cluster. */
#include "cli/imports/import.h"

#include "cli/objects/set.h"

#include <string.h>

/* Without `users`, cloud-init would lock the password of the user that it created at the source. */
static const char user_data[] = "#cloud-config\nssh_deletekeys: false\nusers: []\n";
static const char needs_bridge[] = "needs a network with a bridge (--network)";

void import_quote(const char *text, struct buf *ret)
{
	json_t *string = json_string(text);

	if (string)
		set_write_yaml(string, ret);
	else
		buf_printf(ret, "\"?\""); /* not UTF-8: the field's check refuses it by name */
	json_decref(string);
}

/* Appends "KEY: " and @text, unless that is empty, to the flow mapping whose items are in @items. */
static void add_text(const char *key, const char *text, struct buf *items)
{
	if (!text[0])
		return;
	buf_printf(items, "%s%s: ", items->len ? ", " : "", key);
	import_quote(text, items);
}

static void add_number(const char *key, uint64_t value, struct buf *items)
{
	if (value)
		buf_printf(items, "%s%s: %llu", items->len ? ", " : "", key, (unsigned long long)value);
}

static void add_flag(const char *key, bool is_set, struct buf *items)
{
	if (is_set)
		buf_printf(items, "%s%s: true", items->len ? ", " : "", key);
}

static void add_size(const char *key, uint64_t value, struct buf *items)
{
	char size[32];

	size_write(value, size, sizeof size);
	add_text(key, value ? size : "", items);
}

/* Appends the mapping of @items as @key, unless it is empty, and frees them. */
static void write_group(const char *key, struct buf *items, struct buf *ret)
{
	if (items->len > 0)
		buf_printf(ret, "%s: {%.*s}\n", key, (int)items->len, (char *)items->data);
	buf_free(items);
}

static void write_text(const char *key, const char *text, struct buf *ret)
{
	if (!text[0])
		return;
	buf_printf(ret, "%s: ", key);
	import_quote(text, ret);
	buf_printf(ret, "\n");
}

/* Appends at most @max of the words in @text, which are between @separators, as a list. */
static void write_list(const char *text, const char *separators, size_t max, struct buf *ret)
{
	struct buf copy = {0};
	char *save = nullptr;
	size_t n = 0;

	buf_append(&copy, text, strlen(text) + 1);
	buf_printf(ret, "[");
	for (const char *word = strtok_r((char *)copy.data, separators, &save); word && n < max;
	     word = strtok_r(nullptr, separators, &save)) {
		buf_printf(ret, n++ ? ", " : "");
		import_quote(word, ret);
	}
	buf_printf(ret, "]");
	buf_free(&copy);
}

void import_write_identity(const struct machine *m, struct buf *ret)
{
	uint64_t vcpus = m->max_vcpus ? m->max_vcpus : m->vcpus;
	struct buf items = {0};

	if (m->cores && m->cores < vcpus)
		buf_printf(ret, "sockets: %llu\n", (unsigned long long)(vcpus / m->cores));
	add_number("max-vcpus", m->max_vcpus, &items);
	write_group("scaling", &items, ret);
	if (m->cpu_level)
		buf_printf(ret, "cpu: %s\n", vm_cpu_name(m->cpu_level));
	write_text("bios-uuid", m->uuid, ret);
	write_text("bios-serial", m->serial, ret);
	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		add_text(f->name, (const char *)&m->smbios + f->offset, &items);
	write_group("smbios", &items, ret);
	buf_printf(ret, "%s%s%s", m->is_nested ? "nested: true\n" : "", m->has_rng ? "rng: true\n" : "",
		   m->is_uefi && !m->is_windows ? "find-loader: true\n" : "");
}

static void write_cloud_init(const struct machine_settings *s, struct buf *ret)
{
	struct buf items = {0};

	add_text("user-data", user_data, &items);
	write_group("cloud-init", &items, ret);
	if (!s->ssh_keys[0])
		return;
	add_text("user", s->user, &items);
	buf_printf(&items, ", ssh-keys: ");
	write_list(s->ssh_keys, "\n", SSH_KEYS_MAX, &items);
	write_group("login", &items, ret);
}

void import_write_settings(const struct machine *m, struct buf *ret)
{
	const struct machine_settings *s = &m->settings;
	struct buf items = {0};

	if (s->is_protected)
		buf_printf(ret, "protect: true\n");
	if (s->shutdown_sec)
		buf_printf(ret, "shutdown-timeout: %llus\n", (unsigned long long)s->shutdown_sec);
	add_number("priority", s->priority, &items);
	write_group("ha", &items, ret);
	add_number("cpu-weight", s->cpu_weight, &items);
	add_number("cpu-limit", s->cpu_percent, &items);
	add_text("cpu-pins", s->cpu_pins, &items);
	add_number("disk-iops", s->disk_iops, &items);
	add_size("disk-bandwidth", s->disk_bandwidth, &items);
	add_size("network-bandwidth", s->network_bandwidth, &items);
	add_flag("free-page-reporting", s->reports_free_pages, &items);
	add_flag("parallel-io", s->has_parallel_io, &items);
	write_group("qos", &items, ret);
	for (const struct named_text *label = s->labels; label < s->labels + s->n_labels; label++) {
		buf_printf(&items, "%s\"%s\": ", items.len ? ", " : "", label->name);
		import_quote(label->text, &items);
	}
	write_group("labels", &items, ret);
	write_text("description", s->description, ret);
	write_text("notes", s->notes, ret);
	if (s->firewall[0])
		buf_printf(ret, "firewall:\n%s", s->firewall);
	if (s->has_cloud_init)
		write_cloud_init(s, ret);
}

void import_write_address(const struct machine *m, const struct machine_nic *nic, struct buf *ret)
{
	if (nic->trunk[0]) {
		buf_printf(ret, ", trunk: ");
		write_list(nic->trunk, " ", TRUNK_RANGES_MAX, ret);
	}
	if (!nic->address[0])
		return;
	add_text("address", nic->address, ret);
	add_text("gateway", nic->gateway, ret);
	if (m->settings.dns[0]) {
		buf_printf(ret, ", dns: ");
		write_list(m->settings.dns, " ,;", DNS_ENTRIES_MAX, ret);
	}
	if (m->settings.search[0]) {
		buf_printf(ret, ", search: ");
		write_list(m->settings.search, " ,;", DNS_ENTRIES_MAX, ret);
	}
}

/* ---- the cluster ---- */

/* Returns the highest x86-64 level that all nodes have, or 0 if none has reported one. */
static uint32_t find_shared_level(const struct msgpack_object *nodes)
{
	char name[NAME_BYTES_MAX];
	uint32_t shared = 0;

	for (size_t i = 0; i < unpack_count(nodes); i++) {
		uint32_t level = vm_cpu_level(text_of(unpack_at(nodes, i), "best_cpu", name, sizeof name));

		shared = level && (!shared || level < shared) ? level : shared;
	}
	return shared;
}

static const struct msgpack_object *find_network(const struct msgpack_object *networks, const char *network)
{
	char name[NAME_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(networks); i++)
		if (strcmp(text_of(unpack_at(networks, i), "name", name, sizeof name), network) == 0)
			return unpack_at(networks, i);
	return nullptr;
}

static bool has_bridge(const struct msgpack_object *network)
{
	char bridge[NAME_BYTES_MAX];

	return text_of(network, "bridge", bridge, sizeof bridge)[0];
}

static void drop_trunk(struct appliance *a, const struct machine *m, struct machine_nic *nic, const char *reason)
{
	if (nic->trunk[0])
		appliance_leave_out(a, "%s: the VLAN trunk %sof NIC %td, which %s", m->name, nic->trunk, nic - m->nics,
				    reason);
	nic->trunk[0] = '\0';
}

void import_fit_trunks(struct import *im, size_t i)
{
	struct machine *m = &im->appliance.machines[i];

	for (struct machine_nic *nic = m->nics; nic < m->nics + m->n_nics; nic++)
		if (im->is_on_node || im->args.output)
			drop_trunk(&im->appliance, m, nic, "you can set after the import");
		else if (m->settings.firewall[0] || nic->address[0])
			drop_trunk(&im->appliance, m, nic, "excludes a firewall and a static address");
		else if (strcmp(im->networks[i][nic - m->nics], "lan") == 0)
			drop_trunk(&im->appliance, m, nic, needs_bridge);
}

static void drop_new_identity(struct appliance *a, struct machine *m)
{
	bool had_any = false;

	for (const struct field *f = smbios_kind.fields; f < smbios_kind.fields + smbios_kind.n; f++)
		had_any |= ((const char *)&m->smbios)[f->offset] != '\0';
	memset(&m->smbios, 0, sizeof m->smbios);
	for (struct machine_disk *disk = m->disks; disk < m->disks + m->n_disks; disk++) {
		had_any |= disk->serial[0] != '\0';
		disk->serial[0] = '\0';
	}
	if (had_any)
		appliance_leave_out(a,
				    "%s: smbios and the disks' serial numbers, on which a licence may depend; to keep "
				    "them, first complete the cluster's upgrade (kedge status)",
				    m->name);
}

static void fit_machine(struct import *im, size_t i, uint32_t cpu_level, const struct msgpack_object *networks)
{
	struct machine *m = &im->appliance.machines[i];

	if (cpu_level && m->cpu_level > cpu_level) {
		appliance_note_change(&im->appliance, "%s: the CPU model %s becomes %s, which all nodes have", m->name,
				      vm_cpu_name(m->cpu_level), vm_cpu_name(cpu_level));
		m->cpu_level = cpu_level;
	}
	for (size_t k = 0; k < m->n_nics; k++) {
		const struct msgpack_object *network = find_network(networks, im->networks[i][k]);

		if (!has_bridge(network))
			drop_trunk(&im->appliance, m, &m->nics[k], needs_bridge);
		if (m->nics[k].address[0] && flag_of(network, "managed")) {
			appliance_leave_out(&im->appliance, "%s: the address %s, because %s is a managed network",
					    m->name, m->nics[k].address, im->networks[i][k]);
			m->nics[k].address[0] = '\0';
		}
	}
}

int import_fit_to_cluster(struct import *im, int level, struct err *e)
{
	struct rpc_answer nodes = {0}, networks = {0};
	int rc = ask_call(&im->args, ASK_READ, "node.list", nullptr, &nodes, e);

	if (rc == 0)
		rc = ask_call(&im->args, ASK_READ, "network.list", nullptr, &networks, e);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++) {
		fit_machine(im, i, find_shared_level(unpack_key(nodes.result, "nodes")),
			    unpack_key(networks.result, "networks"));
		if (level < FEATURE_SAME_MACHINE)
			drop_new_identity(&im->appliance, &im->appliance.machines[i]);
	}
	rpc_free(&nodes);
	rpc_free(&networks);
	return rc;
}
