/* SPDX-License-Identifier: Apache-2.0
 * Runs the rounds in which nodes call each other, on a thread that also answers their calls.
 *
 * A round has two phases. First, all networks broadcast small calls, up to three times. Then one network after the
 * other sends a burst of full-size probes to one node that has answered, followed by small markers until one returns.
 * Bursts of several networks at once could overflow a slower port. After a bad round, another node is preferred, so
 * that with three nodes only the one with the bad port keeps failing. */
#include "net/lan/calls.h"

#include "base/crypto.h"
#include "net/lan/bystander.h"

#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define TRIES     3 /* in a phase */
#define TRY_EVERY (300 * USEC_PER_MS)

static constexpr usec_t ARP_EVERY = 200 * USEC_PER_MS; /* switches shut a port down at 15 ARP frames a second */
static constexpr usec_t HELP_FOR = 90 * USEC_PER_SEC;  /* a node in doubt calls more often */
static constexpr uint8_t MARKER = UINT8_MAX;
static constexpr unsigned FRAMES_PER_READ = 256;

enum way { AS_GUEST, AS_NODE, IN_LAN, COUNTED, WAYS };

/* Behind the header of Ethernet. Below FEATURE_CLIENT_TRIALS, it ends before @mtu. */
struct frame {
	uint8_t seal[16]; /* of what follows, by the secret */
	uint8_t is_answer;
	uint8_t way;
	uint8_t nonce[8];
	uint8_t answer_to[ETH_ALEN];
	char network[NAME_BYTES_MAX];
	uint8_t mtu[2];                /* the sender's in that network */
	uint8_t number;                /* of a probe, or MARKER */
	struct bystander_id bystander; /* that answers the sender there */
};

static constexpr size_t SHORT_BYTES = offsetof(struct frame, mtu);

struct caller {
	struct call_port port;
	struct call_round round;
	struct call_verdict verdict;
	struct bystander bystander;
	usec_t helps_until;                           /* it tries the bystander of another node */
	uint8_t partner[ETH_ALEN], suspect[ETH_ALEN]; /* of this round's probes, and of the last bad ones */
	uint32_t returned;                            /* a bit for each probe */
};

struct calls {
	pthread_t thread;
	int wake;
	struct calls_guests guests;
	struct caller *callers; /* the thread's own, as all up to the lock */
	size_t n;
	enum { RESTING, CALLING, COUNTING } phase;
	unsigned tries;
	size_t counted; /* the callers before this one have sent their probes */
	uint8_t nonce[8];
	usec_t next, next_arp;
	bool is_alone;
	pthread_mutex_t lock; /* of what follows; nobody waits for the kernel with it */
	bool stopping, is_new;
	struct buf secret;
	struct calls_place wanted[CALLS_PLACES_MAX];
	size_t n_wanted;
	bool has_peers;
	struct said {
		char network[NAME_BYTES_MAX];
		struct calls_finding finding;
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

static bool is_calling(const struct caller *caller)
{
	return caller->port.fd >= 0 && !caller->port.place.is_silent;
}

/* ---- frames ---- */

/* @n is the length behind the header of Ethernet. Its padding is not sealed. */
static void seal(struct calls *c, const struct frame *frame, size_t n, uint8_t ret[sizeof frame->seal])
{
	const size_t sealed = (n < sizeof *frame ? SHORT_BYTES : sizeof *frame) - sizeof frame->seal;
	uint8_t sum[32];

	lock(c);
	crypto_hmac_sha256(c->secret.data, c->secret.len, (const uint8_t *)frame + sizeof frame->seal, sealed, sum);
	unlock(c);
	memcpy(ret, sum, sizeof frame->seal);
}

/* Sends @n bytes of @frame and padding, which is about the network of @about. */
static void send_frame(struct calls *c, const struct caller *about, const struct call_port *over, const uint8_t *to,
		       const uint8_t *from, struct frame *frame, size_t n)
{
	const uint16_t type = htons(CALLS_ETHERTYPE), mtu = htons((uint16_t)about->port.place.mtu);
	uint8_t bytes[ETH_FRAME_LEN] = {};

	CHECK(n >= SHORT_BYTES && n <= ETH_DATA_LEN);
	memcpy(frame->network, about->port.place.network, sizeof frame->network);
	memcpy(frame->mtu, &mtu, sizeof mtu);
	frame->bystander = bystander_named(&about->bystander);
	seal(c, frame, n, frame->seal);
	memcpy(bytes, to, ETH_ALEN);
	memcpy(bytes + ETH_ALEN, from, ETH_ALEN);
	memcpy(bytes + 2 * (size_t)ETH_ALEN, &type, sizeof type);
	memcpy(bytes + ETH_HLEN, frame, sizeof *frame);
	call_port_send(over, bytes, ETH_HLEN + n);
}

static const uint8_t everybody[ETH_ALEN] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

static void call(struct calls *c, const struct caller *caller, const struct call_port *over, enum way way)
{
	const uint8_t *from = way == AS_GUEST ? over->guest : over->own;
	struct frame frame = {.way = way};

	memcpy(frame.nonce, c->nonce, sizeof frame.nonce);
	memcpy(frame.answer_to, way == AS_GUEST && call_port_is_deaf_to_guest(over) ? everybody : from, ETH_ALEN);
	send_frame(c, caller, over, everybody, from, &frame,
		   caller->port.place.is_thorough ? sizeof frame : SHORT_BYTES);
}

static void send_probe(struct calls *c, const struct caller *caller, uint8_t number)
{
	const struct call_port *port = &caller->port;
	size_t n = port->place.mtu < caller->round.other_mtu ? port->place.mtu : caller->round.other_mtu;
	struct frame frame = {.way = COUNTED, .number = number};

	memcpy(frame.nonce, c->nonce, sizeof frame.nonce);
	memcpy(frame.answer_to, port->own, ETH_ALEN);
	send_frame(c, caller, port, caller->partner, port->own, &frame,
		   number == MARKER || n < sizeof frame ? sizeof frame : n);
}

static struct caller *find(struct caller *callers, size_t n, const char *network)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(callers[i].port.place.network, network) == 0)
			return &callers[i];
	return nullptr;
}

