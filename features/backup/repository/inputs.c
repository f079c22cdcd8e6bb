/* SPDX-License-Identifier: Apache-2.0
 * Receives the disks and files of an operation from the supervisor. */
#include "features/backup/repository/internal.h"

#include <errno.h>
#include <string.h>

static bool add_disk(struct inputs *in, const struct buf *message, int fd)
{
	struct repository_disk *disk = &in->disks[in->n_disks];

	if (in->n_disks == REPOSITORY_DISKS_MAX ||
	    message_decode(&repository_disk_type, message->data, message->len, disk, NULL) < 0)
		return false;
	for (size_t i = 0; i < in->n_disks; i++)
		if (strcmp(in->disks[i].name, disk->name) == 0)
			return false;
	in->disk_fds[in->n_disks++] = fd;
	return (fd >= 0 || disk->shadow[0] || disk->is_blank) && file_name_is_valid(disk->name) &&
	       disk->holds <= REPOSITORY_HOLDS_PART;
}

static bool add_file(struct inputs *in, const struct buf *message, int fd)
{
	struct repository_file *file = &in->files[in->n_files];

	if (in->n_files == REPOSITORY_FILES_MAX ||
	    message_decode(&repository_file_type, message->data, message->len, file, NULL) < 0)
		return false;
	for (size_t i = 0; i < in->n_files; i++)
		if (strcmp(in->files[i].name, file->name) == 0)
			return false;
	in->file_fds[in->n_files++] = fd;
	return fd >= 0 && file_name_is_valid(file->name);
}

int inputs_receive(struct repository_ready ready, struct inputs *ret, struct err *e)
{
	struct buf message = {0};
	bool is_valid = true;
	uint32_t id = 0;

	ret->n_disks = ret->n_files = 0;
	supervisor_send(&repository_ready_type, &ready, -1);
	while (is_valid && id != REPOSITORY_START) {
		id = supervisor_receive(&message, &ret->start_fd);
		if (id == REPOSITORY_DISK)
			is_valid = add_disk(ret, &message, ret->start_fd);
		else if (id == REPOSITORY_FILE)
			is_valid = add_file(ret, &message, ret->start_fd);
		else
			is_valid = message_decode(&repository_start_type, message.data, message.len, &ret->start,
						  NULL) == 0;
	}
	buf_free(&message);
	return is_valid ? 0 : err_set(e, -EINVAL, "invalid, repeated or too many disks or files");
}
