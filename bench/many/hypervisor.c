/* SPDX-License-Identifier: Apache-2.0
 * In libvirt's place: a module for kedged whose guests are small programs (guest.c), so that one machine holds a
 * thousand of them. It keeps to hypervisor/hypervisor.h, but for what nobody here asks for: it finds no guests of an
 * earlier kedged, and has no agents. Tests use it too: an agent check fails, and any other passes. */
#include "hypervisor/interface.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define GUEST    "qemu-stand-in"
#define ARGS_MAX 64

#define UNSTAMPED "unstamped" /* the VM of this name looks as if an older release had started it */

struct item {
	struct item *next;
	struct hypervisor_event e;
};

struct list {
	struct item *first, **end;
};

struct hypervisor {
	char guest[PATH_BYTES_MAX], root[PATH_BYTES_MAX];
	void (*notify)(void *ctx);
	void *ctx;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t wake;
	struct list starts, events;
	bool closing;
	struct {
		char vm[NAME_BYTES_MAX]; /* "": unused */
		int32_t pid;
	} guests[SLOTS_MAX]; /* of the loop */
};

static void put(struct hypervisor *h, struct list *to, const struct hypervisor_event *e)
{
	struct item *i = xcalloc(1, sizeof *i);

	i->e = *e;
	CHECK(pthread_mutex_lock(&h->lock) == 0);
	*to->end = i;
	to->end = &i->next;
	CHECK(pthread_cond_signal(&h->wake) == 0 && pthread_mutex_unlock(&h->lock) == 0);
}

/* With the lock. */
static bool take(struct list *from, struct hypervisor_event *ret)
{
	struct item *i = from->first;

	if (!i)
		return false;
	*ret = i->e;
	from->first = i->next;
	if (!from->first)
		from->end = &from->first;
	free(i);
	return true;
}

static void tell(struct hypervisor *h, const struct hypervisor_event *e)
{
	put(h, &h->events, e);
	h->notify(h->ctx);
}

static void tell_kind(struct hypervisor *h, enum hypervisor_event_kind kind, const char *vm, uint64_t gen)
{
	struct hypervisor_event e = {.kind = kind, .gen = gen};

	(void)snprintf(e.vm, sizeof e.vm, "%s", vm);
	tell(h, &e);
}

/* ---- starting: some milliseconds each, on a thread ---- */

static int32_t spawn(struct hypervisor *h, const char *vm, char *lines)
{
	char name[NAME_BYTES_MAX + 8], flags[2][16] = {"-name", "-pidfile"};
	char *argv[ARGS_MAX] = {h->guest, flags[0], name, flags[1], h->root, NULL};
	posix_spawn_file_actions_t actions;
	int32_t pid = 0;
	pid_t child;
	int fds[2];

	(void)snprintf(name, sizeof name, "guest=%s", vm);
	for (size_t i = 5; lines && i + 1 < ARGS_MAX; i++)
		argv[i] = strsep(&lines, "\n");
	CHECK(pipe2(fds, O_CLOEXEC) == 0 && posix_spawn_file_actions_init(&actions) == 0);
	CHECK(posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0);
	if (posix_spawn(&child, h->guest, &actions, NULL, argv, environ) == 0) {
		if (read(fds[0], &pid, sizeof pid) != sizeof pid)
			pid = 0;
		(void)waitpid(child, NULL, 0);
	}
	(void)posix_spawn_file_actions_destroy(&actions);
	(void)close(fds[0]);
	(void)close(fds[1]);
	return pid;
}

static void *run(void *ctx)
{
	struct hypervisor *h = ctx;
	struct hypervisor_event e;

	CHECK(pthread_mutex_lock(&h->lock) == 0);
	while (!h->closing) {
		if (!take(&h->starts, &e)) {
			CHECK(pthread_cond_wait(&h->wake, &h->lock) == 0);
			continue;
		}
		CHECK(pthread_mutex_unlock(&h->lock) == 0);
		e.pid = spawn(h, e.vm, e.answer);
		free(e.answer);
		e.answer = NULL;
		e.kind = e.pid ? HYPERVISOR_STARTED : HYPERVISOR_START_FAILED;
		tell(h, &e);
		CHECK(pthread_mutex_lock(&h->lock) == 0);
	}
	CHECK(pthread_mutex_unlock(&h->lock) == 0);
	return NULL;
}

