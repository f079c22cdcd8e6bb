/* SPDX-License-Identifier: Apache-2.0
 * The fields of a VM set, and the spec of its members. */
#include "features/sets/kinds/vm_set.h"

#include "proto/resource/table.h"
#include "base/derive.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DAY (86400 * USEC_PER_SEC)

int vm_set_period_parse(const struct vm_set_period *period, struct calendar *ret, struct err *e)
{
	int rc = calendar_parse_window(period->window, ret, e);

	if (period->n_days > 0 && (ret->days != CALENDAR_EVERY_DAY || ret->is_monthly))
		return err_set(e, -EINVAL, "name the days either in window or in days");
	for (size_t i = 0; i < period->n_days; i++) {
		unsigned days = calendar_parse_days(period->days[i]);

		if (!days)
			return err_set(e, -EINVAL, "the days are mon, tue, wed, thu, fri, sat and sun");
		ret->days = i ? ret->days | days : days;
	}
	return rc;
}

struct vm_spec *vm_set_member(const struct vm_set_spec *set, uint32_t number, uint64_t version)
{
	struct vm_spec *vm = xcalloc(1, sizeof *vm);
	struct vm_group *apart = &vm->placement.anti_affinity;

	*vm = set->template;
	vm->said <<= VM_TEMPLATE_SKIPS;
	(void)name_derive(vm->name, sizeof vm->name, "%s-%u", set->name, number);
	if (vm->n_labels < LABELS_MAX) {
		vm->labels[vm->n_labels] = (struct named_text){.name = VM_SET_KIND};
		memcpy(vm->labels[vm->n_labels++].text, set->name, NAME_BYTES_MAX);
	}
	if (!apart->group[0] && !vm->placement.affinity.group[0]) {
		*apart = (struct vm_group){.mode = "soft", .scope = "zone"};
		/* An update must spread the new members, wherever the old ones are. */
		(void)snprintf(apart->group, sizeof apart->group, VM_SET_KIND ".%.*s.%08x", VM_SET_NAME_MAX, set->name,
			       (unsigned)version);
	}
	return vm;
}

/* The first field whose value only one VM can have, or NULL. */
static const char *find_exclusive(const struct vm_spec *vm)
{
	for (size_t i = 0; i < vm->n_networks; i++)
		if (vm->networks[i].mac[0] || vm->networks[i].address[0])
			return vm->networks[i].mac[0] ? "networks.mac" : "networks.address";
	for (size_t i = 0; i < vm->n_disks; i++)
		if (vm->disks[i].volume[0] || vm->disks[i].serial[0])
			return vm->disks[i].volume[0] ? "disks.volume" : "disks.serial";
	if (vm->bios_uuid[0] || vm->bios_serial[0])
		return vm->bios_uuid[0] ? "bios-uuid" : "bios-serial";
	if (vm->cloud_init.meta_data[0])
		return "cloud-init.meta-data";
	return vm->n_passthrough > 0 ? "passthrough" : NULL;
}

/* A template is stored as it is written, and the previous release has no defaults for these. */
static int check_sizes(const struct vm_spec *template, const struct msgpack_object *at, struct mistake *m)
{
	if (!template->memory && !template->size[0])
		return mistake_field(m, mistake_set(m, at, "a template needs the key 'memory', or 'size'"), "memory");
	for (size_t i = 0; i < template->n_disks; i++)
		if (!template->disks[i].size)
			return mistake_field(m,
					     mistake_set(m, unpack_at(unpack_key(at, "disks"), i),
							 "a disk of a template needs the key 'size'"),
					     "size");
	return 0;
}

static int check_template(const struct vm_set_spec *set, const struct msgpack_object *at, struct mistake *m)
{
	const struct vm_spec *template = &set->template;
	const char *exclusive = find_exclusive(template);
	struct vm_spec *member;
	int rc;

	if (exclusive) {
		char group[NAME_BYTES_MAX];

		(void)snprintf(group, sizeof group, "%.*s", (int)strcspn(exclusive, "."), exclusive);
		return mistake_in(m, at, group, "members cannot share template.%s: remove it", exclusive);
	}
	if (template->protect)
		return mistake_in(
			m, at, "protect",
			"a set must be able to remove its members: use keep-disks instead of template.protect");
	if (!template->run)
		return mistake_in(m, at, "run",
				  "template.run must be true: use count: 0 for a set without running members");
	for (size_t i = 0; i < template->n_labels; i++)
		if (i + 1 == LABELS_MAX || strcmp(template->labels[i].name, VM_SET_KIND) == 0)
			return mistake_in(m, at, "labels",
					  "template.labels: the set adds " VM_SET_KIND "; use at most %d others",
					  LABELS_MAX - 1);
	member = vm_set_member(set, VM_SET_NUMBER_MAX, 0);
	rc = check_sizes(template, at, m);
	if (rc == 0)
		rc = vm_spec_check(member, at, m);
	free(member);
	return rc;
}

