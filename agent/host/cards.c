/* SPDX-License-Identifier: Apache-2.0
 * The network cards of the guests on this node. */
#include "agent/host/cards.h"

#include "agent/host/address_list.h"
#include "agent/host/repairs.h"
#include "base/codec.h"
#include "net/lan/lan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define TELL_EVERY  (10 * USEC_PER_SEC) /* of one guest, whatever it claims */
#define TELL_COST   (60 * USEC_PER_SEC) /* the average interval, if its addresses keep changing */
#define TELL_CREDIT (10 * TELL_COST)
#define AGAIN_AFTER (1 * USEC_PER_SEC)  /* what was not taken */
#define LOOK_EVERY  (1 * USEC_PER_SEC)  /* whether its definition has other cards */
#define TRY_EVERY   (60 * USEC_PER_SEC) /* to give it cards that it could not get */

struct watched {
	struct watched *next;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	struct address_list addresses;
	char recorded[REASON_BYTES_MAX]; /* as far as this node knows */
	bool is_new, is_unsure, asking;  /* @is_unsure: a report may have been lost */
	usec_t not_before, paid_until, heard_at;
	/* the cards that it has */
	uint64_t digest;
	bool known;       /* not by an agent that found it running */
	bool changing;    /* its QEMU is being asked */
	bool failed;      /* and did not take them all */
	bool lost;        /* a device was deleted, and its NIC is not replaced yet */
	uint64_t changes; /* of the state, when they were last compared */
	usec_t next_look;
	uint64_t tried;  /* the digest of the last attempt */
	usec_t next_try; /* of the same cards, after a failure */
	char failure[REASON_BYTES_MAX];
};

struct cards {
	struct cards_config config;
	char root[PATH_BYTES_MAX];
	struct lan *lan;
	uv_async_t wake;
	struct watched *list;
	uint64_t all_compared; /* the changes of the state with which all of @list was compared; 0: some may be due */
	struct repairs repairs;
	bool has_stepped, has_new; /* without @has_new, none of @list is new */
	size_t n_networks;
	struct lan_network networks[NETWORKS_MAX];
	struct buf faults; /* struct network_fault */
	struct buf given;  /* struct lan_given, in the order of the VMs' names */
};

static struct watched *find(struct cards *c, const char *vm)
{
	struct watched *w = c->list;

	while (w && strcmp(w->vm, vm) != 0)
		w = w->next;
	return w;
}

/* ---- what is heard ---- */

static uint32_t slot_bit(const struct cards *c, const char *vm, const char *device)
{
	char name[IFNAMSIZ];

	for (uint32_t slot = 0; slot < VM_CARDS_MAX; slot++) {
		lan_device(c->config.root, vm, slot, name);
		if (strcmp(name, device) == 0)
			return 1u << slot;
	}
	return 0;
}

static void heard(struct cards *c, struct watched *w, const struct lan_event *ev)
{
	if (ev->kind == LAN_ADDRESS) {
		address_list_add(&w->addresses, ev->address, slot_bit(c, w->vm, ev->device));
		w->heard_at = clock_boottime();
	} else {
		address_list_remove(&w->addresses, ev->address, slot_bit(c, w->vm, ev->device));
	}
	w->is_new = c->has_new = true;
}

void cards_addresses(struct cards *c, const char *vm, char ret[REASON_BYTES_MAX])
{
	const struct watched *w = find(c, vm);

	address_list_format(w ? &w->addresses : &(struct address_list){0}, ret);
}

void cards_addresses_on(struct cards *c, const char *vm, const char *device, char ret[REASON_BYTES_MAX])
{
	const struct watched *w = find(c, vm);

	address_list_format_nic(w ? &w->addresses : &(struct address_list){0}, slot_bit(c, vm, device), ret);
}

void cards_set_paused(struct cards *c, const char *vm, bool is_paused)
{
	lan_set_paused(c->lan, vm, is_paused);
}

void cards_await_guest(struct cards *c, const char *vm)
{
	lan_await_guest(c->lan, vm);
}

usec_t cards_heard_at(struct cards *c, const char *vm)
{
	const struct watched *w = find(c, vm);

	return w ? w->heard_at : 0;
}

