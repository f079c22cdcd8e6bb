/* SPDX-License-Identifier: Apache-2.0
 * A guest's stamp is "ua-kedge-REVISION", followed by "-CHECKSUM" for each setting. As the name of a device, it is
 * invisible to the guest, and survives migrations and restarts of kedged. Later releases must keep the checksums. */
#include "agent/api/vms/restart.h"

#include "agent/api/apply/spec.h"
#include "agent/api/vms/nic_options.h"
#include "agent/api/vms/platform.h"
#include "agent/api/vms/qos.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PREFIX       START_STAMP_PREFIX
#define SECRETS_MARK "-z"
#define SEED_MARK    "-i"
#define SETTINGS_MAX (13 + VM_CARDS_MAX)
#define MARK_BYTES   sizeof "-01234567"

static_assert(sizeof PREFIX + 20 + SETTINGS_MAX * MARK_BYTES <= HYPERVISOR_STAMP_BYTES, "all settings fit");

struct setting {
	const char *field;
	char mark[MARK_BYTES];
	bool is_unset; /* then the stamp has no mark that starts like this one */
	enum { COMPARED, COMPARED_WITHOUT_SEED_MARK, COMPARED_WITH_SEED_MARK, NOT_COMPARED } use;
};

/* Frees @value. */
static struct setting setting_of(const char *field, struct buf *value)
{
	struct setting s = {.field = field};

	buf_printf(value, "\n%s", field);
	(void)snprintf(s.mark, sizeof s.mark, "-%08x", crc32c(0, value->data, value->len));
	buf_free(value);
	return s;
}

static void add_static_settings(const struct vm_card *nic, struct buf *ret)
{
	if (nic_options_model(nic) || nic->pci_slot)
		buf_printf(ret, "%s@%u ", nic->model, nic->pci_slot);
	if (nic->prefix)
		buf_printf(ret, "%s/%u %s", nic->address, nic->prefix, nic->gateway);
	for (size_t i = 0; i < nic->n_dns; i++)
		buf_printf(ret, " %s", nic->dns[i].text);
	for (size_t i = 0; i < nic->n_search; i++)
		buf_printf(ret, " %s", nic->search[i].text);
}

/* The mark starts with "-n" and the slot, so that removed settings differ from a removed NIC. */
static struct setting setting_of_nic(const struct vm_card *nic)
{
	struct buf value = {0};
	struct setting s;
	bool is_unset;

	add_static_settings(nic, &value);
	is_unset = value.len == 0;
	s = setting_of("networks", &value);
	s.is_unset = is_unset;
	s.mark[1] = 'n';
	s.mark[2] = (char)(nic->slot < 10 ? '0' + nic->slot : 'a' + nic->slot - 10);
	if (is_unset)
		s.mark[3] = '\0';
	return s;
}

static struct setting setting_of_slots(uint32_t slots)
{
	struct setting s = {.field = "volume-slots", .mark = "-v", .is_unset = slots == 0};

	if (slots > 0)
		(void)snprintf(s.mark, sizeof s.mark, "-v%06x", slots & 0xffffff);
	return s;
}

/* A setting that stored stamps may lack, so that it has no mark while @text is empty. */
static struct setting setting_if_set(const char *field, char letter, const char *text)
{
	struct buf value = {0};
	struct setting s;

	buf_printf(&value, "%s", text);
	s = setting_of(field, &value);
	s.is_unset = !text[0];
	s.mark[1] = letter;
	if (s.is_unset)
		s.mark[2] = '\0';
	return s;
}

/* Returns the mark of what cloud-init applies at every boot, or what makes a boot its first one. */
static struct setting setting_of_seed(struct store *store, const char *vm, const struct vm_spec *spec)
{
	struct buf user_data = {0}, value = {0};
	bool has_disk = store_vm_seed(store, vm, &user_data, &value) || spec_has_cloud_init(spec);
	struct setting s;

