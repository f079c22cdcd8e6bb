/* SPDX-License-Identifier: Apache-2.0
 * Answers node.hardware on a worker thread: the machine, its CPU, and its own network interfaces. */
#include "features/metrics/internal.h"

#include "net/lan/interfaces.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#define TEXT_BYTES     128
#define FILE_BYTES_MAX (4U << 20)
#define INTERFACES_MAX 512

struct reading {
	struct task task;
	struct request *request;
	struct buf result;
	struct err error;
};

/* The rest of the first line of @path that begins with @label, without separators and quotes; or NULL. */
static const char *read_value(const char *path, const char *label, char ret[TEXT_BYTES])
{
	struct buf text = {0};
	const char *at;
	size_t n = 0;

	buf_append(&text, "\n", 1);
	if (file_read(path, FILE_BYTES_MAX, &text, NULL) < 0)
		text.len = 1;
	buf_append(&text, "", 1);
	(void)snprintf(ret, TEXT_BYTES, "\n%s", label);
	at = strstr((const char *)text.data, ret);
	at = at ? at + strlen(ret) : "";
	for (at += strspn(at, " \t:=\""); *at && *at != '\n' && *at != '"' && n < TEXT_BYTES - 1; at++)
		ret[n++] = isprint((unsigned char)*at) ? *at : '?';
	while (n > 0 && ret[n - 1] == ' ')
		n--;
	ret[n] = '\0';
	buf_free(&text);
	return n > 0 ? ret : NULL;
}

/* ---- interfaces ---- */

static const char *read_attribute(const struct lan_interface *i, const char *name, char ret[TEXT_BYTES])
{
	char path[PATH_BYTES_MAX];

	(void)snprintf(path, sizeof path, "/sys/class/net/%s/%s", i->name, name);
	return read_value(path, "", ret);
}

/* A bridge claims the speed of its fastest port, which may be a guest's. */
static void put_speed(const void *row, struct result_out *out)
{
	const struct lan_interface *i = row;
	char text[TEXT_BYTES];
	long speed = strcmp(i->type, "bridge") != 0 && read_attribute(i, "speed", text) ? strtol(text, NULL, 10) : 0;

	if (speed > 0)
		result_put_u64(out, (uint64_t)speed);
}

static void put_state(const void *row, struct result_out *out)
{
	const struct lan_interface *i = row;

	result_put_text(out, !i->is_up ? "down" : i->has_carrier ? "up" : "no-carrier");
}

static void put_bond_mode(const void *row, struct result_out *out)
{
	char mode[TEXT_BYTES];

	if (read_attribute(row, "bonding/mode", mode))
		mode[strcspn(mode, " ")] = '\0'; /* its number follows */
	result_put_text(out, mode);
}

#define S struct lan_interface
static const struct result_key interface_keys[] = {
	{"name", RESULT_STRING, FROM(name), COLUMN(1, "INTERFACE")},
	{"type", RESULT_STRING, FROM(type), COLUMN(2, "TYPE", COLUMN_OWN)},
	{"state", RESULT_STRING, .put = put_state, .values = "up|down|no-carrier", COLUMN(3, "STATE")},
	{"mac", RESULT_STRING | OR_NULL, FROM(mac), COLUMN(7, "MAC")},
	{"mtu", RESULT_INTEGER, FROM(mtu), COLUMN(5, "MTU")},
	{"speed_mbit", RESULT_INTEGER | OR_NULL, .put = put_speed, COLUMN(4, "MBIT/S")},
	{"addresses", RESULT_STRING | AS_LIST, EACH(addresses, n_addresses), COLUMN(8, "ADDRESSES")},
	{"member_of", RESULT_STRING | OR_NULL, FROM(member_of), .help = "a bond or a bridge", COLUMN(6, "MEMBER OF")},
	{"parent", RESULT_STRING | OR_NULL, FROM(parent), .help = "of a VLAN"},
	{"vlan", RESULT_INTEGER | OR_NULL, FROM(vlan)},
	{"bond_mode", RESULT_STRING | OR_NULL, .put = put_bond_mode},
	{0},
};
#undef S
static const struct result interface_result = {"HostInterface", interface_keys};

/* ---- the request ---- */

struct machine {
	char vendor[TEXT_BYTES], product[TEXT_BYTES], cpu_model[TEXT_BYTES], system[TEXT_BYTES];
	struct utsname kernel;
	uint64_t cpus, uptime_sec;
	const struct lan_interface *interfaces;
	size_t n_interfaces;
};

#define S struct machine
static const struct result_key node_hardware_keys[] = {
	{"vendor", RESULT_STRING | OR_NULL, FROM(vendor)},
	{"product", RESULT_STRING | OR_NULL, FROM(product)},
	{"cpu_model", RESULT_STRING | OR_NULL, FROM(cpu_model)},
	{"cpus", RESULT_INTEGER, FROM(cpus)},
	{"system", RESULT_STRING | OR_NULL, FROM(system)},
	{"kernel", RESULT_STRING, FROM(kernel.release)},
	{"uptime_sec", RESULT_INTEGER, FROM(uptime_sec)},
	{"interfaces", RESULT_OBJECT | AS_LIST, EACH_BEHIND(interfaces, n_interfaces), .of = &interface_result},
	{0},
};
#undef S
const struct result node_hardware_result = {"NodeHardware", node_hardware_keys};

static void read_run(struct task *t)
{
	struct reading *r = CONTAINER_OF(t, struct reading, task);
	struct machine m = {.cpus = (uint64_t)sysconf(_SC_NPROCESSORS_ONLN),
			    .uptime_sec = clock_boottime() / USEC_PER_SEC};
	struct buf all = {0};

	(void)uname(&m.kernel);
	(void)read_value("/sys/class/dmi/id/sys_vendor", "", m.vendor);
	(void)read_value("/sys/class/dmi/id/product_name", "", m.product);
	(void)read_value("/proc/cpuinfo", "model name", m.cpu_model);
	(void)read_value("/etc/os-release", "PRETTY_NAME", m.system);
	if (lan_list_interfaces(&all, &r->error) < 0)
		r->error.code = PROTO_E_CONFLICT;
	m.interfaces = (const void *)all.data;
	m.n_interfaces = all.len / sizeof *m.interfaces;
	if (m.n_interfaces > INTERFACES_MAX)
		m.n_interfaces = INTERFACES_MAX;
	result_encode(&node_hardware_result, &m, &r->result);
	buf_free(&all);
}

static void read_done(struct task *t)
{
	struct reading *r = CONTAINER_OF(t, struct reading, task);

	t->m->config.answer(r->request, r->error.code, r->error.text, &r->result);
	buf_free(&r->result);
	free(r);
}

void metrics_hardware(struct metrics *m, struct request *request)
{
	struct reading *r;

	if (lane_is_congested(&m->hardware)) {
		m->config.answer(request, PROTO_E_TOO_MANY, "too many concurrent requests for the hardware: try again",
				 NULL);
		return;
	}
	r = xcalloc(1, sizeof *r);
	*r = (struct reading){.task = {.run = read_run, .done = read_done}, .request = request};
	lane_add(m, &m->hardware, &r->task);
}
