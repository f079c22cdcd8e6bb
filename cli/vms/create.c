/* SPDX-License-Identifier: Apache-2.0
 * kedge vm create: writes the document that a VM needs, applies it, and says how to get in. */
#include "cli/command.h"

#include "cli/client/follow.h"
#include "cli/vms/password.h"
#include "cli/objects/set.h"
#include "cli/arguments/size.h"
#include "proto/resource/presets.h"

#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define LOOK_EVERY (300 * USEC_PER_MS)
#define ANSWER_MAX (180 * USEC_PER_SEC)

/* Is there such a VM? 0: no. Else a negative code. */
static int check_name(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	bool deleting;
	int rc = ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	deleting = flag_of(unpack_key(answer.result, "vm"), "deleting");
	rpc_free(&answer);
	if (rc == 0)
		return err_set(e, PROTO_E_CONFLICT, "VM '%s' already exists (%s)", args->words[0],
			       deleting ? "deletion is in progress: try again in a moment"
					: "to change it: kedge vm set --help");
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

/* The size of the disk in the image; 0: there is no such image. */
static int image_size(const struct args *args, uint64_t *ret, struct err *e)
{
	struct rpc_answer answer = {0};
	char name[NAME_BYTES_MAX];
	const struct msgpack_object *images;
	int rc = ask_call(args, ASK_READ, "image.list", NULL, &answer, e);

	images = unpack_key(answer.result, "images");
	for (size_t i = 0; rc == 0 && i < unpack_count(images); i++)
		if (strcmp(text_of(unpack_at(images, i), "name", name, sizeof name), args->image) == 0)
			*ret = number_of(unpack_at(images, i), "size");
	rpc_free(&answer);
	if (rc == 0 && *ret == 0)
		return err_set(e, PROTO_E_NOT_FOUND, "image '%.60s' not found (kedge image ls; kedge image add --help)",
			       args->image);
	return rc;
}

/* ---- the document ---- */

/* In double quotes, as YAML reads it. */
static void add_text(const char *text, size_t n, struct buf *ret)
{
	buf_printf(ret, "\"");
	for (size_t i = 0; i < n; i++)
		buf_printf(ret, text[i] == '"' || text[i] == '\\' ? "\\%c" : "%c", text[i]);
	buf_printf(ret, "\"");
}

static int add_keys(const char *path, struct buf *ret, struct err *e)
{
	struct buf keys = {0};
	int rc = ssh_keys_read(path, &keys, e);

	for (size_t at = 0; at < keys.len; at += strlen((char *)keys.data + at) + 1) {
		buf_printf(ret, at ? ", " : "");
		add_text((char *)keys.data + at, strlen((char *)keys.data + at), ret);
	}
	buf_free(&keys);
	return rc;
}

#define YAML_LINE(field, value) field ": " value "\n"

static void write_platform(const struct args *args, struct buf *ret)
{
	if (args->windows)
		buf_printf(ret, PRESET_WINDOWS_FIELDS(YAML_LINE));
	for (size_t i = 0; i < args->n_cdroms; i++) {
		buf_printf(ret, i == 0 ? "cdrom: [" : ", ");
		add_text(args->cdroms[i], strlen(args->cdroms[i]), ret);
	}
	if (args->n_cdroms > 0)
		buf_printf(ret, "]\n");
}

static void write_size(const struct args *args, struct buf *ret)
{
	const char *memory = args->n_cdroms > 0 ? PRESET_INSTALLER_MEMORY : PRESET_MEMORY;
	const char *const fields[][3] = {{"size", args->size, NULL},
					 {"memory", args->memory, args->windows ? PRESET_WINDOWS_MEMORY : memory},
					 {"vcpus", args->vcpus, args->windows ? PRESET_WINDOWS_VCPUS : NULL}};

	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const char *value = fields[i][1] || args->size ? fields[i][1] : fields[i][2];

		if (value) {
			buf_printf(ret, "\n%s: ", fields[i][0]);
			add_text(value, strlen(value), ret);
		}
	}
}

static void write_disk(const struct args *args, uint64_t size, struct buf *ret)
{
	buf_printf(ret, "disks: [{name: root, size: ");
	if (args->disk)
		add_text(args->disk, strlen(args->disk), ret);
	else
		buf_printf(ret, "%llu", (unsigned long long)size);
	if (args->image) {
		buf_printf(ret, ", image: ");
		add_text(args->image, strlen(args->image), ret);
	}
	buf_printf(ret, "%s}]\n", args->encrypt ? ", encrypted: true" : "");
}

