/* SPDX-License-Identifier: Apache-2.0
 * What can be done with one VM through libvirt. */
#include "hypervisor/jobs.h"

#include "hypervisor/account.h"
#include "hypervisor/cards.h"
#include "hypervisor/connection.h"
#include "hypervisor/domain_xml.h"
#include "hypervisor/firmware.h"
#include "hypervisor/migrate.h"
#include "hypervisor/passthrough.h"
#include "hypervisor/platform_xml.h"
#include "hypervisor/quick_start.h"
#include "hypervisor/running.h"
#include "hypervisor/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <libvirt/libvirt-qemu.h>
#include <libvirt/virterror.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define REMOVE_TRIES   10
#define REMOVE_PAUSE   (200 * USEC_PER_MS)
#define PROBE_PATIENCE (120 * USEC_PER_SEC)

int32_t job_pid(const struct hypervisor *h, const char *vm)
{
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 32];
	struct buf text = {0};
	int32_t pid = 0;

	if (h->is_embedded)
		(void)snprintf(path, sizeof path, "%s/run/qemu/%s.pid", h->config.root, vm);
	else
		(void)snprintf(path, sizeof path, "/run/libvirt/qemu/%s.pid", vm);
	if (!h->is_test && file_read(path, 64, &text, NULL) == 0) {
		buf_append(&text, "", 1);
		pid = (int32_t)strtol((char *)text.data, NULL, 10);
	}
	buf_free(&text);
	return pid;
}

/* A libvirtd may run another's VM of this name. Ours has its UUID on the command line. */
void job_kill(const struct hypervisor *h, const char *vm, const char *uuid)
{
	int pidfd = process_open_guest(job_pid(h, vm), vm, uuid);

	if (pidfd < 0)
		return;
	(void)process_signal(pidfd, SIGKILL);
	(void)close(pidfd);
}

void job_reset_oom_score(int32_t pid)
{
	char path[48];
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%d/oom_score_adj", (int)pid);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)!write(fd, "0", 1);
	(void)close(fd);
}

/* ---- whose ---- */

static void make_title(const struct hypervisor *h, char ret[DOMAIN_TITLE_BYTES_MAX])
{
	(void)snprintf(ret, DOMAIN_TITLE_BYTES_MAX, "kedge %s", h->config.root);
}

bool job_is_own(const struct hypervisor *h, virDomainPtr dom)
{
	char title[DOMAIN_TITLE_BYTES_MAX];
	char *found;
	bool own;

	if (h->is_embedded) /* the root is ours alone */
		return true;
	found = virDomainGetMetadata(dom, VIR_DOMAIN_METADATA_TITLE, NULL, VIR_DOMAIN_AFFECT_CURRENT);
	make_title(h, title);
	own = found && strcmp(found, title) == 0;
	free(found);
	return own;
}

virDomainPtr job_find(const struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = virDomainLookupByName(h->conn, vm);
	const virError *error;

	ev->code = 0;
	if (!dom) {
		error = virGetLastError();
		ev->code = error && error->code == VIR_ERR_NO_DOMAIN ? -ENOENT : -EIO;
		hypervisor_error(ev->text, sizeof ev->text);
		return NULL;
	}
	if (job_is_own(h, dom))
		return dom;
	ev->code = -EEXIST;
	(void)snprintf(ev->text, sizeof ev->text,
		       "libvirt already has a VM '%s' that this node does not manage; rename one of them", vm);
	(void)virDomainFree(dom);
	return NULL;
}

/* ---- the end ---- */

static void pause_for(usec_t usec)
{
	struct timespec t = {.tv_nsec = (long)usec * 1000};

	(void)nanosleep(&t, NULL);
}

/* The domains are transient: destroyed is forgotten. libvirt may be doing the same by itself, and then we fail. */
static void remove_domain(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	for (int i = 0; i < REMOVE_TRIES && !h->stopping; i++) {
		virDomainPtr dom = job_find(h, vm, ev);

		if (!dom)
			break;
		if (virDomainDestroy(dom) < 0) {
			ev->code = -EBUSY;
			hypervisor_error(ev->text, sizeof ev->text);
		}
		(void)virDomainFree(dom);
		if (ev->code == 0)
			break;
		pause_for(REMOVE_PAUSE);
	}
	if (ev->code == -ENOENT)
		ev->code = 0;
	if (ev->code == 0)
		ev->text[0] = '\0';
}

