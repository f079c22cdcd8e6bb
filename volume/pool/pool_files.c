/* SPDX-License-Identifier: Apache-2.0
 * A replica is `ID`. Its copy is `ID.in.NUMBER` in the new pool. The original is given up by a rename to
 * `ID.to.NUMBER.POOL`, which needs no space. */
#include "volume/pool/pool_files.h"

#include "volume/engine/engine_internal.h"
#include "volume/pool/pool_mount.h"
#include "volume/pool/pool_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COPY          ".in."
#define FORWARD       ".to."
#define NUMBER_DIGITS 16
#define ENTRY_BYTES   (VOLUME_ID_TEXT + sizeof FORWARD + NUMBER_DIGITS + NAME_BYTES_MAX)
#define CHECK_BYTES   4096

struct entries {
	char replica[VOLUME_ID_TEXT], copy[ENTRY_BYTES], forward[ENTRY_BYTES];
};

static struct entries entries_of(const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move)
{
	char replica[VOLUME_ID_TEXT];
	struct entries e;

	volume_id_text(id, replica);
	memcpy(e.replica, replica, sizeof replica);
	(void)snprintf(e.copy, sizeof e.copy, "%s" COPY "%016" PRIx64, replica, move->number);
	(void)snprintf(e.forward, sizeof e.forward, "%s" FORWARD "%016" PRIx64 ".%s", replica, move->number,
		       pool_shown(move->pool));
	return e;
}

/* What follows @replica and @infix in @entry, or NULL. */
static const char *after(const char *entry, const char *replica, const char *infix)
{
	size_t n = strlen(replica);

	return strncmp(entry, replica, n) == 0 && strncmp(entry + n, infix, strlen(infix)) == 0
		       ? entry + n + strlen(infix)
		       : NULL;
}

static int open_listing(const char *dir, DIR **ret)
{
	int parent = erase_open_parent(dir);

	if (parent < 0)
		return parent;
	*ret = fdopendir(parent);
	if (*ret)
		return 0;
	(void)close(parent);
	return -ENOMEM;
}

/* ---- finding a replica ---- */

static bool parse_forward(const char *text, struct move_name *ret)
{
	char *end;
	uint64_t number = strtoull(text, &end, 16);

	if (end != text + NUMBER_DIGITS || *end != '.' || !name_is_valid(end + 1))
		return false;
	ret->number = number;
	text_fit(ret->pool, sizeof ret->pool, pool_stored(end + 1));
	return true;
}

static int find_forward(DIR *d, const char *replica, struct move_name *ret)
{
	const struct dirent *entry;

	for (errno = 0; (entry = readdir(d)); errno = 0) {
		const char *rest = after(entry->d_name, replica, FORWARD);

		if (rest && parse_forward(rest, ret))
			return 1;
	}
	return -errno;
}

/* What is found must outlast a power cut, or the original could return after the copy was written to. */
int pool_locate(const char *dir, const uint8_t id[VOLUME_ID_BYTES], struct move_name *at)
{
	const struct entries e = entries_of(id, at);
	bool has_arrived = at->number != 0;
	DIR *d = NULL;
	int rc = open_listing(dir, &d);

	if (rc < 0) /* without `volumes`, nothing can be opened, created or erased either */
		return rc == -ENOENT && !has_arrived ? 0 : rc;
	if (faccessat(dirfd(d), e.replica, F_OK, 0) == 0)
		rc = 0;
	else if (errno != ENOENT)
		rc = -errno;
	else if (!has_arrived || renameat(dirfd(d), e.copy, dirfd(d), e.replica) < 0)
		rc = errno == ENOENT ? find_forward(d, e.replica, at) : -errno;
	if ((rc > 0 || has_arrived) && fsync(dirfd(d)) < 0)
		rc = -errno;
	(void)closedir(d);
	return rc;
}

/* Sets @replica, @epoch and @sequence, which is 0 if the state is damaged. False: the pool has no readable replica. */
static bool read_meta(const char *dir, const uint8_t id[VOLUME_ID_BYTES], struct live_files *ret)
{
	char name[VOLUME_ID_TEXT], path[PATH_BYTES_MAX + 64];
	struct volume_state state = {0};
	struct volume_super super;

	volume_id_text(id, name);
	(void)snprintf(path, sizeof path, "%s/volumes/%s", dir, name);
	if (!scan_meta(path, &super, &state, &ret->sequence))
		return false;
	ret->epoch = state.promised.epoch;
	memcpy(ret->replica, super.replica, sizeof ret->replica);
	return true;
}

bool pool_has_replica(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const uint8_t replica[VOLUME_ID_BYTES])
{
	struct live_files found;

	return read_meta(dir, id, &found) && memcmp(found.replica, replica, sizeof found.replica) == 0;
}

