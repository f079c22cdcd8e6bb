/* SPDX-License-Identifier: Apache-2.0
 * Nodes that call each other. */
#include "net/lan/calls.h"

#include "base/crypto.h"
#include "net/lan/links.h"

#include <arpa/inet.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define TRIES      3 /* in a round */
#define TRY_EVERY  (300 * USEC_PER_MS)
#define CALL_EVERY (30 * USEC_PER_SEC)
#define SOON       (5 * USEC_PER_SEC) /* where something is wrong */
#define ROUNDS_BAD 2                  /* in a row, before anything is said */

enum way { AS_GUEST, AS_NODE, IN_LAN, WAYS };

/* Behind the header of Ethernet. */
struct frame {
	uint8_t seal[16]; /* of what follows, by the secret */
	uint8_t is_answer;
	uint8_t way;
	uint8_t nonce[8];
	uint8_t answer_to[ETH_ALEN];
	char network[NAME_BYTES_MAX];
};

struct caller {
	struct calls_place place;
	int fd; /* -1: its card is not there */
	uint8_t own[ETH_ALEN], guest[ETH_ALEN];
	bool answered[WAYS];
	unsigned bad; /* rounds in a row */
	char doubt[REASON_BYTES_MAX];
};

struct calls {
	pthread_t thread;
	int wake;
	struct caller callers[CALLS_PLACES_MAX]; /* the thread's own, as all up to the lock */
	size_t n;
	unsigned tries;
	uint8_t nonce[8];
	usec_t next;
	pthread_mutex_t lock; /* of what follows; nobody waits for the kernel with it */
	bool stopping, is_new;
	struct buf secret;
	struct calls_place wanted[CALLS_PLACES_MAX];
	size_t n_wanted;
	struct said {
		char network[NAME_BYTES_MAX], doubt[REASON_BYTES_MAX];
	} said[CALLS_PLACES_MAX];
	size_t n_said;
};

static void lock(struct calls *c)
{
	CHECK(pthread_mutex_lock(&c->lock) == 0);
}

static void unlock(struct calls *c)
{
	CHECK(pthread_mutex_unlock(&c->lock) == 0);
}

/* ---- sockets ---- */

/* A guest's address follows from the node's, so that switches see no new one after each start. */
static void open_caller(struct caller *caller)
{
	struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(CALLS_ETHERTYPE)};
	uint8_t *a = caller->own;
	char own[18];

	links_address(caller->place.card, own);
	at.sll_ifindex = (int)caller->place.index;
	caller->fd = -1;
	if (sscanf(own, "%hhx:%hhx:%hhx:%hhx:%hhx:%hhx", &a[0], &a[1], &a[2], &a[3], &a[4], &a[5]) != 6)
		return;
	memcpy(caller->guest, a, ETH_ALEN);
	caller->guest[0] = a[0] == 0x0a ? 0x0e : 0x0a;
	caller->fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (caller->fd >= 0 && bind(caller->fd, (struct sockaddr *)&at, sizeof at) < 0) {
		(void)close(caller->fd);
		caller->fd = -1;
	}
}

static void close_callers(struct calls *c)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->callers[i].fd >= 0)
			(void)close(c->callers[i].fd);
	c->n = 0;
}

/* A card gives the machine what is for other addresses only if it is told to. A bridge would have to hear all of its
 * traffic for that: there the answer is for everybody. */
static void expect_answers(const struct caller *caller, bool on)
{
	struct packet_mreq request = {
		.mr_ifindex = (int)caller->place.index, .mr_type = PACKET_MR_UNICAST, .mr_alen = ETH_ALEN};

	memcpy(request.mr_address, caller->guest, ETH_ALEN);
	if (!caller->place.is_bridge)
		(void)setsockopt(caller->fd, SOL_PACKET, on ? PACKET_ADD_MEMBERSHIP : PACKET_DROP_MEMBERSHIP, &request,
				 sizeof request);
}

/* ---- frames ---- */

static void seal(struct calls *c, const struct frame *frame, uint8_t ret[sizeof frame->seal])
{
	const uint8_t *p = &frame->is_answer;
	uint8_t sum[32];

	lock(c);
	crypto_hmac_sha256(c->secret.data, c->secret.len, p, sizeof *frame - sizeof frame->seal, sum);
	unlock(c);
	memcpy(ret, sum, sizeof frame->seal);
}

static void send_frame(struct calls *c, const struct caller *over, const uint8_t *to, const uint8_t *from,
		       struct frame *frame)
{
	uint8_t bytes[ETH_HLEN + sizeof *frame];
	const uint16_t type = htons(CALLS_ETHERTYPE);

	seal(c, frame, frame->seal);
	memcpy(bytes, to, ETH_ALEN);
	memcpy(bytes + ETH_ALEN, from, ETH_ALEN);
	memcpy(bytes + 2 * (size_t)ETH_ALEN, &type, sizeof type);
	memcpy(bytes + ETH_HLEN, frame, sizeof *frame);
	(void)!write(over->fd, bytes, sizeof bytes);
}

