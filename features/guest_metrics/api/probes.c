/* SPDX-License-Identifier: Apache-2.0
 * Runs probes on the core loop, which owns the guests. It only copies the responses; the service loop parses them.
 *
 * Each loop has its own array, and a probe keeps its index in both. */
#include "features/guest_metrics/api/internal.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void response_cb(void *ctx, const char *response, int code, const char *reason);

static void send_next(struct probe *p)
{
	if (p->n_answered == p->n_commands || (p->n_answered == 1 && !p->responses[0]) ||
	    !guests_call_agent(p->guests, p->vm, p->gen, p->commands[p->n_answered], response_cb, p))
		p->state = PROBE_DONE;
}

static void response_cb(void *ctx, const char *response, int, const char *)
{
	struct probe *p = ctx;

	CHECK(p->state == PROBE_SENT && p->n_answered < p->n_commands);
	p->responses[p->n_answered++] =
		response && strnlen(response, SAMPLE_RESPONSE_MAX) < SAMPLE_RESPONSE_MAX ? xstrdup(response) : NULL;
	send_next(p);
}

static void read_tail(struct api *core, struct probe *p)
{
	char path[CONSOLE_PATH_BYTES];
	struct stat st;
	ssize_t n = 0;
	int fd;

	console_log_path(core->console, p->vm, path);
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NOATIME);
	if (fd < 0)
		return;
	if (fstat(fd, &st) == 0)
		n = pread(fd, p->tail, sizeof p->tail,
			  st.st_size > PROBE_TAIL_BYTES ? st.st_size - PROBE_TAIL_BYTES : 0);
	p->tail_bytes = n > 0 ? (size_t)n : 0;
	(void)close(fd);
}

static void exchange_cb(void *core_api, void *service_probes)
{
	struct api *core = core_api;
	struct guest_metrics *own = guest_metrics_of(core);
	struct probe *theirs = service_probes;

	if (!own->probes && !own->is_closed)
		own->probes = xcalloc(PROBES_MAX, sizeof *own->probes);
	for (size_t i = 0; i < PROBES_MAX && own->probes; i++) {
		struct probe *p = &own->probes[i];

		if (theirs[i].state == PROBE_NEW) {
			CHECK(p->state == PROBE_FREE);
			theirs[i].state = PROBE_SENT;
			*p = theirs[i];
			p->guests = core->guests;
			if (p->wants_console)
				read_tail(core, p);
			send_next(p);
		}
		if (p->state == PROBE_DONE) {
			theirs[i] = *p;
			*p = (struct probe){0};
		}
	}
}

void probes_exchange(struct api *api)
{
	api_call_core(api, exchange_cb, guest_metrics_of(api)->probes);
}

void probe_release(struct probe *probe)
{
	for (size_t i = 0; i < probe->n_answered; i++)
		free(probe->responses[i]);
	*probe = (struct probe){0};
}

void probes_close(struct api *api)
{
	struct guest_metrics *own = guest_metrics_of(api);

	for (size_t i = 0; i < PROBES_MAX && own->probes; i++) {
		if (own->probes[i].state == PROBE_SENT)
			guests_cancel_calls(own->probes[i].guests, &own->probes[i]);
		probe_release(&own->probes[i]);
	}
	free(own->probes);
	own->probes = NULL;
	own->is_closed = true;
}
