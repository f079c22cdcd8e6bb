/* SPDX-License-Identifier: Apache-2.0
 * The thread for load balancers and VPNs. Each iteration installs the rules, renews the gate, and does at most one slow
 * task, so that renewals are never far apart. */
#include "features/load_balancers/lan/internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define MARKER         "%s/run/services"
#define TICK_MS        100
#define PAUSE_MS       10 /* bounds the CPU time that ARP traffic can cause */
#define LOOK_EVERY     (3 * USEC_PER_SEC)
#define ANNOUNCE_EVERY (2 * USEC_PER_SEC)

struct lan_services {
	char listen[ADDRESS_BYTES_MAX], marker[PATH_BYTES_MAX + 16];
	node_id_t self;
	pthread_t thread;
	int wake, arp, vacancy;
	_Atomic bool is_stopping;
	struct service *v[HELD_MAX];
	size_t n;
	bool has_plan;
	bool may_have_connections; /* of load balancers, also from the previous kedged */
	struct gate gate;

	pthread_mutex_t lock;     /* of the rest */
	struct lan_service *next; /* NULL: unchanged */
	size_t n_next, n_states;
	usec_t deadline;
	struct lan_service_state states[HELD_MAX];
};

struct ip_text ip_text(uint32_t address)
{
	struct ip_text ret;

	CHECK(inet_ntop(AF_INET, &(struct in_addr){htonl(address)}, ret.text, sizeof ret.text) != NULL);
	return ret;
}

int service_run(const char *const *argv, struct buf *ret, struct err *e)
{
	struct buf own = {0}, *output = ret ? ret : &own;
	int rc = child_run(&(struct child){.argv = argv, .patience = 5 * USEC_PER_SEC}, output);

	buf_append(output, "", 1);
	if (rc == 127)
		rc = err_set(e, -ENOENT, "%s is missing: apt install conntrack iproute2 wireguard-tools", argv[0]);
	else if (rc != 0)
		rc = err_set(e, -EIO, "%s failed: %.*s", argv[0], (int)strcspn((char *)output->data, "\n"),
			     (char *)output->data);
	buf_free(&own);
	return rc;
}

/* ---- plans ---- */

static void free_service(struct service *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < BACKENDS_MAX; i++)
		probe_cancel(&s->probes[i]);
	buf_free(&s->stale);
	explicit_bzero(&s->plan, sizeof s->plan);
	free(s);
}

static bool is_same(const struct lan_service *a, const struct lan_service *b)
{
	return a->is_vpn == b->is_vpn && strcmp(a->name, b->name) == 0 &&
	       (a->is_vpn || strcmp(a->balancer.address, b->balancer.address) == 0);
}

static struct service *adopt(struct lan_services *all, const struct lan_service *plan)
{
	struct service *s = NULL;

	for (size_t i = 0; i < all->n && !s; i++) {
		if (all->v[i] && is_same(&all->v[i]->plan, plan)) {
			s = all->v[i];
			all->v[i] = NULL;
		}
	}
	s = s ? s : xcalloc(1, sizeof *s);
	/* NOLINTNEXTLINE: different padding would only repeat the configuration */
	if (memcmp(&s->plan, plan, sizeof *plan) == 0)
		return s;
	s->is_held = plan->holder == all->self;
	s->is_configured = false;
	s->next_look = 0;
	if (!plan->is_vpn)
		balancer_adopt(s, s->is_held ? &plan->balancer : NULL);
	memcpy(&s->plan, plan, sizeof *plan);
	if (plan->is_vpn)
		vpn_name_device(s, all->self);
	else if (!s->address)
		balancer_look(s, all->listen);
	return s;
}

static void find_lost(const struct lan_services *all, const struct lan_service *plans, size_t n, struct buf *ret)
{
	for (size_t k = 0; k < n && !all->has_plan && all->may_have_connections; k++)
		if (!plans[k].is_vpn && plans[k].holder != all->self)
			buf_append(ret, plans[k].balancer.address, sizeof(struct ip_text));
	for (size_t i = 0; i < all->n; i++) {
		bool is_lost = all->v[i]->is_held && !all->v[i]->plan.is_vpn;

		for (size_t k = 0; k < n; k++)
			is_lost &= plans[k].is_vpn || plans[k].holder != all->self ||
				   strcmp(plans[k].balancer.address, all->v[i]->plan.balancer.address) != 0;
		if (is_lost)
			buf_append(ret, all->v[i]->plan.balancer.address, sizeof(struct ip_text));
	}
}

