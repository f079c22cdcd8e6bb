/* SPDX-License-Identifier: Apache-2.0
 * Deletes the volumes of an import that has failed or was killed.
 *
 * Until its VM takes them over, the description of each disk's volume names the import by a random ID. Only volumes
 * with that mark are deleted. A child process waits for the command to end, and deletes them if it ends without a word.
 * After a power loss, --force lets a new import delete volumes with any such mark. The firmware volume keeps its
 * description when it is attached, so it has none, and shares the fate of the first disk. */
#include "cli/imports/import.h"

#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define DISKS (1 + MACHINES_MAX * VM_DISKS_MAX)
#define MARK  "unfinished import "

/* 1: the volume has a mark that starts with @mark. */
static int has_mark(const struct import *im, const char *volume, const char *mark, struct err *e)
{
	struct args args = im->args;
	struct buf text = {0};
	int rc = edit_fetch(&args, "volume", volume, &text, e);

	if (rc == 0)
		rc = memmem(text.data, text.len, mark, strlen(mark)) != NULL;
	buf_free(&text);
	return rc == PROTO_E_NOT_FOUND ? 0 : rc;
}

static const char *marked_volume(const struct import *im, const struct import_disk *d)
{
	return d == &im->firmware ? im->disks[0][0].volume : d->volume;
}

int import_check_owned(const struct import *im, const struct import_disk *d, struct err *e)
{
	int rc = has_mark(im, marked_volume(im, d), im->mark, e);

	if (rc == 0)
		return err_set(e, PROTO_E_DENIED, "volume '%s' has been deleted or replaced", d->volume);
	return rc < 0 ? rc : 0;
}

int import_check_free(const struct import *im, struct import_disk *d, struct err *e)
{
	int rc = import_check_absent(im, "volume", d->volume, e);

	if (rc != PROTO_E_EXISTS || has_mark(im, marked_volume(im, d), MARK, &(struct err){0}) <= 0)
		return rc;
	d->is_stale = true;
	if (im->args.force)
		return 0;
	return err_set(e, PROTO_E_EXISTS,
		       "volume '%s' belongs to an import that is running or was cut off; --force replaces it",
		       d->volume);
}

/* In this order, the firmware volume is deleted while the first disk still has its mark. */
static struct import_disk *disk_at(struct import *im, size_t i)
{
	return i == 0 ? &im->firmware : &im->disks[(i - 1) / VM_DISKS_MAX][(i - 1) % VM_DISKS_MAX];
}

static int remove_marked(const struct import *im, const struct import_disk *d, const char *mark, struct err *e)
{
	int rc = has_mark(im, marked_volume(im, d), mark, e);

	return rc > 0 ? import_remove_volume(im, d->volume, e) : rc;
}

void import_undo(struct import *im)
{
	for (size_t i = 0; i < DISKS; i++) {
		const struct import_disk *d = disk_at(im, i);
		struct err why = {0};

		if (d->is_created && remove_marked(im, d, im->mark, &why) < 0)
			print_warning(
				"volume '%s' remains: %s; to delete it: kedge volume unexport %s; kedge volume rm %s",
				d->volume, why.text, d->volume, d->volume);
	}
}

[[noreturn]] static void stand_by(struct import *im, int fd)
{
	int null = open("/dev/null", O_RDWR);
	char word;

	(void)setsid();
	if (dup2(fd, 0) < 0 || dup2(null, 1) < 0 || dup2(null, 2) < 0 || close_range(3, ~0U, 0) < 0 ||
	    TEMP_FAILURE_RETRY(read(0, &word, 1)) != 0)
		_exit(0);
	for (size_t i = 0; i < DISKS; i++)
		disk_at(im, i)->is_created = disk_at(im, i)->volume[0] != '\0';
	deadline_clear();
	import_undo(im);
	_exit(0);
}

static void guard_start(struct import *im)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return;
	rpc_keep_connection(true); /* closes the connection, which cannot be shared */
	im->guard = fork();
	if (im->guard == 0)
		stand_by(im, ends[1]);
	(void)close(ends[1]);
	im->guard_fd = ends[0];
	if (im->guard < 0)
		(void)close(ends[0]);
}

int import_begin(struct import *im, struct err *e)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < DISKS; i++)
		if (disk_at(im, i)->is_stale)
			rc = remove_marked(im, disk_at(im, i), MARK, e);
	if (rc < 0)
		return rc;
	(void)snprintf(im->mark, sizeof im->mark, MARK "%016llx", (unsigned long long)random_u64());
	guard_start(im);
	return 0;
}

void import_guard_stop(struct import *im)
{
	if (im->guard <= 0)
		return;
	(void)send(im->guard_fd, "", 1, MSG_NOSIGNAL);
	(void)close(im->guard_fd);
	(void)spawn_wait(im->guard);
	im->guard = 0;
}