/* 0 if the pool has no files besides @live, or provably older ones. The other results are those of pool_tidy(). */
static int check_outdated(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const struct live_files *live)
{
	struct live_files found = {0};

	if (!live || !pool_has_other_files(dir, id, &live->data))
		return 0;
	if (!read_meta(dir, id, &found) || !found.sequence)
		return live->replaces_damaged ? 0 : -EBADMSG;
	if (memcmp(found.replica, live->replica, sizeof found.replica) != 0)
		return found.epoch > live->epoch || (found.epoch && found.epoch < live->branch) ? -EBADMSG : 0;
	return found.sequence > live->sequence ? -ESTALE : 0;
}

/* V70 */
static bool is_foreign(const char *dir, const uint8_t id[VOLUME_ID_BYTES], uint64_t owner)
{
	char name[VOLUME_ID_TEXT], path[PATH_BYTES_MAX + 64];
	struct replica_label label;

	volume_id_text(id, name);
	(void)snprintf(path, sizeof path, "%s/volumes/%s", dir, name);
	return replica_label_read(path, &label) && replica_label_owner(&label) != owner;
}

/* ---- removing what is left ---- */

static bool is_live(int parent, const char *replica, const struct live_files *live)
{
	char path[VOLUME_ID_TEXT + sizeof "/data"];
	struct stat st;

	(void)snprintf(path, sizeof path, "%.32s/data", replica);
	return live && fstatat(parent, path, &st, 0) == 0 && st.st_dev == live->data.st_dev &&
	       st.st_ino == live->data.st_ino;
}

static int tidy_entry(int parent, const char *entry, const char *replica, unsigned what)
{
	if (after(entry, replica, COPY) && (what & TIDY_COPIES))
		return erase_folder(parent, entry);
	if (!after(entry, replica, FORWARD))
		return 0;
	return what & TIDY_FORWARDS ? erase_folder(parent, entry) : erase_content(parent, entry);
}

int pool_tidy(const char *dir, const uint8_t id[VOLUME_ID_BYTES], unsigned what, const struct live_files *live,
	      uint64_t owner)
{
	char replica[VOLUME_ID_TEXT];
	const struct dirent *entry;
	DIR *d = NULL;
	int verdict = is_foreign(dir, id, owner) ? -EBADMSG : check_outdated(dir, id, live);
	int rc = verdict == -ESTALE ? verdict : open_listing(dir, &d);

	if (rc < 0)
		return rc;
	volume_id_text(id, replica);
	while (rc == 0 && (entry = readdir(d)))
		rc = tidy_entry(dirfd(d), entry->d_name, replica, what);
	if (rc == 0)
		rc = verdict;
	if (rc == 0 && (what & TIDY_REPLICA) && faccessat(dirfd(d), replica, F_OK, 0) == 0)
		rc = is_live(dirfd(d), replica, live) ? -EEXIST : erase_files(dir, id);
	(void)closedir(d);
	return rc;
}

/* ---- a move ---- */

static int stat_data(const char *dir, const char *replica, struct stat *ret)
{
	char path[PATH_BYTES_MAX + 64];

	(void)snprintf(path, sizeof path, "%s/volumes/%s/data", dir, replica);
	return stat(path, ret) < 0 ? -errno : 0;
}

bool pool_has_other_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const struct stat *live)
{
	char replica[VOLUME_ID_TEXT];
	struct stat st;

	volume_id_text(id, replica);
	return stat_data(dir, replica, &st) == 0 && (st.st_dev != live->st_dev || st.st_ino != live->st_ino);
}

bool pool_lacks_files(const char *dir, const uint8_t id[VOLUME_ID_BYTES], const struct stat *live)
{
	char path[PATH_BYTES_MAX + 16];
	struct stat st;

	(void)snprintf(path, sizeof path, "%s/volumes", dir);
	return (stat(path, &st) == 0 && st.st_dev != live->st_dev) || pool_has_other_files(dir, id, live);
}

