/* SPDX-License-Identifier: Apache-2.0
 * The passthrough devices of this node. One scan runs at a time, on a worker thread. */
#include "agent/devices/devices.h"

#include "agent/devices/inventory.h"
#include "proto/result.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define SCAN_EVERY  (2 * USEC_PER_SEC)
#define WAITERS_MAX 16

/* A device that is mapped on this node. */
struct mapped {
	char name[NAME_BYTES_MAX];
	const struct hardware *hardware; /* in the inventory; NULL: not usable */
	struct hypervisor_hostdev location;
};

struct devices {
	struct devices_config config;
	uv_work_t work;
	bool is_scanning, is_closed;
	usec_t next_scan;
	uint64_t revisions;         /* their sum, over the devices that were mapped here when the last scan began */
	struct inventory inventory; /* of the last complete scan */
	struct inventory scanned;   /* belongs to the worker */
	size_t n_mapped;
	struct mapped mapped[DEVICES_MAX];
	size_t n_waiters, n_due; /* the first n_due were there when the scan began */
	struct request *waiters[WAITERS_MAX];
};

bool devices_load(struct store *store, const char *name, struct device_spec *ret)
{
	struct buf packed = {0};
	struct unpack u = {0};
	bool found = store_resource_part(store, device_kind.name, name, RESOURCE_SPEC, &packed) &&
		     unpack_open(&u, packed.data, packed.len) == 0;

	kind_defaults(&device_kind, ret);
	if (found)
		note_read(&device_kind, u.root, ret);
	unpack_free(&u);
	buf_free(&packed);
	return found;
}

static void resolve(struct devices *d)
{
	struct device_spec *spec = xcalloc(1, sizeof *spec);
	struct store_node self = {0};
	struct buf report = {0};
	size_t n;
	const struct store_device *all = node_devices(d->config.node, &n);

	(void)store_node(d->config.store, d->config.self, &self);
	d->n_mapped = 0;
	for (size_t i = 0; i < n; i++) {
		const struct device_node *entry =
			devices_load(d->config.store, all[i].name, spec) ? device_spec_on(spec, self.name) : NULL;
		struct mapped *m = &d->mapped[d->n_mapped];
		struct peer_wait w = {0};

		if (!entry)
			continue;
		d->n_mapped++;
		memcpy(m->name, all[i].name, sizeof m->name);
		memcpy(w.object, all[i].name, sizeof w.object);
		m->location = (struct hypervisor_hostdev){0};
		m->hardware = entry->path[0] ? NULL : inventory_find(&d->inventory, all[i].is_pci, entry, w.text);
		if (m->hardware)
			inventory_locate(m->hardware, &m->location);
		if (entry->path[0])
			(void)inventory_locate_serial(entry->path, &m->location, w.text);
		message_encode(&peer_wait_type, &w, &report);
	}
	node_set_devices(d->config.node, report.data, report.len);
	buf_free(&report);
	free(spec);
}

struct hardware_row {
	const struct hardware *h;
	const char *type, *port, *address, *device;
};

#define S struct hardware_row
static const struct result_key hardware_keys[] = {
	{"type", RESULT_STRING, FROM(type), .values = "usb|pci", COLUMN(1, "TYPE")},
	{"id", RESULT_STRING, VIA(h, id), COLUMN(2, "ID")},
	{"port", RESULT_STRING | OR_NULL, FROM(port), COLUMN(3, "PORT")},
	{"address", RESULT_STRING | OR_NULL, FROM(address), COLUMN(4, "ADDRESS")},
	{"serial", RESULT_STRING | OR_NULL, VIA(h, serial), COLUMN(5, "SERIAL")},
	{"driver", RESULT_STRING | OR_NULL, VIA(h, driver), COLUMN(6, "DRIVER")},
	{"iommu_group", RESULT_STRING | OR_NULL, VIA(h, group), COLUMN(7, "GROUP")},
	{"description", RESULT_STRING | OR_NULL, VIA(h, description), COLUMN(9, "DESCRIPTION")},
	{"device", RESULT_STRING | OR_NULL, FROM(device), COLUMN(8, "DEVICE"), .help = "the resource that selects it"},
	{0},
};
#undef S
static const struct result hardware_result = {"HostDevice", hardware_keys};

