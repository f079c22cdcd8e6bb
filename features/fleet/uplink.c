/* SPDX-License-Identifier: Apache-2.0
 * Keeps a site connected to the leader of its hub. The site's key is committed before the hub learns it, and is tried
 * before the token, so an enrolment survives a crash of either end. */
#include "features/fleet/uplink.h"

#include "base/backoff.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define REDIAL_MIN    (2 * USEC_PER_SEC)
#define REDIAL_MAX    (32 * USEC_PER_SEC)
#define LOOK_EVERY    (10 * USEC_PER_SEC)
#define SEGMENT_BYTES 1200 /* passes tunnels that drop ICMP */

struct route {
	const struct fleet_address *hub;
	const struct addrinfo *peer; /* the hub's node, or the proxy */
	struct err *problem;
};

static bool shake_hands(struct uplink *u, const struct route *to, bool is_token)
{
	int fd = socket(to->peer->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	u->hub = (struct channel){.is_token = is_token};
	if (fd < 0)
		return false;
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &(int){SEGMENT_BYTES}, sizeof(int));
	if ((connect(fd, to->peer->ai_addr, to->peer->ai_addrlen) < 0 && errno != EINPROGRESS) ||
	    (u->link.proxy[0] && uplink_open_tunnel(u, fd, to->hub, to->problem) < 0)) {
		(void)close(fd);
		return false;
	}
	memcpy(u->hub.site, u->link.site, sizeof u->hub.site);
	memcpy(u->hub.key, is_token ? u->credential.token : u->credential.key, sizeof u->hub.key);
	channel_connect(&u->hub, fd);
	u->connections++;
	u->heard = u->pinged = clock_boottime();
	while (u->hub.tls && !u->hub.is_open)
		uplink_pump(u);
	return u->hub.is_open;
}

static void try_node(struct uplink *u, const struct route *to)
{
	struct fleet_enrol enrol;

	if (shake_hands(u, to, false) || !u->hub.was_rejected || u->credential.is_enrolled || !shake_hands(u, to, true))
		return;
	memcpy(enrol.key, u->credential.key, sizeof enrol.key);
	uplink_send(u, &fleet_enrol_type, &enrol);
	while (u->hub.tls)
		uplink_pump(u);
	(void)shake_hands(u, to, false);
}

/* Try each address of the @list. Returns whether a hub has rejected the site. */
static bool dial_list(struct uplink *u, const char *list, struct err *e)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX], proxy[FLEET_ADDRESSES_MAX];
	bool has_proxy = fleet_addresses_parse(u->link.proxy, proxy) > 0, was_rejected = false;
	size_t n = fleet_addresses_parse(list, addresses);

	for (size_t i = 0; i < n && !u->hub.is_open; i++) {
		const struct fleet_address *peer = has_proxy ? proxy : &addresses[i];
		struct addrinfo *found;

		uplink_pump(u);
		if (getaddrinfo(peer->host, peer->port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found) != 0)
			continue;
		for (const struct addrinfo *to = found; to && !u->hub.is_open; to = to->ai_next) {
			try_node(u, &(struct route){&addresses[i], to, e});
			was_rejected |= u->hub.was_rejected;
		}
		freeaddrinfo(found);
	}
	return was_rejected;
}

/* Returns the problem, which is in @e, or "". The addresses that last worked are kept, so wrong ones from the hub do
 * not cut the site off. */
static const char *dial(struct uplink *u, struct err *e)
{
	struct fleet_credential *c = &u->credential;
	bool was_rejected;

	(void)err_set(e, -ENOTCONN, "no leader of the hub is reachable: check the addresses, DNS and the %s",
		      u->link.proxy[0] ? "proxy" : "firewall");
	was_rejected = dial_list(u, c->worked[0] ? c->worked : u->link.addresses, e);
	if (!u->hub.is_open && strcmp(c->told, c->worked) != 0) {
		was_rejected |= dial_list(u, c->told, e);
		if (u->hub.is_open) {
			memcpy(c->worked, c->told, sizeof c->worked);
			uplink_save(u);
		}
	}
	if (c->worked[0])
		was_rejected |= dial_list(u, u->link.addresses, e);
	if (was_rejected)
		(void)err_set(e, -EACCES,
			      "the hub rejects this site: it was removed, or its token is used or expired (kedge fleet "
			      "token)");
	return u->hub.is_open ? "" : e->text;
}

