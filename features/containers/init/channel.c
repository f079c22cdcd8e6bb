/* SPDX-License-Identifier: Apache-2.0
 * The guest agent's protocol: each request and each response is a line of JSON. */
#include "features/containers/init/channel.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REQUEST_BYTES (128 << 10) /* twice what a node sends */
#define WRITE_WAIT_MS 5000

static json_t *echo_id(const json_t *arguments)
{
	return json_incref(json_object_get(arguments, "id"));
}

static json_t *pong(const json_t *arguments)
{
	(void)arguments;
	return json_object();
}

/* NULL: there is no such command. */
static json_t *dispatch(const char *command, const json_t *arguments)
{
	static const struct {
		const char *name;
		json_t *(*run)(const json_t *arguments);
	} commands[] = {
		{"guest-sync", echo_id}, /* from libvirt itself */
		{"guest-ping", pong},
		{"guest-fsfreeze-status", disks_freeze_status},
		{"guest-fsfreeze-freeze", disks_freeze},
		{"guest-fsfreeze-thaw", disks_end_freeze},
		{"guest-get-fsinfo", disks_describe},
		{"guest-get-osinfo", status_system},
		{"kedge-get-memory", status_memory},
		{"kedge-health", status_health},
		{"kedge-services", status_services},
		{"kedge-space", disks_list_short},
		{"kedge-ping", pong},
		{"kedge-open", session_open},
		{"kedge-exchange", session_exchange},
		{"kedge-close", session_close},
	};

	for (size_t i = 0; i < sizeof commands / sizeof *commands; i++)
		if (strcmp(command, commands[i].name) == 0)
			return commands[i].run(arguments);
	return NULL;
}

static bool send_all(int channel, const char *data, size_t left)
{
	while (left > 0) {
		struct pollfd room = {channel, POLLOUT, 0};
		ssize_t n = write(channel, data, left);

		if (n > 0) {
			data += n;
			left -= (size_t)n;
		} else if ((n < 0 && errno != EAGAIN) || poll(&room, 1, WRITE_WAIT_MS) <= 0 ||
			   room.revents != POLLOUT) {
			return false;
		}
	}
	return true;
}

static void respond(int channel, const char *line, size_t length)
{
	json_t *request = json_loadb(line, length, 0, NULL);
	const char *command = json_string_value(json_object_get(request, "execute"));
	json_t *result = command ? dispatch(command, json_object_get(request, "arguments")) : NULL;
	json_t *response = result ? json_pack("{s:o}", "return", result)
				  : json_pack("{s:{s:s, s:s}}", "error", "class", "CommandNotFound", "desc",
					      "a container has no guest agent");
	char *text = json_dumps(response, JSON_COMPACT);

	if (text && send_all(channel, text, strlen(text)))
		(void)send_all(channel, "\n", 1);
	free(text);
	json_decref(response);
	json_decref(request);
}

/* It returns after a response, so that a busy client cannot keep kedge-init from its other work. */
bool channel_serve(int channel)
{
	static char input[REQUEST_BYTES];
	static size_t length;
	const char *end = NULL;

	while (!end) {
		ssize_t n;

		length %= sizeof input; /* the start of an overlong line is dropped */
		n = read(channel, input + length, sizeof input - length);
		if (n == 0)
			length = 0;
		if (n <= 0)
			return n < 0 && errno == EAGAIN;
		end = memchr(input + length, '\n', (size_t)n);
		length += (size_t)n;
	}
	for (; end; end = memchr(input, '\n', length)) {
		respond(channel, input, (size_t)(end - input));
		length -= (size_t)(end + 1 - input);
		memmove(input, end + 1, length);
	}
	return true;
}