static void note_answer(struct calls *c, struct caller *of, const struct frame *frame, const uint8_t *sender)
{
	struct call_round *r = &of->round;

	if (frame->way == AS_GUEST && c->phase == CALLING &&
	    (!r->as_guest || memcmp(of->partner, of->suspect, ETH_ALEN) == 0)) {
		memcpy(of->partner, sender, ETH_ALEN);
		r->other_mtu = (unsigned)frame->mtu[0] << 8 | frame->mtu[1];
	}
	r->as_guest |= frame->way == AS_GUEST;
	r->as_node |= frame->way == AS_NODE;
	r->in_lan |= frame->way == IN_LAN;
	if (frame->way != COUNTED)
		return;
	if (frame->number < r->sent)
		of->returned |= 1U << frame->number;
	r->returned = (unsigned)__builtin_popcount(of->returned);
	r->is_counted |= frame->number == MARKER || r->returned == r->sent;
}

/* Takes what another node's frame reveals: its bystander, and that it is there to be called. */
static void learn(struct calls *c, struct caller *of, const struct frame *frame)
{
	if (frame->way == IN_LAN && frame->bystander.ip[0] && of->port.place.is_thorough) {
		if (!frame->is_answer && of->verdict.last == CALL_WORKS) {
			of->helps_until = clock_boottime() + HELP_FOR;
			call_port_hear_arp(&of->port, true);
		}
		bystander_suggest(&of->bystander, &frame->bystander);
	}
	if (frame->way == AS_GUEST && !frame->is_answer && of->verdict.last == CALL_NOBODY && c->phase == RESTING &&
	    is_calling(of))
		c->next = 0;
}

static void hear(struct calls *c, const struct caller *at, const uint8_t *bytes, size_t n)
{
	struct frame frame = {};
	uint8_t sum[sizeof frame.seal];
	struct caller *of;

	memcpy(&frame, bytes + ETH_HLEN, n < sizeof frame ? SHORT_BYTES : sizeof frame);
	seal(c, &frame, n, sum);
	frame.network[sizeof frame.network - 1] = '\0';
	of = find(c->callers, c->n, frame.network);
	if (memcmp(sum, frame.seal, sizeof sum) != 0 || !of || of->port.fd < 0 || frame.way >= WAYS)
		return;
	if (frame.way != IN_LAN && of != at) /* two networks that are one */
		return;
	if (frame.way == COUNTED && memcmp(bytes, at->port.own, ETH_ALEN) != 0) /* a switch has flooded it */
		return;
	if (frame.is_answer != (memcmp(frame.nonce, c->nonce, sizeof c->nonce) == 0))
		return;
	learn(c, of, &frame);
	if (frame.is_answer) {
		note_answer(c, of, &frame, bytes + ETH_ALEN);
		return;
	}
	frame.is_answer = 1;
	send_frame(c, of, &at->port, frame.answer_to, at->port.own, &frame, n);
}

static void read_caller(struct calls *c, struct caller *caller)
{
	uint8_t bytes[ETH_FRAME_LEN];
	size_t n;

	for (unsigned i = 0; i < FRAMES_PER_READ && (n = call_port_receive(&caller->port, bytes)) > ETH_HLEN; i++)
		if ((bytes[ETH_HLEN - 2] << 8 | bytes[ETH_HLEN - 1]) != CALLS_ETHERTYPE)
			bystander_hear(&caller->bystander, &caller->port, bytes, n);
		else if (n >= ETH_HLEN + SHORT_BYTES)
			hear(c, caller, bytes, n - ETH_HLEN);
}

