/* SPDX-License-Identifier: Apache-2.0
 * The documents of VMs and scale sets, apart from their networking. */
#include "features/azure/internal.h"

#include "base/codec.h"
#include "proto/resource/cloud_init.h"

#include <fnmatch.h>
#include <string.h>

#define LINUX_DISK_GIB   30 /* of most marketplace images */
#define WINDOWS_DISK_GIB 127
#define TAGS_MAX         (LABELS_MAX - 4) /* sets and backend pools need labels too */

static void add_size(struct conversion *c, const struct item *item)
{
	const char *size = arm_text(azure_value(
		c, item, item->body, item->type == AZ_SET ? "sku.name" : "properties.hardwareProfile.vmSize"));
	unsigned vcpus = 0, mib = 0;

	if (!azure_size(arm_lower(c->a, size), &vcpus, &mib))
		arm_fail(
			c->a,
			"%s: the size '%.60s' is not supported: choose an x86 one of the series A, B, D, E, F, G and L",
			item->label, size);
	arm_note(c->a, "the temporary disks that some sizes include");
	azure_set(item->machine->fields, "vcpus", "i", (int)vcpus);
	azure_set(item->machine->fields, "memory", "s",
		  mib % 1024 ? arm_format(c->a, "%uMiB", mib) : arm_format(c->a, "%uGiB", mib / 1024));
}

static bool is_windows(json_t *profile)
{
	json_t *image = arm_at(profile, "storageProfile.imageReference");
	const char *offer = arm_text(arm_at(image, "offer"));

	return arm_is(arm_at(profile, "storageProfile.osDisk.osType"), "windows") ||
	       json_object_size(arm_at(profile, "osProfile.windowsConfiguration")) > 0 ||
	       strcasestr(arm_text(arm_at(image, "publisher")), "windows") || strcasestr(offer, "windows") ||
	       strcasestr(offer, "-ws20");
}

/* The generation belongs to the image, so a template shows it only indirectly. */
static bool is_generation_2(struct conversion *c, const struct item *item)
{
	static const char *const patterns[] = {"*gen2*",          "*[-_]g2",
					       "*[-_]g2[-_]*",    "*gensecond*",
					       "*azure-edition*", "windowsserver:*-gs",
					       "*:win11-*",       "ubuntu-[2-9][0-9]_*"};
	json_t *profile = item->machine->profile, *image = arm_at(profile, "storageProfile.imageReference");
	const struct item *disk = azure_find(c, item, arm_at(profile, "storageProfile.osDisk.managedDisk"), AZ_DISK);
	json_t *stated = disk ? arm_at(disk->body, "properties.hyperVGeneration") : NULL;
	const char *sku = arm_text(arm_at(image, "sku")),
		   *name = arm_format(c->a, "%.100s:%.100s", arm_text(arm_at(image, "offer")), sku);

	if (arm_is(stated, "V2"))
		return true;
	if (arm_is(stated, "V1") || strcasestr(sku, "gen1"))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(patterns); i++)
		if (fnmatch(patterns[i], name, FNM_CASEFOLD) == 0)
			return true;
	if (!sku[0])
		arm_note(c->a, "%s: the generation of its image; add firmware: uefi for generation 2", item->label);
	return false;
}

static void add_platform(struct conversion *c, const struct item *item)
{
	const struct machine *m = item->machine;
	json_t *uefi = azure_value(c, item, m->profile, "securityProfile.uefiSettings");
	json_t *security = arm_at(m->profile, "securityProfile.securityType");
	bool is_trusted = arm_is(security, "TrustedLaunch") || arm_is(security, "ConfidentialVM");
	static const char *const flags[][2] = {{"secure-boot", "secureBootEnabled"}, {"tpm", "vTpmEnabled"}};

	if (uefi || is_trusted || is_generation_2(c, item))
		azure_set(m->fields, "firmware", "s", "uefi");
	for (size_t i = 0; i < ARRAY_LEN(flags) && (uefi || is_trusted); i++)
		azure_set(m->fields, flags[i][0], "b",
			  arm_at(uefi, flags[i][1]) ? azure_flag(c, item, uefi, flags[i][1]) : is_trusted);
	if (is_windows(m->profile))
		azure_set(m->fields, "hyperv", "b", true);
}