static bool has_root_disk(const struct args *args)
{
	return args->image || args->disk || args->windows;
}

static int write_document(const struct args *args, uint64_t size, struct buf *ret, struct err *e)
{
	int rc = 0;

	buf_printf(ret, "kind: vm\nname: ");
	add_text(args->words[0], strlen(args->words[0]), ret);
	write_size(args, ret);
	buf_printf(ret, "\n");
	if (has_root_disk(args))
		write_disk(args, size, ret);
	write_platform(args, ret);
	if (args->network) {
		buf_printf(ret, "networks: [");
		add_text(args->network, strlen(args->network), ret);
		buf_printf(ret, "]\n");
	}
	if (args->ssh_key) {
		buf_printf(ret, "login: {");
		if (args->user) {
			buf_printf(ret, "user: ");
			add_text(args->user, strlen(args->user), ret);
			buf_printf(ret, ", ");
		}
		buf_printf(ret, "ssh-keys: [");
		rc = add_keys(args->ssh_key, ret, e);
		buf_printf(ret, "]}\n");
	}
	return rc == 0 && args->n_words > 1 ? set_amend(args, ret, e) : rc;
}

/* ---- how to get in ---- */

static int look_for_address(struct follow *f, struct err *)
{
	const struct msgpack_object *vm = unpack_key(f->result, "vm");

	return text_of(vm, "answers_at", f->ctx, REASON_BYTES_MAX)[0] || unpack_count(unpack_key(vm, "networks")) == 0
		       ? 0
		       : PROTO_E_NOT_YET;
}

/* @ret: where it answers, or "" where it has no card, or nothing is known after some minutes. */
static int wait_for_answer(const struct args *args, char ret[REASON_BYTES_MAX], struct err *e)
{
	struct follow f =
		FOLLOW(args, look_for_address, .method = "vm.show", .params = ARGS(ARG_STR("name", args->words[0])),
		       .ctx = ret, .every = LOOK_EVERY, .end = deadline_or(ANSWER_MAX));
	int rc = cli_follow(&f, e);

	if (rc != PROTO_E_NOT_YET)
		return rc;
	(void)fprintf(stderr, "%s: no IP address detected yet (kedge network ls)\n", args->words[0]);
	return 0;
}

/* Has the guest an address, and no ssh server yet? Who cannot reach it from here does not wait. */
static bool is_booting(const char *address)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
	const struct timeval patience = {.tv_sec = 2};
	struct addrinfo *to = NULL;
	bool ret = false;
	int fd;

	if (getaddrinfo(address, "22", &hints, &to) != 0)
		return false;
	fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0) {
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
		ret = connect(fd, to->ai_addr, to->ai_addrlen) < 0 && errno == ECONNREFUSED;
		(void)close(fd);
	}
	freeaddrinfo(to);
	return ret;
}

static int look_for_ssh(struct follow *f, struct err *)
{
	return is_booting(f->ctx) ? PROTO_E_NOT_YET : 0;
}

static void wait_for_ssh(const char *at)
{
	char first[REASON_BYTES_MAX];
	struct follow f = FOLLOW(NULL, look_for_ssh, .ctx = first, .every = LOOK_EVERY, .end = deadline_or(ANSWER_MAX));

	(void)snprintf(first, sizeof first, "%.*s", (int)strcspn(at, ","), at);
	(void)cli_follow(&f, &(struct err){0});
}

static int tell(const struct args *args, usec_t began, struct err *e)
{
	const char *name = args->words[0];
	char at[REASON_BYTES_MAX] = "";
	int rc = wait_for_answer(args, at, e);

	if (rc < 0)
		return rc;
	if (at[0])
		(void)printf("%s: reachable at %s after %llu s\n", name, at,
			     (unsigned long long)((clock_boottime() - began) / USEC_PER_SEC));
	(void)fflush(stdout);
	if (at[0] && args->ssh_key) {
		wait_for_ssh(at);
		(void)printf("  log in:   kedge vm ssh %s\n", name);
	}
	(void)printf("  console:  kedge vm console %s\n  as YAML:  kedge get vm %s\n", name, name);
	return 0;
}

