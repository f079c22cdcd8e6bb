/* SPDX-License-Identifier: Apache-2.0
 * The USB and PCI hardware of this machine. It only reads sysfs and /dev. */
#include "agent/devices/inventory.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define USB_HUB    9
#define PCI_BRIDGE 6

static constexpr unsigned PSEUDO_TERMINAL = 136; /* the major number of /dev/pts, which sysfs does not list */

/* "" if it is missing. A USB device chooses its own strings. */
static void read_text(int dir, const char *name, char *ret, size_t size)
{
	int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? 0 : read(fd, ret, size - 1);

	if (fd >= 0)
		(void)close(fd);
	while (n > 0 && (ret[n - 1] == '\n' || ret[n - 1] == ' '))
		n--;
	ret[n < 0 ? 0 : n] = '\0';
	for (ssize_t i = 0; i < n; i++)
		if (ret[i] < ' ' || ret[i] > '~')
			ret[i] = '?';
}

static uint32_t read_number(int dir, const char *name, int base)
{
	char text[24];

	read_text(dir, name, text, sizeof text);
	return (uint32_t)strtoul(text, NULL, base);
}

static void read_link_name(int dir, const char *name, char *ret, size_t size)
{
	char target[PATH_BYTES_MAX] = "";
	const char *slash = readlinkat(dir, name, target, sizeof target - 1) > 0 ? strrchr(target, '/') : NULL;

	text_fit(ret, size, slash ? slash + 1 : "");
}

static void read_id(int dir, const char *vendor, const char *product, char ret[DEVICE_ID_BYTES])
{
	(void)snprintf(ret, DEVICE_ID_BYTES, "%04x:%04x", read_number(dir, vendor, 16) & 0xffff,
		       read_number(dir, product, 16) & 0xffff);
}

/* The directory also lists the interfaces of devices, which have no number. */
static bool read_usb(int dir, struct hardware *h)
{
	char maker[48], product[64];

	h->bus = read_number(dir, "busnum", 10);
	h->number = read_number(dir, "devnum", 10);
	if (h->number == 0 || read_number(dir, "bDeviceClass", 16) == USB_HUB)
		return false;
	read_id(dir, "idVendor", "idProduct", h->id);
	read_text(dir, "serial", h->serial, sizeof h->serial);
	read_text(dir, "manufacturer", maker, sizeof maker);
	read_text(dir, "product", product, sizeof product);
	(void)snprintf(h->description, sizeof h->description, "%s%s%s", maker, maker[0] ? " " : "", product);
	return true;
}

static bool read_pci(int dir, struct hardware *h)
{
	static const char *const classes[] = {[1] = "storage controller",       [2] = "network controller",
					      [3] = "display controller",       [4] = "multimedia controller",
					      [7] = "communication controller", [0xc] = "serial bus controller",
					      [0xd] = "wireless controller",    [0x12] = "accelerator"};
	uint32_t class = read_number(dir, "class", 16) >> 16;

	h->is_pci = true;
	read_id(dir, "vendor", "device", h->id);
	read_link_name(dir, "driver", h->driver, sizeof h->driver);
	read_link_name(dir, "iommu_group", h->group, sizeof h->group);
	if (class < ARRAY_LEN(classes) && classes[class])
		text_fit(h->description, sizeof h->description, classes[class]);
	return class != PCI_BRIDGE;
}

static void scan_bus(const char *path, bool (*read_one)(int dir, struct hardware *h), struct inventory *all)
{
	DIR *list = opendir(path);
	const struct dirent *entry;

	if (!list)
		return;
	while (all->n < INVENTORY_MAX && (entry = readdir(list))) {
		int dir = entry->d_name[0] == '.' ? -1 : openat(dirfd(list), entry->d_name, O_DIRECTORY | O_CLOEXEC);
		struct hardware h = {0};

		if (dir < 0)
			continue;
		text_fit(h.location, sizeof h.location, entry->d_name);
		if (read_one(dir, &h)) {
			all->v = xrealloc(all->v, (all->n + 1) * sizeof h);
			all->v[all->n++] = h;
		}
		(void)close(dir);
	}
	(void)closedir(list);
}

static int compare(const void *a, const void *b)
{
	const struct hardware *x = a, *y = b;

	return x->is_pci != y->is_pci ? x->is_pci - y->is_pci : strcmp(x->location, y->location);
}

void inventory_scan(struct inventory *ret)
{
	*ret = (struct inventory){0};
	scan_bus("/sys/bus/usb/devices", read_usb, ret);
	scan_bus("/sys/bus/pci/devices", read_pci, ret);
	if (ret->n > 0)
		qsort(ret->v, ret->n, sizeof *ret->v, compare);
}

static bool selects(const struct device_node *entry, const struct hardware *h)
{
	const char *location = h->is_pci ? entry->address : entry->port;

	return (strcmp(entry->id, h->id) == 0 || strcmp(entry->id, DEVICE_ID_ANY) == 0) &&
	       (!entry->serial[0] || strcmp(entry->serial, h->serial) == 0) &&
	       (!location[0] || strcmp(location, h->location) == 0);
}