static int check_scale(const struct vm_set_scale *scale, const struct msgpack_object *at, struct mistake *m)
{
	struct calendar window;
	struct err e = {0};

	if (scale->min > scale->max)
		return mistake_set(m, at, "scale.min must not exceed scale.max");
	if (!scale->cpu && (scale->n_schedule == 0 || scale->forecast))
		return mistake_set(m, at, "scale needs cpu or schedule, and a forecast needs cpu");
	if (scale->min == 0 && scale->n_schedule == 0)
		return mistake_set(m, at, "scale.min: 0 needs a schedule, because an empty set has no CPU load");
	for (const struct vm_set_period *p = scale->schedule; p < scale->schedule + scale->n_schedule; p++) {
		if (vm_set_period_parse(p, &window, &e) < 0)
			return mistake_set(m, at, "scale.schedule: %s", e.text);
		if (p->min > scale->max)
			return mistake_set(m, at, "scale.schedule: min must not exceed scale.max");
	}
	return 0;
}

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct vm_set_spec *set = spec;
	int rc = 0;

	if (strlen(set->name) > VM_SET_NAME_MAX || strpbrk(set->name, "._"))
		return mistake_set(m, unpack_key(root, "name"),
				   "the name becomes part of host names: use at most %d letters, digits and '-'",
				   VM_SET_NAME_MAX);
	if (set->min_ready >= set->ready_timeout)
		return mistake_in(m, root, "ready-timeout", "ready-timeout must be longer than min-ready");
	if (set->scale.max && set->count != 1)
		return mistake_set(m, unpack_key(root, "count"), "specify either count or scale");
	if (set->scale.max || set->scale.cpu || set->scale.n_schedule || set->scale.min != 1 || set->scale.forecast)
		rc = set->scale.max ? check_scale(&set->scale, unpack_key(root, "scale"), m)
				    : mistake_set(m, unpack_key(root, "scale"), "scale needs max");
	return rc < 0 ? rc : check_template(set, unpack_key(root, "template"), m);
}

#define S struct vm_set_period
static const struct field period_fields[] = {
	{"window",
	 "times, with optional days and a time zone, as in Mon-Fri 08:00-18:00 Europe/Berlin; all day in UTC if "
	 "omitted",
	 TEXT(window), .example = "08:00-18:00"},
	{"days", "the days on which the window begins; every day if omitted", NAMES(days), .example = "[sat, sun]"},
	{"min", "the fewest members in this period", U32(min), .required = true, .min = 1, .max = VM_SET_COUNT_MAX,
	 .example = "4"},
};
static const struct kind period_kind = {"period", "a period", "a weekly period", FIELDS(period_fields)};
#undef S

#define S struct vm_set_scale
static const struct field scale_fields[] = {
	{"min", "the fewest members", U32(min), .max = VM_SET_COUNT_MAX, .preset = "1"},
	{"max", "the most members; required for scaling", U32(max), .max = VM_SET_COUNT_MAX, .preset = "0"},
	{"cpu", "the target for the members' mean CPU load, in percent; 0 ignores the load", U32(cpu), .max = 90,
	 .preset = "0"},
	{"out-after", "how long the load must be too high before members are added", DURATION(out_after),
	 .min = USEC_PER_SEC, .max = DAY, .preset = "1m"},
	{"in-after", "how long fewer members must suffice before any are removed", DURATION(in_after),
	 .min = USEC_PER_SEC, .max = DAY, .preset = "5m"},
	{"forecast", "also keep enough members for the load predicted for this hour and the next", BOOL(forecast),
	 .shows_default = true, .preset = "false"},
	{"schedule", "periods with a higher minimum", LIST(schedule, period_kind),
	 .example = "[{window: 08:00-18:00, min: 4}]"},
};
static const struct kind scale_kind = {"scale", "scale", "automatic scaling", FIELDS(scale_fields)};
#undef S

#define S struct vm_set_spec
static const struct field fields[] = {
	{"kind", VM_SET_KIND, .type = FIELD_KIND, .required = true},
	{"name", "unique in the cluster; the members are NAME-1, NAME-2 and so on", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "web"},
	PROJECT_FIELD,
	{"count", "the number of members, unless scale is set; if omitted, an existing set keeps its number",
	 U32(count), .stays = true, .max = VM_SET_COUNT_MAX, .preset = "1", .in_specs = true},
	{"scale", "choose the number of members by CPU load, schedule or forecast", GROUP(scale, scale_kind),
	 .in_specs = true},
	{"surge", "additional members during an update or a replacement; 0 removes one member first", U32(surge),
	 .max = VM_SET_SURGE_MAX, .preset = "1", .in_specs = true},
	{"min-ready", "how long a new member must run and pass its checks to be ready", DURATION(min_ready), .max = DAY,
	 .preset = "10s", .in_specs = true},
	{"ready-timeout", "a member that runs for this long without being ready is replaced, or stops an update",
	 DURATION(ready_timeout), .min = USEC_PER_SEC, .max = 7 * DAY, .preset = "10m", .in_specs = true},
	{"keep-disks", "keep the disks of removed members as volumes instead of erasing them", BOOL(keep_disks),
	 .shows_default = true, .preset = "false", .in_specs = true},
	{"paused", "neither create nor remove members", BOOL(paused), .shows_default = true, .preset = "false",
	 .in_specs = true},
	{"template", "a VM without kind, name and project; any change replaces the members",
	 GROUP(template, vm_template_kind), .required = true, .in_specs = true,
	 .example = "{memory: 1GiB, disks: [{name: root, size: 8GiB, image: debian-13}]}"},
	{"description", "free-form description", TEXT(description), .in_specs = true, .example = "web servers"},
	{"labels", "for filtering lists; members get template.labels", MAP(labels), .in_specs = true,
	 .example = "{shop: 12}"},
	{"drain-timeout", "how long a leaving member keeps running until a program reports it drained; 0 does not wait",
	 DURATION(drain_timeout), .max = DAY, .preset = "0s", .in_specs = true},
};
static struct vm_spec *sample_vm(const void *spec)
{
	return vm_set_member(spec, 0, 0);
}

const struct kind vm_set_kind = {
	VM_SET_KIND,    "a VM set",     "identical VMs that are scaled, replaced and updated together",
	FIELDS(fields), .check = check, .sample_vm = sample_vm};
