/* SPDX-License-Identifier: Apache-2.0
 * The hypervisor module, and the guests that run already when the agent begins. */
#include "agent/host/guests_internal.h"

#include "agent/host/spawn.h"
#include "agent/host/strays.h"
#include "agent/host/volumes.h"
#include "base/helper.h"
#include "base/storage/storage.h"
#include "hypervisor/interface.h"

#ifdef __x86_64__
#include <cpuid.h>
#endif
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* [any] */
static void notify(void *ctx)
{
	(void)uv_async_send(&((struct guests *)ctx)->wake);
}

/* ---- opening ---- */

static int load_module(struct guests *g, struct err *e)
{
	char path[PATH_BYTES_MAX];
	int rc = helper_path(HYPERVISOR_MODULE, path, e);

	if (rc < 0)
		return rc;
	g->module = dlopen(path, RTLD_NOW | RTLD_LOCAL);
	if (!g->module)
		return err_set(e, -ENOENT, "load the hypervisor module: %s", dlerror());
	g->ops = dlsym(g->module, HYPERVISOR_SYMBOL);
	if (!g->ops || g->ops->version != HYPERVISOR_INTERFACE)
		return err_set(e, -EINVAL, "load the hypervisor module: '%s' is from a different release", path);
	return 0;
}

static int connect_hypervisor(struct guests *g, const struct guests_config *config, struct err *e)
{
	struct hypervisor_config hc = {0};
	int rc = helper_path(HYPERVISOR_FIRMWARE_PROGRAM, hc.firmware_program, e);

	if (rc < 0)
		return rc;
	(void)snprintf(hc.uri, sizeof hc.uri, "%s", config->uri);
	(void)snprintf(hc.accel, sizeof hc.accel, "%s", config->accel);
	(void)snprintf(hc.root, sizeof hc.root, "%.900s/libvirt", config->dir);
	volumes_socket(config->dir, hc.nbd_socket);
	hc.tables = lan_tables();
	hc.has_quick_start = config->has_quick_start;
	hc.forbids_swap = storage_is_encrypted(config->dir);
	hc.uids = config->uids;
	hc.reconnect = config->reconnect;
	(void)snprintf(hc.listen, sizeof hc.listen, "%s", config->listen);
	(void)snprintf(hc.console_dir, sizeof hc.console_dir, "%.900s/console", config->guest_dir);
	text_fit(g->console_dir, sizeof g->console_dir, hc.console_dir);
	if (strncmp(config->uri, "qemu:///embed", strlen("qemu:///embed")) == 0)
		(void)snprintf(g->root, sizeof g->root, "%s/", hc.root);
	if (g->root[0])
		strays_forget(hc.root);
	return g->ops->open(&hc, notify, g, &g->hypervisor, e);
}

/* The vendor, family and model, without the stepping. */
static uint64_t cpu_model(void)
{
#ifdef __x86_64__
	unsigned vendor = 0, signature = 0, unused;

	if (__get_cpuid(0, &unused, &vendor, &unused, &unused) && __get_cpuid(1, &signature, &unused, &unused, &unused))
		return (uint64_t)vendor << 32 | (signature & ~0xfU);
#endif
	return 0;
}

int guests_open(const struct guests_config *config, struct guests **ret, struct err *e)
{
	struct guests *g = xcalloc(1, sizeof *g);
	int rc = 0;

	g->loop = config->loop;
	g->dir = config->dir;
	g->guest_dir = config->guest_dir;
	g->page = config->page;
	g->guard = config->guard;
	g->cards = config->cards;
	g->health = config->health;
	g->answer = config->answer;
	g->platform_of = config->platform_of;
	g->hostdevs_of = config->hostdevs_of;
	g->platform_ctx = config->ctx;
	CHECK(uv_async_init(g->loop, &g->wake, guests_wake_cb) == 0);
	g->wake.data = g;
	guests_watch_software(g);
	*ret = g;
	if (strcmp(config->uri, "none") == 0)
		return 0;
	g->info.memory_bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
	g->info.cpus = (uint32_t)sysconf(_SC_NPROCESSORS_ONLN);
	g->info.cpu_model = cpu_model();
	rc = load_module(g, e);
	return rc < 0 ? rc : connect_hypervisor(g, config, e);
}

/* ---- L17 ---- */

/* A guest without a slot: true when it has one now. The page was lost with all who had it, and libvirt has brought the
 * guest's start to its end. Else it is ended (L17). */
static bool recall(struct guests *g, const struct hypervisor_found *f)
{
	uint64_t start_time = process_start_time(f->pid);

	if (start_time == 0 || process_is_over(f->pid) || guest_may_be_prepared(g, f->vm) ||
	    !node_recall(g->node, f->vm, f->pid, start_time))
		return false;
	log_info("vm %s: process %d lost its guard slot; assigning a new one", f->vm, (int)f->pid);
	return true;
}

