/* SPDX-License-Identifier: Apache-2.0
 * Warns of logins that cannot work, of data that is left behind, of images that cannot boot, and of firewalls that open
 * or close. */
#include "agent/api/apply/apply_warnings.h"

#include "agent/api/apply/declared_volumes.h"
#include "agent/api/objects/effects.h"
#include "agent/api/apply/spec.h"
#include "agent/api/vms/networks.h"
#include "base/derive.h"

#include <stdlib.h>
#include <string.h>

#define NEEDS_X86_64_V3 "almalinux-10" /* of the catalog */

/* The agent parses no YAML, so a key counts where it begins a line. */
static const char *overriding_key(const struct msgpack_object *user_data)
{
	static const char *const keys[] = {"\nvendor_data", "\ncloud_init_modules", "\ncloud_final_modules"};
	const uint8_t *text;
	size_t n;

	for (size_t i = 0; i < ARRAY_LEN(keys) && unpack_bin(user_data, &text, &n) && n > 0; i++)
		if (memmem(text, n, keys[i], strlen(keys[i])))
			return keys[i] + 1;
	return NULL;
}

static bool is_same_login(const struct vm_login *a, const struct vm_login *b)
{
	bool ret = a->n_ssh_keys == b->n_ssh_keys && strcmp(a->user, b->user) == 0;

	for (size_t i = 0; ret && i < a->n_ssh_keys; i++)
		ret = strcmp(a->ssh_keys[i].key, b->ssh_keys[i].key) == 0;
	return ret;
}

static bool differs(const struct msgpack_object *text, const struct buf *old)
{
	const uint8_t *p;
	size_t n;

	return unpack_bin(text, &p, &n) && n > 0 && (n != old->len || memcmp(p, old->data, n) != 0);
}

/* cloud-init creates users and runs commands once for each instance ID, which only the meta-data can change. */
static void warn_of_first_boot(struct api *api, const struct msgpack_object *doc, const char *vm,
			       const struct vm_spec *old, bool has_new_login, struct buf *effects)
{
	struct buf user_data = {0}, meta_data = {0};
	bool had_data = store_vm_seed(api->store, vm, &user_data, &meta_data) || spec_has_cloud_init(old);
	bool has_new_user_data = differs(unpack_key(doc, "user_data"), &user_data);

	if (had_data && (has_new_login || has_new_user_data) && !differs(unpack_key(doc, "meta_data"), &meta_data))
		effect_add(
			effects, EFFECT_WARNING, "vm", vm,
			"keeps its old login%s if it has booted before, even after a restart; `kedge vm password %s` "
			"sets a password or an SSH key",
			has_new_user_data ? ", packages and files" : "", vm);
	buf_free(&user_data);
	buf_free(&meta_data);
}

static void warn_of_login(struct api *api, const struct msgpack_object *doc, const char *vm, const struct vm_spec *old,
			  const struct vm_spec *spec, struct buf *effects)
{
	const char *key = overriding_key(unpack_key(doc, "user_data"));

	if (spec->login.n_ssh_keys > 0 && key)
		effect_add(effects, EFFECT_WARNING, "vm", vm,
			   "may get no login: %s in its user-data can turn off the vendor-data that creates it", key);
	if (!spec->container.image[0] && !spec->hyperv)
		warn_of_first_boot(api, doc, vm, old, !is_same_login(&old->login, &spec->login), effects);
	else if (!is_same_login(&old->login, &spec->login))
		effect_add(effects, EFFECT_WARNING, "vm", vm, "gets its login only from cloud-init, which %s",
			   spec->hyperv ? "Windows lacks" : "containers lack");
}

/* The disk OLD.root of a deleted VM leaves OLD.firmware behind. */
static void warn_of_firmware(struct api *api, const char *vm, const char *volume, struct buf *effects)
{
	char owner[NAME_BYTES_MAX], firmware[NAME_BYTES_MAX], project[NAME_BYTES_MAX] = "";
	struct store_volume v;

	if (!volume[0] || !store_volume(api->store, volume, &v) || v.vm[0])
		return;
	(void)store_project_of(api->store, "volume", volume, project);
	text_fit(owner, sizeof owner, volume);
	for (char *dot; (dot = strrchr(owner, '.'));) {
		*dot = '\0';
		if (strcmp(owner, vm) != 0 && name_of_disk(owner, FIRMWARE_DISK, firmware) &&
		    store_volume(api->store, firmware, &v) && !v.vm[0] &&
		    store_project_may_use(api->store, project, "volume", firmware))
			effect_add(effects, EFFECT_WARNING, "vm", vm,
				   "does not get the TPM and UEFI variables in %s, so BitLocker needs its recovery "
				   "key; only a VM named %s gets them",
				   firmware, owner);
	}
}

