/* SPDX-License-Identifier: Apache-2.0
 * `kedge vm insert` and `kedge vm eject`. */
#include "cli/vms/cdrom.h"

#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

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
