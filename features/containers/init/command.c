/* SPDX-License-Identifier: Apache-2.0
 * The process of a session. It runs a command, or copies a file itself, because an image may have no tools. */
#include "features/containers/init/channel.h"

#include "base/buf.h"
#include "base/check.h"
#include "features/containers/init/init.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COPY_BYTES          65536
#define EXIT_NOT_EXECUTABLE 126
#define EXIT_NOT_FOUND      127

static const char *string_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

[[noreturn]] static void give_up(int status, const char *what, const char *name)
{
	(void)dprintf(STDERR_FILENO, "cannot %s '%s': %s\n", what, name, strerror(errno));
	_exit(status);
}

/* The last record of a key counts. */
static const char *with_overrides(const char *settings, const json_t *arguments)
{
	const json_t *variables = json_object_get(arguments, "env");
	struct buf all = {0};

	for (const char *r = settings; *r; r = record_next(r))
		buf_append(&all, r, strlen(r) + 1);
	if (string_at(arguments, "user"))
		buf_printf(&all, "user=%s%c", string_at(arguments, "user"), '\0');
	for (size_t i = 0; i < json_array_size(variables); i++)
		if (json_is_string(json_array_get(variables, i)))
			buf_printf(&all, "env=%s%c", json_string_value(json_array_get(variables, i)), '\0');
	buf_append(&all, "", 1);
	return (const char *)all.data;
}

/* Opening it makes it the controlling terminal, under a name that ttyname() can find. */
static void take_terminal(const char *path)
{
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd < 0 || dup2(fd, STDIN_FILENO) < 0 || dup2(fd, STDOUT_FILENO) < 0 || dup2(fd, STDERR_FILENO) < 0)
		give_up(EXIT_NOT_EXECUTABLE, "open", path);
	(void)setenv("TERM", "xterm", 0); /* images have few other descriptions */
}

static bool copy(int from, int to)
{
	static char data[COPY_BYTES];
	ssize_t n;

	while ((n = read(from, data, sizeof data)) > 0)
		for (ssize_t at = 0, written; at < n; at += written) {
			written = write(to, data + at, (size_t)(n - at));
			if (written <= 0)
				return false;
		}
	return n == 0;
}

[[noreturn]] static void read_file(const char *path, bool is_probe)
{
	int fd = open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC | (is_probe ? O_NONBLOCK : 0));

	if (fd < 0 || (!is_probe && !copy(fd, STDOUT_FILENO)))
		give_up(1, "read", path);
	_exit(0);
}

/* A finished copy survives a failover. */
[[noreturn]] static void write_file(const char *path, mode_t mode)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOCTTY | O_CLOEXEC, mode & 0777);

	if (fd < 0)
		give_up(1, "write", path);
	if (!copy(STDIN_FILENO, fd) || (fsync(fd) < 0 && errno != EINVAL))
		give_up(1, "finish writing", path);
	_exit(0);
}

/* With @service, the words follow its entry point. */
[[noreturn]] static void run(const json_t *words, const struct service *service)
{
	const char **argv = xcalloc(json_array_size(words) + 1, sizeof *argv);
	const char *program;

	for (size_t i = 0; i < json_array_size(words); i++)
		argv[i] = json_string_value(json_array_get(words, i));
	if (service)
		argv = (const char **)program_arguments(service, argv);
	program = argv[0] ? argv[0] : "";
	(void)execvp(program, (char *const *)argv);
	give_up(errno == ENOENT ? EXIT_NOT_FOUND : EXIT_NOT_EXECUTABLE, "run", program);
}

void command_execute(const struct service *service, const json_t *arguments, const char *terminal)
{
	const char *source = string_at(arguments, "read"), *target = string_at(arguments, "write");

	closefrom(STDERR_FILENO + 1); /* a copy would hold the pipes of all sessions open */
	program_enter(service, with_overrides(service->settings, arguments));
	if (terminal[0])
		take_terminal(terminal);
	if (source)
		read_file(source, json_is_true(json_object_get(arguments, "probe")));
	if (target)
		write_file(target, (mode_t)json_integer_value(json_object_get(arguments, "mode")));
	run(json_object_get(arguments, "command"),
	    json_is_true(json_object_get(arguments, "entrypoint")) ? service : NULL);
}
