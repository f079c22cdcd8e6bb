/* SPDX-License-Identifier: Apache-2.0
 * The start of a locked node. kedged waits for the storage key, from the providers or from `kedge encryption unlock`.
 * Meanwhile it supervises the guard, satisfies systemd, and refuses local requests with the reason. Remote clients
 * learn only that it is locked. */
#include "features/encryption/api/feature.h"

#include "base/storage/storage.h"
#include "net/net.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define TURN_MS       50
#define TELL_EVERY    USEC_PER_SEC
#define LOG_EVERY     (60 * USEC_PER_SEC)
#define READY_AFTER   (3 * USEC_PER_SEC) /* so that systemd's start timeout never ends the wait */
#define CLIENT_WAIT   (500 * USEC_PER_MS)
#define REQUEST_BYTES 4096

struct locked {
	const struct config *config;
	struct opener *opener;
	int listener, port; /* the local socket and the TCP port; negative: there is none */
	struct sockaddr_un address;
	char reason[sizeof((struct err){0}.text)];
	usec_t ready_at, next_tell, next_log;
};

static void listen_locally(struct locked *l)
{
	mode_t mask = umask(0077);

	l->address.sun_family = AF_UNIX;
	l->listener = -1;
	if (snprintf(l->address.sun_path, sizeof l->address.sun_path, "%s/run/ctl.sock", l->config->dir) <
	    (int)sizeof l->address.sun_path) {
		(void)unlink(l->address.sun_path);
		l->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	}
	if (l->listener >= 0 && (bind(l->listener, (struct sockaddr *)&l->address, sizeof l->address) < 0 ||
				 listen(l->listener, SOMAXCONN) < 0)) {
		log_warning("listen on %s: %s", l->address.sun_path, strerror(errno));
		(void)close(l->listener);
		l->listener = -1;
	}
	(void)umask(mask);
}

/* Returns whether an attempt has failed. */
static bool describe(struct locked *l)
{
	struct buf why = {0};
	bool has_failed = opener_describe(l->opener, &why);

	buf_append(&why, "", 1);
	(void)snprintf(l->reason, sizeof l->reason, "node %s is locked: %.270s. %s", l->config->name,
		       (const char *)why.data, opener_remedy(l->opener));
	buf_free(&why);
	return has_failed;
}

/* Returns the request's ID. A client that is too slow or sends too much gets the response anyway. */
static uint64_t read_request(int fd)
{
	struct pollfd readable = {.fd = fd, .events = POLLIN};
	uint8_t request[REQUEST_BYTES];
	struct unpack u = {0};
	uint64_t id = 1;
	ssize_t n = poll(&readable, 1, CLIENT_WAIT / USEC_PER_MS) > 0 ? read(fd, request, sizeof request) : 0;

	if (n > 0 && unpack_open(&u, request, (size_t)n) == 0)
		(void)unpack_u64(unpack_at(u.root, 1), &id);
	unpack_free(&u);
	return id;
}

static void refuse_client(struct locked *l)
{
	int fd = accept4(l->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	struct buf response = {0};

	if (fd < 0)
		return;
	(void)describe(l);
	ctl_pack_error(&response, read_request(fd), PROTO_E_CONFLICT, l->reason);
	(void)send(fd, response.data, response.len, MSG_NOSIGNAL);
	(void)close(fd);
	buf_free(&response);
}

/* Not notify_alive(): it would shorten the watchdog's timeout, which the rest of the start could then exceed. */
static void tell(struct locked *l, usec_t now)
{
	char status[sizeof l->reason + 32];

	l->next_tell = now + TELL_EVERY;
	if (describe(l) && now >= l->next_log) {
		l->next_log = now + LOG_EVERY;
		log_warning("%s", l->reason);
	}
	for (char *c = l->reason; (c = strchr(c, '\n'));)
		*c = ' ';
	(void)snprintf(status, sizeof status, "%sWATCHDOG=1\nSTATUS=%s", now >= l->ready_at ? "READY=1\n" : "",
		       l->reason);
	notify_say(status);
}

static bool has_key(struct locked *l)
{
	const char *dir = l->config->dir;
	uint8_t key[STORAGE_KEY_BYTES];
	struct err e = {0};
	bool found = storage_key_cached(dir, key);

	if (found) {
		log_info("unlocked with the recovery key");
	} else if (opener_poll(l->opener, key)) {
		found = storage_key_cache(dir, key, &e) == 0;
		if (found)
			log_info("unlocked by the key providers");
		else
			log_error("the key from the providers is unusable: %s", e.text);
	}
	explicit_bzero(key, sizeof key);
	return found;
}

static bool is_locked(const char *dir)
{
	uint8_t key[STORAGE_KEY_BYTES];
	bool locked = storage_is_encrypted(dir) && !storage_key_cached(dir, key);

	explicit_bzero(key, sizeof key);
	return locked;
}

void agent_wait_for_key(const struct config *config, struct guard_link *guard)
{
	const struct keys_options options = agent_keys_options(config);
	struct locked l = {.config = config, .port = -1, .ready_at = clock_boottime() + READY_AFTER};

	if (!is_locked(config->dir))
		return;
	log_info("this node is encrypted; requesting its key from the key providers");
	l.opener = opener_new(config->dir, &options);
	listen_locally(&l);
	while (!has_key(&l)) {
		struct pollfd clients[] = {{.fd = l.listener, .events = POLLIN}, {.fd = l.port, .events = POLLIN}};

		if (guard)
			guard_link_step(guard);
		if (clock_boottime() >= l.next_tell)
			tell(&l, clock_boottime());
		if (l.port < 0) /* the address may not be configured yet */
			l.port = net_locked_listen(config->listen, &(struct err){0});
		(void)poll(clients, ARRAY_LEN(clients), TURN_MS);
		if (clients[0].revents)
			refuse_client(&l);
		if (clients[1].revents)
			net_locked_refuse(l.port);
	}
	if (l.port >= 0)
		(void)close(l.port);
	if (l.listener >= 0)
		(void)close(l.listener);
	l.opener = opener_free(l.opener);
	notify_say("WATCHDOG=1\nSTATUS=");
}
