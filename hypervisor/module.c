/* SPDX-License-Identifier: Apache-2.0
 * The module as kedged sees it: opening, the operations, closing. */
#include "hypervisor/internal.h"

#include "hypervisor/connection.h"
#include "hypervisor/firmware.h"
#include "hypervisor/interface.h"
#include "hypervisor/jobs.h"
#include "hypervisor/lane.h"
#include "hypervisor/leftovers.h"
#include "hypervisor/loop.h"
#include "hypervisor/monitor_drain.h"

#include <errno.h>
#include <libxml/parser.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define LOOP_STOP_TIMEOUT (2 * USEC_PER_SEC)

/* For one-machine clusters and tests: no cgroups, no security driver, no virtlogd. */
static const char qemu_conf[] = "stdio_handler = \"file\"\n"
				"cgroup_controllers = []\n"
				"security_driver = \"none\"\n"
				"remember_owner = 0\n"
				"namespaces = []\n"
				"user = \"root\"\n"
				"group = \"root\"\n";

static bool begins(const char *text, const char *with)
{
	return strncmp(text, with, strlen(with)) == 0;
}

/* ---- opening ---- */

static int furnish_root(const struct hypervisor_config *c, struct err *e)
{
	char path[PATH_BYTES_MAX + 32];
	int rc = file_make_folder(c->console_dir, 0700, e);

	if (rc < 0 || !begins(c->uri, "qemu:///embed"))
		return rc;
	(void)snprintf(path, sizeof path, "%s/etc", c->root);
	rc = file_make_folder(path, 0700, e);
	if (rc < 0)
		return rc;
	(void)snprintf(path, sizeof path, "%s/etc/qemu.conf", c->root);
	return access(path, F_OK) == 0 ? 0 : file_replace(path, qemu_conf, strlen(qemu_conf), 0600, e);
}

static struct hypervisor *hypervisor_new(const struct hypervisor_config *config)
{
	struct hypervisor *h = xcalloc(1, sizeof *h);
	pthread_condattr_t attr;

	h->config = *config;
	h->is_embedded = begins(config->uri, "qemu:///embed");
	h->is_test = begins(config->uri, "test:");
	h->events_end = &h->events;
	CHECK(pthread_mutex_init(&h->lock, NULL) == 0);
	CHECK(pthread_mutex_init(&h->accounts_lock, NULL) == 0);
	CHECK(pthread_condattr_init(&attr) == 0);
	CHECK(pthread_condattr_setclock(&attr, CLOCK_MONOTONIC) == 0);
	CHECK(pthread_cond_init(&h->changed, &attr) == 0);
	CHECK(pthread_condattr_destroy(&attr) == 0);
	return h;
}

static void hypervisor_delete(struct hypervisor *h)
{
	struct hypervisor_event ev;

	while (hypervisor_poll(h, &ev))
		;
	CHECK(pthread_cond_destroy(&h->changed) == 0);
	CHECK(pthread_mutex_destroy(&h->lock) == 0);
	CHECK(pthread_mutex_destroy(&h->accounts_lock) == 0);
	free(h);
}

static int connect_now(struct hypervisor *h, struct err *e)
{
	char why[256];

	xmlInitParser(); /* before there are threads */
	if (h->is_embedded)
		monitor_drain_all(h->config.root);
	if (loop_start(h) < 0) {
		hypervisor_error(why, sizeof why);
		return err_set(e, -EIO, "start libvirt: %s", why);
	}
	if (connection_open(h))
		return 0;
	hypervisor_error(why, sizeof why);
	(void)loop_stop(h, LOOP_STOP_TIMEOUT);
	return err_set(e, -EIO, "connect to '%s': %s", h->config.uri, why);
}

static int op_open(const struct hypervisor_config *config, void (*notify)(void *ctx), void *ctx,
		   struct hypervisor **ret, struct err *e)
{
	struct hypervisor *h;
	int rc = furnish_root(config, e);

	if (rc < 0)
		return rc;
	lan_share_tables(config->tables);
	h = hypervisor_new(config);
	h->notify = notify;
	h->notify_ctx = ctx;
	rc = connect_now(h, e);
	if (rc < 0) {
		if (!h->is_looping)
			hypervisor_delete(h);
		return rc;
	}
	hypervisor_work(h, hypervisor_probe, NULL);
	*ret = h;
	return 0;
}