/* Returns the deadline that belongs to the plans. @ret_lost: the addresses that this node no longer holds. */
static usec_t take_plans(struct lan_services *all, struct buf *ret_lost)
{
	struct service *v[HELD_MAX] = {0};
	struct lan_service *plans;
	usec_t deadline;
	size_t n;

	CHECK(pthread_mutex_lock(&all->lock) == 0);
	plans = all->next;
	n = all->n_next;
	deadline = all->deadline;
	all->next = NULL;
	CHECK(pthread_mutex_unlock(&all->lock) == 0);
	if (!plans)
		return deadline;
	find_lost(all, plans, n, ret_lost);
	for (size_t i = 0; i < n; i++)
		v[i] = adopt(all, &plans[i]);
	if (all->n == 0 && n > 0)
		(void)close(open(all->marker, O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
	for (size_t i = 0; i < all->n; i++)
		free_service(all->v[i]);
	memcpy(all->v, v, sizeof v);
	all->n = n;
	all->has_plan = true;
	vpn_sweep(all->v, n, all->self);
	free(plans);
	return deadline;
}

/* ---- one iteration ---- */

static size_t probe_all(struct service *s, struct pollfd *ret)
{
	const struct lan_balancer *b = &s->plan.balancer;
	size_t n = 0;

	for (size_t i = 0; s->is_held && !s->plan.is_vpn && i < b->n_backends; i++)
		n += probe_step(&s->probes[i], b, &b->backends[i], &ret[n]);
	return n;
}

static int install(struct lan_services *all, usec_t deadline, struct err *e)
{
	struct buf rules = {0};
	bool holds = false, balances = false;
	int rc;

	for (size_t i = 0; i < all->n; i++) {
		holds |= all->v[i]->is_held;
		balances |= all->v[i]->is_held && !all->v[i]->plan.is_vpn;
		if (all->v[i]->plan.is_vpn)
			vpn_write_rules(all->v[i], &rules);
		else
			balancer_write_rules(all->v[i], &rules);
	}
	all->may_have_connections |= balances;
	rc = balances ? balancer_require_gate(e) : 0;
	if (rc == 0)
		rc = gate_install(&all->gate, &rules, e);
	if (rc == 0 && !balances && all->may_have_connections) {
		balancer_release_gate();
		all->may_have_connections = false;
	}
	if (rc == 0 && holds && rules.len > 0)
		rc = gate_renew(&all->gate, deadline, e);
	if (rc == 0 && all->n == 0)
		(void)unlink(all->marker);
	buf_free(&rules);
	return rc;
}

static void speak(struct lan_services *all, struct err *e)
{
	bool holds = false;

	for (size_t i = 0; i < all->n; i++)
		holds |= all->v[i]->is_held && all->v[i]->front.index;
	if (!holds || clock_boottime() >= all->gate.deadline || e->code) {
		if (all->arp >= 0)
			(void)close(all->arp);
		all->arp = -1;
		return;
	}
	if (all->arp < 0 && (all->arp = arp_open()) < 0)
		(void)err_set(e, -errno, "open a packet socket: %s", strerror(errno));
	arp_answer(all->arp, all->v, all->n);
	for (size_t i = 0; i < all->n; i++) {
		struct service *s = all->v[i];

		if (s->is_held && s->front.index && clock_boottime() >= s->next_announcement) {
			s->next_announcement = clock_boottime() + ANNOUNCE_EVERY;
			arp_announce(all->arp, s);
		}
	}
}

static void do_slow_task(struct lan_services *all)
{
	struct service *first = NULL;

	for (size_t i = 0; i < all->n; i++) {
		if (balancer_forget_flows(all->v[i]))
			return;
		if (!first || all->v[i]->next_look < first->next_look)
			first = all->v[i];
	}
	if (!first || clock_boottime() < first->next_look)
		return;
	first->next_look = clock_boottime() + LOOK_EVERY;
	if (first->plan.is_vpn)
		vpn_look(first, all->listen);
	else
		balancer_look(first, all->listen);
}

static void publish(struct lan_services *all, const struct err *failure)
{
	CHECK(pthread_mutex_lock(&all->lock) == 0);
	all->n_states = 0;
	for (size_t i = 0; i < all->n; i++) {
		const struct service *s = all->v[i];
		struct lan_service_state *state = &all->states[all->n_states];

		*state = (struct lan_service_state){.is_vpn = s->plan.is_vpn,
						    .epoch = failure->code ? 0 : s->plan.epoch};
		memcpy(state->name, s->plan.name, sizeof state->name);
		text_fit(state->error, sizeof state->error, failure->code ? failure->text : s->error.text);
		state->is_address_taken = !failure->code && !s->plan.is_vpn && s->error.code == -EADDRNOTAVAIL;
		(s->plan.is_vpn ? vpn_describe : balancer_describe)(s, state);
		all->n_states += vacancy_describe(s, state);
	}
	CHECK(pthread_mutex_unlock(&all->lock) == 0);
}

/* Their packets are dropped (L55), so a UDP flow that starts on this node would never reach the new holder. */
static void forget_connections(const struct buf *addresses)
{
	for (size_t at = 0; at < addresses->len; at += sizeof(struct ip_text))
		(void)service_run(
			(const char *const[]){"conntrack", "-D", "--orig-dst", (char *)addresses->data + at, NULL},
			NULL, NULL);
}

static void *run(void *ctx)
{
	struct lan_services *all = ctx;

	while (!all->is_stopping) {
		struct pollfd fds[2 + BALANCERS_MAX * BACKENDS_MAX];
		struct buf lost = {0};
		usec_t deadline = take_plans(all, &lost);
		struct err failure = {0};
		size_t n = 2;

		for (size_t i = 0; i < all->n; i++)
			n += probe_all(all->v[i], fds + n);
		if (all->has_plan)
			(void)install(all, deadline, &failure);
		forget_connections(&lost);
		buf_free(&lost);
		speak(all, &failure);
		vacancy_step(&all->vacancy, all->v, all->n);
		publish(all, &failure);
		do_slow_task(all);
		fds[0] = (struct pollfd){.fd = all->wake, .events = POLLIN};
		fds[1] = (struct pollfd){.fd = all->arp, .events = POLLIN};
		(void)poll(NULL, 0, PAUSE_MS);
		(void)poll(fds, n, all->n > 0 ? TICK_MS : -1);
		(void)eventfd_read(all->wake, &(eventfd_t){0});
	}
	return NULL;
}

/* ---- the loop's side ---- */

bool lan_services_remain(const char *dir)
{
	char marker[PATH_BYTES_MAX + 16];

	(void)snprintf(marker, sizeof marker, MARKER, dir);
	return access(marker, F_OK) == 0;
}

struct lan_services *lan_services_open(const char *dir, const char *listen, node_id_t self)
{
	struct lan_services *all = xcalloc(1, sizeof *all);

	text_fit(all->listen, sizeof all->listen, listen);
	(void)snprintf(all->marker, sizeof all->marker, MARKER, dir);
	all->self = self;
	all->may_have_connections = lan_services_remain(dir);
	all->arp = all->vacancy = -1;
	all->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	CHECK(all->wake >= 0 && pthread_mutex_init(&all->lock, NULL) == 0);
	CHECK(pthread_create(&all->thread, NULL, run, all) == 0);
	return all;
}

void lan_services_set(struct lan_services *all, const struct lan_service *services, size_t n, usec_t deadline)
{
	CHECK(pthread_mutex_lock(&all->lock) == 0);
	if (services) {
		free(all->next);
		all->next = memcpy(xcalloc(n + 1, sizeof *services), services, n * sizeof *services);
		all->n_next = n;
	}
	if (services || (n > 0 && deadline != all->deadline))
		(void)eventfd_write(all->wake, 1);
	all->deadline = deadline;
	CHECK(pthread_mutex_unlock(&all->lock) == 0);
}

bool lan_services_state(struct lan_services *all, size_t i, struct lan_service_state *ret)
{
	bool exists;

	CHECK(pthread_mutex_lock(&all->lock) == 0);
	exists = i < all->n_states;
	if (exists)
		*ret = all->states[i];
	CHECK(pthread_mutex_unlock(&all->lock) == 0);
	return exists;
}

struct lan_services *lan_services_close(struct lan_services *all)
{
	if (!all)
		return NULL;
	all->is_stopping = true;
	(void)eventfd_write(all->wake, 1);
	CHECK(pthread_join(all->thread, NULL) == 0);
	for (size_t i = 0; i < all->n; i++)
		free_service(all->v[i]);
	if (all->arp >= 0)
		(void)close(all->arp);
	vacancy_step(&all->vacancy, NULL, 0);
	(void)close(all->wake);
	buf_free(&all->gate.rules);
	free(all->next);
	free(all);
	return NULL;
}