/* ---- rounds ---- */

static void publish(struct calls *c)
{
	lock(c);
	for (c->n_said = 0; c->n_said < c->n; c->n_said++) {
		const struct caller *caller = &c->callers[c->n_said];
		struct said *said = &c->said[c->n_said];

		memcpy(said->network, caller->port.place.network, sizeof said->network);
		said->finding = call_verdict_finding(&caller->verdict, &caller->port.place);
		said->finding.is_untried &= !c->is_alone;
	}
	unlock(c);
}

/* After a bad round, the phase lasts until the other nodes have answered too. */
static bool all_answered(const struct calls *c, bool is_timeout)
{
	for (const struct caller *caller = c->callers; caller < c->callers + c->n; caller++)
		if (is_calling(caller) && (!caller->round.as_guest || (caller->verdict.bad && !is_timeout)))
			return false;
	return true;
}

static void begin_round(struct calls *c)
{
	random_bytes(c->nonce, sizeof c->nonce);
	for (struct caller *caller = c->callers; caller < c->callers + c->n; caller++) {
		if (caller->port.fd < 0)
			call_port_open(&caller->port);
		caller->round = (struct call_round){.is_alone = c->is_alone};
		caller->returned = 0;
		call_port_expect(&caller->port, true);
	}
	c->phase = CALLING;
	c->tries = 0;
}

static void judge(struct caller *caller, usec_t now)
{
	caller->round.bystander = bystander_word(&caller->bystander);
	if (!caller->port.place.is_silent)
		call_verdict_add(&caller->verdict, &caller->port.place, &caller->round);
	if (caller->verdict.bad && caller->round.as_guest)
		memcpy(caller->suspect, caller->partner, ETH_ALEN);
	if (call_verdict_needs_bystander(&caller->verdict, &caller->port.place))
		bystander_start(&caller->bystander, &caller->port);
	else if (now >= caller->helps_until)
		bystander_stop(&caller->bystander, &caller->port);
}

static void end_round(struct calls *c, usec_t now)
{
	usec_t pause = call_verdict_pause(&(struct call_verdict){});

	for (struct caller *caller = c->callers; caller < c->callers + c->n; caller++) {
		call_port_expect(&caller->port, false);
		judge(caller, now);
		if (call_verdict_pause(&caller->verdict) < pause)
			pause = call_verdict_pause(&caller->verdict);
	}
	publish(c);
	c->phase = RESTING;
	c->next = now + pause;
}

static void call_all(struct calls *c)
{
	const struct caller *lan = nullptr;

	for (size_t i = 0; i < c->n; i++)
		if (c->callers[i].port.place.is_lan && c->callers[i].port.fd >= 0)
			lan = &c->callers[i];
	for (const struct caller *caller = c->callers; caller < c->callers + c->n; caller++) {
		if (!is_calling(caller) || caller->round.as_guest)
			continue;
		call(c, caller, &caller->port, AS_GUEST);
		if (!caller->round.as_node && !caller->port.place.tap[0])
			call(c, caller, &caller->port, AS_NODE);
		if (!caller->round.in_lan && lan && lan != caller)
			call(c, caller, &lan->port, IN_LAN);
	}
}

/* Sends the next probes or markers. Returns false when all networks are done. */
static bool count(struct calls *c)
{
	for (; c->counted < c->n; c->counted++, c->tries = 0) {
		struct caller *caller = &c->callers[c->counted];
		struct call_round *r = &caller->round;

		if (!is_calling(caller) || !caller->port.place.is_thorough || !r->other_mtu || r->is_counted ||
		    c->tries == TRIES)
			continue;
		while (r->sent < call_verdict_probes(&caller->verdict))
			send_probe(c, caller, (uint8_t)r->sent++);
		for (unsigned i = 0; i < 2 * c->tries; i++) /* the first try has none, since nothing is usually lost */
			send_probe(c, caller, MARKER);
		return true;
	}
	return false;
}

/* Whether all that the phase waits for has arrived. */
static bool is_complete(const struct calls *c)
{
	if (c->phase == COUNTING)
		return c->callers[c->counted].round.returned == c->callers[c->counted].round.sent;
	return c->phase == CALLING && all_answered(c, false);
}

static void step(struct calls *c, usec_t now)
{
	if (c->phase == RESTING)
		begin_round(c);
	if (c->phase == CALLING && (c->tries == TRIES || (c->tries > 0 && all_answered(c, true)))) {
		c->phase = COUNTING;
		c->counted = c->tries = 0;
	}
	if (c->phase == CALLING) {
		call_all(c);
	} else if (!count(c)) {
		end_round(c, now);
		return;
	}
	c->tries++;
	c->next = clock_boottime() + TRY_EVERY;
}