static size_t op_found(struct hypervisor *h, struct hypervisor_found *ret, size_t max)
{
	virDomainPtr *list = NULL;
	int count = virConnectListAllDomains(h->conn, &list, VIR_CONNECT_LIST_DOMAINS_ACTIVE);
	size_t n = 0;

	for (int i = 0; i < count; i++) {
		if (n < max && job_is_own(h, list[i])) {
			struct hypervisor_found *f = &ret[n++];

			*f = (struct hypervisor_found){0};
			(void)snprintf(f->vm, sizeof f->vm, "%s", virDomainGetName(list[i]));
			(void)virDomainGetUUIDString(list[i], f->uuid);
			f->pid = job_pid(h, f->vm);
			job_reset_oom_score(f->pid); /* an earlier release may have started it */
			firmware_join_guest(h, f->vm, f->pid);
		}
		(void)virDomainFree(list[i]);
	}
	free(list);
	leftovers_remove(h);
	return n;
}

/* ---- requests ---- */

static void op_start(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_START, vm->name, gen, vm);
}

static void op_resume(struct hypervisor *h, const char *vm, uint64_t gen)
{
	lane_add(h, LANE_RESUME, vm, gen, NULL);
}

static void op_unpause(struct hypervisor *h, const char *vm, uint64_t gen)
{
	lane_add(h, LANE_UNPAUSE, vm, gen, NULL);
}

static void op_verify(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_VERIFY, vm->name, gen, vm);
}

static void op_shutdown(struct hypervisor *h, const char *vm, uint64_t gen)
{
	lane_add(h, LANE_SHUTDOWN, vm, gen, NULL);
}

static void op_resize(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_RESIZE, vm->name, gen, vm);
}

static void op_cards(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_CARDS, vm->name, gen, vm);
}

static void op_media(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_MEDIA, vm->name, gen, vm);
}

static void op_disks(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_DISKS, vm->name, gen, vm);
}

static void op_usb(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_USB, vm->name, gen, vm);
}

static void op_tune(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_TUNE, vm->name, gen, vm);
}

static void op_online(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_ONLINE, vm->name, gen, vm);
}

static void op_agent(struct hypervisor *h, const char *vm, const char *command, uint64_t ticket)
{
	lane_ask(h, vm, command, ticket);
}

static void op_screen(struct hypervisor *h, const char *vm, uint64_t ticket)
{
	lane_add(h, LANE_SCREEN, vm, ticket, NULL);
}

static void op_examine(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	lane_add(h, LANE_EXAMINE, vm->name, gen, vm);
}

static void op_forget(struct hypervisor *h, const char *vm, uint64_t gen)
{
	lane_add(h, LANE_FORGET, vm, gen, NULL);
}

/* ---- closing ---- */

static bool is_idle(const struct hypervisor *h)
{
	return h->workers == 0;
}

static void disconnect(struct hypervisor *h, void *unused)
{
	(void)unused;
	connection_close(h);
}

/* Threads that hang in libvirt, and then all that they use, are left to the end of the process. */
static bool op_close(struct hypervisor *h, usec_t timeout)
{
	hypervisor_lock(h);
	h->stopping = true;
	CHECK(pthread_cond_broadcast(&h->changed) == 0);
	hypervisor_unlock(h);
	if (!hypervisor_wait(h, is_idle, timeout))
		return false;
	hypervisor_work(h, disconnect, NULL);
	if (!hypervisor_wait(h, is_idle, timeout) || !loop_stop(h, timeout))
		return false;
	hypervisor_delete(h);
	return true;
}

extern const struct hypervisor_ops kedge_hypervisor;

__attribute__((visibility("default"))) const struct hypervisor_ops kedge_hypervisor = {
	.version = HYPERVISOR_INTERFACE,
	.open = op_open,
	.poll = hypervisor_poll,
	.found = op_found,
	.start = op_start,
	.receive = lane_receive,
	.cancel = lane_cancel,
	.migrate = lane_migrate,
	.resume = op_resume,
	.unpause = op_unpause,
	.verify = op_verify,
	.shutdown = op_shutdown,
	.resize = op_resize,
	.cards = op_cards,
	.media = op_media,
	.disks = op_disks,
	.usb = op_usb,
	.tune = op_tune,
	.online = op_online,
	.agent = op_agent,
	.screen = op_screen,
	.examine = op_examine,
	.forget = op_forget,
	.close = op_close,
};
