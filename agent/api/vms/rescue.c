/* SPDX-License-Identifier: Apache-2.0
 * Boots a VM once from an ISO image, and sets a login through its guest agent.
 *
 * vm.password is answered by the node that runs the guest. It changes no state, so the password reaches neither the log
 * nor a disk of the cluster. */
#include "agent/api/vms/rescue.h"

#include "agent/api/apply/apply_platform.h"
#include "agent/api/apply/apply_spec.h"
#include "agent/api/apply/spec.h"
#include "agent/api/objects/views.h"
#include "agent/api/requests/ctl_internal.h"
#include "agent/api/requests/scope.h"
#include "agent/api/vms/pause.h"
#include "agent/api/vms/placement.h"
#include "agent/api/vms/shutdown.h"
#include "agent/api/vms/system_disk.h"
#include "base/codec.h"
#include "proto/resource/resource.h"
#include "store/vms/boot_once.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t PASSWORD_BYTES = 256 + 1;
constexpr size_t USER_BYTES = 128;

/* ---- vm.boot ---- */

const struct param params_boot[] = {
	{"name", PARAM_STRING, .help = "the VM's name", .required = true},
	{"cdrom", PARAM_STRING, .help = "an ISO image of the cluster", .required = true},
	{"restart", PARAM_BOOLEAN, .help = "shut the guest down first if it is running"},
	{"hard", PARAM_BOOLEAN, .help = "with restart: kill the guest instead"},
	{"shutdown_timeout_sec", PARAM_INTEGER, .help = "with restart: replaces the VM's shutdown-timeout this time"},
	{0},
};

static int check_hardware(struct api *api, const struct store_vm *vm, struct err *e)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	const char *obstacle = nullptr;
	size_t n_disks;

	(void)node_disks(api->node, vm, &n_disks);
	spec_of_vm(api->store, vm->spec.name, spec);
	if (spec->container.image[0])
		obstacle = "is a container; `kedge vm exec` also works while it is stopped";
	else if (vm->spec.kernel[0])
		obstacle = "boots a kernel directly; change boot.kernel instead";
	else if (strcmp(spec->devices, "legacy") == 0 && n_disks >= VM_IDE_PORTS)
		obstacle = "has no free IDE port for a CD-ROM drive; detach a disk first";
	free(spec);
	return obstacle ? err_set(e, PROTO_E_CONFLICT, "VM '%s' %s", vm->spec.name, obstacle) : 0;
}

static int check_image(struct api *api, const struct command_vm_boot *boot, struct err *e)
{
	char project[NAME_BYTES_MAX] = "";

	(void)store_project_of(api->store, "vm", boot->vm, project);
	if (!store_image(api->store, boot->image, &(struct store_image){0}) ||
	    !store_project_may_use(api->store, project, "image", boot->image))
		return err_set_in(e, PROTO_E_NOT_FOUND, "cdrom", "image '%s' not found (kedge image ls)", boot->image);
	return apply_check_medium(api, boot->image, e);
}

static int plan_start(struct api *api, const struct msgpack_object *params, const char *vm, struct change *c,
		      struct err *e)
{
	struct command_vm_want start = {.run = true};

	if (placement_admit_start(api, params, c, e) < 0)
		return e->code;
	text_fit(start.name, sizeof start.name, vm);
	change_add(c, &command_vm_want_type, &start);
	pause_end(api, vm, c);
	system_disk_add_wish(api, vm, true, c);
	return 0;
}

/* Ends the present generation of @vm, which may be stopping already. */
static int plan_restart(const struct msgpack_object *params, const struct store_vm *vm, struct change *c, struct err *e)
{
	struct command_vm_restart restart = {0};
	bool may_restart = false;

	(void)unpack_bool(unpack_key(params, "restart"), &may_restart);
	if (vm->spec.run && !may_restart)
		return err_needs_consent(e, err_set(e, PROTO_E_CONFLICT, "VM '%s' is running", vm->spec.name),
					 "restart", "; use `kedge vm restart %s --cdrom IMAGE`", vm->spec.name);
	(void)unpack_bool(unpack_key(params, "hard"), &restart.hard);
	text_fit(restart.name, sizeof restart.name, vm->spec.name);
	change_add(c, &command_vm_restart_type, &restart);
	return shutdown_plan_timeout(params, c, e);
}

int method_vm_boot(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_vm_boot boot = {0};
	const struct store_vm *vm;

	(void)unpack_str(unpack_key(params, "name"), boot.vm, sizeof boot.vm);
	(void)unpack_str(unpack_key(params, "cdrom"), boot.image, sizeof boot.image);
	vm = node_find_vm(api->node, boot.vm);
	if (!vm || vm->is_export)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' not found (kedge vm ls)", boot.vm);
	if (apply_check_level(api, FEATURE_SAME_MACHINE, "vm", boot.vm, "a boot from an image", "", e) < 0 ||
	    check_hardware(api, vm, e) < 0 || check_image(api, &boot, e) < 0)
		return e->code;
	if (!vm->spec.run && plan_start(api, params, boot.vm, c, e) < 0)
		return e->code;
	if (vm->owner && plan_restart(params, vm, c, e) < 0)
		return e->code;
	change_require_level(c, FEATURE_SAME_MACHINE);
	change_add(c, &command_vm_boot_type, &boot);
	return 0;
}

void rescue_put_image(const void *row, struct result_out *out)
{
	const struct shown_vm *s = row;
	const struct boot_once once = store_boot_once(s->api->store, s->vm->spec.name);

	if (once.image[0])
		pack_str(result_put_value(out), once.image);
}