/* Store the addresses that the hub has sent. */
static void learn_addresses(struct uplink *u)
{
	const char *chosen = fleet_choose_addresses(&u->addresses, u->link.addresses, u->credential.told);

	u->has_addresses = false;
	if (strcmp(chosen, u->credential.told) == 0)
		return;
	log_info("the hub is also at %s", chosen);
	text_fit(u->credential.told, sizeof u->credential.told, chosen);
	u->credential.link_addresses = fleet_addresses_sum(u->link.addresses);
	uplink_save(u);
}

static void reconnect(struct uplink *u)
{
	const char *problem;
	struct err e = {0};

	buf_free(&u->reported);
	u->release = (struct fleet_hub_release){0};
	problem = dial(u, &e);
	if (!problem[0])
		log_info("connected to the hub as site %s", u->link.site);
	else if (strcmp(problem, u->summary.problem) != 0)
		log_warning("%s", problem);
	text_fit(u->summary.problem, sizeof u->summary.problem, problem);
	if (u->hub.is_open && !u->credential.is_enrolled) {
		u->credential.is_enrolled = true;
		uplink_save(u);
	}
	for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
		if (u->records[i].result.uid)
			uplink_send(u, &fleet_result_type, &u->records[i].result);
}

/* Returns the pause until the next look. */
static usec_t look(struct uplink *u)
{
	struct uplink_answer answer;
	const struct msgpack_object *status = uplink_read(u, "status", NULL, &answer);
	bool is_stale = true, is_busy = true;

	if (unpack_bool(unpack_key(status, "stale"), &is_stale) && !is_stale && uplink_find_rebuild(u)) {
		is_busy = uplink_step_rollouts(u, status);
		uplink_report(u, status);
	}
	uplink_answer_free(&answer);
	return is_busy ? USEC_PER_SEC : LOOK_EVERY;
}

void uplink_prepare(struct uplink *u)
{
	if (u->credential.link_addresses != fleet_addresses_sum(u->link.addresses) ||
	    strcmp(u->credential.token, u->link.token) != 0) /* the site's admin has decided since */
		u->credential.told[0] = u->credential.worked[0] = '\0';
	if (strcmp(u->credential.token, u->link.token) == 0)
		return;
	u->credential.is_enrolled = false;
	memcpy(u->credential.token, u->link.token, sizeof u->credential.token);
	fleet_key_new(u->credential.key);
	uplink_save(u);
}

bool uplink_keep_connected(struct uplink *u)
{
	bool is_due = !u->hub.is_open && clock_boottime() >= u->next_dial, has_news = u->has_addresses;

	if (!u->hub.is_open) { /* the rollout may have been stopped since */
		buf_free(&u->offers);
		for (size_t i = 0; i < FLEET_ROLLOUTS_MAX; i++)
			u->held[i].allowed = 0;
	}
	if (has_news)
		learn_addresses(u);
	if (is_due) {
		reconnect(u);
		u->dial_backoff =
			u->hub.is_open ? REDIAL_MIN
				       : backoff_delay(u->dial_backoff ? u->dial_backoff : REDIAL_MIN, REDIAL_MAX, 1);
	}
	if (is_due || u->hub.is_open) /* at random, because all sites lose their hub together */
		u->next_dial = clock_boottime() + u->dial_backoff / 4 + random_u64() % u->dial_backoff;
	return is_due || has_news;
}

void uplink_run(void)
{
	static struct uplink u;
	usec_t looked = 0, pause = 0;
	struct fleet_witness witness;

	u.kedged.fd = FLEET_STREAM_FD;
	while (!u.uid)
		uplink_pump(&u);
	for (uplink_prepare(&u);; uplink_pump(&u)) {
		if (uplink_keep_connected(&u))
			pause = 0;
		if (uplink_next_witness(&u, &witness))
			uplink_take_witness(&u, &witness);
		if (clock_boottime() >= looked + (u.offers.len ? USEC_PER_SEC : pause)) {
			pause = look(&u);
			looked = clock_boottime();
		}
	}
}