/* image=IMAGE means --image IMAGE, and so on. The other words stay. */
static struct args take_options(const struct args *given)
{
	struct args args = *given;
	const struct {
		const char *key, **value;
	} options[] = {{"image=", &args.image},     {"disk=", &args.disk},   {"size=", &args.size},
		       {"memory=", &args.memory},   {"vcpus=", &args.vcpus}, {"network=", &args.network},
		       {"ssh-key=", &args.ssh_key}, {"user=", &args.user}};

	args.n_words = 1;
	for (const char *const *word = given->words + 1; word < given->words + given->n_words; word++) {
		size_t i = 0;

		while (i < ARRAY_LEN(options) && strncmp(*word, options[i].key, strlen(options[i].key)) != 0)
			i++;
		if (i < ARRAY_LEN(options))
			*options[i].value = *word + strlen(options[i].key);
		else
			args.words[args.n_words++] = *word;
	}
	return args;
}

/* Does a field say what the VM starts from? */
static bool has_medium(const struct args *args)
{
	static const char *const fields[] = {"disks=", "cdrom=", "boot=", "boot.", "container=", "container."};

	for (size_t i = 1; i < args->n_words; i++)
		for (size_t k = 0; k < ARRAY_LEN(fields); k++)
			if (strncmp(args->words[i], fields[k], strlen(fields[k])) == 0)
				return true;
	return false;
}

static int check_options(const struct args *args, struct err *e)
{
	if (strchr(args->words[0], '='))
		return err_set(e, PROTO_E_INVALID, "the name is missing: kedge vm create NAME --image IMAGE");
	if (args->encrypt && !has_root_disk(args) && has_medium(args))
		return err_set(e, PROTO_E_INVALID, "--encrypt requires --image or --disk; else set encrypted in disks");
	if (!args->image && args->n_cdroms == 0 && !has_medium(args))
		return err_set(e, PROTO_E_INVALID,
			       "--image is missing, or --cdrom for an installer (kedge image ls; other VMs: kedge "
			       "apply --help)");
	if (args->n_cdroms > VM_CDROMS_MAX)
		return err_set(e, PROTO_E_INVALID, "--cdrom can be given at most %d times", VM_CDROMS_MAX);
	if (!has_root_disk(args) && !has_medium(args))
		return err_set(e, PROTO_E_INVALID, "--cdrom requires --disk SIZE, the disk to install to");
	if (args->user && !args->ssh_key)
		return err_set(e, PROTO_E_INVALID, "--user %.63s requires --ssh-key FILE", args->user);
	return 0;
}

static bool is_to_run(const struct args *args)
{
	struct rpc_answer answer = {0};
	char want[NAME_BYTES_MAX];

	(void)ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[0])), &answer, &(struct err){0});
	(void)text_of(unpack_key(answer.result, "vm"), "want", want, sizeof want);
	rpc_free(&answer);
	return strcmp(want, "stopped") != 0;
}

static int follow(const struct args *args, usec_t began, struct err *e)
{
	if (args->n_words > 1 && !is_to_run(args))
		return 0;
	if (args->image || args->n_cdroms == 0)
		return !args->json && wait_is_wanted(args) ? tell(args, began, e) : 0;
	if (!args->json)
		(void)printf("%s: boots from \"%s\"\n  install it on its screen:  kedge ui  or  kedge vm screen %s\n",
			     args->words[0], args->cdroms[0], args->words[0]);
	return args->windows ? wait_until_so(args, "vm", args->words[0], e) : 0;
}

int command_vm_create(const struct args *given, struct err *e)
{
	const struct args taken = take_options(given), *args = &taken;
	usec_t began = clock_boottime();
	char folder[PATH_MAX];
	struct buf text = {0};
	uint64_t size = args->image ? 0 : (uint64_t)PRESET_WINDOWS_DISK_GIB << 30;
	bool changed;
	int rc = check_options(args, e);

	if (rc < 0)
		return rc;
	if (!getcwd(folder, sizeof folder))
		return err_set(e, PROTO_E_INVALID, "get the current directory: %s", strerror(errno));
	rc = check_name(args, e);
	if (rc == 0 && args->image)
		rc = image_size(args, &size, e);
	if (rc == 0)
		rc = write_document(args, size, &text, e);
	if (rc == 0 && args->dry_run)
		(void)printf("%.*s", (int)text.len, (char *)text.data);
	else if (rc == 0)
		rc = apply_text(args, "<vm create>", folder, &text, &changed, e);
	if (rc == 0 && !args->dry_run)
		rc = follow(args, began, e);
	buf_free(&text);
	return rc;
}