/* ---- disks ---- */

static const char *name_os_image(struct conversion *c, const struct item *item)
{
	json_t *image = arm_at(item->machine->profile, "storageProfile.imageReference");
	const char *offer, *sku;

	if (c->options.image)
		return c->options.image;
	offer = arm_text(azure_value(c, item, image, "offer"));
	sku = arm_text(azure_value(c, item, image, "sku"));
	if (!offer[0])
		return arm_format(c->a, "%s-root", item->name);
	return azure_name(
		c, NULL,
		strncasecmp(offer, "debian-", strlen("debian-")) == 0 ? offer : arm_format(c->a, "%s-%s", offer, sku));
}

/* A data disk with content needs an image of its own. */
static json_t *convert_disk(struct conversion *c, const struct item *item, json_t *disk, const char *name,
			    const char *image)
{
	const struct item *managed = azure_find(c, item, arm_at(disk, "managedDisk"), AZ_DISK);
	json_t *origin = managed ? arm_at(managed->body, "properties.creationData") : disk;
	json_int_t gib =
		azure_number(c, item, disk, "diskSizeGB",
			     managed ? azure_number(c, managed, managed->body, "properties.diskSizeGB", 0) : 0);

	if (!gib && !(image && arm_is(arm_at(disk, "createOption"), "FromImage")))
		arm_note(c->a, "%s: the size of the disk %s, which is not in the template", item->label, name);
	if (!gib)
		gib = is_windows(item->machine->profile) ? WINDOWS_DISK_GIB : LINUX_DISK_GIB;
	if (!image && !arm_is(azure_value(c, item, origin, "createOption"), "empty"))
		image = arm_format(c->a, "%s-%s", item->name, name);
	if (image)
		azure_need(c, "image", image);
	return json_pack("{ss ss ss*}", "name", name, "size", arm_format(c->a, "%lldGiB", gib), "image", image);
}

static void add_disks(struct conversion *c, const struct item *item)
{
	json_t *storage = arm_at(item->machine->profile, "storageProfile"), *disks = arm_keep(c->a, json_array());
	json_t *data = azure_list(c, item, storage, "dataDisks"), *disk;
	json_int_t luns[VM_DISKS_MAX];

	(void)json_array_append_new(disks,
				    convert_disk(c, item, arm_at(storage, "osDisk"), "root", name_os_image(c, item)));
	if (json_array_size(data) >= VM_DISKS_MAX)
		arm_fail(c->a, "%s: a VM has at most %d disks", item->label, VM_DISKS_MAX);
	for (size_t i = 0; i < VM_DISKS_MAX && (disk = json_array_get(data, i)); i++) {
		size_t position = 1;

		luns[i] = azure_number(c, item, disk, "lun", (json_int_t)i);
		for (size_t k = 0; k < i; k++)
			position += luns[k] < luns[i];
		(void)json_array_insert_new(disks, position,
					    convert_disk(c, item, disk, arm_format(c->a, "lun%lld", luns[i]), NULL));
	}
	arm_put(item->machine->fields, "disks", disks);
}

/* ---- the guest ---- */

/* The first key in @text, which may be wrapped. */
static const char *unwrap_key(struct arm *a, const char *text)
{
	const char *key = "";

	for (size_t n; *(text += strspn(text, " \t\r\n")) && arm_spend(a, 0); text += n) {
		bool is_next_word = key[0] && !strchr(key, ' ');

		n = strcspn(text, "\r\n");
		if (ssh_key_is_valid(key) &&
		    strcspn(text, "-@") < strcspn(text, " \r\n")) /* a comment or another key */
			break;
		key = arm_format(a, "%s%s%.*s", key, is_next_word ? " " : "", (int)n, text);
	}
	return key;
}

