/* SPDX-License-Identifier: Apache-2.0
 * A thread that hears the guests' addresses and keeps the node's own way to them. The agent's loop never waits for the
 * kernel's network lock, nor for a storm of broadcasts. */
#include "net/lan/lan_internal.h"

#include "net/lan/tables.h"
#include "net/lan/watch.h"

#include <ifaddrs.h>
#include <errno.h>
#include <netinet/in.h>
#include <arpa/inet.h>
#include <netinet/ether.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define TABLES_RETRY  (30 * USEC_PER_SEC)
#define FRAMES_A_TURN 64   /* of one guest, before the others have theirs */
#define LOOK_EVERY_MS 2000 /* for kernel state that was changed from outside */

void lan_lock(struct lan *lan)
{
	CHECK(pthread_mutex_lock(&lan->lock) == 0);
}

void lan_unlock(struct lan *lan)
{
	CHECK(pthread_mutex_unlock(&lan->lock) == 0);
}

void lan_wake(struct lan *lan)
{
	const uint64_t one = 1;

	(void)!write(lan->wake, &one, sizeof one);
}

void lan_unlisten(struct card *card)
{
	if (card->fd >= 0)
		(void)close(card->fd);
	card->fd = -1;
}

/* ---- guests ---- */

void lan_emit(struct lan *lan, const struct lan_event *event)
{
	struct entry *entry = xcalloc(1, sizeof *entry);

	entry->event = *event;
	lan_lock(lan);
	*lan->events_end = entry;
	lan->events_end = &entry->next;
	lan_unlock(lan);
	lan->notify(lan->ctx);
}

static void read_card(struct lan *lan, struct card *card)
{
	uint8_t frame[WATCH_BYTES_MAX];

	for (int i = 0; i < FRAMES_A_TURN; i++) {
		ssize_t n = recv(card->fd, frame, sizeof frame, 0);

		if (n < 0 && errno != EINTR)
			return;
		if (n > 0)
			lan_learn(lan, card, frame, (size_t)n);
	}
}

static void open_card(struct lan *lan, struct card *card)
{
	struct err e = {0};

	lan_resume_addresses(lan, card);
	card->fd = watch_open(card->device, &e);
	if (card->fd < 0 && !card->told)
		log_warning("vm %s: cannot detect its IP addresses: %s", card->vm, e.text);
	card->told = card->fd < 0;
}

static void close_card(struct lan *lan, struct card *card)
{
	lan_note_departure(lan, card);
	lan_leave_addresses(lan, card);
	lan_unlisten(card);
	free(card);
}

static struct card *take_ended(struct lan *lan)
{
	struct card **at, *card;

	lan_lock(lan);
	for (at = &lan->cards; *at && !(*at)->ended; at = &(*at)->next)
		;
	card = *at;
	if (card)
		*at = card->next;
	lan_unlock(lan);
	return card;
}

/* The cards that are there now; others may come, but only this thread takes one away. */
static struct card *first(struct lan *lan, size_t *ret_n)
{
	struct card *cards;

	lan_lock(lan);
	cards = lan->cards;
	lan->knows_guests = lan->has_guests;
	lan_unlock(lan);
	*ret_n = 0;
	for (const struct card *i = cards; i; i = i->next)
		++*ret_n;
	return cards;
}

/* Returns true if any card is new. */
static bool locate_new(struct card *cards)
{
	bool any = false;

	for (struct card *i = cards; i; i = i->next)
		if (i->index == 0) {
			lan_locate(i);
			any = true;
		}
	return any;
}

static int until_next_look_ms(const struct lan *lan)
{
	usec_t now = clock_boottime();

	return now < lan->next_look ? (int)((lan->next_look - now) / USEC_PER_MS) + 1 : 0;
}

/* Did the networks change since the last look? */
static bool take_look_now(struct lan *lan)
{
	bool ret;

	lan_lock(lan);
	ret = lan->look_now;
	lan->look_now = false;
	lan_unlock(lan);
	return ret;
}

