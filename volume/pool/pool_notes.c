/* SPDX-License-Identifier: Apache-2.0
 * The file `ID` has the line "POOL NUMBER HISTORY". The file `cleanup` has lines "POOL IDENTITY" and
 * "POOL IDENTITY ID". The file `ID.epoch` has the line "EPOCH". The file `POOL.speeds` has the line
 * "IDENTITY TIME...". Numbers are hexadecimal. */
#include "volume/pool/pool_notes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NOTES          "pool-notes"
#define CLEANUP        "cleanup"
#define PATH_BYTES     (PATH_BYTES_MAX + 64)
#define FILE_BYTES_MAX (16U << 20)
#define NUMBER_DIGITS  16

static void path_of(const char *dir, const char *name, char ret[PATH_BYTES])
{
	(void)snprintf(ret, PATH_BYTES, "%s/" NOTES "/%.32s", dir, name);
}

static int sync_directory(const char *path)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rc;

	if (fd < 0)
		return -errno;
	rc = fsync(fd) < 0 ? -errno : 0;
	(void)close(fd);
	return rc;
}

/* 1: the file has other content, or does not exist. */
static int compare(const char *path, const struct buf *text)
{
	struct buf found = {0};
	int rc = file_read(path, FILE_BYTES_MAX, &found, NULL);

	if (rc == 0)
		rc = found.len != text->len || (text->len && memcmp(found.data, text->data, text->len) != 0);
	buf_free(&found);
	return rc == -ENOENT ? 1 : rc;
}

/* What is there already needs no space, but may not be durable yet. */
static int put(const char *dir, const char *name, const struct buf *text)
{
	char path[PATH_BYTES], notes[PATH_BYTES];
	int rc;

	path_of(dir, name, path);
	path_of(dir, "", notes);
	if (compare(path, text) == 0)
		return sync_directory(notes);
	if (mkdir(notes, 0700) < 0 && errno != EEXIST)
		return -errno;
	rc = sync_directory(dir);
	return rc < 0 ? rc : file_replace(path, text->data, text->len, 0600, NULL);
}

static bool parse_number(const char *word, uint64_t *ret)
{
	if (!word || strlen(word) != NUMBER_DIGITS || strspn(word, "0123456789abcdef") != NUMBER_DIGITS)
		return false;
	*ret = strtoull(word, NULL, 16);
	return true;
}

static bool parse_id(const char *word, uint8_t ret[VOLUME_ID_BYTES])
{
	return strlen(word) == VOLUME_ID_TEXT - 1 && volume_id_parse(word, ret);
}

/* The first two words of @line, which is left at the third. */
static bool parse_start(char **line, char ret_pool[NAME_BYTES_MAX], uint64_t *ret_number)
{
	const char *pool = strsep(line, " ");

	if (!pool || !name_is_valid(pool))
		return false;
	text_fit(ret_pool, NAME_BYTES_MAX, pool_stored(pool));
	return parse_number(strsep(line, " "), ret_number);
}

/* ---- places ---- */

int notes_put_place(const char *dir, const struct place_note *note, bool *ret_may_count)
{
	char name[VOLUME_ID_TEXT], path[PATH_BYTES];
	struct buf text = {0};
	int rc;

	volume_id_text(note->id, name);
	path_of(dir, name, path);
	buf_printf(&text, "%s %016" PRIx64 " %016" PRIx64 "\n", pool_shown(note->move.pool), note->move.number,
		   note->history);
	rc = put(dir, name, &text);
	*ret_may_count = rc == 0 || compare(path, &text) != 1;
	buf_free(&text);
	return rc;
}

int notes_remove_place(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	char name[VOLUME_ID_TEXT], path[PATH_BYTES];

	volume_id_text(id, name);
	path_of(dir, name, path);
	if (unlink(path) < 0)
		return errno == ENOENT ? 0 : -errno;
	path_of(dir, "", path);
	return sync_directory(path);
}

/* A damaged note names no pool, so that an outdated original is not taken for the replica. */
static void read_place(const char *dir, const char *name, struct place_note *ret)
{
	char path[PATH_BYTES], *line;
	struct buf text = {0};
	int rc;

	path_of(dir, name, path);
	rc = file_read(path, FILE_BYTES_MAX, &text, NULL);
	buf_append(&text, "", 1);
	line = (char *)text.data;
	ret->is_damaged = rc < 0 || !parse_start(&line, ret->move.pool, &ret->move.number) || !ret->move.number ||
			  !parse_number(strsep(&line, "\n"), &ret->history);
	if (ret->is_damaged)
		ret->move = (struct move_name){0};
	buf_free(&text);
}

int notes_read_places(const char *dir, struct buf *ret, struct err *e)
{
	char path[PATH_BYTES];
	const struct dirent *entry;
	int error;
	DIR *d;

	path_of(dir, "", path);
	d = opendir(path);
	for (error = errno; d && (errno = 0, entry = readdir(d), error = errno, entry);) {
		struct place_note note = {0};

		if (fnmatch("*.new", entry->d_name, 0) == 0) /* a crash has interrupted put() */
			(void)unlinkat(dirfd(d), entry->d_name, 0);
		if (!parse_id(entry->d_name, note.id))
			continue;
		read_place(dir, entry->d_name, &note);
		buf_append(ret, &note, sizeof note);
	}
	if (d)
		(void)closedir(d);
	return error && error != ENOENT ? err_set(e, -error, "read '%s': %s", path, strerror(error)) : 0;
}

