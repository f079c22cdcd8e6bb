/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm insert` and `kedge vm eject`, and the first moments of an installer. */
#include "cli/vms/cdrom.h"

#include "cli/client/follow.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

#define PROMPT      "Press any key to boot from CD"
#define PROMPT_WAIT (60 * USEC_PER_SEC)
#define LOOK_EVERY  (200 * USEC_PER_MS)

struct drives {
	size_t n;
	char media[VM_CDROMS_MAX][NAME_BYTES_MAX];
};

static int read_drives(const struct args *args, struct drives *ret, struct err *e)
{
	const struct msgpack_object *list;
	struct rpc_answer answer = {0};
	int rc = ask_call(args, ASK_READ, "vm.show", ARGS(ARG_STR("name", args->words[0])), &answer, e);

	list = unpack_key(unpack_key(answer.result, "vm"), "cdrom");
	for (ret->n = 0; ret->n < unpack_count(list) && ret->n < VM_CDROMS_MAX; ret->n++)
		(void)text_copy(unpack_at(list, ret->n), ret->media[ret->n], NAME_BYTES_MAX);
	rpc_free(&answer);
	return rc;
}

static int write_drives(const struct args *args, const struct drives *drives, struct err *e)
{
	struct args set = *args;
	struct buf word = {0};
	int rc;

	buf_printf(&word, "cdrom=[");
	for (size_t i = 0; i < drives->n; i++)
		buf_printf(&word, "%s\"%s\"", i > 0 ? ", " : "", drives->media[i]);
	buf_append(&word, "]", sizeof "]");
	set.words[1] = (const char *)word.data;
	set.n_words = 2;
	rc = command_set(&set, e);
	buf_free(&word);
	return rc;
}

/* The first drive that holds @medium, or the number of drives. */
static size_t find(const struct drives *drives, const char *medium)
{
	size_t i = 0;

	while (i < drives->n && strcmp(drives->media[i], medium) != 0)
		i++;
	return i;
}

int command_vm_insert(const struct args *args, struct err *e)
{
	const char *image = args->words[1];
	struct drives drives;
	size_t i;
	int rc;

	if (!name_is_valid(image))
		return err_set(e, PROTO_E_INVALID, "invalid image name '%.80s'; add a file with kedge image add first",
			       image);
	rc = read_drives(args, &drives, e);
	if (rc < 0)
		return rc;
	i = find(&drives, image);
	if (i == drives.n)
		i = find(&drives, CDROM_EMPTY);
	text_fit(drives.media[i < drives.n ? i : 0], NAME_BYTES_MAX, image);
	if (drives.n == 0)
		drives.n = 1;
	return write_drives(args, &drives, e);
}

int command_vm_eject(const struct args *args, struct err *e)
{
	const char *image = args->n_words > 1 ? args->words[1] : NULL;
	struct drives drives;
	int rc = read_drives(args, &drives, e);

	if (rc < 0)
		return rc;
	if (image && find(&drives, image) == drives.n)
		return err_set(e, PROTO_E_NOT_FOUND, "VM '%s' has no CD-ROM '%.63s' (kedge vm show %s)", args->words[0],
			       image, args->words[0]);
	for (size_t i = 0; i < drives.n; i++)
		if (!image || strcmp(drives.media[i], image) == 0)
			text_fit(drives.media[i], NAME_BYTES_MAX, CDROM_EMPTY);
	return write_drives(args, &drives, e);
}

/* ---- the installer ---- */

/* UEFI mirrors its text screen and its keyboard on the serial console. */
struct console {
	uint64_t node, after;
	struct buf text; /* since the last key */
	bool has_pressed;
};

/* Send @key, or without one read on. Errors are ignored: the caller tries again. */
static void exchange(const struct args *args, struct console *c, const char *key)
{
	struct rpc_answer answer = {0};
	struct err e = {0};
	const uint8_t *data;
	size_t n;

	if (ask_call(args, ASK_READ, "vm.console",
		     ARGS(ARG_STR("name", args->words[0]), ARG_IF(key, ARG_BIN("input", key, strlen(key))),
			  ARG_IF(!key && c->node, ARG_U64("node", c->node)),
			  ARG_IF(!key && c->node, ARG_U64("after", c->after))),
		     &answer, &e) == 0 &&
	    key) {
		c->text.len = 0;
	} else if (!key && unpack_bin(unpack_key(answer.result, "data"), &data, &n)) {
		buf_append(&c->text, data, n);
		c->node = number_of(answer.result, "node");
		c->after = number_of(answer.result, "after");
	}
	rpc_free(&answer);
}

/* The first read may return the prompt of a deleted VM with the same name, so the search continues after it. */
static int look_for_prompt(struct follow *f, struct err *)
{
	struct console *c = f->ctx;
	bool is_first = c->node == 0;

	exchange(f->args, c, NULL);
	if (c->text.len == 0 || !memmem(c->text.data, c->text.len, PROMPT, strlen(PROMPT)))
		return PROTO_E_NOT_YET;
	exchange(f->args, c, "\r");
	c->has_pressed |= c->text.len == 0;
	return c->text.len == 0 && !is_first ? 0 : PROTO_E_NOT_YET;
}

static bool answer_prompt(const struct args *args)
{
	struct console c = {0};
	struct follow f =
		FOLLOW(args, look_for_prompt, .ctx = &c, .every = LOOK_EVERY, .end = wait_end(args, PROMPT_WAIT));

	(void)cli_follow(&f, &(struct err){0});
	buf_free(&c.text);
	return c.has_pressed;
}

int cdrom_follow_installer(const struct args *args, struct err *e)
{
	const char *name = args->words[0];
	int rc = args->windows ? wait_until_so(args, "vm", name, e) : 0;

	if (rc < 0)
		return rc;
	if (args->windows && !answer_prompt(args))
		print_warning("%s: the installer did not ask for a key; if it has not started, open the screen and run "
			      "kedge vm restart %s --hard",
			      name, name);
	if (!args->json)
		(void)printf("%s: boots from \"%s\"\n  install it on its screen:  kedge ui  or  kedge vm screen %s\n",
			     name, args->cdroms[0], name);
	return 0;
}