/* The card may come later than the agent, or go. Not more often, whatever the guests say. */
static void look_around(struct lan *lan, struct card *cards)
{
	usec_t now = clock_boottime();
	struct lan_place place;
	struct err e = {0};
	bool is_tick = now >= lan->next_tick; /* the tests count these, so further looks must not hurry them */
	int rc;

	if (!take_look_now(lan) && !is_tick && now < lan->next_look && lan->had_cards == (cards != NULL))
		return;
	lan->next_look = USEC_INFINITY;
	lan->had_cards = cards != NULL;
	lan_keep_tables(lan);
	lan_keep_own(lan, cards);
	rc = lan_find(lan->listen, &place, &e);
	lan_lock(lan);
	text_fit(lan->problem, sizeof lan->problem, rc < 0 ? e.text : "");
	lan_unlock(lan);
	lan_look_at_networks(lan, is_tick);
	for (struct card *i = cards; i; i = i->next) {
		lan_keep_device(lan, i);
		if (is_tick && i->fd >= 0 && !i->is_paused)
			lan_verify_addresses(lan, i);
	}
	if (is_tick)
		lan->next_tick = clock_boottime() + LOOK_EVERY_MS * USEC_PER_MS;
	if (lan->next_look > lan->next_tick)
		lan->next_look = lan->next_tick;
}

static void turn(struct lan *lan)
{
	struct card *card, *cards;
	struct pollfd *fds;
	uint64_t count;
	size_t n, at = 1;
	bool solicits;

	while ((card = take_ended(lan)))
		close_card(lan, card);
	cards = first(lan, &n);
	solicits = lan_solicit_departed(lan, cards);
	if (locate_new(cards))
		lan_keep_own(lan, cards);
	look_around(lan, cards);
	fds = xcalloc(n + 1, sizeof *fds);
	fds[0] = (struct pollfd){.fd = lan->wake, .events = POLLIN};
	for (card = cards; card; card = card->next) {
		if (card->fd < 0)
			open_card(lan, card);
		if (card->fd >= 0)
			lan_keep_given(lan, card);
		fds[at++] = (struct pollfd){.fd = card->fd, .events = POLLIN};
	}
	for (card = cards; card; card = card->next)
		solicits |= lan_solicit_expected(lan, cards, card);
	if (poll(fds, n + 1, solicits ? SOLICIT_EVERY_MS : until_next_look_ms(lan)) > 0) {
		at = 1;
		for (card = cards; card; card = card->next)
			if (fds[at++].revents) /* an error is over when it is read */
				read_card(lan, card);
		if (fds[0].revents)
			(void)!read(lan->wake, &count, sizeof count);
	}
	free(fds);
}

static void *thread_main(void *ctx)
{
	struct lan *lan = ctx;
	bool stopping = false;

	while (!stopping) {
		turn(lan);
		lan_lock(lan);
		stopping = lan->stopping;
		lan_unlock(lan);
	}
	return NULL;
}

/* ---- the agent's side ---- */

/* Rarely, because the kernel runs modprobe for each attempt. */
static void open_tables(struct lan *lan)
{
	usec_t now = clock_boottime();

	if (now >= lan->next_tables_open)
		lan->next_tables_open = tables_open(lan->run) ? USEC_INFINITY : now + TABLES_RETRY;
}

static bool has_guest_cb(void *ctx, const uint8_t mac[6])
{
	struct lan *lan = ctx;
	struct ether_addr own;
	bool found = false;

	lan_lock(lan);
	for (const struct card *card = lan->cards; card && !found; card = card->next)
		found = ether_aton_r(card->mac, &own) && memcmp(&own, mac, sizeof own) == 0;
	lan_unlock(lan);
	return found;
}