static void warn_of_container(struct api *api, const char *vm, const char *image, const struct vm_container *c,
			      struct buf *effects)
{
	const struct resource_key key = resource_key("vm", vm);

	declared_warn(api, &key, image, c, effects);
	if (!c->entrypoint[0] && c->n_command == 0 && kind_said(&container_kind, c, "entrypoint"))
		effect_add(effects, EFFECT_WARNING, "vm", vm,
			   "runs its image's entry point, because an empty entrypoint needs a command");
}

static bool any_rule_allows(const struct vm_spec *spec, bool is_inbound)
{
	for (const struct firewall_rule *r = spec->firewall; r < spec->firewall + spec->n_firewall; r++)
		if (!r->deny && (r->from[0] != '\0') == is_inbound)
			return true;
	return !is_inbound && spec->internal;
}

/* The first or the last allow rule of a direction changes what happens to all other traffic. */
static void warn_of_firewall(const char *vm, const struct vm_spec *old, const struct vm_spec *spec, bool is_inbound,
			     struct buf *effects)
{
	if (any_rule_allows(old, is_inbound) != any_rule_allows(spec, is_inbound))
		effect_add(
			effects, EFFECT_WARNING, "vm", vm,
			any_rule_allows(spec, is_inbound)
				? "blocks all other %s connections, because it gets its first rule that allows some"
				: "allows all %s connections that no rule denies, because it loses its last rule that "
				  "allows some",
			is_inbound ? "inbound" : "outbound");
}

/* Anti-spoofing admits only the new address at once, but the guest keeps the one that it has until it boots. */
static void warn_of_address(struct api *api, const char *name, const struct vm_spec *old, const struct vm_spec *spec,
			    struct buf *effects)
{
	const struct store_vm *vm = node_find_vm(api->node, name);

	for (const struct vm_card *nic = spec->networks; vm->owner && nic < spec->networks + spec->n_networks; nic++)
		for (const struct vm_card *was = old->networks; was < old->networks + old->n_networks; was++)
			if (was->slot == nic->slot && strcmp(was->network, nic->network) == 0 && nic->prefix &&
			    strcmp(was->address, nic->address) != 0)
				effect_add(effects, EFFECT_WARNING, "vm", name,
					   "is cut off from %s at once, until it is restarted or its guest uses %s",
					   nic->network, nic->address);
}

void apply_warn_of_internal(struct api *api, const struct apply_places *places, const char *vm,
			    const struct vm_spec *spec)
{
	struct apply_managed network;

	for (size_t i = 0; spec->internal && i < spec->n_networks; i++)
		if (network_find_managed(api, places, spec->networks[i].network, &network) && !network.subnet[0])
			effect_add(places->effects, EFFECT_WARNING, "vm", vm,
				   "is internal, so it can open no connections in %s, which has no subnet; set one "
				   "there, or add a rule with to",
				   network.name);
}

void apply_warn(struct api *api, const struct msgpack_object *doc, const struct command_vm_put *v, struct buf *effects)
{
	const struct msgpack_object *first = unpack_at(unpack_key(doc, "disks"), 0);
	char image[NAME_BYTES_MAX] = "", volume[NAME_BYTES_MAX] = "";
	struct vm_spec *old, *spec;
	bool exists = node_find_vm(api->node, v->name);

	if (!effects || (!exists && !first && !unpack_is_map(unpack_key(doc, "login"))))
		return;
	old = xcalloc(2, sizeof *old);
	spec = old + 1;
	spec_of_vm(api->store, v->name, old);
	spec_result_vm(api, doc, v, spec);
	(void)unpack_str(unpack_key(first, "image"), image, sizeof image);
	(void)unpack_str(unpack_key(first, "volume"), volume, sizeof volume);
	warn_of_login(api, doc, v->name, old, spec, effects);
	warn_of_firmware(api, v->name, volume, effects);
	if (exists) {
		warn_of_address(api, v->name, old, spec, effects);
		warn_of_firewall(v->name, old, spec, true, effects);
		warn_of_firewall(v->name, old, spec, false, effects);
	}
	if (old->container.digest[0] && !spec->container.volume_size &&
	    strcmp(old->container.digest, spec->container.digest) != 0)
		declared_warn_of_update(api, v->name, &old->container, effects);
	if (spec->container.image[0])
		warn_of_container(api, v->name, image, &spec->container, effects);
	if (strcmp(spec->cpu, "baseline") == 0 && strcmp(image, NEEDS_X86_64_V3) == 0)
		effect_add(effects, EFFECT_WARNING, "vm", v->name,
			   "cannot boot %s, which needs x86-64-v3, with cpu: baseline; use cpu: x86-64-v3 or host",
			   image);
	free(old);
}