/* The record does not name the NICs, so each of @slots may have an address until it fails to confirm that. */
static void recall_addresses(struct cards *c, struct watched *w, uint32_t slots)
{
	char known[REASON_BYTES_MAX], *rest = NULL;

	c->config.addresses(c->config.ctx, w->vm, w->gen, known);
	memcpy(w->recorded, known, sizeof known);
	for (const char *at = strtok_r(known, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest))
		address_list_add(&w->addresses, at, slots);
}

static void forget_addresses(struct cards *c, struct watched *w, uint32_t slot)
{
	size_t n = w->addresses.n;

	address_list_remove(&w->addresses, NULL, 1u << slot);
	if (w->addresses.n == n)
		return;
	w->is_new = c->has_new = true;
	w->not_before = 0;
}

/* Also after a restart or a failover, the guest is asked for its previous addresses: it may never send unprompted. */
static void watch_nic(struct cards *c, const char *vm, const char *device, const struct hypervisor_card *nic)
{
	char known[REASON_BYTES_MAX];

	c->config.addresses(c->config.ctx, vm, 0, known);
	lan_watch(c->lan, vm, device, nic->mac, known);
	lan_set_forwarding(c->lan, device, nic->options.forwards);
}

/* cards_due() then asks the hypervisor for the missing NIC. */
static void device_lost(struct cards *c, struct watched *w)
{
	if (w->changing)
		return;
	c->all_compared = 0;
	w->lost = true;
	w->known = false;
	w->changes = UINT64_MAX;
}

void cards_ejected(struct cards *c, const char *vm)
{
	struct watched *w = find(c, vm);

	if (w)
		device_lost(c, w);
}

static void wake_cb(uv_async_t *wake)
{
	struct cards *c = wake->data;
	struct lan_event ev;

	while (lan_poll(c->lan, &ev)) {
		struct watched *w = find(c, ev.vm);

		if (ev.kind == LAN_RESTORED)
			repairs_add(&c->repairs, ev.text);
		else if (w && ev.kind == LAN_DEVICE_LOST)
			device_lost(c, w);
		else if (w)
			heard(c, w, &ev);
	}
}

/* [any] */
static void notify(void *ctx)
{
	(void)uv_async_send(&((struct cards *)ctx)->wake);
}

/* ---- what is told ---- */

struct told {
	struct cards *all;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
};

static void told_cb(void *ctx, const struct reply *reply)
{
	struct told *t = ctx;
	struct watched *w = find(t->all, t->vm);
	int code = reply->error.code;

	if (w && w->gen == t->gen) {
		w->asking = false;
		if (code < 0 && code != PROTO_E_CONFLICT) {
			w->is_new = w->is_unsure = t->all->has_new = true;
			w->paid_until -= TELL_COST;
			w->not_before = clock_boottime() + AGAIN_AFTER;
		}
	}
	free(t);
}

static void tell(struct cards *c, struct watched *w, usec_t now)
{
	char text[REASON_BYTES_MAX];
	struct told *t;

	address_list_format(&w->addresses, text);
	w->is_new = false;
	if (!w->is_unsure && strcmp(text, w->recorded) == 0)
		return;
	memcpy(w->recorded, text, sizeof text);
	w->is_unsure = false;
	w->asking = true;
	w->paid_until = (w->paid_until > now ? w->paid_until : now) + TELL_COST;
	w->not_before = now + (w->paid_until > now + TELL_CREDIT ? TELL_COST : TELL_EVERY);
	t = xcalloc(1, sizeof *t);
	*t = (struct told){.all = c, .gen = w->gen};
	memcpy(t->vm, w->vm, sizeof t->vm);
	call_change(c->config.caller, "vm.answers",
		    ARGS(ARG_STR("name", w->vm), ARG_U64("gen", w->gen), ARG_STR("addresses", text)), told_cb, t);
}

void cards_step(struct cards *c)
{
	struct watched *w = c->has_new ? c->list : NULL;
	usec_t now = clock_boottime();

	if (!c->has_stepped)
		lan_guests_adopted(c->lan);
	c->has_stepped = true;
	repairs_step(&c->repairs, now);
	for (c->has_new = false; w; w = w->next) {
		if (w->is_new && !w->asking && now >= w->not_before)
			tell(c, w, now);
		c->has_new |= w->is_new;
	}
}