static void end_stray(struct guests *g, int32_t pid)
{
	int pidfd = strays_has_slot(g->page, pid) ? -1 : process_open_guest(pid, NULL, guests_root(g));

	if (pidfd < 0)
		return;
	log_warning("killed process %d, which ran a guest without a guard slot", (int)pid);
	(void)process_signal(pidfd, SIGKILL);
	(void)close(pidfd);
}

/* @f->pid is what a file says, and may be any program's by now. */
static void look_at_found(struct guests *g, const struct hypervisor_found *f)
{
	int pidfd = process_open_guest(f->pid, f->vm, guests_root(g));

	if (pidfd < 0 || (!strays_has_slot(g->page, f->pid) && !recall(g, f))) {
		if (pidfd >= 0)
			end_stray(g, f->pid);
		g->ops->forget(g->hypervisor, f->vm, 0);
	}
	if (pidfd >= 0)
		(void)close(pidfd);
}

/* By the list of libvirt, and by /proc: a QEMU may have been made just before the agent died. */
static void end_strays(struct guests *g)
{
	struct hypervisor_found *found = xcalloc(VMS_MAX, sizeof *found);
	int32_t *pids = xcalloc(VMS_MAX, sizeof *pids);
	size_t n = g->ops->found(g->hypervisor, found, VMS_MAX);

	for (size_t i = 0; i < n; i++)
		look_at_found(g, &found[i]);
	n = g->root[0] ? process_find_guests(g->root, pids, VMS_MAX) : 0;
	for (size_t i = 0; i < n; i++)
		end_stray(g, pids[i]);
	free(found);
	free(pids);
}

static void give_back(struct guests *g, size_t slot)
{
	struct guard_slot *s = guard_slot(g->page, slot);

	if (g->ops)
		g->ops->forget(g->hypervisor, s->vm, atomic_load(&s->gen));
	guard_link_drop(g->guard, slot);
	atomic_store(&s->order, 0);
	memset(s->vm, 0, sizeof s->vm);
}

/* As if it had exited just now, which also removes its seed: the VM may never start here. */
static void forget_prepared(struct guests *g, size_t slot)
{
	char vm[NAME_BYTES_MAX];

	text_fit(vm, sizeof vm, guard_slot(g->page, slot)->vm);
	guest_unmark_prepared(g, vm);
	node_adopt(g->node, slot, 0);
	node_vm_ended(g->node, vm, GEN_PREPARED, "");
}

static void adopt_slot(struct guests *g, size_t slot)
{
	struct guard_slot *s = guard_slot(g->page, slot);
	int32_t pid = (int32_t)atomic_load(&s->pid);
	int pidfd = process_open_same(pid, atomic_load(&s->start_time));
	struct guest *guest;

	if (pidfd < 0 && atomic_load(&s->gen) == GEN_PREPARED) {
		forget_prepared(g, slot);
		return;
	}
	if (pidfd < 0) {
		give_back(g, slot);
		return;
	}
	guest = guest_add(g, s->vm, atomic_load(&s->gen), pid, pidfd);
	CHECK(guest != NULL);
	guard_link_keep(g->guard, slot, pidfd);
	node_adopt(g->node, slot, pid);
	if (guest->gen != GEN_PREPARED)
		log_info("vm %s: adopted running process %d (generation %llu)", guest->vm, (int)pid,
			 (unsigned long long)guest->gen);
}

/* Prepared QEMUs without a slot have been killed. Unless the node has rebooted, a libvirtd may still be creating one.
 */
static void unmark_all(struct guests *g)
{
	char path[PATH_BYTES_MAX], vm[NAME_BYTES_MAX];
	DIR *run;

	(void)snprintf(path, sizeof path, "%.900s/run", g->dir);
	run = g->root[0] || atomic_load(&g->page->deadline) == 0 ? opendir(path) : NULL;
	if (!run)
		return;
	for (const struct dirent *entry; (entry = readdir(run));) {
		const char *suffix = strrchr(entry->d_name, '.');

		if (!suffix || strcmp(suffix, ".prepared") != 0)
			continue;
		(void)snprintf(vm, sizeof vm, "%.*s", (int)(suffix - entry->d_name), entry->d_name);
		if (!guest_find(g, vm, GEN_PREPARED))
			guest_unmark_prepared(g, vm);
	}
	(void)closedir(run);
}

void guests_adopt(struct guests *g, struct node *node)
{
	g->node = node;
	if (g->ops)
		end_strays(g);
	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (guard_slot(g->page, i)->vm[0])
			adopt_slot(g, i);
	for (struct guest *guest = g->list; guest; guest = guest->next)
		guest->observer.is_adopted = true;
	g->reports.deadline = atomic_load(&g->page->deadline);
	if (g->ops)
		unmark_all(g);
}
