/* SPDX-License-Identifier: Apache-2.0
 * The network cards of a domain. */
#include "hypervisor/cards.h"

#include "hypervisor/domain_xml.h"
#include "hypervisor/jobs.h"
#include "hypervisor/platform_xml.h"
#include "hypervisor/running.h"

#include <errno.h>
#include <libvirt/libvirt-qemu.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define UNPLUG_TRIES 150 /* each 100 ms: the guest has to let go of it */
#define UNPLUG_PAUSE (100 * 1000 * 1000)

/* ---- before it starts ---- */

/* Those in most bridges are made by libvirt. */
static int make_device(const struct hypervisor *h, const char *vm, const struct hypervisor_card *card,
		       struct lan_place *ret, struct err *e)
{
	char device[IFNAMSIZ];
	int rc = lan_find_network(&card->network, h->config.listen, ret, e);

	if (rc < 0 || !lan_device_is_own(ret))
		return rc;
	lan_device(h->config.root, vm, card->slot, device);
	ret->is_multiqueue = card->queues > 0;
	return lan_device_make(device, ret, card->mac, vm, e);
}

bool cards_make(const struct hypervisor *h, const struct hypervisor_vm *vm, struct lan_place ret[VM_CARDS_MAX],
		struct hypervisor_event *ev)
{
	struct err e = {0};

	for (size_t i = 0; i < vm->cards.n; i++)
		if (make_device(h, vm->name, &vm->cards.v[i], &ret[i], &e) < 0) {
			(void)snprintf(ev->text, sizeof ev->text, "NIC in network '%.40s': %.180s",
				       vm->cards.v[i].network.name, e.text);
			return false;
		}
	return true;
}

static int guard_device(const struct hypervisor *h, const struct hypervisor_vm *vm, const struct hypervisor_card *card,
			struct err *e)
{
	struct lan_limits limits = {.n = vm->cards.n_rules,
				    .bandwidth = vm->cards.bandwidth,
				    .filters_ping = vm->cards.filters_ping,
				    .options = card->options};
	char device[IFNAMSIZ];

	memcpy(limits.address, card->address, sizeof limits.address);
	memcpy(limits.rules, vm->cards.rules, sizeof limits.rules);
	lan_device(h->config.root, vm->name, card->slot, device);
	return lan_device_guard(device, card->mac, &limits, e);
}

bool cards_guard(const struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	struct err e = {0};

	for (size_t i = 0; i < vm->cards.n; i++)
		if (guard_device(h, vm, &vm->cards.v[i], &e) < 0) {
			(void)snprintf(ev->text, sizeof ev->text, "NIC: %.230s", e.text);
			return false;
		}
	return true;
}

/* ---- when it runs ---- */

/* Switches learn by QEMU's announcement where the guest is: one that keeps silent would not be found before they forget
 * the old place, after minutes. */
void cards_announce(virDomainPtr dom)
{
	static char command[] = "{\"execute\": \"announce-self\", \"arguments\":"
				" {\"initial\": 50, \"max\": 550, \"rounds\": 10, \"step\": 50}}";
	char *answer = NULL;

	(void)virDomainQemuMonitorCommand(dom, command, &answer, 0);
	free(answer);
}

bool cards_connect(struct hypervisor *h, virDomainPtr dom, struct hypervisor_event *ev)
{
	char device[IFNAMSIZ];
	bool has_card = false;

	for (size_t i = 0; i < VM_CARDS_MAX; i++) {
		struct err e = {0};

		lan_device(h->config.root, virDomainGetName(dom), i, device);
		if (if_nametoindex(device) == 0)
			continue;
		has_card = true;
		if (lan_device_up(device, &e) < 0)
			(void)snprintf(ev->text, sizeof ev->text, "%.250s", e.text);
	}
	return has_card;
}

void cards_announce_gateways(const struct hypervisor *h, const char *vm)
{
	char device[IFNAMSIZ];

	for (size_t i = 0; i < VM_CARDS_MAX; i++) {
		lan_device(h->config.root, vm, i, device);
		lan_announce_gateway(device);
	}
}

void cards_remove(const struct hypervisor *h, const char *vm)
{
	char device[IFNAMSIZ];

	for (size_t i = 0; i < VM_CARDS_MAX; i++) {
		lan_device(h->config.root, vm, i, device);
		lan_device_remove(device);
	}
}

/* ---- while it runs ---- */

/* A change of one card. */
struct change {
	const struct hypervisor *h;
	virDomainPtr dom;
	const struct hypervisor_vm *vm;
	const struct hypervisor_card *card; /* as it shall be; NULL: it shall go */
	char device[IFNAMSIZ];
	struct lan_place place;
};

static int refused(struct err *e, const char *what)
{
	char text[256];

	hypervisor_error(text, sizeof text);
	return err_set(e, -EIO, "%s: %s", what, text);
}

static bool find_alias(const struct change *c, char ret[RUNNING_TEXT_BYTES])
{
	struct hypervisor_event ignored = {0};
	xmlDocPtr definition = running_load(c->dom, &ignored);
	bool found = definition && running_text(definition, ret, "interface[target/@dev='%s']/alias/@name", c->device);

	xmlFreeDoc(definition);
	return found;
}

/* A device that Kedge has created outlives its NIC. False also if libvirt does not respond. */
static bool is_ejected(const struct change *c)
{
	struct hypervisor_event ignored = {0};
	xmlDocPtr definition = running_load(c->dom, &ignored);
	bool is_gone = definition && !running_text(definition, NULL, "interface/target[@dev='%s']/@dev", c->device);

	xmlFreeDoc(definition);
	return is_gone;
}