struct lan *lan_open(const char *root, const char *listen, void (*notify)(void *ctx), void *ctx)
{
	struct lan *lan = xcalloc(1, sizeof *lan);

	(void)snprintf(lan->listen, sizeof lan->listen, "%s", listen);
	(void)snprintf(lan->run, sizeof lan->run, "%s", root);
	lan->notify = notify;
	lan->ctx = ctx;
	lan->events_end = &lan->events;
	lan->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	CHECK(lan->wake >= 0);
	CHECK(pthread_mutex_init(&lan->lock, NULL) == 0);
	open_tables(lan);
	lan->calls = calls_open((struct calls_guests){has_guest_cb, lan});
	CHECK(pthread_create(&lan->thread, NULL, thread_main, lan) == 0);
	return lan;
}

void lan_watch(struct lan *lan, const char *vm, const char *device, const char *mac, const char *expected)
{
	struct card *card = xcalloc(1, sizeof *card);

	(void)snprintf(card->vm, sizeof card->vm, "%s", vm);
	(void)snprintf(card->device, sizeof card->device, "%s", device);
	(void)snprintf(card->mac, sizeof card->mac, "%s", mac);
	text_fit(card->expected, sizeof card->expected, expected);
	lan_expect_addresses(card);
	card->fd = -1;
	lan_lock(lan);
	card->next = lan->cards;
	lan->cards = card;
	lan_unlock(lan);
	lan_wake(lan);
}

void lan_guests_adopted(struct lan *lan)
{
	lan_lock(lan);
	lan->has_guests = true;
	lan_unlock(lan);
}

void lan_set_changing(struct lan *lan, const char *vm, bool is_changing)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		if (strcmp(i->vm, vm) == 0)
			i->is_changing = is_changing;
	lan_unlock(lan);
}

void lan_set_paused(struct lan *lan, const char *vm, bool is_paused)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		if (strcmp(i->vm, vm) == 0)
			i->is_paused = is_paused;
	lan_unlock(lan);
}

void lan_set_forwarding(struct lan *lan, const char *device, bool forwards)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		if (strcmp(i->device, device) == 0)
			i->may_proxy = forwards;
	lan_unlock(lan);
}

void lan_await_guest(struct lan *lan, const char *vm)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		if (strcmp(i->vm, vm) == 0)
			atomic_store(&i->is_awaited, true);
	lan_unlock(lan);
}

void lan_unwatch(struct lan *lan, const char *vm)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		i->ended |= strcmp(i->vm, vm) == 0;
	lan_unlock(lan);
	lan_wake(lan);
}

void lan_unwatch_device(struct lan *lan, const char *device)
{
	lan_lock(lan);
	for (struct card *i = lan->cards; i; i = i->next)
		i->ended |= strcmp(i->device, device) == 0;
	lan_unlock(lan);
	lan_wake(lan);
}

void lan_problem(struct lan *lan, char ret[REASON_BYTES_MAX])
{
	open_tables(lan); /* the node asks every second */
	lan_lock(lan);
	memcpy(ret, lan->problem, REASON_BYTES_MAX);
	lan_unlock(lan);
}

void lan_set_networks(struct lan *lan, const struct lan_network *networks, size_t n)
{
	CHECK(n <= NETWORKS_MAX);
	lan_lock(lan);
	lan->has_networks = true;
	if (n != lan->n_networks || memcmp(networks, lan->networks, n * sizeof *networks) != 0) {
		lan->n_networks = n;
		memcpy(lan->networks, networks, n * sizeof *networks);
		memset(lan->problems, 0, sizeof lan->problems);
		memset(lan->doubts, 0, sizeof lan->doubts);
		memset(lan->findings, 0, sizeof lan->findings);
		memset(lan->unplugged, 0, sizeof lan->unplugged);
		lan->look_now = true;
		lan_wake(lan);
	}
	lan_unlock(lan);
}

