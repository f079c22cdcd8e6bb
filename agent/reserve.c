/* SPDX-License-Identifier: Apache-2.0
 * Room for log and state on a disk that others have filled: a file, `reserve`, that is made while there is room, and
 * made smaller when there is none. Volumes leave some room anyway; guests' consoles and other programs do not.
 *
 * Whoever fills the disk takes each byte that comes free. So only a quarter is released unasked, for libvirt's files
 * and the like. The rest goes to writes of log and state that have just failed, each as much as it needs
 * (room_retry()).
 *
 * Inodes can run out too. The directory `reserve.inodes` has empty files, of which one is deleted before a vital file
 * is replaced, and half at a start. */
#include "agent/agent.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define RESERVE_MIN (16LL << 20)
#define PIECE       (1LL << 20)
#define LOW         (12ULL << 20)
#define START_NEEDS (32ULL << 20) /* libraft opens its log, and makes the next files */
#define INODES      32
#define LOOK_EVERY  USEC_PER_SEC
#define MAKE_EVERY  (10 * USEC_PER_SEC)

/* Root may use what a file system keeps for it. */
static uint64_t free_for_us(const struct agent *agent)
{
	struct statvfs st;

	if (statvfs(agent->config.dir, &st) < 0)
		return UINT64_MAX;
	return (uint64_t)(geteuid() == 0 ? st.f_bfree : st.f_bavail) * st.f_frsize;
}

static uint64_t free_inodes(const struct agent *agent)
{
	struct statvfs st;

	return statvfs(agent->config.dir, &st) == 0 && st.f_files > 0 ? st.f_ffree : UINT64_MAX;
}

static void inode_path(const struct agent *agent, unsigned number, char ret[PATH_BYTES_MAX + 32])
{
	(void)snprintf(ret, PATH_BYTES_MAX + 32, "%s/reserve.inodes/%u", agent->config.dir, number);
}

/* Only while as many again stay free. */
static void keep_inodes(const struct agent *agent)
{
	char path[PATH_BYTES_MAX + 32];

	inode_path(agent, 0, path);
	if (access(path, F_OK) == 0 || free_inodes(agent) < 2ULL * INODES)
		return;
	folder_path(agent, "reserve.inodes", path);
	(void)mkdir(path, 0700);
	for (unsigned number = INODES; number-- > 0;) { /* number 0 is created last, and released first */
		int fd;

		inode_path(agent, number, path);
		fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
		if (fd < 0)
			return;
		(void)close(fd);
	}
}

void reserve_release_inodes(const struct agent *agent, unsigned needed)
{
	char path[PATH_BYTES_MAX + 32];
	uint64_t has = free_inodes(agent);

	for (unsigned number = 0; number < INODES && has < needed; number++) {
		inode_path(agent, number, path);
		has += unlink(path) == 0;
	}
}

void reserve_open_inodes(const struct agent *agent)
{
	reserve_release_inodes(agent, INODES / 2);
	keep_inodes(agent);
}

static off_t size_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? st.st_size : 0;
}

static off_t wanted_on(const struct room_size *room)
{
	off_t kept = (off_t)room_kept(room->total);

	return kept < RESERVE_MIN ? RESERVE_MIN : kept;
}

static void release_quarter(const struct agent *agent)
{
	char path[PATH_BYTES_MAX + 32];
	struct room_size room;
	off_t more;

	folder_path(agent, "reserve", path);
	more = room_look(agent->config.dir, &room) ? size_of(path) - wanted_on(&room) / 4 * 3 : 0;
	if (more > 0 && room_release((uint64_t)more))
		log_warning("%s is full; the Raft log and state database are using reserved space: free up disk space",
			    agent->config.dir);
}

bool reserve_helps(const struct agent *agent)
{
	return free_for_us(agent) < LOW && room_release(PIECE);
}

/* On xfs and btrfs even an empty file needs room. libraft and SQLite report that as a generic I/O error. */
bool reserve_helps_start(const struct agent *agent, const struct err *e)
{
	return (e->code == -ENOSPC || e->code == -EIO) && reserve_helps(agent);
}

bool reserve_is_needed(const struct agent *agent)
{
	return free_for_us(agent) < START_NEEDS;
}

void reserve_open(const struct agent *agent)
{
	char path[PATH_BYTES_MAX + 32];

	folder_path(agent, "reserve", path);
	room_set_reserve(path);
	store_use_reserve();
	reserve_open_inodes(agent);
	if (free_for_us(agent) < LOW)
		release_quarter(agent);
}

/* [worker] Only while as much again stays free. */
static void make_work(uv_work_t *work)
{
	const struct agent *agent = work->data;
	char path[PATH_BYTES_MAX + 32];
	struct room_size room;
	off_t wanted, has;
	int fd;

	keep_inodes(agent);
	folder_path(agent, "reserve", path);
	if (!room_look(agent->config.dir, &room))
		return;
	wanted = wanted_on(&room);
	has = size_of(path);
	if (has >= wanted || room.free < 2 * (uint64_t)wanted + room_kept(room.total))
		return;
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	while (has < wanted && fallocate(fd, 0, has, wanted - has < PIECE ? wanted - has : PIECE) == 0)
		has += PIECE; /* btrfs frees only whole extents */
	if (has < wanted && errno != EOPNOTSUPP && errno != ENOSPC)
		log_warning("cannot create %s, ignoring: %s", path, strerror(errno));
	(void)close(fd);
}

static void made_cb(uv_work_t *work, int status)
{
	(void)status;
	((struct agent *)work->data)->is_reserving = false;
}

void reserve_step(struct agent *agent, usec_t now)
{
	if (agent->is_reserving || now < agent->next_reserve)
		return;
	agent->next_reserve = now + LOOK_EVERY;
	if (free_for_us(agent) < LOW) {
		release_quarter(agent);
		agent->next_making = now + MAKE_EVERY;
		return;
	}
	if (now < agent->next_making)
		return;
	agent->next_making = now + MAKE_EVERY;
	agent->is_reserving = true;
	agent->reserving.data = agent;
	CHECK(uv_queue_work(&agent->loop, &agent->reserving, make_work, made_cb) == 0);
}
