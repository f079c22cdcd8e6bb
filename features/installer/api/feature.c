/* SPDX-License-Identifier: Apache-2.0
 * Answers the Windows installer's prompt, which disappears before a user could open the screen.
 *
 * UEFI mirrors its text screen and its keyboard on the serial console. A node watches that of each VM that it runs with
 * `hyperv`, a CD-ROM and a new, blank first disk, and presses Enter whenever the prompt appears. It does so only in the
 * guest's first moments, because a reboot during the installation may prompt again. */
#include "agent/api/feature.h"

#include "agent/host/console.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static constexpr char PROMPT[] = "Press any key to boot from CD";
constexpr size_t PROMPT_BYTES = sizeof PROMPT - 1;
constexpr usec_t NEW_FOR = 30 * 60 * USEC_PER_SEC; /* the node may have to fetch the ISO first */
constexpr usec_t WATCH_FOR = 90 * USEC_PER_SEC;    /* from the guest's first output */
constexpr usec_t LOOK_EVERY = 200 * USEC_PER_MS;

struct watch {
	struct watch *next;
	char vm[NAME_BYTES_MAX], uuid[UUID_BYTES];
	usec_t forget_at, end; /* @end is 0 until the guest has printed something */
	off_t after;           /* what was read of the console's log; negative: not yet determined */
};

struct installer {
	struct watch *watches;
	uint64_t seen_changes;
	usec_t next_look;
};

extern const struct feature installer_feature[];

static bool boots_an_installer(struct api *api, const struct store_vm *vm)
{
	size_t n = 0;
	const struct store_volume *first =
		vm->owner == api->self && vm->spec.run ? node_disks(api->node, vm, &n) : nullptr;
	struct vm_spec *spec;
	bool ret;

	if (n == 0 || first->image[0] || first->filling || first->created + NEW_FOR < clock_cluster())
		return false;
	spec = xcalloc(1, sizeof *spec);
	spec_of_vm(api->store, vm->spec.name, spec);
	ret = spec->hyperv && spec->n_cdrom > 0 && spec->n_boot_order == 0 && strcmp(spec->firmware, "uefi") == 0;
	free(spec);
	return ret;
}

static void add_watches(struct api *api, struct installer *s, usec_t now)
{
	size_t n;

	for (const struct store_vm *vm = node_vms(api->node, &n); n > 0; vm++, n--) {
		struct watch *w = s->watches;

		while (w && strcmp(w->uuid, vm->spec.uuid) != 0)
			w = w->next;
		if (w || !boots_an_installer(api, vm))
			continue;
		w = xcalloc(1, sizeof *w);
		*w = (struct watch){.next = s->watches, .forget_at = now + NEW_FOR, .after = -1};
		memcpy(w->vm, vm->spec.name, sizeof w->vm);
		memcpy(w->uuid, vm->spec.uuid, sizeof w->uuid);
		s->watches = w;
	}
}

/* Returns whether the log has a prompt that ends after what was read before. What it had at first is not new: it may be
 * the output of a deleted namesake, or precede a restart of kedged. */
static bool find_prompt(struct watch *w, int fd, usec_t now)
{
	off_t size = lseek(fd, 0, SEEK_END), from;
	char text[8192];
	ssize_t n;

	if (w->after < 0 || size < w->after)
		w->after = w->after < 0 ? size : 0;
	if (size <= w->after)
		return false;
	from = w->after >= (off_t)PROMPT_BYTES ? w->after - (off_t)PROMPT_BYTES + 1 : 0;
	n = pread(fd, text, sizeof text, from);
	if (n <= 0)
		return false;
	w->after = from + n;
	w->end = w->end ? w->end : now + WATCH_FOR;
	return memmem(text, (size_t)n, PROMPT, PROMPT_BYTES);
}

static void look(struct api *api, struct watch *w, usec_t now)
{
	char path[CONSOLE_PATH_BYTES];
	int fd;

	console_log_path(api->console, w->vm, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		w->after = 0;
		return;
	}
	if (find_prompt(w, fd, now))
		console_type(api->console, w->uuid, "\r");
	(void)close(fd);
}

static void forget(struct watch **at)
{
	struct watch *w = *at;

	*at = w->next;
	free(w);
}

static void step(struct api *api)
{
	struct installer *s = feature_state(api, installer_feature);
	usec_t now = clock_boottime();

	if (now < s->next_look || !api->console)
		return;
	s->next_look = now + LOOK_EVERY;
	if (s->seen_changes != store_changes(api->store))
		add_watches(api, s, now);
	s->seen_changes = store_changes(api->store);
	for (struct watch **at = &s->watches; *at;) {
		struct watch *w = *at;

		if (now > w->forget_at) {
			forget(at);
			continue;
		}
		if (!w->end || now < w->end)
			look(api, w, now);
		at = &w->next;
	}
}

static void forget_all(struct api *api)
{
	struct installer *s = feature_state(api, installer_feature);

	while (s->watches)
		forget(&s->watches);
}

const struct feature installer_feature[] = {
	{.state_bytes = sizeof(struct installer), .core = {.step = step, .close = forget_all}}};
