/* SPDX-License-Identifier: Apache-2.0
 * The disk for cloud-init of a VM that starts here: made from the row at each start, never copied between nodes. */
#include "agent/image/seed_file.h"

#include "agent/image/container_config.h"
#include "agent/image/network_config.h"
#include "agent/image/seed.h"
#include "agent/image/vendor_data.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define BLANK_SECTORS 2048

static void path_of(const char *dir, const char *vm, char ret[PATH_BYTES_MAX])
{
	(void)snprintf(ret, PATH_BYTES_MAX, "%.900s/run/%s.cidata", dir, vm);
}

/* Not synced: it is made anew at the next start. */
static int write_file(const char *path, const struct buf *disk, struct err *e)
{
	int fd, rc = 0;
	ssize_t n;

	(void)unlink(path); /* a hypervisor may have given it away */
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_set(e, -errno, "write %s: %s", path, strerror(errno));
	n = write(fd, disk->data, disk->len);
	if (n < 0 || (size_t)n != disk->len)
		rc = err_set(e, n < 0 ? -errno : -ENOSPC, "write %s: %s", path, strerror(n < 0 ? errno : ENOSPC));
	(void)close(fd);
	return rc;
}

/* Guests of hardware version 1 keep the configuration of their first boot, which may have been edited since. */
static bool wants_network_config(const struct vm_spec *spec, const struct buf *meta_data)
{
	static const char key[] = "network-interfaces"; /* network-config would override it */

	if (network_config_is_required(spec))
		return true;
	return (spec->hardware >= VM_HARDWARE_FIXED_LAYOUT || spec->dhcp_by_mac) &&
	       !memmem(meta_data->data, meta_data->len, key, strlen(key));
}

/* Windows loads its virtio driver at boot only after it has seen such a disk. */
static bool needs_virtio_disk(const struct vm_spec *spec)
{
	return spec->hardware >= VM_HARDWARE_GENERATION && spec->hyperv && strcmp(spec->devices, "compatible") == 0;
}

void seed_file_content(struct store *store, const struct store_vm *vm, const struct vm_spec *spec, struct buf *ret)
{
	struct buf user_data = {0}, meta_data = {0}, vendor_data = {0}, network_config = {0};

	if (spec->container.image[0] && container_digest_is_valid(spec->container.digest)) {
		container_config_write(store, vm->spec.name, spec, ret);
	} else if (store_vm_seed(store, vm->spec.name, &user_data, &meta_data) || spec->login.n_ssh_keys > 0 ||
		   spec->cloud_init.network_config[0] || network_config_is_required(spec)) {
		if (meta_data.len == 0)
			buf_printf(&meta_data, "instance-id: %s\nlocal-hostname: \"%s\"\n", vm->spec.uuid,
				   vm->spec.name);
		if (spec->cloud_init.network_config[0])
			buf_printf(&network_config, "%s", spec->cloud_init.network_config);
		else if (wants_network_config(spec, &meta_data))
			network_config_write(spec, &network_config);
		vendor_data_write(&spec->login, network_config.len > 0, &vendor_data);
		seed_make(&user_data, &meta_data, &vendor_data, &network_config, ret);
	} else if (needs_virtio_disk(spec)) {
		for (size_t i = 0; i < BLANK_SECTORS; i++)
			buf_append(ret, (const char[512]){0}, 512);
	}
	buf_free(&user_data);
	buf_free(&meta_data);
	buf_free(&vendor_data);
	buf_free(&network_config);
}

int seed_file_make(const char *dir, struct store *store, const struct store_vm *vm, const struct vm_spec *spec,
		   char ret[PATH_BYTES_MAX], struct err *e)
{
	struct buf disk = {0};
	int rc = 0;

	seed_file_content(store, vm, spec, &disk);
	path_of(dir, vm->spec.name, ret);
	if (disk.len > 0)
		rc = write_file(ret, &disk, e);
	if (rc < 0 || disk.len == 0)
		ret[0] = '\0';
	buf_free(&disk);
	return rc;
}

void seed_file_remove(const char *dir, const char *vm)
{
	char path[PATH_BYTES_MAX];

	path_of(dir, vm, path);
	(void)unlink(path);
}
