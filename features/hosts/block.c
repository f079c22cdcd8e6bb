/* SPDX-License-Identifier: Apache-2.0
 * Lists block devices from sysfs. Only those that are not in use are opened, each disk by a process of its own, because
 * a failing disk can hold that process in the kernel for minutes. */
#include "features/hosts/block.h"

#include "base/child.h"
#include "base/codec.h"
#include "features/disks/devices.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PROBE_PATIENCE (30 * USEC_PER_SEC)
#define SILENCE_MS_MAX 3000 /* of all disks; kedged gives up after 8 s */
#define SECTOR_BYTES   512
#define HEAD_BYTES     (1u << 20)

struct finding {
	size_t index;
	char type[NAME_BYTES_MAX], label[NAME_BYTES_MAX], uuid[NAME_BYTES_MAX], use[REASON_BYTES_MAX];
	char group[NAME_BYTES_MAX], group_id[BLOCK_GROUP_BYTES];
};
static_assert(sizeof(struct finding) <= PIPE_BUF, "all disks share one pipe");

void block_attribute(const char *directory, const char *name, char ret[NAME_BYTES_MAX])
{
	char path[PATH_MAX + NAME_BYTES_MAX];
	struct buf text = {0};

	ret[0] = '\0';
	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	if (file_read(path, PATH_MAX, &text, NULL) == 0) {
		/* A page of SCSI's vital product data has a header. */
		size_t skipped = strcmp(name, "device/vpd_pg80") == 0 && text.len >= 4 ? 4 : 0;

		buf_append(&text, "", 1);
		disk_copy_label((const char *)text.data + skipped, ret);
	}
	buf_free(&text);
}

static uint64_t number_in(const char *directory, const char *name)
{
	char text[NAME_BYTES_MAX];

	block_attribute(directory, name, text);
	return strtoull(text, NULL, 10);
}

/* False without a device file, as for the host's disks in a container. */
static bool describe(const char *directory, const char *name, struct block *ret)
{
	char path[PATH_MAX + NAME_MAX + 2], numbers[NAME_BYTES_MAX], expected[NAME_BYTES_MAX];
	struct stat st;

	*ret = (struct block){0};
	(void)snprintf(path, sizeof path, "%s/%s", directory, name);
	text_fit(ret->name, sizeof ret->name, name);
	(void)snprintf(ret->path, sizeof ret->path, "/dev/%s", ret->name);
	if (!realpath(path, ret->sysfs) || stat(ret->path, &st) < 0 || !S_ISBLK(st.st_mode))
		return false;
	block_attribute(ret->sysfs, "dev", numbers);
	(void)snprintf(expected, sizeof expected, "%u:%u", major(st.st_rdev), minor(st.st_rdev));
	ret->number = st.st_rdev;
	ret->bytes = number_in(ret->sysfs, "size") * SECTOR_BYTES;
	return strcmp(numbers, expected) == 0;
}

/* False also for one that cannot be written, unless it can hold others. */
static bool describe_disk(const char *directory, const char *name, struct block *ret)
{
	if (!describe(directory, name, ret))
		return false;
	block_attribute(ret->sysfs, "dm/uuid", ret->mapping);
	ret->is_hidden = ret->bytes == 0 || number_in(ret->sysfs, "ro");
	return !ret->is_hidden || ret->mapping[0] || strncmp(name, "md", 2) == 0;
}

static int is_candidate(const struct dirent *entry)
{
	static const char *const others[] = {".", "ram", "zram", "nbd", "sr", "fd"};

	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		if (strncmp(entry->d_name, others[i], strlen(others[i])) == 0)
			return false;
	return true;
}