void job_forget(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	ev->kind = HYPERVISOR_FORGOTTEN;
	cards_remove(h, vm);
	remove_domain(h, vm, ev);
	firmware_stop(h, vm);
	account_collect(h);
}

/* ---- the beginning ---- */

static bool is_probed(const struct hypervisor *h)
{
	return h->is_probed || h->stopping;
}

/* The group of QEMU may read the file at @path, and nobody but its owner may write it. QEMU's group is the one that may
 * open the disks' socket. */
static bool let_read(const struct hypervisor *h, const char *path, struct hypervisor_event *ev)
{
	struct stat sock;
	gid_t group = stat(h->config.nbd_socket, &sock) == 0 ? sock.st_gid : getegid();

	if (!path[0] || (chown(path, geteuid(), group) == 0 && chmod(path, 0640) == 0))
		return true;
	(void)snprintf(ev->text, sizeof ev->text, "grant QEMU read access to %s: %s", path, strerror(errno));
	return false;
}

static bool give_seed(struct hypervisor *h, const struct account *account, const char *path,
		      struct hypervisor_event *ev)
{
	int rc = path[0] ? account_give_seed(h, account, path) : 0;

	if (rc < 0)
		(void)snprintf(ev->text, sizeof ev->text, "grant QEMU read access to %.150s: %s", path, strerror(-rc));
	return rc == 0;
}

static bool let_read_files(struct hypervisor *h, const struct hypervisor_vm *vm, const struct account *account,
			   struct hypervisor_event *ev)
{
	if (!passthrough_prepare(h, &vm->hostdevs, account, ev))
		return false;
	for (size_t i = 0; i < vm->platform.n_drives; i++)
		if (!let_read(h, vm->platform.media[i], ev))
			return false;
	return !vm->own_files ||
	       (let_read(h, vm->kernel, ev) && let_read(h, vm->initrd, ev) && give_seed(h, account, vm->seed, ev));
}

/* From such a QEMU no file can be hidden. */
static bool runs_as_root(pid_t pid)
{
	char path[32];
	struct stat st;

	(void)snprintf(path, sizeof path, "/proc/%d", (int)pid);
	return pid > 0 && stat(path, &st) == 0 && st.st_uid == 0;
}

/* QEMU removes a versioned machine type after six years. Returns NULL unless that is why @vm did not start and the
 * latest type works. On success, the text of @ev is a warning. */
static virDomainPtr create_with_latest_machine(struct hypervisor *h, const struct hypervisor_vm *vm,
					       const struct domain_place *place, struct hypervisor_event *ev)
{
	char *xml = virConnectGetDomainCapabilities(h->conn, NULL, "x86_64", vm->machine, place->type, 0);
	bool is_removed = !xml && virGetLastErrorCode() == VIR_ERR_INVALID_ARG;
	struct hypervisor_vm latest = *vm;
	virDomainPtr dom;

	free(xml);
	if (!is_removed || h->is_test)
		return NULL;
	(void)snprintf(latest.machine, sizeof latest.machine,
		       vm->platform.devices == HYPERVISOR_LEGACY ? "pc" : HYPERVISOR_MACHINE_LATEST);
	xml = domain_xml(&latest, place);
	dom = virDomainCreateXML(h->conn, xml, VIR_DOMAIN_START_PAUSED);
	if (dom)
		(void)snprintf(ev->text, sizeof ev->text, "QEMU does not support machine type %s; using %s",
			       vm->machine, latest.machine);
	else
		hypervisor_error(ev->text, sizeof ev->text);
	free(xml);
	return dom;
}

struct creation {
	const struct hypervisor_vm *vm;
	const char *incoming; /* the source's description, or NULL */
	const _Atomic bool *is_cancelled;
};

/* NULL: @ev says why there is none. */
static char *define(const struct creation *c, const struct domain_place *place, struct hypervisor_event *ev)
{
	char *local = domain_xml(c->vm, place), *xml;

	if (!local)
		text_fit(ev->text, sizeof ev->text,
			 "paths and the kernel command line must be UTF-8 without control characters");
	if (!local || !c->incoming)
		return local;
	xml = migrate_incoming_xml(c->incoming, local, c->vm, ev);
	free(local);
	return xml;
}

