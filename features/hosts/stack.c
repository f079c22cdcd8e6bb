/* SPDX-License-Identifier: Apache-2.0
 * The arrays and logical volumes that are built on a disk. udev activates those of any disk that is plugged in, so they
 * are no use by themselves. Other holders, such as an open LUKS device or a multipath map, were set up on purpose. */
#include "features/disks/pool_disk.h"
#include "features/hosts/block.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define LVM_PREFIX "LVM-" /* followed by the IDs of the group and the volume */

static bool is_volume(const struct block *b)
{
	return strncmp(b->mapping, LVM_PREFIX, strlen(LVM_PREFIX)) == 0;
}

static bool can_release(const struct blocks *all, const char *name)
{
	for (const struct block *b = all->v; b < all->v + all->n; b++)
		if (strcmp(b->name, name) == 0)
			return is_volume(b) || strncmp(name, "md", 2) == 0;
	return false;
}

void stack_find(struct blocks *all)
{
	char path[PATH_MAX + 16];

	for (struct block *b = all->v; b < all->v + all->n; b++) {
		DIR *holders;

		(void)snprintf(path, sizeof path, "%s/holders", b->sysfs);
		holders = opendir(path);
		for (const struct dirent *entry; holders && (entry = readdir(holders));) {
			if (entry->d_name[0] == '.')
				continue;
			text_fit(b->holder, sizeof b->holder, entry->d_name);
			if (!can_release(all, entry->d_name))
				usage_set(b, "is part of %s", b->holder);
		}
		if (holders)
			(void)closedir(holders);
	}
}

static bool holds(const struct block *upper, const struct block *b)
{
	char path[PATH_MAX + 2 * BLOCK_NAME_BYTES];

	if (!b->holder[0])
		return false;
	(void)snprintf(path, sizeof path, "%s/holders/%s", b->sysfs, upper->name);
	return access(path, F_OK) == 0;
}

static void inherit_use(struct block *b, const struct block *used)
{
	if (strcmp(used->parent, b->name) == 0)
		usage_set(b, "has %s, which %s", used->name, used->use);
	else if (holds(used, b))
		usage_set(b, "is part of %s, which %s", used->name, used->use);
	else if (b->group_id[0] && is_volume(used) &&
		 strncmp(used->mapping + strlen(LVM_PREFIX), b->group_id, strlen(b->group_id)) == 0)
		usage_set(b, "belongs to the volume group %s, whose %s %s", b->group, used->name, used->use);
}

void stack_spread_use(struct blocks *all)
{
	for (bool has_changed = true; has_changed;) {
		has_changed = false;
		for (struct block *b = all->v; b < all->v + all->n; b++)
			for (const struct block *other = all->v; !b->use[0] && other < all->v + all->n; other++) {
				if (other->use[0])
					inherit_use(b, other);
				has_changed |= b->use[0] != '\0';
			}
	}
}

bool stack_is_held(const struct blocks *all, const struct block *b)
{
	for (const struct block *part = b; part < blocks_after(all, b); part++)
		if (part->holder[0])
			return true;
	return false;
}

/* Whether @upper is built directly on @disk or one of its partitions. */
static bool is_on(const struct blocks *all, const struct block *upper, const struct block *disk)
{
	for (const struct block *b = disk; b < blocks_after(all, disk); b++)
		if (holds(upper, b))
			return true;
	return false;
}

size_t stack_list(const struct blocks *all, const struct block *disk, const struct block *ret[BLOCKS_MAX])
{
	size_t heights[BLOCKS_MAX] = {0}, top = 0, n = 0; /* the longest way down to @disk, which has 1 */

	heights[disk - all->v] = 1;
	for (size_t height = 1; height <= top + 1 && height < all->n; height++)
		for (size_t i = 0; i < all->n; i++)
			for (size_t k = 0; heights[i] == height && k < all->n; k++)
				if (is_on(all, all->v + k, all->v + i)) {
					heights[k] = height + 1;
					top = height;
				}
	for (size_t height = top + 1; height > 1; height--)
		for (size_t i = 0; i < all->n; i++)
			if (heights[i] == height)
				ret[n++] = all->v + i;
	return n;
}

static int release(const struct block *b, struct err *e)
{
	char line[REASON_BYTES_MAX], major_text[32], minor_text[32];

	if (!is_volume(b))
		return pool_disk_run((const char *[]){"mdadm", "--stop", "--quiet", b->path, NULL}, line, e);
	(void)snprintf(major_text, sizeof major_text, "--major=%u", major(b->number));
	(void)snprintf(minor_text, sizeof minor_text, "--minor=%u", minor(b->number));
	return pool_disk_run((const char *[]){"dmsetup", "remove", "--retry", major_text, minor_text, NULL}, line, e);
}

/* The container of a firmware RAID stops only after its arrays, although they do not hold it. */
int stack_release(const struct blocks *all, const struct block *disk, struct err *e)
{
	const struct block *stack[BLOCKS_MAX];
	size_t n = stack_list(all, disk, stack), n_left = 0;

	for (size_t i = 0; i < n; i++)
		if (release(stack[i], &(struct err){0}) < 0)
			stack[n_left++] = stack[i];
	for (size_t i = 0; i < n_left; i++)
		if (release(stack[i], e) < 0)
			return err_wrap(e, PROTO_E_CONFLICT, "%s was not erased", disk->name);
	return 0;
}