/* Probes the bystander that has waited longest, and returns when the next is due. */
static usec_t ask_bystander(struct calls *c, usec_t now)
{
	struct caller *first = nullptr;

	for (struct caller *caller = c->callers; caller < c->callers + c->n; caller++)
		if (caller->port.fd >= 0 && caller->port.hears_arp &&
		    (!first || caller->bystander.next < first->bystander.next))
			first = caller;
	if (!first)
		return USEC_INFINITY;
	if (now < c->next_arp || now < first->bystander.next)
		return c->next_arp > first->bystander.next ? c->next_arp : first->bystander.next;
	bystander_probe(&first->bystander, &first->port, &c->guests, now);
	return c->next_arp = now + ARP_EVERY;
}

/* What is known of a network that stays on its interface, stays. */
static void replace_callers(struct calls *c, const struct calls_place *places, size_t n)
{
	struct caller *callers = xcalloc(n + 1, sizeof *callers);

	for (size_t i = 0; i < n; i++) {
		struct caller *old = find(c->callers, c->n, places[i].network);

		callers[i].port = (struct call_port){.fd = -1, .place = places[i]};
		if (old && old->port.place.index == places[i].index && old->port.place.vlan == places[i].vlan)
			callers[i].verdict = old->verdict;
		if (!old || memcmp(&old->port.place, &places[i], sizeof places[i]) != 0)
			continue;
		if (c->phase != RESTING)
			call_port_expect(&old->port, false);
		callers[i] = *old;
		old->port.fd = -1;
	}
	for (size_t i = 0; i < c->n; i++)
		call_port_close(&c->callers[i].port);
	free(c->callers);
	c->callers = callers;
	c->n = n;
	c->phase = RESTING;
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
	c->is_alone = !c->has_peers;
	n = stopping || !is_new ? 0 : c->n_wanted;
	memcpy(places, c->wanted, n * sizeof *places);
	unlock(c);
	if (is_new || stopping) {
		replace_callers(c, places, n);
		publish(c);
	}
	return !stopping;
}

static void wait(struct calls *c, usec_t until)
{
	struct pollfd fds[CALLS_PLACES_MAX + 1] = {{.fd = c->wake, .events = POLLIN}};
	usec_t now = clock_boottime();
	uint64_t count;

	for (size_t i = 0; i < c->n; i++)
		fds[i + 1] = (struct pollfd){.fd = c->callers[i].port.fd, .events = POLLIN};
	if (poll(fds, c->n + 1, until > now ? (int)((until - now) / USEC_PER_MS) + 1 : 0) <= 0)
		return;
	for (size_t i = 0; i < c->n; i++)
		if (fds[i + 1].revents)
			read_caller(c, &c->callers[i]);
	if (fds[0].revents)
		(void)!read(c->wake, &count, sizeof count);
	if (is_complete(c))
		c->next = 0;
}

static void *thread_main(void *ctx)
{
	struct calls *c = ctx;

	while (look_for_news(c)) {
		usec_t now = clock_boottime(), next_arp;

		if (now >= c->next)
			step(c, now);
		next_arp = ask_bystander(c, now);
		wait(c, c->next < next_arp ? c->next : next_arp);
	}
	return NULL;
}

/* ---- as a whole ---- */

struct calls *calls_open(struct calls_guests guests)
{
	struct calls *c = xcalloc(1, sizeof *c);

	c->guests = guests;
	c->callers = xcalloc(1, sizeof *c->callers);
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

void calls_set(struct calls *c, const struct calls_place *places, size_t n, bool has_peers)
{
	CHECK(n <= CALLS_PLACES_MAX);
	lock(c);
	if (n != c->n_wanted || has_peers != c->has_peers ||
	    (n > 0 && memcmp(places, c->wanted, n * sizeof *places) != 0)) {
		memcpy(c->wanted, places, n * sizeof *places);
		c->n_wanted = n;
		c->has_peers = has_peers;
		c->is_new = true;
		wake(c);
	}
	unlock(c);
}

struct calls_finding calls_finding(struct calls *c, const char *network)
{
	struct calls_finding finding = {};

	lock(c);
	for (size_t i = 0; i < c->n_said; i++)
		if (strcmp(c->said[i].network, network) == 0)
			finding = c->said[i].finding;
	unlock(c);
	return finding;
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
	free(c->callers);
	buf_free(&c->secret);
	(void)close(c->wake);
	CHECK(pthread_mutex_destroy(&c->lock) == 0);
	free(c);
	return NULL;
}
