/* SPDX-License-Identifier: Apache-2.0
 * A node's part: it passes its task to kedge-host, and reports that program's files. They are on a tmpfs, so a result
 * outlives kedged, which the update restarts, but not a power loss, after which the task is repeated. */
#include "features/updates/api/updates.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LOOK_EVERY     (500 * USEC_PER_MS)
#define REPORT_EVERY   (5 * USEC_PER_SEC)
#define REPEAT_EVERY   (5 * USEC_PER_SEC) /* a request that found kedge-host busy */
#define CHECK_EVERY    (3600 * USEC_PER_SEC)
#define RECHECK_EVERY  (60 * USEC_PER_SEC) /* while the version is unknown */
#define FILE_BYTES_MAX 4096

struct task {
	uint64_t id;
	const char *verb;
	char version[NAME_BYTES_MAX];
};

static struct sockaddr_un address_of(const char *dir)
{
	struct sockaddr_un to = {.sun_family = AF_UNIX};

	(void)snprintf(to.sun_path, sizeof to.sun_path, "%.100s/socket", dir);
	return to;
}

int updates_helper_request(struct api *api, const char *line, struct err *e)
{
	const char *dir = updates_of(api)->own.dir;
	struct sockaddr_un to;
	int fd;

	if (!dir)
		return err_set(e, PROTO_E_CONFLICT, "node %s lacks kedge-host.socket: install the kedge package",
			       api->name);
	to = address_of(dir);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd >= 0 && connect(fd, (struct sockaddr *)&to, sizeof to) == 0 &&
	    send(fd, line, strlen(line), MSG_NOSIGNAL) >= 0)
		return fd;
	(void)err_set(e, PROTO_E_CONFLICT, "node %s: %s: %s (check kedge-host.socket)", api->name, to.sun_path,
		      strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	return e->code;
}

/* ---- the report ---- */

void updates_mask(char *text, size_t n)
{
	for (size_t i = 0, length; i < n; i += length ? length : 1) {
		unsigned char c = (unsigned char)text[i];

		length = text_character(text + i, n - i);
		if (length == 0 || c == 0x7f || (c < ' ' && c != '\n' && c != '\t'))
			text[i] = '?';
		else if (c == 0xc2 && (unsigned char)text[i + 1] < 0xa0) /* C1 controls */
			text[i] = text[i + 1] = '?';
	}
}

static void append_file(const char *dir, const char *name, struct buf *lines)
{
	char path[PATH_BYTES_MAX];
	struct buf file = {0};

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	buf_append(lines, "\n", 1);
	if (file_read(path, FILE_BYTES_MAX, &file, &(struct err){0}) == 0)
		buf_append(lines, file.data, file.len);
	buf_free(&file);
}

static const char *get(const struct buf *lines, const char *key, char *ret, size_t size)
{
	char text[FILE_BYTES_MAX];
	const char *at;

	(void)snprintf(text, sizeof text, "\n%s=", key);
	at = strstr((const char *)lines->data, text);
	at = at ? at + strlen(text) : "";
	(void)snprintf(text, sizeof text, "%.*s", (int)strcspn(at, "\n"), at);
	text_fit(ret, size, text);
	return ret;
}

static uint64_t get_number(const struct buf *lines, const char *key)
{
	char text[NAME_BYTES_MAX];

	return strtoull(get(lines, key, text, sizeof text), NULL, 10);
}

static uint64_t age_of(uint64_t then)
{
	uint64_t now = clock_wall() / USEC_PER_SEC;

	if (then == 0)
		return 0;
	return now > then ? now - then : 1;
}

static void read_image(struct api *api, const struct buf *lines, struct software_image *ret)
{
	char text[NAME_BYTES_MAX];

	ret->is_used = get(lines, "image", text, sizeof text)[0] != '\0';
	(void)get(lines, "left", ret->left, sizeof ret->left);
	ret->age = age_of(get_number(lines, "built"));
	if (get_number(lines, "previous_level") >= store_level(api->store))
		(void)get(lines, "previous", ret->previous, sizeof ret->previous);
}