/* ---- speeds ---- */

static void speeds_path(const char *dir, const char *pool, char ret[PATH_BYTES + NAME_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES + NAME_BYTES_MAX, "%s/" NOTES "/%s.speeds", dir, pool_shown(pool));
}

int notes_put_speeds(const char *dir, const char *pool, const struct speeds_note *note)
{
	char path[PATH_BYTES + NAME_BYTES_MAX];
	struct buf line = {0};
	int fd, rc;

	path_of(dir, "", path);
	if (access(path, F_OK) < 0)
		(void)mkdir(path, 0700);
	speeds_path(dir, pool, path);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	buf_printf(&line, "%016" PRIx64, note->identity);
	for (size_t i = 0; i < PACE_CLASSES; i++)
		buf_printf(&line, " %016" PRIx64, note->usual[i]);
	buf_append(&line, "\n", 1);
	rc = write(fd, line.data, line.len) == (ssize_t)line.len ? 0 : -EIO;
	(void)close(fd);
	buf_free(&line);
	return rc;
}

struct speeds_note notes_read_speeds(const char *dir, const char *pool, uint64_t identity)
{
	char path[PATH_BYTES + NAME_BYTES_MAX], *rest;
	struct speeds_note note = {0};
	struct buf text = {0};
	bool is_valid;

	speeds_path(dir, pool, path);
	is_valid = file_read(path, FILE_BYTES_MAX, &text, NULL) == 0;
	buf_append(&text, "", 1);
	rest = (char *)text.data;
	is_valid = is_valid && parse_number(strsep(&rest, " "), &note.identity) && note.identity == identity;
	for (size_t i = 0; i < PACE_CLASSES && is_valid; i++)
		is_valid = parse_number(strsep(&rest, " \n"), &note.usual[i]) && note.usual[i] <= UINT32_MAX;
	buf_free(&text);
	return is_valid ? note : (struct speeds_note){.identity = identity};
}

/* ---- epochs ---- */

static void epoch_path(const char *dir, const uint8_t id[VOLUME_ID_BYTES], char ret[PATH_BYTES])
{
	char name[VOLUME_ID_TEXT];

	volume_id_text(id, name);
	(void)snprintf(ret, PATH_BYTES, "%s/" NOTES "/%s.epoch", dir, name);
}

/* In place, so that it needs no space once it exists. */
void notes_put_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES], uint32_t epoch)
{
	char path[PATH_BYTES], line[NUMBER_DIGITS + 2];
	int length = snprintf(line, sizeof line, "%016" PRIx32 "\n", epoch), fd;

	path_of(dir, "", path);
	if (access(path, F_OK) < 0)
		(void)mkdir(path, 0700);
	epoch_path(dir, id, path);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0 || write(fd, line, (size_t)length) != length)
		(void)unlink(path);
	if (fd >= 0)
		(void)close(fd);
}

void notes_remove_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES])
{
	char path[PATH_BYTES];

	epoch_path(dir, id, path);
	(void)unlink(path);
}

bool notes_read_epoch(const char *dir, const uint8_t id[VOLUME_ID_BYTES], uint32_t *ret)
{
	char path[PATH_BYTES], *rest;
	struct buf text = {0};
	uint64_t epoch = 0;
	bool is_valid;

	epoch_path(dir, id, path);
	is_valid = file_read(path, FILE_BYTES_MAX, &text, NULL) == 0;
	buf_append(&text, "", 1);
	rest = (char *)text.data;
	is_valid = is_valid && parse_number(strsep(&rest, "\n"), &epoch) && epoch < UINT32_MAX;
	*ret = (uint32_t)epoch;
	buf_free(&text);
	return is_valid;
}

/* ---- cleanup ---- */

void notes_add_cleanup(const struct cleanup_note *note, struct buf *text)
{
	char id[VOLUME_ID_TEXT] = "";

	if (note->has_id)
		volume_id_text(note->id, id);
	buf_printf(text, "%s %016" PRIx64 "%s%s\n", pool_shown(note->pool), note->identity, id[0] ? " " : "", id);
}

int notes_put_cleanup(const char *dir, const struct buf *text)
{
	return put(dir, CLEANUP, text);
}

void notes_read_cleanup(const char *dir, struct buf *ret)
{
	char path[PATH_BYTES], *rest, *line;
	struct buf text = {0};

	path_of(dir, CLEANUP, path);
	if (file_read(path, FILE_BYTES_MAX, &text, NULL) < 0)
		text.len = 0;
	buf_append(&text, "", 1);
	for (rest = (char *)text.data; (line = strsep(&rest, "\n"));) {
		struct cleanup_note note = {0};

		if (!parse_start(&line, note.pool, &note.identity) || (line && !parse_id(line, note.id)))
			continue;
		note.has_id = line != NULL;
		buf_append(ret, &note, sizeof note);
	}
	buf_free(&text);
}