int pool_stage(const char *from, const char *to, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move,
	       uint64_t owner, uint32_t branch)
{
	const struct entries e = entries_of(id, move);
	struct live_files live = {.branch = branch};
	int rc = stat_data(from, e.replica, &live.data), parent;

	if (rc < 0)
		return rc;
	(void)read_meta(from, id, &live);
	rc = pool_tidy(from, id, TIDY_COPIES | TIDY_FORWARDS, NULL, owner);
	if (rc == 0 || rc == -EBADMSG || rc == -EROFS)
		rc = pool_tidy(to, id, TIDY_COPIES | TIDY_FORWARDS | TIDY_REPLICA, &live, owner);
	parent = rc < 0 ? rc : erase_open_parent(to);
	if (parent < 0)
		return parent;
	if (mkdirat(parent, e.copy, 0700) < 0 || fsync(parent) < 0 ||
	    (rc = openat(parent, e.copy, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
		rc = -errno;
	(void)close(parent);
	return rc;
}

static int rename_in(const char *dir, const char *from, const char *to, bool *ret_is_renamed)
{
	int parent = erase_open_parent(dir), rc;

	if (parent < 0)
		return parent;
	*ret_is_renamed = renameat(parent, from, parent, to) == 0;
	rc = !*ret_is_renamed || fsync(parent) < 0 ? -errno : 0;
	(void)close(parent);
	return rc;
}

int pool_check_copy(const char *to, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move)
{
	const struct entries e = entries_of(id, move);
	struct stat st;

	return stat_data(to, e.copy, &st);
}

int pool_give_up(const char *from, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move,
		 bool *ret_is_renamed)
{
	const struct entries e = entries_of(id, move);

	return rename_in(from, e.replica, e.forward, ret_is_renamed);
}

int pool_name_copy(const char *to, const uint8_t id[VOLUME_ID_BYTES], const struct move_name *move)
{
	const struct entries e = entries_of(id, move);

	return rename_in(to, e.copy, e.replica, &(bool){false});
}

/* ---- the probe ---- */

/* V55. A marker alone could have been copied to the file system below. Returns 0 or an errno. */
static int check_mount(const char *dir, const char *name, uint64_t *ret_identity)
{
	char path[PATH_BYTES_MAX + 32];
	struct stat own, parent;
	struct buf text = {0};
	int rc;

	(void)snprintf(path, sizeof path, "%.*s", (int)(strrchr(dir, '/') - dir), dir);
	if (stat(dir, &own) < 0 || stat(path, &parent) < 0)
		return errno;
	if (own.st_dev == parent.st_dev)
		return ENOENT;
	(void)snprintf(path, sizeof path, "%s/" POOL_MARKER, dir);
	if (stat(path, &own) < 0)
		return errno;
	*ret_identity = (uint64_t)own.st_mtim.tv_sec * 1000000000 + (uint64_t)own.st_mtim.tv_nsec;
	rc = file_read(path, 2 * NAME_BYTES_MAX, &text, NULL);
	buf_append(&text, "", 1);
	text.data[strcspn((char *)text.data, "\n")] = '\0';
	if (rc == 0 && strcmp((char *)text.data, name) != 0)
		rc = -ENOENT;
	buf_free(&text);
	return -rc;
}

/* A direct read reaches the device. Removing a file that is not there waits for a frozen file system, and fails on one
 * that has shut down. Returns 0 or an errno. */
static int check_device(int volumes)
{
	_Alignas(CHECK_BYTES) uint8_t block[CHECK_BYTES] = {1};
	int fd, error = 0;

	if (unlinkat(volumes, ".probe", 0) < 0 && errno != ENOENT)
		return errno;
	fd = openat(volumes, ".check", O_RDWR | O_CREAT | O_DIRECT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return errno;
	if (pread(fd, block, sizeof block, 0) != sizeof block && pwrite(fd, block, sizeof block, 0) < 0)
		error = errno;
	(void)close(fd);
	return error;
}

static uint64_t identity_of(int volumes)
{
	struct statx st = {0};

	(void)statx(volumes, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &st);
	return st.stx_ino ^ ((uint64_t)st.stx_btime.tv_sec * 1000000000 + st.stx_btime.tv_nsec);
}

uint64_t pool_volumes_identity(const char *dir)
{
	char path[PATH_BYTES_MAX + 16];
	uint64_t identity;
	int fd;

	(void)snprintf(path, sizeof path, "%s/volumes", dir);
	fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	identity = identity_of(fd);
	(void)close(fd);
	return identity;
}

struct pool_probe pool_probe(const char *dir, const char *name)
{
	struct pool_probe p = {.state = POOL_OK};
	int error = name[0] ? check_mount(dir, name, &p.identity) : 0,
	    volumes = error ? -error : erase_open_parent(dir);

	if (volumes == -ENODEV)
		return (struct pool_probe){.state = POOL_UNMOUNTED};
	if (volumes < 0)
		return (struct pool_probe){
			.state = volumes == -EIO || volumes == -EUCLEAN || !name[0] ? POOL_DEAD : POOL_UNMOUNTED};
	if (!name[0]) {
		p.identity = identity_of(volumes);
		mount_remember(dir, volumes);
	}
	error = check_device(volumes);
	(void)close(volumes);
	if (!room_look(dir, &p.room) || error == EIO || error == EROFS || error == EUCLEAN)
		p.state = POOL_DEAD;
	return p;
}