static const uint8_t everybody[ETH_ALEN] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

static void call(struct calls *c, const struct caller *caller, const struct caller *over, enum way way)
{
	const uint8_t *from = way == AS_GUEST ? caller->guest : over->own;
	struct frame frame = {.way = way};

	if (over->fd < 0 || caller->answered[way])
		return;
	memcpy(frame.nonce, c->nonce, sizeof frame.nonce);
	memcpy(frame.answer_to, way == AS_GUEST && over->place.is_bridge ? everybody : from, ETH_ALEN);
	memcpy(frame.network, caller->place.network, sizeof frame.network);
	send_frame(c, over, everybody, from, &frame);
}

static struct caller *find(struct calls *c, const char *network)
{
	for (size_t i = 0; i < c->n; i++)
		if (strcmp(c->callers[i].place.network, network) == 0)
			return &c->callers[i];
	return NULL;
}

static void hear(struct calls *c, const struct caller *at, struct frame *frame)
{
	struct caller *of;
	uint8_t sum[sizeof frame->seal];
	bool is_own;

	seal(c, frame, sum);
	frame->network[sizeof frame->network - 1] = '\0';
	of = find(c, frame->network);
	if (memcmp(sum, frame->seal, sizeof sum) != 0 || !of || of->fd < 0 || frame->way >= WAYS)
		return;
	if (frame->way != IN_LAN && of != at) /* two networks that are one */
		return;
	is_own = memcmp(frame->nonce, c->nonce, sizeof c->nonce) == 0;
	if (frame->is_answer)
		of->answered[frame->way] |= is_own;
	if (frame->is_answer || is_own)
		return;
	frame->is_answer = 1;
	send_frame(c, at, frame->answer_to, at->own, frame);
}

static void read_caller(struct calls *c, const struct caller *caller)
{
	uint8_t bytes[ETH_HLEN + sizeof(struct frame)];
	struct frame frame;
	ssize_t n;

	while ((n = recv(caller->fd, bytes, sizeof bytes, 0)) > 0) {
		if (n < (ssize_t)sizeof bytes)
			continue;
		memcpy(&frame, bytes + ETH_HLEN, sizeof frame);
		hear(c, caller, &frame);
	}
}

/* ---- rounds ---- */

static void describe(const struct caller *caller, char ret[REASON_BYTES_MAX])
{
	const char *card = caller->place.card;

	if (caller->answered[AS_NODE])
		(void)snprintf(ret, REASON_BYTES_MAX,
			       "the switch port of '%s' allows only one MAC address; allow more on the switch, access "
			       "point or hypervisor (VMware: forged transmits)",
			       card);
	else
		(void)snprintf(
			ret, REASON_BYTES_MAX,
			"no other node is reachable on '%s'; check that its switch port is in the same VLAN as theirs",
			card);
}

static void judge(struct caller *caller)
{
	const bool *answered = caller->answered;
	bool is_bad = !caller->place.is_silent && !answered[AS_GUEST] && (answered[AS_NODE] || answered[IN_LAN]);

	caller->bad = is_bad ? caller->bad + 1 : 0;
	if (!is_bad)
		caller->doubt[0] = '\0';
	else if (caller->bad >= ROUNDS_BAD)
		describe(caller, caller->doubt);
}

static void publish(struct calls *c)
{
	lock(c);
	for (c->n_said = 0; c->n_said < c->n; c->n_said++) {
		struct said *said = &c->said[c->n_said];

		memcpy(said->network, c->callers[c->n_said].place.network, sizeof said->network);
		memcpy(said->doubt, c->callers[c->n_said].doubt, sizeof said->doubt);
	}
	unlock(c);
}

static bool all_answered(const struct calls *c)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->callers[i].fd >= 0 && !c->callers[i].place.is_silent && !c->callers[i].answered[AS_GUEST])
			return false;
	return true;
}

static void begin_round(struct calls *c)
{
	random_bytes(c->nonce, sizeof c->nonce);
	for (size_t i = 0; i < c->n; i++) {
		memset(c->callers[i].answered, 0, sizeof c->callers[i].answered);
		expect_answers(&c->callers[i], true);
	}
}

static void end_round(struct calls *c, usec_t now)
{
	usec_t pause = CALL_EVERY;

	for (size_t i = 0; i < c->n; i++) {
		expect_answers(&c->callers[i], false);
		judge(&c->callers[i]);
		if (c->callers[i].bad && pause > SOON)
			pause = SOON;
		if (c->callers[i].bad == 1)
			pause = TRY_EVERY;
	}
	publish(c);
	c->tries = 0;
	c->next = now + pause;
}

