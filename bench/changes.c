/* SPDX-License-Identifier: Apache-2.0
 * Clients that change the cluster's state: each has a connection, and asks again as soon as it is answered. Prints how
 * many changes were committed, in how many seconds, and after how many microseconds the median and the 99th of a
 * hundred were answered.
 *
 * usage: bench_changes ADDRESS CA CERT KEY VM CLIENTS SECONDS     VM: one that is not to run; it is told so again */
#include "net/net.h"
#include "proto/call.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE    (20 * USEC_PER_SEC)
#define CLIENTS_MAX 4096
#define CHANGES_MAX (1u << 20) /* of one client */
#define STACK_BYTES (256u << 10)

struct asker {
	pthread_t thread;
	struct net_client *conn;
	const char *vm;
	uint64_t session;
	usec_t until;
	uint32_t *took; /* microseconds, of each change */
	size_t n;
	struct err error;
};

static void pack_request(const struct asker *a, uint64_t num, struct buf *ret)
{
	struct buf params = {0};

	call_params(ARGS(ARG_STR("name", a->vm), ARG_SESSION(a->session, num)), &params);
	call_request(num, "vm.stop", &params, ret);
	buf_free(&params);
}

static int receive(struct asker *a)
{
	struct unpack_progress seen = {0};
	struct buf answer = {0};
	struct unpack u = {0};
	size_t used;
	int rc;

	while ((rc = unpack_scan_on(&seen, answer.data, answer.len, &used)) == -EAGAIN && a->error.code == 0)
		if (net_client_recv(a->conn, clock_boottime() + PATIENCE, &answer, &a->error) == 0)
			(void)err_set(&a->error, -ECONNRESET, "the agent closed the connection");
	if (a->error.code == 0 && (rc < 0 || call_open(&u, answer.data, answer.len, &(struct reply){0}) < 0))
		(void)err_set(&a->error, -EPROTO, "a change was refused");
	unpack_free(&u);
	buf_free(&answer);
	return a->error.code;
}

static void *ask(void *ctx)
{
	struct asker *a = ctx;
	struct buf request = {0};

	for (usec_t began = clock_boottime(); began < a->until && a->n < CHANGES_MAX;) {
		usec_t now;

		request.len = 0;
		pack_request(a, a->n + 1, &request);
		if (net_client_send(a->conn, request.data, request.len, &a->error) < 0 || receive(a) < 0)
			break;
		now = clock_boottime();
		a->took[a->n++] = (uint32_t)(now - began);
		began = now;
	}
	buf_free(&request);
	return NULL;
}

static int by_time(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

static int tell(const struct asker *askers, size_t n, usec_t took)
{
	uint32_t *all = NULL;
	size_t total = 0, failed = 0;

	for (size_t i = 0; i < n; i++) {
		all = xrealloc(all, (total + askers[i].n + 1) * sizeof *all);
		memcpy(all + total, askers[i].took, askers[i].n * sizeof *all);
		total += askers[i].n;
		if (askers[i].error.code && failed++ == 0)
			(void)fprintf(stderr, "bench_changes: %s\n", askers[i].error.text);
	}
	qsort(all, total, sizeof *all, by_time);
	if (total)
		(void)printf("%zu %.3f %u %u\n", total, (double)took / USEC_PER_SEC, all[total / 2],
			     all[total * 99 / 100]);
	free(all);
	return failed || !total ? 1 : 0;
}

int main(int argc, char **argv)
{
	size_t n = argc == 8 ? strtoul(argv[6], NULL, 10) : 0;
	struct asker *askers;
	pthread_attr_t attr;
	usec_t began;
	int rc;

	if (n < 1 || n > CLIENTS_MAX) {
		(void)fprintf(stderr, "usage: bench_changes ADDRESS CA CERT KEY VM CLIENTS SECONDS\n");
		return 2;
	}
	askers = xcalloc(n, sizeof *askers);
	for (size_t i = 0; i < n; i++) {
		struct asker *a = &askers[i];

		a->vm = argv[5];
		a->took = xcalloc(CHANGES_MAX, sizeof *a->took);
		CHECK(getentropy(&a->session, sizeof a->session) == 0);
		a->session >>= 2;
		rc = net_client_tls(argv[1], argv[2], argv[3], argv[4], PATIENCE, &a->conn, &a->error);
		if (rc < 0) {
			(void)fprintf(stderr, "bench_changes: client %zu: %s\n", i + 1, a->error.text);
			return 1;
		}
	}
	CHECK(pthread_attr_init(&attr) == 0 && pthread_attr_setstacksize(&attr, STACK_BYTES) == 0);
	began = clock_boottime();
	for (size_t i = 0; i < n; i++) {
		askers[i].until = began + strtoul(argv[7], NULL, 10) * USEC_PER_SEC;
		CHECK(pthread_create(&askers[i].thread, &attr, ask, &askers[i]) == 0);
	}
	for (size_t i = 0; i < n; i++)
		CHECK(pthread_join(askers[i].thread, NULL) == 0);
	rc = tell(askers, n, clock_boottime() - began);
	for (size_t i = 0; i < n; i++) {
		askers[i].conn = net_client_close(askers[i].conn);
		free(askers[i].took);
	}
	free(askers);
	return rc;
}