/* A disk is listed with all its partitions, or not at all. */
static void add_disk(const char *directory, const char *name, struct blocks *all)
{
	static const char *const serials[] = {"device/serial", "serial", "device/vpd_pg80", "device/wwid", "dm/name"};
	struct block *disk = all->v + all->n;
	struct dirent **entries = NULL;
	size_t before = all->n;
	bool fits = true;
	int n;

	if (all->n == BLOCKS_MAX || !describe_disk(directory, name, disk))
		return;
	block_attribute(disk->sysfs, "device/model", disk->model);
	for (size_t i = 0; i < ARRAY_LEN(serials) && !disk->serial[0]; i++)
		block_attribute(disk->sysfs, serials[i], disk->serial);
	disk->sequence = number_in(disk->sysfs, "diskseq");
	all->n++;
	n = scandir(disk->sysfs, &entries, NULL, versionsort);
	for (int i = 0; i < n; i++) {
		bool is_partition = strncmp(entries[i]->d_name, name, strlen(name)) == 0;

		fits &= !is_partition || all->n < BLOCKS_MAX;
		if (is_partition && fits && describe(disk->sysfs, entries[i]->d_name, all->v + all->n)) {
			memcpy(all->v[all->n].parent, disk->name, sizeof disk->name);
			all->v[all->n].is_hidden = disk->is_hidden;
			all->v[all->n++].sequence = disk->sequence;
		} else if (is_partition) {
			usage_set(disk, "has the partition %.31s, which cannot be examined", entries[i]->d_name);
		}
		free(entries[i]);
	}
	free((void *)entries);
	if (!fits)
		all->n = before;
}

const struct block *blocks_after(const struct blocks *all, const struct block *disk)
{
	const struct block *end = disk + 1;

	while (end < all->v + all->n && strcmp(end->parent, disk->name) == 0)
		end++;
	return end;
}

/* wipefs writes a space or a special character as \xNN. */
static void copy_field(char *text, char ret[NAME_BYTES_MAX])
{
	char *out = text;

	for (const char *in = text; *in; out++) {
		int high = strncmp(in, "\\x", 2) == 0 ? hex_digit(in[2]) : -1, low = high < 0 ? -1 : hex_digit(in[3]);

		*out = (char)(low < 0 ? *in : high * 16 + low);
		in += low < 0 ? 1 : 4;
	}
	*out = '\0';
	disk_copy_label(text, ret);
}

/* An encrypted disk may have no signature, and a damaged file system may have lost it. */
static void probe_unknown(struct block *b)
{
	static uint8_t head[HEAD_BYTES];
	int fd = open(b->path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, head, sizeof head);

	if (n <= 0)
		usage_set(b, "cannot be read");
	else if (head[0] || memcmp(head, head + 1, (size_t)n - 1) != 0)
		text_fit(b->type, sizeof b->type, BLOCK_UNKNOWN);
	if (fd >= 0)
		(void)close(fd);
}

/* The label comes last, because wipefs does not escape its commas. */
static void probe(struct block *b)
{
	const char *const argv[] = {"wipefs", "--no-act", "--parsable", "--noheadings", "--output=TYPE,UUID,LABEL",
				    b->path,  NULL};
	struct buf text = {0};
	int status = child_run(&(struct child){.argv = argv, .patience = PROBE_PATIENCE}, &text);
	char *rest = (char *)text.data, *const fields[] = {b->type, b->uuid, b->label};

	for (size_t i = 0; status == 0 && i < ARRAY_LEN(fields) && rest; i++)
		copy_field(strsep(&rest, fields[i] == b->label ? "\n" : ",\n"), fields[i]);
	if (status != 0)
		usage_set(b, "cannot be read");
	else if (!b->type[0])
		probe_unknown(b);
	buf_free(&text);
}

/* Such as the data of a thin pool, or the origin of a snapshot. */
static bool is_internal(const struct block *b)
{
	return b->mapping[0] && b->holder[0];
}