/* ---- the module ---- */

static int begin(const struct hypervisor_config *config, void (*notify)(void *ctx), void *ctx, struct hypervisor **ret,
		 struct err *e)
{
	struct hypervisor_event ready = {.kind = HYPERVISOR_READY, .accel = "none", .version = "a stand-in"};
	struct hypervisor *h = xcalloc(1, sizeof *h);
	char self[PATH_BYTES_MAX];
	ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);

	(void)e;
	CHECK(n > 0);
	self[n] = '\0';
	*strrchr(self, '/') = '\0';
	(void)snprintf(h->guest, sizeof h->guest, "%.900s/" GUEST, self);
	(void)snprintf(h->root, sizeof h->root, "%.900s/pid", config->root);
	h->notify = notify;
	h->ctx = ctx;
	h->starts.end = &h->starts.first;
	h->events.end = &h->events.first;
	CHECK(pthread_mutex_init(&h->lock, NULL) == 0 && pthread_cond_init(&h->wake, NULL) == 0);
	CHECK(pthread_create(&h->thread, NULL, run, h) == 0);
	*ret = h;
	tell(h, &ready);
	return 0;
}

static bool poll_event(struct hypervisor *h, struct hypervisor_event *ret)
{
	bool found;

	CHECK(pthread_mutex_lock(&h->lock) == 0);
	found = take(&h->events, ret);
	CHECK(pthread_mutex_unlock(&h->lock) == 0);
	for (size_t i = 0; found && ret->kind == HYPERVISOR_STARTED && i < SLOTS_MAX; i++)
		if (!h->guests[i].vm[0]) {
			memcpy(h->guests[i].vm, ret->vm, sizeof ret->vm);
			h->guests[i].pid = ret->pid;
			break;
		}
	return found;
}

static size_t found(struct hypervisor *h, struct hypervisor_found *ret, size_t max)
{
	(void)h;
	(void)ret;
	(void)max;
	return 0;
}

/* The arguments of QEMU that kedged compares with a definition, one in each line. */
static char *describe(const struct hypervisor_vm *vm)
{
	struct buf lines = {0};

	buf_printf(&lines, "-m\nsize=%lluk\n-smp\n%u%s\n-append\n%s\n-cpu\n%s\n",
		   (unsigned long long)(vm->memory_bytes >> 10), vm->vcpus,
		   vm->platform.is_version_3 ? ",sockets=1,dies=1," : "", vm->cmdline,
		   vm->cpu_level ? "baseline" : "host");
	if (vm->generation[0])
		buf_printf(&lines, "\"driver\":\"vmgenid\"%s\n-genid\n%s\n",
			   vm->platform.hides_nesting ? ",vmx=off" : "", vm->generation);
	if (vm->kernel[0])
		buf_printf(&lines, "-kernel\n%s\n", vm->kernel);
	if (vm->initrd[0])
		buf_printf(&lines, "-initrd\n%s\n", vm->initrd);
	for (size_t i = 0; i < vm->n_disks; i++)
		buf_printf(&lines, "\"export\":\"%s\"\n\"serial\":\"%s\"\n", vm->disks[i].volume, vm->disks[i].serial);
	buf_printf(&lines, "\"id\":\"%s\"%c", strcmp(vm->name, UNSTAMPED) == 0 ? "" : vm->stamp, '\0');
	return (char *)lines.data;
}