void cards_info(struct cards *c, struct peer_node_info *ret)
{
	const struct lan_upstream upstream = lan_upstream(c->lan);

	lan_problem(c->lan, ret->no_lan);
	ret->upstream = (upstream.has_route ? UPSTREAM_ROUTE : 0U) | (upstream.has_dns ? UPSTREAM_DNS : 0U);
}

void cards_set_networks(struct cards *c, const struct lan_network *networks, size_t n)
{
	CHECK(n <= NETWORKS_MAX);
	memcpy(c->networks, networks, n * sizeof *networks);
	c->n_networks = n;
	lan_set_networks(c->lan, networks, n);
}

void cards_set_given(struct cards *c, const struct lan_given *given, size_t n)
{
	c->given.len = 0;
	buf_append(&c->given, given, n * sizeof *given);
	lan_set_given(c->lan, given, n);
}

void cards_set_given_to(struct cards *c, const char *vm, const struct lan_given *given, size_t n)
{
	size_t count = c->given.len / sizeof *given, from = 0, to;
	struct lan_given *all;

	(void)buf_reserve(&c->given, (n + 1) * sizeof *given);
	all = (void *)c->given.data;
	while (from < count && strcmp(all[from].vm, vm) < 0)
		from++;
	for (to = from; to < count && strcmp(all[to].vm, vm) == 0;)
		to++;
	if (to - from == n && memcmp(all + from, given, n * sizeof *given) == 0)
		return;
	memmove(all + from + n, all + to, (count - to) * sizeof *all);
	memcpy(all + from, given, n * sizeof *given);
	count = count - (to - from) + n;
	c->given.len = count * sizeof *given;
	lan_set_given(c->lan, all, count);
}

void cards_problems(struct cards *c, struct buf *ret)
{
	for (size_t i = 0; i < c->n_networks; i++) {
		struct peer_wait w = {0};

		lan_network_problem(c->lan, i, w.text);
		w.no_carrier = lan_network_is_unplugged(c->lan, i);
		(void)snprintf(w.object, sizeof w.object, "%s", c->networks[i].name);
		if (w.text[0])
			message_encode(&peer_wait_type, &w, ret);
	}
}

void cards_set_balancing(struct cards *c, bool is_balancing)
{
	lan_set_balancing(c->lan, is_balancing);
}

void cards_set_unused(struct cards *c, bool lan_is_unused)
{
	lan_set_unused(c->lan, lan_is_unused);
}

void cards_set_static(struct cards *c, bool lan_lacks_dhcp)
{
	lan_set_static(c->lan, lan_lacks_dhcp);
}

void cards_start_tests(struct cards *c, node_set_t peers, bool is_thorough)
{
	lan_set_peers(c->lan, peers, is_thorough);
}

void cards_set_faults(struct cards *c, const struct network_fault *faults, size_t n)
{
	c->faults.len = 0;
	buf_append(&c->faults, faults, n * sizeof *faults);
}

static void add_tests(struct cards *c, size_t i, struct peer_wait *w)
{
	const struct network_fault *faults = (const void *)c->faults.data;
	const struct lan_finding finding = lan_network_finding(c->lan, i);
	const struct lan_upstream upstream = lan_upstream(c->lan);

	w->is_dhcp = finding.is_dhcp;
	w->is_lossy = finding.is_lossy && w->is_unanswered;
	w->is_untried = finding.is_untried;
	if (i == c->n_networks)
		return;
	w->unreached = finding.unreached;
	w->unheard = finding.unheard;
	w->port = finding.port;
	if (lan_has_gateway(&c->networks[i]))
		w->lacks = (upstream.lacks_route ? UPSTREAM_ROUTE : 0U) | (upstream.lacks_dns ? UPSTREAM_DNS : 0U) |
			   (upstream.is_refused ? UPSTREAM_RESOLVER : 0U);
	for (size_t k = 0; k < c->faults.len / sizeof *faults && !w->text[0]; k++)
		if (strcmp(faults[k].network, w->object) == 0) {
			memcpy(w->text, faults[k].text, sizeof w->text);
			w->is_everywhere = faults[k].is_everywhere;
		}
}

