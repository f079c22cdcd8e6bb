/* SPDX-License-Identifier: Apache-2.0
 * Finds out how a container's program ended, from the last line that kedge-init wrote to the serial console. The guest
 * controls that text, so only a number is taken from it, and whether memory ran out. */
#include "agent/host/guests_internal.h"

#include "agent/node/shutdown.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define INIT_PREFIX "kedge-init: "
#define NOT_STOPPED "the program did not stop"
#define NO_MEMORY   ": out of memory"
#define ADD_MEMORY  "; raise the VM's memory (x-kedge.memory in a Compose file)"
#define TAIL_BYTES  2048
#define NUMBER_MAX  255

static bool is_container(struct store *store, const char *vm)
{
	struct buf spec = {0};
	struct unpack u = {0};
	bool ret = store_spec(store, "vm", vm, &spec) && unpack_open(&u, spec.data, spec.len) == 0 &&
		   unpack_is_str(unpack_key(unpack_key(u.root, "container"), "image"));

	unpack_free(&u);
	buf_free(&spec);
	return ret;
}

static int open_log(const struct guest *guest, uint64_t *ret_size)
{
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 8];
	struct stat st = {0};
	int fd;

	(void)snprintf(path, sizeof path, "%s/%s.log", guest->all->console_dir, guest->vm);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && fstat(fd, &st) == 0)
		*ret_size = (uint64_t)st.st_size;
	return fd;
}

void guest_container_added(struct guest *guest)
{
	int fd;

	guest->container.is_one = is_container(guest->all->health.store, guest->vm);
	fd = guest->container.is_one ? open_log(guest, &guest->container.log_start) : -1;
	if (fd >= 0)
		(void)close(fd);
}

/* The text after the last INIT_PREFIX of this run, or "". A log that has shrunk was trimmed. */
static const char *read_last_line(const struct guest *guest, char text[TAIL_BYTES + 1])
{
	uint64_t size = 0;
	int fd = open_log(guest, &size);
	uint64_t from = size < guest->container.log_start ? 0 : guest->container.log_start;
	const char *last = "";
	ssize_t n;

	if (fd < 0)
		return last;
	n = pread(fd, text, TAIL_BYTES, (off_t)(size - from > TAIL_BYTES ? size - TAIL_BYTES : from));
	(void)close(fd);
	if (n <= 0)
		return last;
	text[n] = '\0';
	for (const char *at = text; (at = memmem(at, (size_t)(text + n - at), INIT_PREFIX, strlen(INIT_PREFIX)));)
		last = at += strlen(INIT_PREFIX);
	return last;
}

bool guest_container_explain_exit(const struct guest *guest, char reason[REASON_BYTES_MAX])
{
	static const char *const endings[] = {REASON_PROGRAM "exited with status ",
					      REASON_PROGRAM "was ended by signal "};
	char text[TAIL_BYTES + 1];
	const char *line = guest->container.is_one ? read_last_line(guest, text) : "";

	if (strncmp(line, NOT_STOPPED, strlen(NOT_STOPPED)) == 0)
		node_vm_forced_off(guest->all->node, guest->vm);
	if (strncmp(line, "error: ", strlen("error: ")) == 0) {
		text_fit(reason, REASON_BYTES_MAX, REASON_PROGRAM "could not be started (kedge vm logs)");
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(endings); i++) {
		unsigned long number;
		char *rest;

		if (strncmp(line, endings[i], strlen(endings[i])) != 0)
			continue;
		number = strtoul(line + strlen(endings[i]), &rest, 10);
		if (number > NUMBER_MAX)
			break;
		(void)snprintf(reason, REASON_BYTES_MAX, "%s%lu%s", endings[i], number,
			       strncmp(rest, NO_MEMORY, strlen(NO_MEMORY)) == 0 ? NO_MEMORY ADD_MEMORY : "");
		return true;
	}
	return false;
}

bool guest_container_is_finished(const struct guest *guest, const char *reason)
{
	const struct store_vm *row = node_find_vm(guest->all->node, guest->vm);
	char policy[NAME_BYTES_MAX] = "";
	uint64_t retries = 0;
	struct buf spec = {0};
	struct unpack u = {0};

	if (!row || row->gen != guest->gen)
		return false;
	if (store_spec(guest->all->health.store, "vm", guest->vm, &spec) && unpack_open(&u, spec.data, spec.len) == 0) {
		const struct msgpack_object *container = unpack_key(u.root, "container");

		(void)unpack_str(unpack_key(container, "restart"), policy, sizeof policy);
		(void)unpack_u64(unpack_key(container, "max-retries"), &retries);
	}
	unpack_free(&u);
	buf_free(&spec);
	return strcmp(policy, "on-failure") == 0 && (strcmp(reason, REASON_COMPLETED) == 0 ||
						     (retries > 0 && store_fails_next(row, clock_cluster()) > retries));
}