static void explain_absence(bool is_pci, const struct device_node *entry, char ret[REASON_BYTES_MAX])
{
	if (is_pci)
		(void)snprintf(ret, REASON_BYTES_MAX, "no PCI device %s is at %s", entry->id, entry->address);
	else if (strcmp(entry->id, DEVICE_ID_ANY) == 0)
		(void)snprintf(ret, REASON_BYTES_MAX, "no USB device is plugged in at port %s", entry->port);
	else
		(void)snprintf(ret, REASON_BYTES_MAX, "no USB device %s%s%.60s is plugged in%s%s", entry->id,
			       entry->serial[0] ? " with serial " : "", entry->serial,
			       entry->port[0] ? " at port " : "", entry->port);
}

const struct hardware *inventory_find(const struct inventory *all, bool is_pci, const struct device_node *entry,
				      char ret_problem[REASON_BYTES_MAX])
{
	const struct hardware *found = NULL;
	size_t count = 0;

	for (size_t i = 0; i < all->n; i++)
		if (all->v[i].is_pci == is_pci && selects(entry, &all->v[i])) {
			found = &all->v[i];
			count++;
		}
	ret_problem[0] = '\0';
	if (!found)
		explain_absence(is_pci, entry, ret_problem);
	else if (count > 1)
		(void)snprintf(ret_problem, REASON_BYTES_MAX, "%zu USB devices match %s; specify serial or port", count,
			       entry->id);
	else if (is_pci && !found->group[0])
		(void)snprintf(ret_problem, REASON_BYTES_MAX, "%s has no IOMMU group; enable the IOMMU",
			       found->location);
	else if (is_pci && strcmp(found->driver, "vfio-pci") != 0)
		(void)snprintf(ret_problem, REASON_BYTES_MAX, "%s is bound to %s; bind it to vfio-pci", found->location,
			       found->driver[0] ? found->driver : "no driver");
	return ret_problem[0] ? NULL : found;
}

/* A PCI address that a mapping has selected has the form 0000:03:00.0. */
void inventory_locate(const struct hardware *h, struct hypervisor_hostdev *ret)
{
	if (!h->is_pci) {
		ret->bus = h->bus;
		ret->device = h->number;
		(void)snprintf(ret->path, sizeof ret->path, "/dev/bus/usb/%03u/%03u", h->bus, h->number);
		return;
	}
	ret->domain = (uint32_t)strtoul(h->location, NULL, 16);
	ret->bus = (uint32_t)strtoul(h->location + strlen("0000:"), NULL, 16);
	ret->device = (uint32_t)strtoul(h->location + strlen("0000:03:"), NULL, 16);
	ret->function = (uint32_t)strtoul(h->location + strlen("0000:03:00."), NULL, 16);
	(void)snprintf(ret->path, sizeof ret->path, "/dev/vfio/%s", h->group);
}

/* Returns whether hardware is behind the character device @number. Linux creates /dev/ttyS0 to ttyS3 in any case, with
 * the type 0 where it has found no UART. The port is not opened, because that raises DTR, which resets some devices. */
static bool has_hardware(dev_t number)
{
	char path[64];
	struct buf type = {};
	bool has_no_uart;

	if (major(number) == PSEUDO_TERMINAL || access("/sys/dev/char", F_OK) < 0)
		return true;
	(void)snprintf(path, sizeof path, "/sys/dev/char/%u:%u", major(number), minor(number));
	if (access(path, F_OK) < 0)
		return false;
	(void)snprintf(path, sizeof path, "/sys/dev/char/%u:%u/type", major(number), minor(number));
	has_no_uart = file_read(path, 4096, &type, nullptr) == 0 && type.len > 0 && type.data[0] == '0';
	buf_free(&type);
	return !has_no_uart;
}

/* The inode tells an adapter that was plugged in again. */
bool inventory_locate_serial(const char *path, struct hypervisor_hostdev *ret, char ret_problem[REASON_BYTES_MAX])
{
	char *real = realpath(path, NULL);
	struct stat st;
	bool found = real && strlen(real) < sizeof ret->path && stat(real, &st) == 0 && S_ISCHR(st.st_mode);

	ret->is_serial = true;
	if (found && !has_hardware(st.st_rdev)) {
		(void)snprintf(ret_problem, REASON_BYTES_MAX,
			       "the serial port %.60s has no hardware; enable it in the BIOS, or correct the path",
			       path);
		found = false;
	} else if (found) {
		memcpy(ret->path, real, strlen(real));
		ret->device = (uint32_t)st.st_ino;
	} else {
		(void)snprintf(ret_problem, REASON_BYTES_MAX, "no serial port is at %.130s", path);
	}
	free(real);
	return found;
}
