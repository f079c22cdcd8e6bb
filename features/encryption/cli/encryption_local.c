/* SPDX-License-Identifier: Apache-2.0
 * What the CLI does with a node's storage key: kedge encryption unlock, and the first key of a node that joins. */
#include "features/encryption/cli/encryption.h"

#include "base/storage/data_file.h"
#include "base/storage/storage.h"
#include "cli/feature.h"
#include "cli/arguments/input.h"
#include "features/encryption/encryption.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#define INPUT_BYTES_MAX (16u << 10)

static struct termios saved_terminal;

int encryption_prepare_join(const char *dir, const char *recovery_public_key, struct err *e)
{
	struct unlock_content content = {0};
	uint8_t key[STORAGE_KEY_BYTES];
	struct buf file = {0};
	int rc;

	text_fit(content.recovery, sizeof content.recovery, recovery_public_key);
	random_bytes(key, sizeof key);
	rc = unlock_encode(&content, key, &file, e);
	if (rc == 0)
		rc = storage_key_cache(dir, key, e);
	if (rc == 0)
		rc = unlock_write(dir, &file, e);
	explicit_bzero(key, sizeof key);
	buf_free(&file);
	return rc < 0 ? PROTO_E_INTERNAL : 0;
}

/* ---- kedge encryption unlock ---- */

static void restore_and_exit(int number)
{
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &saved_terminal);
	_exit(128 + number);
}

static void read_input(struct buf *ret, bool is_one_line)
{
	uint8_t *room = buf_reserve(ret, INPUT_BYTES_MAX);
	ssize_t n;

	while ((n = read(STDIN_FILENO, room + ret->len, INPUT_BYTES_MAX - ret->len)) > 0) {
		ret->len += (size_t)n;
		if (is_one_line)
			break;
	}
}

static void prompt(const char *id, struct buf *ret)
{
	struct termios silent = saved_terminal;

	silent.c_lflag = (silent.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
	deadline_disarm();
	(void)signal(SIGINT, restore_and_exit);
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &silent);
	(void)fprintf(stderr, "Recovery key %.*s: ", RECOVERY_ID_DIGITS, id);
	read_input(ret, true);
	(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &saved_terminal); /* the rest of a paste must not reach the shell */
	(void)signal(SIGINT, SIG_DFL);
	deadline_restart();
}

static int read_key_text(const struct args *args, const char *id, struct buf *ret, struct err *e)
{
	if (args->file && strcmp(args->file, "-") != 0)
		return input_read_file(args->file, INPUT_BYTES_MAX, ret, e) < 0 ? PROTO_E_INVALID : 0;
	if (tcgetattr(STDIN_FILENO, &saved_terminal) == 0)
		prompt(id, ret);
	else
		read_input(ret, false);
	input_normalize(ret);
	return 0;
}

/* The text may hold several keys, such as an old and a new one. */
static int recover(struct unlock_reader *reader, const struct buf *text, struct err *e)
{
	char given[RECOVERY_PUBLIC_TEXT_BYTES] = "";
	struct recovery_key key;
	bool is_open = false;

	for (size_t at = 0; !is_open && recovery_find(text->data, text->len, &at, &key);) {
		recovery_public(&key, given);
		is_open = unlock_reader_recover(reader, &key);
	}
	explicit_bzero(&key, sizeof key);
	if (is_open)
		return 0;
	if (!given[0])
		return err_set(e, PROTO_E_INVALID,
			       "the recovery key is mistyped or incomplete: it has 8 groups of 5 letters and digits");
	if (strcmp(given, reader->recovery) == 0)
		return err_set(e, PROTO_E_INTERNAL, "the recovery slot in the file 'unlock' is damaged");
	return err_set(e, PROTO_E_DENIED, "this is the recovery key %.*s, but the node needs the recovery key %.*s",
		       RECOVERY_ID_DIGITS, given, RECOVERY_ID_DIGITS, reader->recovery);
}