/* The version is that of the driver, which may be in a libvirtd. */
static char *with_quick_start(const struct hypervisor *h, const char *xml)
{
	unsigned long version = 0;

	if (!h->config.has_quick_start || h->is_test || virConnectGetLibVersion(h->conn, &version) < 0)
		return NULL;
	return quick_start_add(xml, version);
}

static virDomainPtr create_paused(const struct hypervisor *h, const char *xml, struct hypervisor_event *ev)
{
	virDomainPtr dom = virDomainCreateXML(h->conn, xml, h->is_test ? 0 : VIR_DOMAIN_START_PAUSED);

	if (!dom)
		hypervisor_error(ev->text, sizeof ev->text);
	return dom;
}

/* kedge-firmware serves only one QEMU, so a second attempt needs another. */
static virDomainPtr create_domain(struct hypervisor *h, const struct creation *c, struct domain_place *place,
				  const char *xml, struct hypervisor_event *ev)
{
	char *quick = with_quick_start(h, xml), warning[sizeof ev->text];
	virDomainPtr dom = create_paused(h, quick ? quick : xml, ev);
	bool repeats = !dom && quick && !*c->is_cancelled && !h->stopping;

	free(quick);
	if (repeats) {
		(void)snprintf(warning, sizeof warning, "created without quick-start, which failed: %.200s", ev->text);
		if (!firmware_start(h, c->vm, c->incoming != NULL, place, ev))
			return NULL;
		text_fit(ev->text, sizeof ev->text, warning);
		dom = create_paused(h, xml, ev);
	}
	if (!c->incoming)
		return dom ? dom : create_with_latest_machine(h, c->vm, place, ev);
	if (!dom || migrate_fits(dom, c->incoming, ev))
		return dom;
	(void)virDomainFree(dom);
	return NULL;
}

/* The size is the domain's own, because an incoming guest may be larger than its VM is by now. */
static void confine(const struct hypervisor *h, virDomainPtr dom, int32_t pid)
{
	struct hypervisor_event unused;
	xmlDocPtr definition = running_load(dom, &unused);
	char kib[RUNNING_TEXT_BYTES];

	job_reset_oom_score(pid);
	firmware_join_guest(h, virDomainGetName(dom), pid);
	if (h->config.forbids_swap)
		scope_forbid_swap(pid);
	if (definition && (running_text(definition, kib, "../maxMemory") || running_text(definition, kib, "../memory")))
		scope_limit_memory(pid, strtoull(kib, NULL, 10) << 10);
	xmlFreeDoc(definition);
}

/* Paused from its first instruction on (L13); the test driver cannot. False: @ev says why not. */
static bool create(struct hypervisor *h, const struct creation *c, const struct account *account,
		   struct hypervisor_event *ev)
{
	const struct hypervisor_vm *vm = c->vm;
	struct domain_place place = {.type = h->is_test          ? "test"
					     : account->uses_kvm ? "kvm"
								 : "qemu",
				     .root = h->config.root,
				     .nbd_socket = h->config.nbd_socket,
				     .reconnect = h->config.reconnect,
				     .uid = account->uid,
				     .gid = account->gid};
	virDomainPtr dom;
	char *xml;

	if (!let_read_files(h, vm, account, ev) || !cards_make(h, vm, place.cards, ev))
		return false;
	make_title(h, place.title);
	(void)snprintf(place.console, sizeof place.console, "%s/%s.log", h->config.console_dir, vm->name);
	(void)snprintf(place.typed, sizeof place.typed, "%s/%s.sock", h->config.console_dir, vm->uuid);
	health_console_claim(place.console, vm->uuid, vm->project);
	health_console_begin(place.console);
	if (!firmware_start(h, vm, c->incoming != NULL, &place, ev))
		return false;
	xml = define(c, &place, ev);
	dom = xml ? create_domain(h, c, &place, xml, ev) : NULL;
	free(xml);
	firmware_remove_sockets(&place);
	if (vm->seed[0] && !(dom && runs_as_root(job_pid(h, vm->name))))
		(void)unlink(vm->seed);
	if (!dom)
		return false;
	ev->pid = job_pid(h, vm->name);
	confine(h, dom, ev->pid);
	(void)virDomainFree(dom);
	if (!cards_guard(h, vm, ev))
		return false;
	if (ev->pid > 0 || h->is_test)
		return true;
	(void)snprintf(ev->text, sizeof ev->text, "QEMU exited immediately: libvirt reports no process");
	return false;
}

