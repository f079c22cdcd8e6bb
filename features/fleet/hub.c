/* SPDX-License-Identifier: Apache-2.0
 * The event loop of a hub's kedge-fleet. */
#include "features/fleet/hub.h"

#include <malloc.h>
#include <poll.h>
#include <sys/epoll.h>

#define TICK_MS         500
#define TRIM_TICKS      20
#define FIGURES_TICKS   10
#define EVENTS_PER_TURN 64

static void expire(struct connection *c, usec_t now)
{
	if (c && now >= c->deadline)
		hub_close(c);
	else if (c)
		c->frames = 0;
}

static void tick(struct hub *h, usec_t now)
{
	struct fleet_summary summary = {.settled = h->settled};

	for (size_t i = 0; i < HUB_HANDSHAKES_MAX; i++)
		expire(h->handshakes[i], now);
	for (size_t i = 0; i < h->n_sites; i++) {
		const struct site *s = h->sites[i];

		expire(s->connection, now);
		summary.online += site_is_online(s);
		summary.unpatched += s->report.security > 0;
		summary.unchecked += s->credential.key[0] && !s->report.knows_security;
		summary.awaiting_reboot += s->report.reboots > 0;
		summary.offline += site_is_offline(s, now);
		summary.at_risk += s->report.risk[0] != '\0';
		summary.drifted += hub_find_drift(h, s) != NULL;
		summary.unrevoked += s->revocation.open > 0;
		for (unsigned type = 0; type < FLEET_TROUBLE_TYPES; type++)
			summary.problems[type] += s->problems >> type & 1;
	}
	web_pipe_put(&h->kedged, &fleet_summary_type, &summary);
	if (h->is_listing)
		return;
	hub_step_revocations(h, now);
	hub_step_sites(h, now);
	if (hub_step_rollouts(h, now))
		h->settled = h->listed;
	hub_send_troubles(h, now);
	hub_keep_reports(h, now);
	hub_invite_witnesses(h, now);
}

static bool serve_kedged(struct hub *h)
{
	struct message_bin frame;
	struct fleet_call call;
	struct fleet_piece piece;
	struct fleet_row row;

	if (web_pipe_fill(&h->kedged) < 0)
		return false;
	while (web_pipe_next(&h->kedged, SIZE_MAX, &frame) == 0)
		if (fleet_decode(&fleet_row_type, frame, &row))
			hub_take_row(h, &row);
		else if (fleet_decode(&fleet_call_type, frame, &call))
			(call.site[0] ? hub_relay : hub_answer_status)(h, &call);
		else if (fleet_decode(&fleet_piece_type, frame, &piece))
			hub_pass_piece(h, &piece);
	return true;
}

void hub_run(void)
{
	static struct hub hub;
	usec_t next_tick = 0;
	unsigned ticks = 0;

	hub.kedged.fd = FLEET_STREAM_FD;
	hub.epoll = epoll_create1(EPOLL_CLOEXEC);
	CHECK(hub.epoll >= 0);
	while (web_pipe_flush(&hub.kedged) == 0) {
		struct pollfd fds[] = {{FLEET_STREAM_FD, hub.kedged.out.len ? POLLIN | POLLOUT : POLLIN, 0},
				       {hub.listing ? FLEET_SOCKETS_FD : -1, POLLIN, 0},
				       {hub.epoll, POLLIN, 0}};
		struct epoll_event event;

		(void)poll(fds, ARRAY_LEN(fds), TICK_MS);
		if (fds[0].revents && !serve_kedged(&hub))
			return;
		if (fds[1].revents)
			hub_accept(&hub);
		/* One at a time, because serving a connection can free another. */
		for (unsigned i = 0; i < EVENTS_PER_TURN && epoll_wait(hub.epoll, &event, 1, 0) == 1; i++)
			hub_serve(event.data.ptr);
		if (clock_boottime() < next_tick)
			continue;
		tick(&hub, clock_boottime());
		next_tick = clock_boottime() + TICK_MS * USEC_PER_MS;
		if (++ticks % TRIM_TICKS == 0)
			(void)malloc_trim(0);
		if (ticks % FIGURES_TICKS == 0)
			hub_send_figures(&hub);
	}
}