	buf_printf(&value, "%s %d %d", spec->cloud_init.network_config, spec->dhcp_by_mac, has_disk);
	s = setting_of("cloud-init", &value);
	s.mark[1] = SEED_MARK[1];
	s.use = COMPARED_WITH_SEED_MARK;
	buf_free(&user_data);
	return s;
}

static struct setting setting_of_smbios(const struct vm_spec *spec)
{
	struct buf text = {0};
	struct setting s;

	platform_write_smbios(spec, &text);
	buf_append(&text, "", 1);
	s = setting_if_set("smbios", 'm', (const char *)text.data);
	buf_free(&text);
	return s;
}

static bool is_compared(const struct setting *s, const char *stamp)
{
	return s->use == COMPARED ||
	       s->use == (strstr(stamp, SEED_MARK) ? COMPARED_WITH_SEED_MARK : COMPARED_WITHOUT_SEED_MARK);
}

static size_t list_settings(struct store *store, const char *vm, const struct vm_spec *spec,
			    struct setting ret[SETTINGS_MAX])
{
	bool has_later_devices = strcmp(spec->devices, "scsi") == 0 || strcmp(spec->devices, "legacy") == 0;
	bool is_version_5 = spec->hardware >= VM_HARDWARE_IO_THREAD;
	struct buf value = {0};
	size_t n = 0;

	buf_printf(&value, "%s", spec->cpu);
	ret[n++] = setting_of("cpu", &value);
	for (size_t i = 0; i < spec->n_boot_order; i++)
		buf_printf(&value, "%s ", spec->boot_order[i].device);
	ret[n++] = setting_of("boot-order", &value);
	(void)store_vm_seed(store, vm, &value, &value);
	buf_printf(&value, "%s%s", spec->cloud_init.network_config, spec->dhcp_by_mac ? "dhcp-by-mac" : "");
	ret[n++] = setting_of("cloud-init", &value);
	if (spec->container.image[0]) {
		ret[n - 1].field = "files"; /* its user-data has their key */
	} else {
		ret[n - 1].use = COMPARED_WITHOUT_SEED_MARK;
		ret[n++] = setting_of_seed(store, vm, spec);
	}
	for (size_t i = 0; i < spec->login.n_ssh_keys; i++)
		buf_printf(&value, "%s %s\n", spec->login.user, spec->login.ssh_keys[i].key);
	ret[n++] = setting_of("login", &value);
	ret[n - 1].use = NOT_COMPARED; /* the previous release expects the mark */
	ret[n++] = setting_of_smbios(spec);
	ret[n++] = setting_of_slots(spec->volume_slots);
	ret[n++] = setting_if_set("devices", 'h', has_later_devices ? spec->devices : "");
	ret[n++] = setting_if_set("bios-serial", 's', spec->bios_serial);
	ret[n++] = setting_if_set("com1", 'p', strcmp(spec->com1, "passthrough") == 0 ? spec->com1 : "");
	ret[n++] = setting_if_set("hardware", START_STAMP_VERSION_5[1], is_version_5 ? "5" : "");
	ret[n++] = setting_if_set("qos.parallel-io", 'q', is_version_5 && qos_of(spec).has_parallel_io ? "yes" : "");
	for (size_t i = 0; i < spec->n_networks; i++)
		ret[n++] = setting_of_nic(&spec->networks[i]);
	return n;
}

static uint64_t revision_of(struct store *store, const char *vm)
{
	struct store_resource row;

	(void)store_resource(store, "vm", vm, &row);
	return row.revision;
}

/* A checksum of the values would confirm a guessed password. Returns the newest revision, or 0 without secrets. */
static uint64_t mark_secrets(struct store *store, const struct vm_container *c, char ret[MARK_BYTES])
{
	uint64_t newest = 0;

	for (size_t i = 0; i < c->n_secrets; i++) {
		struct store_resource row;

		if (store_resource(store, "secret", container_secret_of(&c->secrets[i]), &row) && row.revision > newest)
			newest = row.revision;
	}
	if (newest)
		(void)snprintf(ret, MARK_BYTES, SECRETS_MARK "%07x", (unsigned)newest & 0xfffffff);
	return newest;
}

