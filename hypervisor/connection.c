/* SPDX-License-Identifier: Apache-2.0
 * The connection with libvirt. A libvirtd may be restarted under running guests: then there is a new one. */
#include "hypervisor/connection.h"

#include "hypervisor/jobs.h"

#include <libvirt/libvirt-qemu.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define RETRY_PAUSE   (200 * USEC_PER_MS)
#define LOST_PATIENCE (10 * USEC_PER_SEC) /* of whoever has work for a libvirtd that is being restarted */

static void tell(struct hypervisor *h, virDomainPtr dom, enum hypervisor_event_kind kind)
{
	struct hypervisor_event ev = {.kind = kind};

	(void)snprintf(ev.vm, sizeof ev.vm, "%s", virDomainGetName(dom));
	hypervisor_tell(h, &ev);
}

/* [loop thread of libvirt] QEMU has paused a guest: a disk failed, or the guest crashed. The reason is not
 * looked at, since newer QEMUs tell errors at most once per second, and libvirt then knows none. */
static void lifecycle_cb(virConnectPtr conn, virDomainPtr dom, int event, int detail, void *ctx)
{
	(void)conn;
	if (event == VIR_DOMAIN_EVENT_SUSPENDED)
		tell(ctx, dom, HYPERVISOR_PAUSED);
	if (event == VIR_DOMAIN_EVENT_PMSUSPENDED && detail == VIR_DOMAIN_EVENT_PMSUSPENDED_MEMORY)
		tell(ctx, dom, HYPERVISOR_SUSPENDED);
	if (event == VIR_DOMAIN_EVENT_SHUTDOWN && detail == VIR_DOMAIN_EVENT_SHUTDOWN_GUEST)
		tell(ctx, dom, HYPERVISOR_POWERED_OFF);
}

/* [loop thread of libvirt] */
static void reboot_cb(virConnectPtr conn, virDomainPtr dom, void *ctx)
{
	(void)conn;
	tell(ctx, dom, HYPERVISOR_REBOOTED);
}

/* [loop thread of libvirt] libvirt enables the watchdog of the q35 chipset by default. */
static void watchdog_cb(virConnectPtr conn, virDomainPtr dom, int action, void *ctx)
{
	(void)conn;
	(void)action;
	tell(ctx, dom, HYPERVISOR_WATCHDOG);
}

/* [loop thread of libvirt] */
static void device_removed_cb(virConnectPtr, virDomainPtr dom, const char *alias, void *ctx)
{
	if (strncmp(alias, "net", strlen("net")) == 0)
		tell(ctx, dom, HYPERVISOR_NIC_EJECTED);
}

/* [loop thread of libvirt] */
static void migration_cb(virConnectPtr, virDomainPtr dom, const char *, long long, unsigned, const char *, void *ctx)
{
	tell(ctx, dom, HYPERVISOR_MIGRATION_CHANGED);
}

/* Nobody told us while there was no connection. */
static void look_for_paused(struct hypervisor *h)
{
	virDomainPtr *list = NULL;
	int n = virConnectListAllDomains(h->conn, &list,
					 VIR_CONNECT_LIST_DOMAINS_PAUSED | VIR_CONNECT_LIST_DOMAINS_OTHER);

	for (int i = 0; i < n; i++) {
		if (job_is_own(h, list[i])) {
			tell(h, list[i], HYPERVISOR_PAUSED);
			tell(h, list[i], HYPERVISOR_SUSPENDED); /* libvirt cannot distinguish them */
		}
		(void)virDomainFree(list[i]);
	}
	free(list);
}

/* The old connection is not closed: a lane may be inside it. */
static void connect_again(struct hypervisor *h, void *unused)
{
	const struct timespec pause = {.tv_nsec = (long)RETRY_PAUSE * 1000};
	bool connected = false;

	(void)unused;
	while (!h->stopping && !(connected = connection_open(h)))
		(void)nanosleep(&pause, NULL);
	if (!connected)
		return;
	hypervisor_lock(h);
	h->is_lost = false;
	CHECK(pthread_cond_broadcast(&h->changed) == 0);
	hypervisor_unlock(h);
	look_for_paused(h);
}

/* [loop thread of libvirt] */
static void closed_cb(virConnectPtr conn, int reason, void *ctx)
{
	struct hypervisor *h = ctx;

	(void)conn;
	(void)reason;
	if (h->stopping)
		return;
	hypervisor_lock(h);
	h->is_lost = true;
	hypervisor_unlock(h);
	hypervisor_work(h, connect_again, NULL);
}

bool connection_open(struct hypervisor *h)
{
	virConnectPtr conn = virConnectOpen(h->config.uri);

	if (!conn)
		return false;
	/* libvirt's macro casts between types that differ, which clang 19 allows from this one only */
	h->callbacks[0] =
		virConnectDomainEventRegisterAny(conn, NULL, VIR_DOMAIN_EVENT_ID_LIFECYCLE,
						 VIR_DOMAIN_EVENT_CALLBACK((void (*)(void))lifecycle_cb), h, NULL);
	h->callbacks[1] = virConnectDomainEventRegisterAny(conn, NULL, VIR_DOMAIN_EVENT_ID_REBOOT, reboot_cb, h, NULL);
	h->callbacks[2] =
		virConnectDomainEventRegisterAny(conn, NULL, VIR_DOMAIN_EVENT_ID_WATCHDOG,
						 VIR_DOMAIN_EVENT_CALLBACK((void (*)(void))watchdog_cb), h, NULL);
	h->callbacks[3] =
		virConnectDomainEventRegisterAny(conn, NULL, VIR_DOMAIN_EVENT_ID_DEVICE_REMOVED,
						 VIR_DOMAIN_EVENT_CALLBACK((void (*)(void))device_removed_cb), h, NULL);
	h->migration_callback = h->is_test ? -1
					   : virConnectDomainQemuMonitorEventRegister(conn, NULL, "MIGRATION",
										      migration_cb, h, NULL, 0);
	h->conn = conn;
	if (!h->is_embedded && !h->is_test)
		(void)virConnectRegisterCloseCallback(conn, closed_cb, h, NULL);
	return true;
}

static bool is_there(const struct hypervisor *h)
{
	return !h->is_lost || h->stopping;
}

void connection_wait(struct hypervisor *h)
{
	(void)hypervisor_wait(h, is_there, LOST_PATIENCE);
}

void connection_close(struct hypervisor *h)
{
	if (!h->is_embedded && !h->is_test)
		(void)virConnectUnregisterCloseCallback(h->conn, closed_cb);
	for (size_t i = 0; i < ARRAY_LEN(h->callbacks); i++)
		if (h->callbacks[i] >= 0)
			(void)virConnectDomainEventDeregisterAny(h->conn, h->callbacks[i]);
	if (h->migration_callback >= 0)
		(void)virConnectDomainQemuMonitorEventDeregister(h->conn, h->migration_callback);
	(void)virConnectClose(h->conn);
}