static int unplug(const struct change *c, struct err *e)
{
	const struct timespec pause = {.tv_nsec = UNPLUG_PAUSE};
	struct hypervisor_event ev = {0};
	char alias[RUNNING_TEXT_BYTES];

	if (find_alias(c, alias) && !running_unplug(c->dom, alias, &ev))
		return err_set(e, -EIO, "detach: %s", ev.text);
	for (int i = 0; find_alias(c, alias); i++) {
		if (i == UNPLUG_TRIES)
			return err_set(e, -EBUSY, "the guest did not release the NIC");
		(void)nanosleep(&pause, NULL);
	}
	lan_device_remove(c->device);
	return 0;
}

/* As the guest was started; its definition may have changed since. */
static char *describe(const struct change *c, const struct lan_place *place, bool in_own_slot)
{
	struct hypervisor_event ignored = {0};
	xmlDocPtr definition = running_load(c->dom, &ignored);
	enum hypervisor_devices devices = platform_running_devices(definition);
	struct hypervisor_card card = *c->card;
	char model[RUNNING_TEXT_BYTES];

	if (definition && running_text(definition, model, "interface[target/@dev='%s']/model/@type", c->device))
		text_fit(card.model, sizeof card.model, model);
	xmlFreeDoc(definition);
	return domain_card(c->vm->name, &card, c->h->config.root, place, in_own_slot, devices);
}

/* In the device that is there: from one bridge to another without the guest noticing. */
static int move(const struct change *c, struct err *e)
{
	char *xml = describe(c, &c->place, false);
	int rc = virDomainUpdateDeviceFlags(c->dom, xml, VIR_DOMAIN_AFFECT_LIVE);

	free(xml);
	return rc < 0 ? refused(e, "update") : 0;
}

static bool attach(const struct change *c, const struct lan_place *place, bool in_own_slot)
{
	char *xml = describe(c, place, in_own_slot);
	int rc = virDomainAttachDeviceFlags(c->dom, xml, VIR_DOMAIN_AFFECT_LIVE);

	free(xml);
	return rc == 0;
}

/* Without the fixed layout, a disk may occupy the NIC's slot until the next start. */
static int plug(const struct change *c, struct err *e)
{
	struct lan_place place;
	int rc = make_device(c->h, c->vm->name, c->card, &place, e);

	if (rc < 0)
		return rc;
	if (!attach(c, &place, true) && !attach(c, &place, false)) {
		rc = refused(e, "attach");
		lan_device_remove(c->device);
		return rc;
	}
	rc = guard_device(c->h, c->vm, c->card, e);
	if (rc == 0)
		rc = lan_device_up(c->device, e);
	if (rc < 0)
		(void)unplug(c, NULL); /* without its limits it must not stay */
	return rc;
}

/* Replace what is there, if anything is, by what is wanted, if anything is. */
static int replace(const struct change *c, struct err *e)
{
	int rc = unplug(c, e); /* the domain keeps a NIC whose device was deleted */

	if (rc == 0 && c->card)
		rc = plug(c, e);
	return rc < 0 ? rc : 1;
}

/* 1: it is another one now, 0: it was right. */
static int change(struct change *c, struct err *e)
{
	bool is_there = if_nametoindex(c->device) != 0;
	int rc;

	if (!c->card)
		return is_there ? replace(c, e) : 0;
	rc = lan_find_network(&c->card->network, c->h->config.listen, &c->place, e);
	if (rc < 0)
		return rc;
	if (is_there && is_ejected(c))
		return replace(c, e);
	if (is_there && lan_device_is(c->device, &c->place, c->card->mac))
		return guard_device(c->h, c->vm, c->card, e); /* the rules may be others */
	if (is_there && !lan_device_is_own(&c->place) && lan_device_is(c->device, NULL, c->card->mac))
		return move(c, e) < 0 || guard_device(c->h, c->vm, c->card, e) < 0 ? -EIO : 1;
	return replace(c, e);
}

static int apply_options(const struct change *c, struct err *e)
{
	struct hypervisor_event ignored = {0};
	xmlDocPtr definition = running_load(c->dom, &ignored);
	char *xml = definition ? platform_changed_link(definition, c->device, c->card->options.is_unplugged) : NULL;
	int rc = xml ? virDomainUpdateDeviceFlags(c->dom, xml, VIR_DOMAIN_AFFECT_LIVE) : 0;

	free(xml);
	xmlFreeDoc(definition);
	return rc < 0 ? refused(e, "set the link") : lan_trunk_announce(c->device, c->card->mac, &c->card->options, e);
}

void job_cards(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm->name, ev);

	ev->kind = HYPERVISOR_CARDS;
	for (size_t slot = 0; dom && !h->is_test && slot < VM_CARDS_MAX; slot++) {
		struct change c = {.h = h, .dom = dom, .vm = vm};
		struct err e = {0};
		int rc;

		for (size_t i = 0; i < vm->cards.n; i++)
			if (vm->cards.v[i].slot == slot)
				c.card = &vm->cards.v[i];
		lan_device(h->config.root, vm->name, slot, c.device);
		rc = change(&c, &e);
		if (rc != 0)
			ev->slots |= 1u << slot;
		if (rc >= 0 && c.card)
			rc = apply_options(&c, &e);
		if (rc < 0) {
			ev->code = rc;
			(void)snprintf(ev->text, sizeof ev->text, "NIC %zu: %.230s", slot + 1, e.text);
		}
	}
	if (dom && ev->slots)
		cards_announce(dom);
	if (dom)
		(void)virDomainFree(dom);
}
