/* SPDX-License-Identifier: Apache-2.0
 * Simulated sites for fleet.py, one for each enrolment token on standard input. They use the TLS code and the messages
 * of kedge-fleet, report a change with every ping, and pass every rollout immediately. */
#include "base/version.h"
#include "features/fleet/channel.h"

#include <arpa/inet.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct site {
	struct channel hub;
	char name[NAME_BYTES_MAX], token[FLEET_KEY_BYTES];
	struct fleet_enrol enrol;
	size_t address;
	usec_t due;
	bool is_enrolled;
};

static struct fleet_address addresses[FLEET_ADDRESSES_MAX];
static size_t n_addresses;

static void dial(struct site *s)
{
	const struct fleet_address *a = &addresses[s->address % n_addresses];
	struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)strtoul(a->port, NULL, 10))};
	bool is_token = !s->is_enrolled && s->hub.was_rejected && !s->hub.is_token;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

	CHECK(fd >= 0 && inet_pton(AF_INET, a->host, &to.sin_addr) == 1);
	(void)connect(fd, (struct sockaddr *)&to, sizeof to);
	s->hub = (struct channel){.is_token = is_token};
	memcpy(s->hub.site, s->name, sizeof s->name);
	memcpy(s->hub.key, is_token ? s->token : s->enrol.key, sizeof s->hub.key);
	channel_connect(&s->hub, fd);
	s->due = clock_boottime() + CHANNEL_HANDSHAKE_TIME;
}

static void speak(struct site *s)
{
	const struct fleet_report report = {RELEASE_LOWEST,
					    "operator",
					    .nodes = 3,
					    .nodes_up = 3,
					    .cluster_level = CLUSTER_LEVEL,
					    .vms = (uint32_t)(random_u64() % 10)};

	s->due = clock_boottime() + CHANNEL_PING_EVERY;
	if (s->hub.is_token) {
		web_pipe_put(&s->hub.pipe, &fleet_enrol_type, &s->enrol);
		return;
	}
	s->is_enrolled = true;
	web_pipe_put(&s->hub.pipe, &fleet_report_type, &report);
	web_pipe_put(&s->hub.pipe, &fleet_ping_type, &(struct fleet_ping){0});
}

static void pass(struct site *s, const struct fleet_offer *offer)
{
	struct fleet_result result = {.uid = offer->uid, .digest = offer->digest, .outcome = FLEET_PASSED};
	struct unpack context;

	(void)unpack_u64(unpack_key(fleet_open(&context, offer->context), "revision"), &result.held);
	unpack_free(&context);
	web_pipe_put(&s->hub.pipe, &fleet_result_type, &result);
}

static void serve(struct site *s, bool is_due)
{
	bool was_open = s->hub.is_open, is_alive = channel_step(&s->hub) && (s->hub.is_open || !is_due);
	struct message_bin frame;
	struct fleet_offer offer;

	if (s->hub.is_open && (!was_open || is_due))
		speak(s);
	while (web_pipe_next(&s->hub.pipe, FLEET_FRAME_BYTES_MAX, &frame) == 0)
		if (fleet_decode(&fleet_offer_type, frame, &offer))
			pass(s, &offer);
	if (is_alive && channel_flush(&s->hub))
		return;
	channel_close(&s->hub);
	s->address += !was_open && !s->hub.was_rejected;
	s->due = clock_boottime() + random_u64() % (2 * USEC_PER_SEC);
}

int main(void)
{
	static struct site sites[FLEET_SITES_MAX];
	static struct pollfd fds[FLEET_SITES_MAX];
	char list[FLEET_ADDRESSES_BYTES_MAX] = "";
	size_t n = 0;

	(void)signal(SIGPIPE, SIG_IGN);
	while (n < FLEET_SITES_MAX &&
	       scanf(" kedge-fleet:%63[^:]:%64[^:]:%639s", sites[n].name, sites[n].token, list) == 3)
		fleet_key_new(sites[n++].enrol.key);
	n_addresses = fleet_addresses_parse(list, addresses);
	CHECK(n_addresses > 0);
	for (;; (void)poll(fds, n, 100)) {
		for (size_t i = 0; i < n; i++) {
			struct site *s = &sites[i];
			bool is_due = clock_boottime() >= s->due;

			if (!s->hub.tls && is_due) {
				dial(s);
				serve(s, false);
			} else if (s->hub.tls && (is_due || fds[i].revents)) {
				serve(s, is_due);
			}
			fds[i] = (struct pollfd){s->hub.tls ? s->hub.pipe.fd : -1,
						 s->hub.wants_write ? POLLIN | POLLOUT : POLLIN, 0};
		}
	}
}