static void add_login(struct conversion *c, const struct item *item, json_t *os)
{
	json_t *listed = arm_at(os, "linuxConfiguration.ssh.publicKeys"), *keys = arm_keep(c->a, json_array());
	const char *user = arm_text(arm_at(os, "adminUsername"));

	for (size_t i = 0; i < json_array_size(listed); i++) {
		const char *text = arm_text(arm_at(json_array_get(listed, i), "keyData"));
		const char *key = unwrap_key(c->a, text);

		if (ssh_key_is_valid(key) && !text_mistake(key))
			(void)json_array_append_new(keys, json_string(key));
		else
			arm_note(c->a, "%s: SSH key %zu, which is missing or invalid", item->label, i + 1);
	}
	if (name_is_valid(user) && json_array_size(keys) > 0)
		azure_set(item->machine->fields, "login", "{ss sO}", "user", user, "ssh-keys", keys);
	else if (os)
		arm_note(c->a, "%s: the login, which needs adminUsername and an SSH key", item->label);
}

static void add_custom_data(struct conversion *c, const struct item *item, json_t *data)
{
	const char *file = arm_format(c->a, "%s.%s.user-data", item->name, item->type == AZ_SET ? "set" : "vm");
	struct buf content = {0};

	if (arm_why(data) || !base64_decode(arm_text(data), json_string_length(data), &content)) {
		arm_note(c->a, "%s: customData: %s", item->label, arm_why(data) ? arm_why(data) : "it is not base64");
	} else if (content.len > 0 && !c->options.has_files) {
		arm_note(c->a, "%s: customData, which needs --output DIRECTORY", item->label);
	} else if (content.len > 0) {
		arm_put(c->result.files, file, arm_string(c->a, (const char *)content.data, content.len));
		azure_set(item->machine->fields, "cloud-init", "{ss}", "user-data", file);
	}
	buf_free(&content);
}

static void add_labels(struct conversion *c, const struct item *item)
{
	json_t *tags = arm_at(item->body, "tags"), *labels = arm_keep(c->a, json_object());

	for (void *at = json_object_iter(tags); at; at = json_object_iter_next(tags, at)) {
		const char *key = json_object_iter_key(at), *text = arm_text(json_object_iter_value(at));

		if (name_is_valid(key) && strcmp(key, "vm-set") != 0 &&
		    strncmp(key, POOL_LABEL, strlen(POOL_LABEL)) != 0 && text[0] && strlen(text) < NAME_BYTES_MAX &&
		    !text_mistake(text) && !strpbrk(text, "\t\n") && json_object_size(labels) < TAGS_MAX)
			azure_set(labels, key, "s", text);
		else
			arm_note(c->a, "%s: the tag %.60s", item->label, key);
	}
	arm_put(item->machine->fields, "labels", labels);
}

/* The rule is soft, because the set may have more VMs than the cluster has nodes. */
static void add_placement(struct conversion *c, const struct item *item)
{
	json_t *set = arm_at(item->machine->profile, "availabilitySet");
	const char *id = arm_text(arm_at(set, "id"));

	if (arm_why(arm_at(set, "id")))
		arm_note(c->a, "%s: availabilitySet: %s", item->label, arm_why(arm_at(set, "id")));
	else
		(void)azure_find(c, item, set, AZ_AVAILABILITY_SET);
	if (id[0])
		azure_set(item->machine->fields, "placement", "{s{ss ss}}", "anti-affinity", "group",
			  azure_name(c, NULL, basename(id)), "mode", "soft");
}

void azure_add_machine(struct conversion *c, struct item *item)
{
	const char *kind = item->type == AZ_SET ? "vm-set" : "vm";
	struct machine *m = item->machine;
	json_t *os = arm_at(m->profile, "osProfile");

	item->is_used = true;
	item->name = azure_name(c, kind, arm_text(arm_at(item->body, "name")));
	m->fields = azure_document(c, kind, item->name);
	if (item->type == AZ_SET) {
		azure_set(m->fields, "count", "I", azure_number(c, item, item->body, "sku.capacity", 1));
		azure_set(m->fields, "template", "{}");
		m->fields = json_object_get(m->fields, "template");
	}
	add_size(c, item);
	add_platform(c, item);
	add_disks(c, item);
	add_login(c, item, os);
	add_custom_data(c, item, arm_at(os, "customData"));
	add_placement(c, item);
	add_labels(c, item);
}