/* ---- vm.password ---- */

const struct param params_password[] = {
	{"name", PARAM_STRING, .help = "the VM's name", .required = true},
	{"user", PARAM_STRING, .help = "an existing user; by default that of login, else root or Administrator"},
	{"password", PARAM_STRING, .help = "the new password, which the cluster neither stores nor logs"},
	{"ssh_keys", PARAM_ARRAY, .help = "instead of password: public keys to add to the user's authorized_keys"},
	{0},
};

struct login {
	char user[USER_BYTES];
};

#define S struct login
static const struct result_key password_keys[] = {
	{"user", RESULT_STRING, FROM(user), .help = "whose login has changed"},
	{0},
};
#undef S
const struct result password_result = {"GuestLogin", password_keys};

static int choose_user(struct api *api, const struct msgpack_object *params, const char *vm, struct login *ret,
		       struct err *e)
{
	const struct msgpack_object *given = unpack_key(params, "user");
	struct vm_spec *spec = xcalloc(1, sizeof *spec);
	bool is_container;

	spec_of_vm(api->store, vm, spec);
	is_container = spec->container.image[0];
	text_fit(ret->user, sizeof ret->user,
		 spec->hyperv                 ? "Administrator"
		 : spec->login.n_ssh_keys > 0 ? spec->login.user
					      : "root");
	free(spec);
	if (is_container)
		return err_set(e, PROTO_E_INVALID, "vm %s is a container, which has no logins; use `kedge vm exec`",
			       vm);
	if (unpack_is_str(given) && (!unpack_str(given, ret->user, sizeof ret->user) || !ret->user[0] ||
				     text_mistake(ret->user) || strpbrk(ret->user, ":\n\r")))
		return err_set_in(e, PROTO_E_INVALID, "user", "vm %s: invalid user name", vm);
	return 0;
}

/* Returns the agent's command, or nullptr for an invalid password. A line break would begin another user's entry. */
static json_t *command_for_password(const struct msgpack_object *given, const char *user)
{
	char password[PASSWORD_BYTES];
	struct buf encoded = {0};
	json_t *ret = nullptr;

	if (unpack_str(given, password, sizeof password) && password[0] && !strpbrk(password, "\n\r")) {
		base64_append(password, strlen(password), &encoded);
		ret = json_pack("{s:s, s:{s:s, s:s%, s:b}}", "execute", "guest-set-user-password", "arguments",
				"username", user, "password", (const char *)encoded.data, encoded.len, "crypted", 0);
	}
	explicit_bzero(password, sizeof password);
	buf_free(&encoded);
	return ret;
}

/* Returns the agent's command, or nullptr for an invalid key. */
static json_t *command_for_keys(const struct msgpack_object *given, const char *user)
{
	json_t *keys = json_array();
	char key[SSH_KEY_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(given); i++) {
		if (i == SSH_KEYS_MAX || !unpack_str(unpack_at(given, i), key, sizeof key) || strpbrk(key, "\n\r") ||
		    !ssh_key_is_valid(key) || json_array_append_new(keys, json_string(key)) < 0) {
			json_decref(keys);
			return nullptr;
		}
	}
	return json_pack("{s:s, s:{s:s, s:o}}", "execute", "guest-ssh-add-authorized-keys", "arguments", "username",
			 user, "keys", keys);
}

/* Returns the JSON text for the agent, to be freed; or nullptr, and sets @e. */
static char *write_command(const struct msgpack_object *params, const char *vm, const char *user, struct err *e)
{
	const struct msgpack_object *password = unpack_key(params, "password"), *keys = unpack_key(params, "ssh_keys");
	bool has_password = unpack_is_str(password);
	json_t *command;
	char *ret;

	if (has_password == (unpack_count(keys) > 0)) {
		(void)err_set(e, PROTO_E_INVALID, "vm %s: specify either password or ssh_keys", vm);
		return nullptr;
	}
	command = has_password ? command_for_password(password, user) : command_for_keys(keys, user);
	ret = command ? json_dumps(command, JSON_COMPACT) : nullptr;
	json_decref(command);
	if (!ret && has_password)
		(void)err_set_in(e, PROTO_E_INVALID, "password", "vm %s: a password is one line of 1 to 256 bytes", vm);
	else if (!ret)
		(void)err_set_in(e, PROTO_E_INVALID, "ssh_keys",
				 "vm %s: expected at most %d SSH public keys, as in ~/.ssh/id_ed25519.pub", vm,
				 SSH_KEYS_MAX);
	return ret;
}

void method_vm_password(struct api *api, struct request *r)
{
	char name[NAME_BYTES_MAX], remedy[REASON_BYTES_MAX];
	struct buf result = {0};
	struct store_vm vm;
	struct err e = {0};
	struct login login;
	char *command;

	/* The request has just been routed by this row. */
	CHECK(unpack_str(unpack_key(r->params, "name"), name, sizeof name) && store_vm(api->store, name, &vm));
	command = choose_user(api, r->params, name, &login, &e) == 0 ? write_command(r->params, name, login.user, &e)
								     : nullptr;
	if (!command) {
		ctl_answer(r, e.code, e.text, nullptr);
		return;
	}
	(void)snprintf(remedy, sizeof remedy, ", or boot a rescue system: `kedge vm restart %s --cdrom IMAGE`", name);
	result_encode(&password_result, &login, &result);
	guests_order_agent(api->guests, r, &vm, &(struct guests_order){command, &result, remedy});
	explicit_bzero(command, strlen(command));
	free(command);
	buf_free(&result);
}