void start_stamp_write(struct store *store, const char *vm, const struct vm_spec *spec,
		       char ret[HYPERVISOR_STAMP_BYTES])
{
	struct setting settings[SETTINGS_MAX];

	(void)snprintf(ret, HYPERVISOR_STAMP_BYTES, PREFIX "%llu", (unsigned long long)revision_of(store, vm));
	for (size_t i = 0, n = list_settings(store, vm, spec, settings); i < n; i++)
		if (!settings[i].is_unset)
			memcpy(ret + strlen(ret), settings[i].mark, MARK_BYTES);
	(void)mark_secrets(store, &spec->container, ret + strlen(ret));
}

static void path_of(const char *dir, const char *vm, uint64_t gen, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.900s/run/%s.%llu.stamp", dir, vm, (unsigned long long)gen);
}

/* A guest of an older release is taken to have the settings with which this node first sees it. A symbolic link is
 * written atomically, and needs no sync: the guest does not outlast its node. */
static void adopt(struct store *store, const char *dir, const struct store_vm *vm, const struct vm_spec *spec,
		  char ret[HYPERVISOR_STAMP_BYTES])
{
	char path[PATH_BYTES_MAX];

	path_of(dir, vm->spec.name, vm->gen, path);
	memset(ret, 0, HYPERVISOR_STAMP_BYTES);
	if (readlink(path, ret, HYPERVISOR_STAMP_BYTES - 1) > 0)
		return;
	start_stamp_write(store, vm->spec.name, spec, ret);
	(void)!symlink(ret, path); /* the next comparison tries again */
}

void start_stamp_forget(const char *dir, const char *vm, uint64_t gen)
{
	char path[PATH_BYTES_MAX];

	path_of(dir, vm, gen, path);
	(void)unlink(path);
}

/* The stamp of an older release has no mark for them. */
static bool has_old_secrets(struct store *store, const char *dir, const struct store_vm *vm, const struct vm_spec *spec,
			    const char *stamp)
{
	char mark[MARK_BYTES], adopted[HYPERVISOR_STAMP_BYTES];

	if (!mark_secrets(store, &spec->container, mark))
		return false;
	if (strstr(stamp, SECRETS_MARK))
		return !strstr(stamp, mark);
	adopt(store, dir, vm, spec, adopted);
	return strstr(adopted, SECRETS_MARK) && !strstr(adopted, mark);
}

void start_stamp_compare(struct store *store, const char *dir, const struct store_vm *vm, const struct vm_spec *spec,
			 const struct buf *args, struct peer_wait *ret)
{
	struct setting settings[SETTINGS_MAX];
	char adopted[HYPERVISOR_STAMP_BYTES];
	const char *stamp;

	if (args->len == 0 || args->data[args->len - 1] != '\0')
		return;
	ret->compared = revision_of(store, vm->spec.name);
	stamp = memmem(args->data, args->len, "\"id\":\"" PREFIX, strlen("\"id\":\"" PREFIX));
	if (stamp) {
		ret->started = strtoull(stamp + strlen("\"id\":\"" PREFIX), NULL, 10);
	} else {
		adopt(store, dir, vm, spec, adopted);
		stamp = adopted;
	}
	if (has_old_secrets(store, dir, vm, spec, stamp))
		restart_add_field(ret, "secrets");
	if (ret->started == ret->compared)
		return;
	for (size_t i = 0, n = list_settings(store, vm->spec.name, spec, settings); i < n; i++)
		if (is_compared(&settings[i], stamp) &&
		    (strstr(stamp, settings[i].mark) != NULL) == settings[i].is_unset)
			restart_add_field(ret, settings[i].field);
}