void cards_doubts(struct cards *c, struct buf *ret)
{
	for (size_t i = 0; i <= c->n_networks; i++) {
		struct peer_wait w = {0};

		w.is_unanswered = lan_network_doubt(c->lan, i, w.text);
		w.no_carrier = lan_network_is_unplugged(c->lan, i);
		(void)snprintf(w.object, sizeof w.object, "%s", i < c->n_networks ? c->networks[i].name : "lan");
		add_tests(c, i, &w);
		if (w.text[0] || w.unreached || w.lacks || w.is_untried)
			message_encode(&peer_wait_type, &w, ret);
	}
}

/* ---- guests ---- */

void cards_of(const struct cards *c, const char *vm, struct hypervisor_cards *ret)
{
	c->config.of_vm(c->config.ctx, vm, ret);
}

void cards_watch(struct cards *c, const char *vm, uint64_t gen)
{
	struct hypervisor_cards cards;
	struct watched *w = xcalloc(1, sizeof *w);
	char device[IFNAMSIZ];
	uint32_t slots = 0;

	(void)snprintf(w->vm, sizeof w->vm, "%s", vm);
	w->gen = gen;
	w->next = c->list;
	c->list = w;
	c->all_compared = 0;
	cards_of(c, vm, &cards);
	for (size_t i = 0; i < cards.n; i++) {
		lan_device(c->config.root, vm, cards.v[i].slot, device);
		if (if_nametoindex(device)) /* otherwise the first cards_due() creates it */
			watch_nic(c, vm, device, &cards.v[i]);
		slots |= 1u << cards.v[i].slot;
	}
	recall_addresses(c, w, slots);
}

void cards_unwatch(struct cards *c, const char *vm, uint64_t gen)
{
	for (struct watched **at = &c->list, *w; (w = *at); at = &w->next) {
		if (w->gen != gen || strcmp(w->vm, vm) != 0)
			continue;
		lan_unwatch(c->lan, vm);
		*at = w->next;
		free(w->addresses.v);
		free(w);
		return;
	}
}

/* ---- cards that come and go while it runs ---- */

/* A copy would cost 30 KiB for each guest. */
static uint64_t digest_of(const struct hypervisor_cards *cards)
{
	uint64_t digest = fnv64(FNV64_START, cards->v, cards->n * sizeof *cards->v);

	digest = fnv64(digest, cards->rules, cards->n_rules * sizeof *cards->rules);
	digest = fnv64(digest, &cards->filters_ping, sizeof cards->filters_ping);
	return fnv64(digest, &cards->bandwidth, sizeof cards->bandwidth);
}

static struct watched *find_gen(const struct cards *c, const char *vm, uint64_t gen)
{
	struct watched *w = c->list;

	while (w && (w->gen != gen || strcmp(w->vm, vm) != 0))
		w = w->next;
	return w;
}

static void follow_slot(struct cards *c, struct watched *w, const struct hypervisor_event *ev, uint32_t slot)
{
	bool is_replaced = ev->slots & 1u << slot;
	char device[IFNAMSIZ];

	lan_device(c->config.root, w->vm, slot, device);
	if (is_replaced)
		lan_unwatch_device(c->lan, device);
	if (is_replaced && (ev->code == 0 || if_nametoindex(device) == 0))
		forget_addresses(c, w, slot);
	for (const struct hypervisor_card *nic = ev->cards.v; nic < ev->cards.v + ev->cards.n; nic++) {
		if (nic->slot != slot)
			continue;
		/* A device that is missing after a success has just been deleted, which only a watch reports. */
		if (is_replaced && (ev->code == 0 || if_nametoindex(device)))
			watch_nic(c, w->vm, device, nic);
		else
			lan_set_forwarding(c->lan, device, nic->options.forwards);
	}
}

