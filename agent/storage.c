/* SPDX-License-Identifier: Apache-2.0
 * Encryption at rest during kedged's start (docs/internals/storage-encryption.md). */
#include "agent/storage.h"

#include "agent/raft_log.h"
#include "base/storage/data_file.h"
#include "base/storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SPARE_BYTES (64ULL << 20)

static uint8_t key[STORAGE_KEY_BYTES];
static bool has_key;

const uint8_t *agent_storage_key(void)
{
	return has_key ? key : NULL;
}

int agent_open_storage(const struct agent *agent, struct err *e)
{
	int rc;

	if (!storage_is_encrypted(agent->config.dir))
		return 0;
	rc = storage_open(agent->config.dir, agent->config.key, key, e);
	if (rc < 0)
		return rc;
	has_key = true;
	store_use_key(key);
	data_files_use_key(key);
	return 0;
}

/* Logs that an administrator has set aside. */
static int protect_old_logs(const char *dir, struct err *e)
{
	char path[PATH_BYTES_MAX + NAME_MAX + 2];
	DIR *stream = opendir(dir);
	const struct dirent *entry;
	struct stat st;
	int rc = 0;

	if (!stream)
		return err_set(e, -errno, "list '%s': %s", dir, strerror(errno));
	while (rc == 0 && (entry = readdir(stream))) {
		(void)snprintf(path, sizeof path, "%s/%s", dir, entry->d_name);
		if (fnmatch("raft.*", entry->d_name, 0) == 0 && lstat(path, &st) == 0 && S_ISDIR(st.st_mode))
			rc = storage_directory_protect(key, path, e);
	}
	(void)closedir(stream);
	return rc;
}

int agent_convert_storage(const struct agent *agent, struct err *e)
{
	char state[PATH_BYTES_MAX + 32], log[PATH_BYTES_MAX + 32], watermark[PATH_BYTES_MAX + 32];
	const struct consensus_config config = {.server = self_server(agent),
						.address = agent->config.listen,
						.dir = log,
						.watermark = watermark,
						.storage_key = key};
	const char *dir = agent->config.dir;
	usec_t started = clock_boottime();
	int rc = 0;

	folder_path(agent, "state.db", state);
	folder_path(agent, "raft", log);
	folder_path(agent, RAFT_LOG_WATERMARK, watermark);
	if (!has_key || (storage_is_converted(dir) && !store_file_is_plaintext(state)))
		return 0;
	if (storage_is_converted(dir)) /* a backup from before the conversion was copied over the files */
		rc = storage_set_converted(dir, key, false, e);
	if (rc == 0)
		rc = store_encrypt_files(state, e);
	if (rc == 0)
		rc = integrity_encrypt_log(&config, e);
	if (rc == 0)
		rc = protect_old_logs(dir, e);
	if (rc == 0)
		rc = storage_set_converted(dir, key, true, e);
	if (rc < 0)
		return err_wrap(e, rc, "encrypt the node's files");
	*e = (struct err){0};
	log_info("encrypted the node's files in %llu ms",
		 (unsigned long long)((clock_boottime() - started) / USEC_PER_MS));
	return 0;
}

static uint64_t bytes_in(const char *path, const char *prefix)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	uint64_t bytes = 0;
	struct stat st;

	if (!dir)
		return 0;
	while ((entry = readdir(dir)))
		if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
		    fstatat(dirfd(dir), entry->d_name, &st, 0) == 0)
			bytes += (uint64_t)st.st_size;
	(void)closedir(dir);
	return bytes;
}

static int check_room(const char *dir, const char *prefix, struct err *e)
{
	uint64_t needed = bytes_in(dir, prefix) + SPARE_BYTES;
	struct room_size room;

	if (room_look(dir, &room) && room.free < needed)
		return err_set(e, -ENOSPC, "encrypting the node's files needs %llu MiB in %s: free up disk space",
			       (unsigned long long)(needed >> 20), dir);
	return 0;
}

static int check_replaceable(const char *dir, const char *path, struct err *e)
{
	char target[PATH_MAX];

	if (realpath(path, target) && access(dirname(target), W_OK) == 0)
		return 0;
	return err_set(e, -EACCES, "kedged cannot replace the private key '%.200s': move the file itself to %.200s/pki",
		       path, dir);
}

static int check_key_files(const char *dir, struct err *e)
{
	char path[PATH_BYTES_MAX + NAME_MAX + 8];
	const struct dirent *entry;
	DIR *stream;
	int rc = 0;

	(void)snprintf(path, sizeof path, "%s/pki", dir);
	stream = opendir(path);
	if (!stream)
		return err_set(e, -errno, "list '%s': %s", path, strerror(errno));
	while (rc == 0 && (entry = readdir(stream))) {
		(void)snprintf(path, sizeof path, "%s/pki/%s", dir, entry->d_name);
		if (storage_file_has_plain_key(path))
			rc = check_replaceable(dir, path, e);
	}
	(void)closedir(stream);
	return rc;
}

int agent_storage_can_convert(const struct agent *agent, struct err *e)
{
	const char *dir = agent->config.dir;
	char log[PATH_BYTES_MAX + 32];
	int rc = check_replaceable(dir, agent->config.key, e);

	folder_path(agent, "raft", log);
	if (rc == 0)
		rc = check_key_files(dir, e);
	if (rc == 0)
		rc = check_room(dir, "state.db", e);
	return rc < 0 ? rc : check_room(log, "", e);
}