void lan_set_secret(struct lan *lan, const void *secret, size_t n)
{
	lan_lock(lan);
	buf_free(&lan->secret);
	buf_append(&lan->secret, secret, n);
	lan_unlock(lan);
	calls_set_secret(lan->calls, secret, n);
}

void lan_network_problem(struct lan *lan, size_t i, char ret[REASON_BYTES_MAX])
{
	lan_lock(lan);
	memcpy(ret, lan->problems[i], REASON_BYTES_MAX);
	lan_unlock(lan);
}

static struct calls_finding finding_of_calls(struct lan *lan, size_t i)
{
	char network[NAME_BYTES_MAX] = "lan";

	lan_lock(lan);
	if (i < lan->n_networks)
		memcpy(network, lan->networks[i].name, sizeof network);
	lan_unlock(lan);
	return calls_finding(lan->calls, network);
}

bool lan_network_doubt(struct lan *lan, size_t i, char ret[REASON_BYTES_MAX])
{
	const struct calls_finding calls = finding_of_calls(lan, i);

	lan_lock(lan);
	memcpy(ret, lan->doubts[i], REASON_BYTES_MAX);
	lan_unlock(lan);
	if (ret[0])
		return false;
	memcpy(ret, calls.doubt, sizeof calls.doubt);
	return ret[0] != '\0';
}

struct lan_finding lan_network_finding(struct lan *lan, size_t i)
{
	const struct calls_finding calls = finding_of_calls(lan, i);
	struct lan_finding ret;

	lan_lock(lan);
	ret = lan->findings[i];
	ret.is_lossy = calls.is_lossy;
	ret.is_untried = calls.is_untried;
	lan_unlock(lan);
	return ret;
}

struct lan_upstream lan_upstream(struct lan *lan)
{
	struct lan_upstream ret;

	lan_lock(lan);
	ret = lan->upstream;
	lan_unlock(lan);
	return ret;
}

void lan_set_peers(struct lan *lan, node_set_t peers, bool is_thorough)
{
	lan->peers = peers;
	lan->is_thorough = is_thorough;
}

void lan_set_static(struct lan *lan, bool lacks_dhcp)
{
	lan->lacks_dhcp = lacks_dhcp;
}

bool lan_network_is_unplugged(struct lan *lan, size_t i)
{
	bool ret;

	lan_lock(lan);
	ret = lan->unplugged[i];
	lan_unlock(lan);
	return ret;
}

void lan_set_unused(struct lan *lan, bool is_unused)
{
	lan_lock(lan);
	lan->look_now |= lan->is_unused != is_unused;
	lan->is_unused = is_unused;
	lan_unlock(lan);
}

bool lan_poll(struct lan *lan, struct lan_event *ret)
{
	struct entry *entry;

	lan_lock(lan);
	entry = lan->events;
	if (entry)
		lan->events = entry->next;
	if (!lan->events)
		lan->events_end = &lan->events;
	lan_unlock(lan);
	if (!entry)
		return false;
	*ret = entry->event;
	free(entry);
	return true;
}

struct lan *lan_close(struct lan *lan)
{
	struct lan_event event;
	struct card *card;

	if (!lan)
		return NULL;
	lan_lock(lan);
	lan->stopping = true;
	lan_unlock(lan);
	lan_wake(lan);
	CHECK(pthread_join(lan->thread, NULL) == 0);
	lan_close_networks(lan);
	tables_close();
	lan->calls = calls_close(lan->calls);
	while ((card = lan->cards)) {
		lan->cards = card->next;
		lan_unlisten(card);
		free(card);
	}
	while ((card = lan->departed)) {
		lan->departed = card->next;
		free(card);
	}
	while (lan_poll(lan, &event))
		;
	buf_free(&lan->secret);
	free(lan->given);
	(void)close(lan->wake);
	CHECK(pthread_mutex_destroy(&lan->lock) == 0);
	free(lan);
	return NULL;
}