/* What libvirt may still list under the name is an old instance whose process is gone. */
void job_start(struct hypervisor *h, const struct hypervisor_vm *vm, const char *incoming,
	       const _Atomic bool *is_cancelled, struct hypervisor_event *ev)
{
	const struct creation creation = {.vm = vm, .incoming = incoming, .is_cancelled = is_cancelled};
	struct hypervisor_event rest = {0};
	struct account account;
	bool is_created;

	ev->kind = HYPERVISOR_START_FAILED;
	if (!hypervisor_wait(h, is_probed, PROBE_PATIENCE) || h->stopping) {
		ev->code = -EAGAIN;
		(void)snprintf(ev->text, sizeof ev->text, "the KVM probe has not finished yet");
		return;
	}
	remove_domain(h, vm->name, ev);
	if (ev->code < 0)
		return;
	is_created = account_claim(h, vm, &account, ev) && create(h, &creation, &account, ev);
	account_started(h, &account);
	if (is_created) {
		ev->kind = HYPERVISOR_STARTED;
		return;
	}
	ev->code = -EIO;
	ev->pid = 0;
	connection_wait(h); /* a libvirtd that ended meanwhile may have made it */
	remove_domain(h, vm->name, &rest);
	cards_remove(h, vm->name);
	firmware_stop(h, vm->name);
}

/* ---- in between ---- */

/* Each monitor command before `cont` would lengthen the pause of a migration or failover. */
static void unpause(struct hypervisor *h, virDomainPtr dom, struct hypervisor_event *ev)
{
	bool has_nic = !h->is_test && cards_connect(h, dom, ev);
	int state = VIR_DOMAIN_NOSTATE;

	if (virDomainResume(dom) == 0) {
		if (has_nic)
			cards_announce(dom);
		ev->was_suspended =
			!h->is_test && job_wake(dom); /* during a migration, or while kedged was not running */
		cards_announce_gateways(h, virDomainGetName(dom));
		return;
	}
	hypervisor_error(ev->text, sizeof ev->text);
	if (virDomainGetState(dom, &state, NULL, 0) == 0 && state == VIR_DOMAIN_RUNNING)
		ev->text[0] = '\0'; /* QEMU continues by itself after a failed migration */
	else
		ev->code = -EIO;
}

void job_continue(struct hypervisor *h, virDomainPtr dom, struct hypervisor_event *ev)
{
	int state = VIR_DOMAIN_NOSTATE;

	(void)virDomainGetState(dom, &state, NULL, 0);
	if (state == VIR_DOMAIN_RUNNING || job_crash_reason(dom)) /* a crashed guest stays paused for job_examine() */
		return;
	if (state == VIR_DOMAIN_PMSUSPENDED)
		ev->was_suspended = job_wake(dom); /* otherwise it is hibernating, and QEMU exits */
	else
		unpause(h, dom, ev);
}

void job_unpause(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm, ev);

	ev->kind = HYPERVISOR_RESUMED;
	if (!dom)
		return;
	job_continue(h, dom, ev);
	(void)virDomainFree(dom);
}

void job_resume(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm, ev);

	ev->kind = HYPERVISOR_RESUMED;
	if (!dom)
		return;
	if (h->is_test || migrate_is_idle(dom))
		job_continue(h, dom, ev);
	else
		ev->code = -EBUSY;
	(void)virDomainFree(dom);
}

void job_shutdown(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm, ev);
	int state = VIR_DOMAIN_NOSTATE, reason = 0;

	ev->kind = HYPERVISOR_SHUTDOWN;
	if (!dom)
		return;
	/* One that a lost disk has paused hears nothing. Any other pause is not ours to end. */
	(void)virDomainGetState(dom, &state, &reason, 0);
	if (state == VIR_DOMAIN_PAUSED && reason == VIR_DOMAIN_PAUSED_IOERROR && migrate_is_idle(dom))
		(void)virDomainResume(dom);
	if (virDomainShutdownFlags(dom, h->is_test ? 0 : VIR_DOMAIN_SHUTDOWN_ACPI_POWER_BTN) <
	    0) { /* no agent is asked */
		ev->code = -EIO;
		hypervisor_error(ev->text, sizeof ev->text);
	}
	(void)virDomainFree(dom);
}

