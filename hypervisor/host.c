/* SPDX-License-Identifier: Apache-2.0
 * Probes KVM and QEMU on a thread of its own, and repeats that until the configured accelerator works. */
#include "hypervisor/internal.h"

#include "hypervisor/cpu_xml.h"
#include "hypervisor/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define PROBE_MAX        (20 * USEC_PER_SEC)
#define PROBE_AGAIN_MAX  (90 * USEC_PER_SEC) /* no start waits for a repetition */
#define VERSION_MAX      (5 * USEC_PER_SEC)
#define RETRY_MIN        (2 * USEC_PER_SEC)
#define RETRY_FACTOR_MAX 64 /* pause per duration of the last attempt: a host without KVM spends under 2% on them */

/* libvirt's first query of QEMU takes seconds: better now than in a failover. Returns the XML, or NULL and @why. */
static char *capabilities_of(struct hypervisor *h, const char *type, char *why, size_t size)
{
	char *xml = virConnectGetDomainCapabilities(h->conn, NULL, "x86_64", HYPERVISOR_MACHINE_LATEST, type, 0);

	if (!xml)
		hypervisor_error(why, size);
	return xml;
}

static char *try_kvm(struct hypervisor *h, char *why, size_t size)
{
	struct probe p = {
		.accel = "kvm", .machine = HYPERVISOR_MACHINE_LATEST, .patience = PROBE_MAX, .cancel = &h->stopping};
	char reason[200], cache[PATH_BYTES_MAX + 16], *xml = NULL;

	(void)snprintf(cache, sizeof cache, "%s/kvm-probed", h->config.root);
	if (h->is_probed) /* only this thread sets it */
		p.patience = PROBE_AGAIN_MAX;
	p.cache = file_make_folder(h->config.root, 0711, NULL) == 0 ? cache : NULL;
	if (strcmp(h->config.accel, "auto") == 0 ? probe_kvm(&p, reason, sizeof reason)
						 : probe_device(reason, sizeof reason)) {
		xml = capabilities_of(h, "kvm", reason, sizeof reason);
		/* libvirt caches a denied access until the ctime is in another second, and so can miss udev's chgrp. */
		if (!xml)
			(void)utimensat(AT_FDCWD, "/dev/kvm", NULL, 0);
	}
	if (!xml)
		(void)snprintf(why, size, "no KVM: %s", reason);
	return xml;
}

/* "10.0.2". virConnectGetVersion() would probe the QEMUs of other architectures too, for seconds. */
static void qemu_version(const char *capabilities, char *ret, size_t size)
{
	static const char tag[] = "<path>", words[] = "emulator version ";
	const char *at = strstr(capabilities, tag);
	char path[PATH_BYTES_MAX];
	const char *const argv[] = {path, "--version", NULL};
	struct child c = {.argv = argv, .patience = VERSION_MAX};
	struct buf out = {0};

	(void)snprintf(ret, size, "?");
	if (!at)
		return;
	at += strlen(tag);
	(void)snprintf(path, sizeof path, "%.*s", (int)strcspn(at, "<"), at);
	if (child_run(&c, &out) == 0 && (at = strstr((char *)out.data, words))) {
		at += strlen(words);
		(void)snprintf(ret, size, "%.*s", (int)strspn(at, "0123456789."), at);
	}
	buf_free(&out);
}

static void describe(const char *capabilities, struct hypervisor_event *ev)
{
	unsigned long libvirt = 0;
	char qemu[24] = "-";

	if (capabilities)
		qemu_version(capabilities, qemu, sizeof qemu);
	(void)virGetVersion(&libvirt, NULL, NULL);
	(void)snprintf(ev->version, sizeof ev->version, "QEMU %s, libvirt %lu.%lu.%lu", qemu, libvirt / 1000000,
		       libvirt / 1000 % 1000, libvirt % 1000);
}

/* Updates @ev, which holds the result of the last attempt. */
static void attempt(struct hypervisor *h, struct hypervisor_event *ev)
{
	char *xml = NULL;
	bool is_kvm;

	ev->text[0] = '\0';
	if (strcmp(h->config.accel, "tcg") != 0 && !h->is_test)
		xml = try_kvm(h, ev->text, sizeof ev->text);
	if (!xml && ev->code == 0)
		return; /* emulation is known to work */
	is_kvm = xml || strcmp(h->config.accel, "kvm") == 0;
	if (!is_kvm && !h->is_test)
		xml = capabilities_of(h, "qemu", ev->text, sizeof ev->text);
	ev->code = xml || h->is_test ? 0 : -ENOTSUP;
	(void)snprintf(ev->accel, sizeof ev->accel, "%s", is_kvm ? "kvm" : "tcg");
	ev->cpu_level = cpu_host_level(is_kvm);
	describe(xml, ev);
	free(xml);
}

static void publish(struct hypervisor *h, const struct hypervisor_event *ev)
{
	hypervisor_lock(h);
	h->is_kvm = strcmp(ev->accel, "kvm") == 0;
	h->is_probed = true;
	CHECK(pthread_cond_broadcast(&h->changed) == 0);
	hypervisor_unlock(h);
	hypervisor_tell(h, ev);
}

static bool is_stopping(const struct hypervisor *h)
{
	return h->stopping;
}

void hypervisor_probe(struct hypervisor *h, void *)
{
	struct hypervisor_event ev = {.kind = HYPERVISOR_READY, .code = -EAGAIN};
	usec_t pause, factor = 0;

	do {
		const struct hypervisor_event last = ev;
		usec_t began = clock_boottime();

		attempt(h, &ev);
		if (ev.code != last.code || strcmp(ev.text, last.text) != 0) {
			publish(h, &ev);
			factor = 0;
		} else if (factor < RETRY_FACTOR_MAX) {
			factor = factor ? 4 * factor : 4;
		}
		pause = RETRY_MIN + factor * (clock_boottime() - began);
	} while (ev.text[0] && !hypervisor_wait(h, is_stopping, pause));
}