void cards_told(struct cards *c, const struct hypervisor_event *ev)
{
	struct watched *w = find_gen(c, ev->vm, ev->gen);

	if (!w)
		return;
	w->changing = false;
	for (uint32_t slot = 0; slot < VM_CARDS_MAX; slot++)
		follow_slot(c, w, ev, slot);
	lan_set_changing(c->lan, w->vm, false);
	w->failed = ev->code < 0;
	if (w->failed) {
		(void)snprintf(w->failure, sizeof w->failure, CARDS_FAILED "%.64s", ev->text);
		w->next_try = clock_boottime() + TRY_EVERY;
		w->changes = c->all_compared = 0;
		return;
	}
	if (w->lost && ev->slots) {
		char what[NAME_BYTES_MAX + 16];

		(void)snprintf(what, sizeof what, "NIC of VM %s", w->vm);
		repairs_add(&c->repairs, what);
	}
	w->lost = false;
	w->known = true;
	w->digest = digest_of(&ev->cards);
}

bool cards_changed(struct cards *c)
{
	uint64_t changes = c->config.changes(c->config.ctx);

	for (const struct watched *w = c->list; w && c->all_compared != changes; w = w->next)
		if (w->changes != changes)
			return true;
	c->all_compared = changes;
	return false;
}

bool cards_due(struct cards *c, const char *vm, uint64_t gen, bool may, struct hypervisor_vm *ret)
{
	struct watched *w = find_gen(c, vm, gen);
	uint64_t changes = c->config.changes(c->config.ctx);
	usec_t now = clock_boottime();

	if (!w || w->changing || changes == w->changes || now < w->next_look || !may)
		return false;
	w->next_look = now + LOOK_EVERY;
	(void)snprintf(ret->name, sizeof ret->name, "%s", vm);
	cards_of(c, vm, &ret->cards);
	if (w->failed && now < w->next_try && w->tried == digest_of(&ret->cards))
		return false;
	w->changes = changes;
	w->tried = digest_of(&ret->cards);
	w->changing = !w->known || w->failed || w->digest != w->tried;
	if (w->changing)
		lan_set_changing(c->lan, vm, true);
	return w->changing;
}

const char *cards_failure(const struct cards *c, const char *vm, uint64_t gen)
{
	const struct watched *w = find_gen(c, vm, gen);

	return w && w->failed ? w->failure : NULL;
}

bool cards_are_changing(struct cards *c, const char *vm, uint64_t gen)
{
	const struct watched *w = find_gen(c, vm, gen);
	struct hypervisor_cards wanted;

	if (!w || w->failed || (!w->changing && w->changes == c->config.changes(c->config.ctx)))
		return false;
	cards_of(c, vm, &wanted);
	return w->digest != digest_of(&wanted);
}

void cards_protect(struct cards *c, const struct store_node *nodes, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		char host[ADDRESS_BYTES_MAX];
		char *end;

		(void)snprintf(host, sizeof host, "%s", nodes[i].address + (nodes[i].address[0] == '['));
		end = strrchr(host, ':');
		if (end)
			end[end > host && end[-1] == ']' ? -1 : 0] = '\0';
		lan_protect(c->lan, nodes[i].node, host);
	}
}

/* ---- as a whole ---- */

struct cards *cards_open(const struct cards_config *config)
{
	struct cards *c = xcalloc(1, sizeof *c);

	c->config = *config;
	(void)snprintf(c->root, sizeof c->root, "%s", config->root);
	c->config.root = c->root;
	c->repairs = (struct repairs){.node = config->node, .caller = config->caller};
	CHECK(uv_async_init(config->loop, &c->wake, wake_cb) == 0);
	c->wake.data = c;
	c->lan = lan_open(config->root, config->listen, notify, c);
	if (config->secret && config->secret->len > 0)
		lan_set_secret(c->lan, config->secret->data, config->secret->len);
	return c;
}

void cards_take_secret(struct cards *c)
{
	lan_set_secret(c->lan, c->config.secret->data, c->config.secret->len);
}

void cards_close(struct cards *c)
{
	c->lan = lan_close(c->lan);
	uv_close((uv_handle_t *)&c->wake, NULL);
}

struct cards *cards_free(struct cards *c)
{
	while (c && c->list) {
		struct watched *w = c->list;

		c->list = w->next;
		free(w->addresses.v);
		free(w);
	}
	if (c) {
		buf_free(&c->given);
		buf_free(&c->faults);
	}
	free(c);
	return NULL;
}