static int hand_over(const char *dir, const uint8_t key[STORAGE_KEY_BYTES], struct err *e)
{
	char private_dir[PATH_BYTES_MAX], path[PATH_BYTES_MAX + 32];

	if (storage_private_dir(dir, private_dir, e) < 0)
		return PROTO_E_INTERNAL;
	(void)snprintf(path, sizeof path, "%s/" ENCRYPTION_RECOVERED_FILE, private_dir);
	if (file_replace(path, "", 0, 0600, e) < 0)
		return PROTO_E_INTERNAL;
	if (storage_key_cache(dir, key, e) == 0)
		return 0;
	(void)unlink(path);
	return PROTO_E_INTERNAL;
}

static void report(const struct args *args, bool was_locked)
{
	if (args->json)
		(void)printf("{\"was_locked\": %s}\n", was_locked ? "true" : "false");
	else if (was_locked)
		(void)puts("The node is unlocked until its next reboot. Check its providers: kedge encryption status");
	else
		(void)puts("The recovery key is correct. The node was not locked.");
}

int command_encryption_unlock(const struct args *args, struct err *e)
{
	const char *dir = context_dir(args);
	uint8_t cached[STORAGE_KEY_BYTES];
	struct buf file = {0}, text = {0};
	struct unlock_reader reader = {0};
	bool is_locked;
	int rc;

	if (context_is_remote(args))
		return err_set(
			e, PROTO_E_INVALID,
			"encryption unlock acts on this machine: run it on the locked node, with --context local");
	rc = unlock_read(dir, &file, e);
	if (rc == -ENOENT && !storage_is_encrypted(dir))
		return err_set(e, PROTO_E_NOT_FOUND, "%s contains no encrypted node (see --dir)", dir);
	if (rc == -ENOENT)
		return err_set(e, PROTO_E_INVALID,
			       "%s/unlock is missing, and the recovery key is useless without it. %s", dir,
			       OPENER_FILE_REMEDY);
	rc = rc < 0 || unlock_reader_open(&reader, &file, e) < 0 ? PROTO_E_INVALID : 0;
	if (rc == 0)
		rc = read_key_text(args, text_plain(reader.recovery), &text, e);
	if (rc == 0)
		rc = recover(&reader, &text, e);
	is_locked = !storage_key_cached(dir, cached);
	if (rc == 0 && is_locked)
		rc = hand_over(dir, reader.key, e);
	if (rc == 0)
		report(args, is_locked);
	explicit_bzero(cached, sizeof cached);
	unlock_reader_close(&reader);
	storage_wipe(&text);
	buf_free(&file);
	return rc;
}

static int print_content(int fd, const char *path, struct err *e)
{
	uint8_t chunk[64 << 10];
	ssize_t n;

	for (uint64_t at = 0; (n = data_file_read(fd, chunk, sizeof chunk, at)) > 0; at += (size_t)n)
		if (fwrite(chunk, (size_t)n, 1, stdout) != 1 || fflush(stdout) != 0)
			return err_set(e, PROTO_E_INTERNAL, "write the content: %s", strerror(errno));
	if (n < 0 && errno == EIO)
		return err_set(e, PROTO_E_INVALID, "'%s' is damaged, or belongs to another node; decrypt it there",
			       path);
	return n < 0 ? err_set(e, PROTO_E_INVALID, "read '%s': %s", path, strerror(errno)) : 0;
}

int command_encryption_decrypt(const struct args *args, struct err *e)
{
	const char *dir = context_dir(args), *path = args->words[0];
	uint8_t key[STORAGE_KEY_BYTES];
	int fd, rc;

	if (context_is_remote(args) || args->json)
		return err_set(
			e, PROTO_E_INVALID,
			"encryption decrypt prints a file of this machine: run it on the node, with --context local "
			"and without --json");
	if (!storage_key_cached(dir, key))
		return err_set(e, PROTO_E_CONFLICT, "%s contains no encrypted node that is unlocked (see --dir)", dir);
	data_files_use_key(key);
	explicit_bzero(key, sizeof key);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_set(e, PROTO_E_NOT_FOUND, "read '%s': %s", path, strerror(errno));
	rc = print_content(fd, path, e);
	(void)close(fd);
	return rc;
}

static_assert(RECOVERY_PUBLIC_TEXT_BYTES <= CLI_RECOVERY_KEY_BYTES, "kedge join passes the whole key");