/* QEMU learns a size when it connects, and sees that its connection has ended when it uses the disk. A guest that
 * leaves the disk alone would keep the old size: so a sector is read. */
static void touch(virDomainPtr dom, const char *target)
{
	char command[96], *said = NULL;

	(void)snprintf(command, sizeof command,
		       target[0] == 'v' ? "qemu-io -d /machine/peripheral/virtio-disk%zu/virtio-backend \"read 0 512\""
					: "qemu-io -d scsi0-0-0-%zu \"read 0 512\"",
		       domain_disk_index(target));
	(void)virDomainQemuMonitorCommand(dom, command, &said, VIR_DOMAIN_QEMU_MONITOR_COMMAND_HMP);
	free(said);
}

/* Reading and resizing block QEMU while the volume stalls, so both are avoided where the size is already right. */
static bool is_resized(virDomainPtr dom, const char *target, uint64_t size)
{
	virDomainBlockInfo info;

	return virDomainGetBlockInfo(dom, target, &info, 0) == 0 && info.capacity >= size;
}

/* A QEMU that has not connected anew since refuses, and is asked again. */
void job_resize(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm->name, ev);
	xmlDocPtr definition = running_load(dom, ev);

	ev->kind = HYPERVISOR_RESIZED;
	for (size_t i = 0; definition && i < vm->n_disks && ev->code == 0; i++) {
		char target[RUNNING_TEXT_BYTES];

		if (!running_text(definition, target,
				  "disk[source/@name='%s']/target[@bus='virtio' or @bus='scsi']/@dev",
				  vm->disks[i].volume))
			continue; /* a SATA or IDE disk, or one that is not plugged in */
		if (!is_resized(dom, target, vm->disks[i].size))
			touch(dom, target);
		else if (!vm->announces_sizes)
			continue;
		if (virDomainBlockResize(dom, target, vm->disks[i].size, VIR_DOMAIN_BLOCK_RESIZE_BYTES) < 0)
			running_failed(ev);
	}
	xmlFreeDoc(definition);
	if (dom)
		(void)virDomainFree(dom);
}

/* By force: a guest may have locked the tray. */
void job_media(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm->name, ev);
	char *running = dom ? virDomainGetXMLDesc(dom, 0) : NULL;

	ev->kind = HYPERVISOR_MEDIA;
	if (dom && !running) {
		ev->code = -EIO;
		hypervisor_error(ev->text, sizeof ev->text);
	}
	for (size_t i = 0; running && i < VM_CDROMS_MAX; i++) {
		char *drive = platform_changed_drive(running, i, vm->platform.media[i]);

		if (drive && !let_read(h, vm->platform.media[i], ev)) {
			ev->code = -EACCES;
		} else if (drive && virDomainUpdateDeviceFlags(
					    dom, drive, VIR_DOMAIN_AFFECT_LIVE | VIR_DOMAIN_DEVICE_MODIFY_FORCE) < 0) {
			ev->code = -EIO;
			hypervisor_error(ev->text, sizeof ev->text);
		}
		free(drive);
	}
	free(running);
	if (dom)
		(void)virDomainFree(dom);
}

void job_screen(struct hypervisor *h, const char *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm, ev);

	ev->kind = HYPERVISOR_SCREEN;
	ev->fd = dom ? virDomainOpenGraphicsFD(dom, 0, VIR_DOMAIN_OPEN_GRAPHICS_SKIPAUTH) : -1;
	ev->code = ev->fd < 0 ? -EIO : 0;
	if (!dom)
		return;
	if (ev->fd >= 0)
		(void)fcntl(ev->fd, F_SETFD, FD_CLOEXEC);
	else if (virGetLastErrorMessage() && strstr(virGetLastErrorMessage(), "No graphics backend"))
		(void)snprintf(ev->text, sizeof ev->text, "an older release started it without a screen: restart it");
	else
		hypervisor_error(ev->text, sizeof ev->text);
	(void)virDomainFree(dom);
}