/* In a child, which must not keep the lock or the connection to kedged. */
static void examine_disk(struct blocks *all, struct block *disk, int findings)
{
	if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || dup2(findings, STDOUT_FILENO) < 0 ||
	    dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO) < 0)
		return;
	closefrom(STDERR_FILENO + 1);
	for (struct block *b = disk; b < blocks_after(all, disk); b++) {
		struct finding f = {.index = (size_t)(b - all->v)};

		if (!b->use[0] && !stack_is_held(all, b))
			usage_find_exclusive(b);
		if (!b->use[0] && b->bytes > 0 && !is_internal(b))
			probe(b);
		if (!b->use[0])
			usage_find_configured(b);
		memcpy(f.type, b->type, sizeof f.type);
		memcpy(f.label, b->label, sizeof f.label);
		memcpy(f.uuid, b->uuid, sizeof f.uuid);
		memcpy(f.use, b->use, sizeof f.use);
		memcpy(f.group, b->group, sizeof f.group);
		memcpy(f.group_id, b->group_id, sizeof f.group_id);
		if (write(STDOUT_FILENO, &f, sizeof f) != sizeof f)
			return;
	}
}

/* A device counts as in use until its finding has arrived. */
static void examine(struct blocks *all)
{
	struct finding f;
	int fds[2];

	CHECK(pipe2(fds, O_CLOEXEC) == 0);
	for (struct block *b = all->v; b < all->v + all->n; b++) {
		if (!b->parent[0] && fork() == 0) {
			examine_disk(all, b, fds[1]);
			_exit(0);
		}
		usage_set(b, "does not respond; it may be spinning up or failing");
	}
	(void)close(fds[1]);
	while (poll(&(struct pollfd){fds[0], POLLIN, 0}, 1, SILENCE_MS_MAX) > 0 &&
	       read(fds[0], &f, sizeof f) == sizeof f) {
		struct block *b = all->v + f.index;

		CHECK(f.index < all->n);
		memcpy(b->type, f.type, sizeof f.type);
		memcpy(b->label, f.label, sizeof f.label);
		memcpy(b->uuid, f.uuid, sizeof f.uuid);
		memcpy(b->use, f.use, sizeof f.use);
		memcpy(b->group, f.group, sizeof f.group);
		memcpy(b->group_id, f.group_id, sizeof f.group_id);
	}
	(void)close(fds[0]);
}

static uint64_t digest(uint64_t hash, const struct block *b)
{
	const uint64_t numbers[] = {b->number, b->bytes, b->sequence};
	const char *const texts[] = {b->name, b->model, b->serial, b->type, b->label, b->uuid};

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		hash = fnv64(hash, texts[i], strlen(texts[i]) + 1);
	return fnv64(hash, numbers, sizeof numbers);
}

static void conclude(const struct blocks *all, struct block *b, uint64_t boot)
{
	uint64_t hash = digest(boot, b);

	for (const struct block *part = b + 1; part < blocks_after(all, b); part++)
		hash = digest(hash, part);
	if (is_internal(b))
		usage_set(b, "is part of %s", b->holder);
	(void)snprintf(b->id, sizeof b->id, "%016" PRIx64, hash);
}

void blocks_find(const struct msgpack_object *usb, struct blocks *ret)
{
	const char *directory = getenv("KEDGE_SYS_BLOCK") ? getenv("KEDGE_SYS_BLOCK") : "/sys/block";
	struct dirent **entries = NULL;
	int n = scandir(directory, &entries, is_candidate, versionsort);
	char boot[NAME_BYTES_MAX];

	ret->n = 0;
	for (int i = 0; i < n; i++) {
		add_disk(directory, entries[i]->d_name, ret);
		free(entries[i]);
	}
	free((void *)entries);
	usage_find_active(ret, usb);
	stack_find(ret);
	stack_spread_use(ret);
	examine(ret);
	stack_spread_use(ret);
	block_attribute("/proc/sys/kernel/random", "boot_id", boot);
	for (struct block *b = ret->v; b < ret->v + ret->n; b++)
		conclude(ret, b, fnv64(FNV64_START, boot, strlen(boot)));
}
