/* SPDX-License-Identifier: Apache-2.0
 * Answers advice.list: VMs of the wrong size, and volumes and images that nothing uses. */
#include "features/planning/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ADVICE_HOURS  336 /* two weeks */
#define COMMAND_BYTES 256

struct advice {
	struct study study;
	struct project_set projects;
	struct store_image *images; /* of those projects, to which no object refers */
	size_t n_images;
	struct buf origins; /* the names of the images from which volumes were made */
	size_t n_unjudged;
};

static void advice_begin(struct study *s)
{
	struct advice *a = (struct advice *)s;
	struct store *store = s->m->config.store;
	size_t n;
	const struct store_volume *volumes = node_volumes(s->m->config.node, &n);

	for (size_t i = 0; i < n; i++)
		buf_append(&a->origins, volumes[i].image, NAME_BYTES_MAX);
	a->images = xcalloc(IMAGES_MAX, sizeof *a->images);
	n = store_images(store, a->images, IMAGES_MAX);
	for (size_t i = 0; i < n; i++) {
		char project[NAME_BYTES_MAX];
		struct resource_key user;

		(void)store_project_of(store, "image", a->images[i].name, project);
		if (project_set_has(&a->projects, project) &&
		    store_resource_users(store, "image", a->images[i].name, &user, 1) == 0)
			a->images[a->n_images++] = a->images[i];
	}
}

struct finding {
	const char *kind, *name, *finding, *reason, *command;
};

#define S struct finding
static const struct result_key finding_keys[] = {
	{"kind", RESULT_STRING, FROM(kind), .values = "vm|volume|image", COLUMN(1, "KIND")},
	{"name", RESULT_STRING, FROM(name), COLUMN(2, "NAME")},
	{"finding", RESULT_STRING, FROM(finding), .values = "idle|oversized|starved|unused", COLUMN(3, "FINDING")},
	{"reason", RESULT_STRING, FROM(reason), COLUMN(4, "REASON")},
	{"command", RESULT_STRING, FROM(command), COLUMN(5, "COMMAND")},
	{0},
};
#undef S
static const struct result finding_result = {"Advice", finding_keys};

#define S struct advice
static const struct result_key advice_list_keys[] = {
	{"advice", RESULT_OBJECT | AS_STREAM, .of = &finding_result},
	{"vms_with_short_history", RESULT_INTEGER, FROM(n_unjudged)},
	{0},
};
#undef S
const struct result advice_list_result = {"AdviceList", advice_list_keys};

/* False: its history is too short. */
static bool advise_vm(struct study *s, const struct view_vm *vm)
{
	static const char *const findings[] = {
		[SIZING_IDLE] = "idle", [SIZING_OVERSIZED] = "oversized", [SIZING_STARVED] = "starved"};
	struct sizing_hour hours[ADVICE_HOURS];
	struct sizing_advice advice;
	struct buf command = {0};

	load_read_hours(s, vm, ADVICE_HOURS, hours);
	sizing_advise((struct vm_size){vm->vcpus, vm->memory_bytes}, hours, ADVICE_HOURS, &advice);
	if (!findings[advice.verdict])
		return advice.verdict != SIZING_UNKNOWN;
	buf_printf(&command, "kedge vm %s %s", advice.verdict == SIZING_IDLE ? "stop" : "set", vm->name);
	if (advice.size.vcpus != vm->vcpus)
		buf_printf(&command, " vcpus=%u", advice.size.vcpus);
	if (advice.size.memory_bytes != vm->memory_bytes)
		buf_printf(&command, " memory=%" PRIu64 "MiB", advice.size.memory_bytes >> 20);
	buf_append(&command, "", 1);
	result_pack(&s->out, &finding_result,
		    &(struct finding){"vm", vm->name, findings[advice.verdict], advice.reason, (char *)command.data});
	buf_free(&command);
	return true;
}

static void pack_unused(struct pack *p, const char *kind, const char *name, uint64_t bytes, const char *verb,
			const char *why)
{
	char size[32], reason[REASON_BYTES_MAX], command[COMMAND_BYTES];

	size_format(bytes, size, sizeof size);
	(void)snprintf(reason, sizeof reason, "%s, %s", size, why);
	(void)snprintf(command, sizeof command, "kedge %s %s %s", kind, verb, name);
	result_pack(p, &finding_result, &(struct finding){kind, name, "unused", reason, command});
}

static bool is_origin(const struct advice *a, const char *image)
{
	for (size_t at = 0; at < a->origins.len; at += NAME_BYTES_MAX)
		if (strcmp((char *)a->origins.data + at, image) == 0)
			return true;
	return false;
}

static void advice_run(struct study *s)
{
	struct advice *a = (struct advice *)s;
	const struct view *v = &s->view;
	unsigned position = 0;

	(void)result_pack_until(&s->out, &advice_list_result, a, &position);
	for (const struct view_vm *vm = v->vms; vm < v->vms + v->n_vms && !s->m->history.is_stopping; vm++) {
		const struct subject *subject = subject_of(s, false, vm->name);

		if (vm->is_wanted && !subject->owner_key && !subject->resizes_itself &&
		    project_set_has(&a->projects, subject->project))
			a->n_unjudged += !advise_vm(s, vm);
	}
	for (const struct view_volume *volume = v->volumes; volume < v->volumes + v->n_volumes; volume++)
		if (!volume->vm[0] && !volume->is_deleted &&
		    project_set_has(&a->projects, subject_of(s, true, volume->name)->project))
			pack_unused(&s->out, "volume", volume->name, volume->size, "show",
				    "neither attached nor exported; it may have the only copy of its data");
	for (size_t i = 0; i < a->n_images; i++)
		if (!is_origin(a, a->images[i].name))
			pack_unused(&s->out, "image", a->images[i].name, a->images[i].bytes, "rm",
				    "in no CD-ROM drive and the source of no volume");
	(void)result_pack_until(&s->out, &advice_list_result, a, &position);
}

static void advice_done(struct study *s)
{
	struct advice *a = (struct advice *)s;

	free(a->images);
	buf_free(&a->origins);
}

void planning_advise(struct metrics *m, struct request *r, const struct project_set *projects)
{
	struct advice *a = xcalloc(1, sizeof *a);

	a->study = (struct study){.begin = advice_begin, .run = advice_run, .done = advice_done, .request = r};
	a->projects = *projects;
	study_start(m, &a->study);
}
