/* SPDX-License-Identifier: Apache-2.0
 * Runs kedge-git for one request, and waits for its response. */
#include "features/gitops/protocol.h"

#include "agent/host/host.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define CLEANUP_TIME (2 * USEC_PER_SEC)

static int spawn(int control, pid_t *ret, struct err *e)
{
	char path[PATH_BYTES_MAX], search[] = "PATH=/usr/bin:/bin";
	char *const argv[] = {path, NULL}, *const environment[] = {search, NULL};
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	int rc = spawn_beside(GITOPS_PROGRAM, path, e);

	if (rc < 0)
		return rc;
	CHECK(posix_spawn_file_actions_init(&actions) == 0 && posix_spawnattr_init(&attributes) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, control, STDIN_FILENO) == 0);
	CHECK(posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1) == 0);
	CHECK(posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID) == 0);
	rc = posix_spawn(ret, path, &actions, &attributes, argv, environment);
	CHECK(posix_spawn_file_actions_destroy(&actions) == 0 && posix_spawnattr_destroy(&attributes) == 0);
	return rc ? err_set(e, -EAGAIN, "start %s: %s", path, strerror(rc)) : 0;
}

static int exchange(const struct buf *request, const _Atomic bool *cancel, struct buf *ret, struct err *e)
{
	int control[2], rc;
	pid_t pid = 0;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, control) < 0)
		return err_set(e, -EAGAIN, "create a socket: %s", strerror(errno));
	rc = spawn(control[1], &pid, e);
	(void)close(control[1]);
	if (rc == 0) {
		CHECK(pid > 1);
		if (!gitops_send(control[0], request) || shutdown(control[0], SHUT_WR) < 0 ||
		    !gitops_receive(control[0], GITOPS_TIMEOUT, cancel, ret)) {
			rc = err_set(e, -EAGAIN, "the fetch did not finish in time: check the link to the server");
			(void)kill(-pid, SIGTERM);
			(void)gitops_receive(control[0], CLEANUP_TIME, NULL, ret);
		}
		(void)kill(-pid, SIGKILL);
		(void)TEMP_FAILURE_RETRY(waitpid(pid, NULL, 0));
	}
	(void)close(control[0]);
	return rc;
}

static bool is_bundle(const struct buf *bundle)
{
	struct unpack u = {0};
	size_t used = 0;
	bool is_valid = unpack_scan(bundle->data, bundle->len, &used) == 0 && used == bundle->len &&
			unpack_open(&u, bundle->data, bundle->len) == 0 && unpack_is_text(u.root) &&
			unpack_count(u.root) <= GITOPS_DOCUMENTS_MAX;

	unpack_free(&u);
	return is_valid;
}

/* Consumes the response, which leaves the bundle in @data. */
static bool decode(struct buf *data, struct gitops_response *ret)
{
	size_t used = 0;

	if (data->len == 0 || message_decode(&gitops_response_type, data->data, data->len, ret, &used) < 0)
		return false;
	buf_consume(data, used);
	for (char *c = ret->error.text; *c; c++) /* it may quote the server */
		if (*c < ' ' || *c > '~')
			*c = *c == '\n' ? ' ' : '?';
	return ret->state < GITOPS_STATES && (ret->state == GITOPS_UNREACHABLE || source_is_commit(ret->head)) &&
	       (data->len == 0 || is_bundle(data));
}

void gitops_fetch(const struct gitops_request *request, const _Atomic bool *cancel, struct gitops_response *ret)
{
	struct err e = {.text = GITOPS_PROGRAM " exited unexpectedly: see the journal of the leader"};
	struct buf message = {0}, data = {0};

	message_encode(&gitops_request_type, request, &message);
	if (exchange(&message, cancel, &data, &e) == 0 && decode(&data, ret)) {
		ret->bundle = data;
	} else {
		*ret = (struct gitops_response){.state = GITOPS_UNREACHABLE, .error = e};
		buf_free(&data);
	}
	explicit_bzero(message.data, message.len);
	buf_free(&message);
}