static void start(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	struct hypervisor_event e = {.gen = gen, .cards = vm->cards};

	if (vm->is_rehearsal) {
		tell_kind(h, HYPERVISOR_REHEARSED, vm->name, gen);
		return;
	}
	e.answer = describe(vm);
	(void)snprintf(e.vm, sizeof e.vm, "%s", vm->name);
	for (size_t i = 0; i < vm->n_disks; i++)
		e.sizes[i] = vm->disks[i].size;
	put(h, &h->starts, &e);
}

static void resume(struct hypervisor *h, const char *vm, uint64_t gen)
{
	tell_kind(h, HYPERVISOR_RESUMED, vm, gen);
}

static void press(struct hypervisor *h, const char *vm, uint64_t gen)
{
	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (strcmp(h->guests[i].vm, vm) == 0)
			(void)kill(h->guests[i].pid, SIGKILL);
	tell_kind(h, HYPERVISOR_SHUTDOWN, vm, gen);
}

static void forget(struct hypervisor *h, const char *vm, uint64_t gen)
{
	for (size_t i = 0; i < SLOTS_MAX; i++)
		if (strcmp(h->guests[i].vm, vm) == 0)
			h->guests[i].vm[0] = '\0';
	tell_kind(h, HYPERVISOR_FORGOTTEN, vm, gen);
}

static void know(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen, enum hypervisor_event_kind kind)
{
	struct hypervisor_event e = {.kind = kind, .gen = gen, .cards = vm->cards};

	(void)snprintf(e.vm, sizeof e.vm, "%s", vm->name);
	e.released = (1U << vm->n_detaching) - 1;
	e.plugged = (uint32_t)((1ULL << vm->n_disks) - 1);
	for (size_t i = 0; i < vm->n_disks; i++)
		e.sizes[i] = vm->disks[i].size;
	tell(h, &e);
}

static void resize(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	know(h, vm, gen, HYPERVISOR_RESIZED);
}

static void cards(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	know(h, vm, gen, HYPERVISOR_CARDS);
}

static void media(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	know(h, vm, gen, HYPERVISOR_MEDIA);
}

static void disks(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	know(h, vm, gen, HYPERVISOR_DISKS);
}

#define AGENT_TIME (60 * USEC_PER_SEC) /* only a check with the longest timeout gets a response from its agent */

static void examine(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen)
{
	struct hypervisor_event e = {.kind = HYPERVISOR_EXAMINED, .gen = gen};

	memcpy(e.vm, vm->name, sizeof e.vm);
	if (vm->check.type != HEALTH_NONE)
		e.health = vm->check.type == HEALTH_AGENT && vm->check.timeout < AGENT_TIME ? HEALTH_FAILED
											    : HEALTH_PASSED;
	tell(h, &e);
}

static void agent(struct hypervisor *h, const char *vm, const char *command, uint64_t ticket)
{
	struct hypervisor_event e = {
		.kind = HYPERVISOR_AGENT, .gen = ticket, .code = -ENOTCONN, .text = "there is none"};

	(void)command;
	(void)snprintf(e.vm, sizeof e.vm, "%s", vm);
	tell(h, &e);
}

static bool end(struct hypervisor *h, usec_t)
{
	struct hypervisor_event e;

	CHECK(pthread_mutex_lock(&h->lock) == 0);
	h->closing = true;
	CHECK(pthread_cond_signal(&h->wake) == 0 && pthread_mutex_unlock(&h->lock) == 0);
	CHECK(pthread_join(h->thread, NULL) == 0);
	while (take(&h->starts, &e) || take(&h->events, &e))
		free(e.answer);
	free(h);
	return true;
}

extern const struct hypervisor_ops kedge_hypervisor;
const struct hypervisor_ops kedge_hypervisor = {.version = HYPERVISOR_INTERFACE,
						.open = begin,
						.poll = poll_event,
						.found = found,
						.start = start,
						.resume = resume,
						.shutdown = press,
						.resize = resize,
						.cards = cards,
						.disks = disks,
						.media = media,
						.agent = agent,
						.examine = examine,
						.forget = forget,
						.close = end};