static void step(struct calls *c, usec_t now)
{
	struct caller *lan = NULL;

	if (c->tries == TRIES || (c->tries > 0 && all_answered(c)))
		return end_round(c, now);
	if (c->tries++ == 0)
		begin_round(c);
	c->next = now + TRY_EVERY;
	for (size_t i = 0; i < c->n; i++)
		if (c->callers[i].place.is_lan)
			lan = &c->callers[i];
	for (size_t i = 0; i < c->n; i++) {
		struct caller *caller = &c->callers[i];

		if (caller->place.is_silent)
			continue;
		call(c, caller, caller, AS_GUEST);
		call(c, caller, caller, AS_NODE);
		if (lan && lan != caller)
			call(c, caller, lan, IN_LAN);
	}
}

/* What is known of a network that stays as it was, stays. */
static void replace_callers(struct calls *c, const struct calls_place *places, size_t n_places)
{
	struct caller *old = xcalloc(c->n + 1, sizeof *old);
	size_t n = c->n;

	memcpy(old, c->callers, n * sizeof *old);
	close_callers(c);
	for (c->n = 0; c->n < n_places; c->n++) {
		struct caller *caller = &c->callers[c->n];

		*caller = (struct caller){.place = places[c->n]};
		for (size_t i = 0; i < n; i++)
			if (memcmp(&old[i].place, &caller->place, sizeof caller->place) == 0)
				*caller = old[i];
		open_caller(caller);
	}
	free(old);
	publish(c);
	c->tries = 0;
	c->next = 0;
}

/* Returns whether to go on. */
static bool look_for_news(struct calls *c)
{
	struct calls_place places[CALLS_PLACES_MAX];
	bool stopping, is_new;
	size_t n;

	lock(c);
	stopping = c->stopping;
	is_new = c->is_new;
	c->is_new = false;
	n = c->n_wanted;
	memcpy(places, c->wanted, n * sizeof *places);
	unlock(c);
	if (is_new && !stopping)
		replace_callers(c, places, n);
	return !stopping;
}

static void wait(struct calls *c, usec_t now)
{
	struct pollfd fds[CALLS_PLACES_MAX + 1] = {{.fd = c->wake, .events = POLLIN}};
	uint64_t count;

	for (size_t i = 0; i < c->n; i++)
		fds[i + 1] = (struct pollfd){.fd = c->callers[i].fd, .events = POLLIN};
	if (poll(fds, c->n + 1, c->next > now ? (int)((c->next - now) / USEC_PER_MS) + 1 : 0) <= 0)
		return;
	for (size_t i = 0; i < c->n; i++)
		if (fds[i + 1].revents)
			read_caller(c, &c->callers[i]);
	if (fds[0].revents)
		(void)!read(c->wake, &count, sizeof count);
	if (c->tries > 0 && all_answered(c))
		c->next = 0;
}

static void *thread_main(void *ctx)
{
	struct calls *c = ctx;

	while (look_for_news(c)) {
		usec_t now = clock_boottime();

		if (now >= c->next)
			step(c, now);
		wait(c, clock_boottime());
	}
	return NULL;
}

/* ---- as a whole ---- */

struct calls *calls_open(void)
{
	struct calls *c = xcalloc(1, sizeof *c);

	c->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	CHECK(c->wake >= 0);
	CHECK(pthread_mutex_init(&c->lock, NULL) == 0);
	CHECK(pthread_create(&c->thread, NULL, thread_main, c) == 0);
	return c;
}

static void wake(struct calls *c)
{
	const uint64_t one = 1;

	(void)!write(c->wake, &one, sizeof one);
}

void calls_set_secret(struct calls *c, const void *secret, size_t n)
{
	lock(c);
	buf_free(&c->secret);
	buf_append(&c->secret, secret, n);
	unlock(c);
}

void calls_set(struct calls *c, const struct calls_place *places, size_t n)
{
	CHECK(n <= CALLS_PLACES_MAX);
	lock(c);
	if (n != c->n_wanted || (n > 0 && memcmp(places, c->wanted, n * sizeof *places) != 0)) {
		memcpy(c->wanted, places, n * sizeof *places);
		c->n_wanted = n;
		c->is_new = true;
		wake(c);
	}
	unlock(c);
}

void calls_doubt(struct calls *c, const char *network, char ret[REASON_BYTES_MAX])
{
	ret[0] = '\0';
	lock(c);
	for (size_t i = 0; i < c->n_said; i++)
		if (strcmp(c->said[i].network, network) == 0)
			memcpy(ret, c->said[i].doubt, sizeof c->said[i].doubt);
	unlock(c);
}

struct calls *calls_close(struct calls *c)
{
	if (!c)
		return NULL;
	lock(c);
	c->stopping = true;
	unlock(c);
	wake(c);
	CHECK(pthread_join(c->thread, NULL) == 0);
	close_callers(c);
	buf_free(&c->secret);
	(void)close(c->wake);
	CHECK(pthread_mutex_destroy(&c->lock) == 0);
	free(c);
	return NULL;
}