/* kedge-host writes the result last, so the status is at least as new. */
static void report(struct api *api, const struct updates *u)
{
	struct software s = {.is_checking = u->own.wants_refresh || u->own.is_refreshing};
	const struct sockaddr_un to = address_of(u->own.dir);
	char text[NAME_BYTES_MAX];
	struct buf lines = {0};

	if (access(to.sun_path, F_OK) < 0)
		return;
	append_file(u->own.dir, "result", &lines);
	append_file(u->own.dir, "status", &lines);
	append_file(u->own.dir, "progress", &lines);
	updates_mask((char *)lines.data, lines.len);
	buf_append(&lines, "", 1);
	(void)get(&lines, "version", s.version, sizeof s.version);
	(void)get(&lines, "available", s.available, sizeof s.available);
	(void)get(&lines, "builds", s.builds, sizeof s.builds);
	(void)get(&lines, "os", s.os, sizeof s.os);
	(void)get(&lines, "kernel", s.kernel, sizeof s.kernel);
	(void)get(&lines, "qemu", s.qemu, sizeof s.qemu);
	(void)get(&lines, "problem", s.problem, sizeof s.problem);
	(void)get(&lines, "error", s.error, sizeof s.error);
	(void)get(&lines, "progress", s.progress, sizeof s.progress);
	s.task = get_number(&lines, "task");
	s.pending = get_number(&lines, "pending");
	s.security = get_number(&lines, "security");
	s.checked_age = age_of(get_number(&lines, "checked"));
	s.security_age = age_of(get_number(&lines, "exposed"));
	s.offered_age = age_of(get_number(&lines, "offered"));
	s.failing_age = age_of(get_number(&lines, "failing"));
	s.lacks_pending = strcmp(get(&lines, "pending", text, sizeof text), "unknown") == 0;
	read_image(api, &lines, &s.image);
	s.has_backported_qemu = get(&lines, "backported_qemu", text, sizeof text)[0] != '\0';
	s.knows_security = get(&lines, "security", text, sizeof text)[0] != '\0';
	s.needs_reboot = strcmp(get(&lines, "reboot", text, sizeof text), "yes") == 0;
	buf_free(&lines);
	if (s.os[0])
		updates_publish(api, &s);
}

/* ---- tasks ---- */

static struct task task_of(const struct update *u, uint64_t id, const char *verb)
{
	struct task t = {.id = id, .verb = verb};

	memcpy(t.version, u->status.target, sizeof t.version);
	return t;
}

static struct task task_of_turn(struct api *api, const struct update *u)
{
	struct store_power power;

	store_power(api->store, &power);
	if (power.id != u->status.power || !site_update_is_due(api, power.revision)) /* O1 */
		return (struct task){0};
	return task_of(u, power.revision, power.state == POWER_INSTALLING ? "install" : "confirm");
}

/* Its ID is 0 if there is none. */
static struct task find_task(struct api *api)
{
	struct update all[UPDATES_MAX];
	const struct update *end = all + updates_load(api, all);

	for (const struct update *u = all; u < end; u++)
		if (u->status.node == api->self)
			return task_of_turn(api, u);
	for (const struct update *u = all; u < end; u++)
		if (u->status.task && (!u->spec.node[0] || method_find_node(api, u->spec.node) == api->self))
			return task_of(u, u->status.task, u->status.phase == UPDATE_CHECKING ? "refresh" : "download");
	return (struct task){0};
}

static void request_next(struct api *api, struct updates *u, usec_t now)
{
	const struct software *own = &u->reports[api->self].software;
	struct task t = find_task(api);
	char line[2 * NAME_BYTES_MAX];
	struct err e = {0};

	if (t.id && t.id != own->task) {
		if (t.id == u->own.task && now < u->own.next_request)
			return;
		u->own.task = t.id;
		u->own.next_request = now + REPEAT_EVERY;
	} else if (u->own.wants_refresh) {
		t = (struct task){.verb = "refresh"};
		u->own.wants_refresh = false;
		u->own.is_refreshing = true;
	} else if (!u->own.checked_at || now - u->own.checked_at >= (own->version[0] ? CHECK_EVERY : RECHECK_EVERY)) {
		t = (struct task){.verb = u->own.checked_at && own->version[0] ? "check" : "status"};
		u->own.checked_at = now;
	} else {
		return;
	}
	(void)snprintf(line, sizeof line, "%s %" PRIu64 " %s\n", t.verb, t.id, t.version);
	u->own.fd = updates_helper_request(api, line, &e);
	if (u->own.fd < 0)
		log_debug("%s", e.text);
}

/* O4. With allow-restart, the VMs may have no other node. */
static void hold_unconfirmed(struct api *api, struct updates *u)
{
	bool level = false, drain = false, has_turn = false;
	struct update all[UPDATES_MAX];

	for (size_t i = 0, n = updates_load(api, all); i < n; i++) {
		level |= all[i].status.unconfirmed != 0;
		drain |= all[i].status.unconfirmed == api->self && !all[i].spec.allow_restart;
		has_turn |= all[i].status.node == api->self;
	}
	drain &= !has_turn;
	if (level != u->own.holds_level || drain != u->own.holds_drain)
		site_update_hold(api, level, drain);
	u->own.holds_level = level;
	u->own.holds_drain = drain;
}

void updates_helper_step(struct api *api, usec_t now)
{
	struct updates *u = updates_of(api);

	if (!u->own.dir || now < u->own.next_look)
		return;
	u->own.next_look = now + LOOK_EVERY;
	hold_unconfirmed(api, u);
	if (u->own.fd >= 0 && (recv(u->own.fd, &(char){0}, 1, 0) >= 0 || errno != EAGAIN)) {
		(void)close(u->own.fd);
		u->own.fd = -1;
		u->own.next_report = 0;
	}
	u->own.is_refreshing &= u->own.fd >= 0;
	if (now >= u->own.next_report) {
		u->own.next_report = now + REPORT_EVERY;
		report(api, u);
	}
	if (u->own.fd < 0)
		request_next(api, u, now);
}