static void put_hardware(const void *row, struct result_out *out)
{
	const struct devices *d = row;

	for (size_t i = 0; i < d->inventory.n; i++) {
		const struct hardware *h = &d->inventory.v[i];
		struct hardware_row r = {.h = h,
					 .type = h->is_pci ? "pci" : "usb",
					 .port = h->is_pci ? nullptr : h->location,
					 .address = h->is_pci ? h->location : nullptr};

		for (size_t k = 0; k < d->n_mapped; k++)
			if (d->mapped[k].hardware == h)
				r.device = d->mapped[k].name;
		result_put_row(out, &r);
	}
}

static const struct result_key devices_list_keys[] = {
	{"hardware", RESULT_OBJECT | AS_LIST, .put = put_hardware, .of = &hardware_result},
	{0},
};
const struct result devices_list_result = {"HostDeviceList", devices_list_keys};

static void answer_due(struct devices *d)
{
	struct buf result = {0};

	result_encode(&devices_list_result, d, &result);
	for (size_t i = 0; i < d->n_due; i++)
		d->config.answer(d->waiters[i], 0, "", &result);
	d->n_waiters -= d->n_due;
	memmove(d->waiters, d->waiters + d->n_due, d->n_waiters * sizeof(struct request *));
	buf_free(&result);
}

static void scan_cb(uv_work_t *work)
{
	inventory_scan(&((struct devices *)work->data)->scanned);
}

static void scanned_cb(uv_work_t *work, int)
{
	struct devices *d = work->data;

	d->is_scanning = false;
	free(d->inventory.v);
	d->inventory = d->scanned;
	if (d->is_closed)
		return;
	resolve(d);
	if (d->n_due > 0)
		answer_due(d);
}

void devices_step(struct devices *d)
{
	size_t n;
	const struct store_device *all = node_devices(d->config.node, &n);
	uint64_t revisions = 0;

	for (size_t i = 0; i < n; i++)
		if (all[i].nodes & 1ULL << (d->config.self - 1))
			revisions += all[i].revision;
	if (d->is_scanning ||
	    (d->n_waiters == 0 && revisions == d->revisions && (revisions == 0 || clock_boottime() < d->next_scan)))
		return;
	d->revisions = revisions;
	d->next_scan = clock_boottime() + SCAN_EVERY;
	d->n_due = d->n_waiters;
	d->is_scanning = true;
	CHECK(uv_queue_work(d->config.loop, &d->work, scan_cb, scanned_cb) == 0);
}

static const struct mapped *find_mapped(const struct devices *d, const char *name)
{
	for (size_t i = 0; i < d->n_mapped; i++)
		if (strcmp(d->mapped[i].name, name) == 0)
			return &d->mapped[i];
	return NULL;
}

bool devices_of(const struct devices *d, const char *vm, struct hypervisor_hostdevs *ret)
{
	size_t n;
	const struct store_device *all = node_devices(d->config.node, &n);
	bool is_known = true;

	memset(ret, 0, sizeof *ret);
	for (size_t i = 0; i < n && ret->n < VM_DEVICES_MAX; i++) {
		struct hypervisor_hostdev *hostdev = &ret->v[ret->n];
		const struct mapped *m;

		if (strcmp(all[i].vm, vm) != 0)
			continue;
		ret->n++;
		m = find_mapped(d, all[i].name);
		if (m)
			*hostdev = m->location;
		text_fit(hostdev->name, sizeof hostdev->name, all[i].name);
		hostdev->is_pci = all[i].is_pci;
		if (!m && all[i].nodes & 1ULL << (d->config.self - 1))
			is_known = false;
	}
	return is_known;
}

void devices_list(struct devices *d, struct request *r)
{
	if (d->is_closed || d->n_waiters == WAITERS_MAX)
		d->config.answer(r, PROTO_E_TOO_MANY, "the node is busy listing its devices; try again", NULL);
	else
		d->waiters[d->n_waiters++] = r;
}

struct devices *devices_open(const struct devices_config *config)
{
	struct devices *d = xcalloc(1, sizeof *d);

	d->config = *config;
	d->work.data = d;
	return d;
}

void devices_close(struct devices *d)
{
	if (!d)
		return;
	d->is_closed = true;
	while (d->n_waiters > 0)
		d->config.answer(d->waiters[--d->n_waiters], PROTO_E_TIMED_OUT, "kedged is stopping", NULL);
}

struct devices *devices_free(struct devices *d)
{
	if (d)
		free(d->inventory.v);
	free(d);
	return NULL;
}
