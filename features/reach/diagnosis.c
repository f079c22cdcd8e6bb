/* SPDX-License-Identifier: Apache-2.0
 * Walks the steps of a connection, and stops at the first that fails.
 *
 * Rules are evaluated, and everything else is tried with real packets, so the guest needs no agent. A step passes only
 * on evidence; without any it is unverified, and so is the result. A guest with several NICs chooses one by its own
 * routes. The most likely NIC is walked first, and another one counts only if the guest's traffic really uses it. */
#include "features/reach/steps.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPEAT_EVERY (400 * USEC_PER_MS)

bool walk_note(struct walk *w, const char *name, enum reach_result result, const char *fmt, ...)
{
	struct reach_report *r = w->report;
	struct reach_step *step = &r->steps[r->n];
	va_list args;

	CHECK(r->n < REACH_STEPS_MAX && r->result != REACH_FAILED);
	r->n++;
	r->result = result > r->result ? result : r->result;
	step->name = name;
	step->result = result;
	va_start(args, fmt);
	(void)vsnprintf(step->text, sizeof step->text, fmt, args);
	va_end(args);
	return result != REACH_FAILED;
}

bool walk_give_up(struct walk *w, const char *step)
{
	(void)walk_note(w, step, REACH_UNVERIFIED, "%s",
			clock_boottime() < w->deadline
				? "the node cannot send a probe in the guest's name; try again"
				: "the time ran out; give an IP address, and choose a NIC with --nic");
	return false;
}

static bool send_probes(struct walk *w, const struct exchange *x)
{
	for (size_t i = 0; i < x->n; i++)
		if (!x->as_guest)
			wire_send_to_guest(&w->wire, x->probes[i]);
		else if (!wire_send_as_guest(&w->wire, x->probes[i]))
			return false;
	return true;
}

enum outcome walk_exchange(struct walk *w, const struct exchange *x, struct lan_frame *ret)
{
	usec_t wanted = 0, end = w->deadline;
	bool is_from_guest;

	while (clock_boottime() < end) {
		usec_t until;

		if (!send_probes(w, x))
			return NOT_TRIED;
		if (!wanted) /* sending the first can take a while */
			wanted = clock_boottime() + w->q->patience / (x->is_brief ? 2 : 1);
		end = wanted < end ? wanted : end;
		until = clock_boottime() + REPEAT_EVERY;
		while (wire_receive(&w->wire, until < end ? until : end, ret, &is_from_guest))
			if (x->accepts(x, ret, is_from_guest))
				return RESPONDED;
	}
	return end == wanted ? SILENT : NOT_TRIED;
}

/* Silence may be due to what the node knows about the network. */
static void add_problem(struct walk *w)
{
	struct reach_step *last = &w->report->steps[w->report->n - 1];
	const size_t used = strlen(last->text);

	if (last->result != REACH_PASSED && w->nic->problem[0] && strcmp(last->name, "rule") != 0 &&
	    strcmp(last->name, "anti-spoofing") != 0)
		(void)snprintf(last->text + used, sizeof last->text - used, "; network %s on %s: %s", w->nic->network,
			       w->q->node, w->nic->problem);
}

static void walk_nic(struct walk *w)
{
	static bool (*const outbound[])(struct walk *) = {step_address, step_dns,  step_rules,
							  step_route,   step_host, NULL};
	static bool (*const inbound[])(struct walk *) = {step_address, step_dns,    step_rules, step_route,
							 step_service, step_source, NULL};

	*w->report = (struct reach_report){.nic = w->nic};
	if (step_link(w)) {
		for (bool (*const *step)(struct walk *) = w->q->in ? inbound : outbound; *step && (*step)(w);)
			step++;
		wire_close(&w->wire);
	}
	add_problem(w);
}

/* How likely the guest is to use @nic for the host. Its prefix length is often unknown, and usually 24 or 64. */
static int affinity(const struct reach_question *q, const struct reach_nic *nic)
{
	char list[sizeof nic->addresses], subnet[LAN_ADDRESS_BYTES_MAX + 4], *rest = NULL;
	struct lan_ip host;

	if (!lan_ip_parse(q->host, &host))
		return nic->dns[0] != '\0';
	if (nic->has_peer || lan_ip_within(&host, nic->subnet))
		return 3;
	memcpy(list, nic->addresses, sizeof list);
	for (const char *at = strtok_r(list, ", ", &rest); at; at = strtok_r(NULL, ", ", &rest)) {
		(void)snprintf(subnet, sizeof subnet, "%s/%d", at, host.is_v6 ? 64 : 24);
		if (lan_ip_within(&host, subnet))
			return 2;
	}
	return nic->gateway[0] != '\0';
}

void reach_diagnose(const struct reach_question *q, struct reach_report *ret)
{
	const usec_t deadline = clock_boottime() + REACH_PATIENCES_MAX * q->patience;
	struct reach_report *other = xcalloc(1, sizeof *other);
	bool is_open = true;

	*ret = (struct reach_report){0};
	for (int rank = 3; rank >= 0; rank--)
		for (size_t i = 0; i < q->n_nics && is_open; i++) {
			struct walk w = {
				.q = q, .nic = &q->nics[i], .report = ret->nic ? other : ret, .deadline = deadline};

			if (affinity(q, w.nic) != rank)
				continue;
			walk_nic(&w);
			if (w.report == other && w.hop == HOP_SEEN)
				*ret = *other;
			is_open = w.may_use_other_nic && w.hop != HOP_SEEN && rank < 3;
		}
	if (!ret->nic)
		(void)walk_note(&(struct walk){.report = ret}, "link", REACH_FAILED,
				"the VM has no NIC; add one with kedge vm nic add %s lan", q->vm);
	free(other);
}
