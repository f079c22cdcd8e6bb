/* SPDX-License-Identifier: Apache-2.0
 * Finds and reads the descriptor that kedge import was given. */
#include "cli/imports/import.h"

#include "cli/arguments/input.h"
#include "cli/output/transfer.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define SCHEME     "esxi://"
#define PROXMOX    "proxmox://"
#define LIBVIRT    "libvirt://"
#define HOST_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]"

static void url_decode(const char *text, const char *end, char ret[PATH_BYTES_MAX])
{
	size_t n = 0;

	for (; text < end && n + 1 < PATH_BYTES_MAX; text++) {
		if (end - text > 2 && text[0] == '%' && isxdigit((unsigned char)text[1]) &&
		    isxdigit((unsigned char)text[2])) {
			const char digits[] = {text[1], text[2], '\0'};

			ret[n++] = (char)strtoul(digits, NULL, 16);
			text += 2;
		} else {
			ret[n++] = *text;
		}
	}
	ret[n] = '\0';
}

static int read_url(struct import *im, const char *url, struct err *e)
{
	const char *start = strstr(url, "://") + strlen("://"), *slash = start + strcspn(start, "/");
	const char *at = memrchr(start, '@', (size_t)(slash - start)), *last = strrchr(start, '@');

	if (last && memchr(start, ':', (size_t)(last - start))) /* a password can contain slashes */
		return err_set(e, PROTO_E_INVALID,
			       "the URL contains a password, which other users can see; enter it at the prompt, or "
			       "pass it on standard input (write @ in a VM's name as %%40)");
	url_decode(at ? at + 1 : start, slash, im->host);
	if (at)
		url_decode(start, at, im->user);
	else
		text_fit(im->user, sizeof im->user, "root");
	if (slash[0])
		url_decode(slash + 1, slash + strlen(slash), im->vm);
	if (im->vm[0] == '\0' || im->host[0] == '\0' || im->host[strspn(im->host, HOST_BYTES)])
		return err_set(e, PROTO_E_INVALID, "invalid URL: expected %.*s[USER@]HOST[:PORT]/VM",
			       (int)(start - url), url);
	return 0;
}

bool import_is_warm(const char *source)
{
	return strncasecmp(source, PROXMOX, strlen(PROXMOX)) == 0 || strncasecmp(source, LIBVIRT, strlen(LIBVIRT)) == 0;
}

/* ssh takes the port separately, and an IPv6 address without brackets. */
int import_read_host(struct import *im, struct qemu_host *ret, struct err *e)
{
	const char *url = im->args.words[0], *name;
	size_t n;

	if (im->args.n_words > 1 || im->args.output || im->args.configuration || im->args.fingerprint)
		return err_set(e, PROTO_E_INVALID,
			       "a running VM takes no further files, --output, --configuration or --fingerprint");
	if (read_url(im, url, e) < 0)
		return PROTO_E_INVALID;
	name = im->host + (im->host[0] == '[');
	n = strcspn(name, im->host[0] == '[' ? "]" : ":");
	ret->is_proxmox = strncasecmp(url, PROXMOX, strlen(PROXMOX)) == 0;
	(void)snprintf(ret->destination, sizeof ret->destination, "%.200s@%.*s", im->user, (int)(n % 256), name);
	text_fit(ret->port, sizeof ret->port, strchr(name + n, ':') ? strchr(name + n, ':') + 1 : "");
	text_fit(ret->vm, sizeof ret->vm, im->vm);
	if (ret->is_proxmox && ret->vm[strspn(ret->vm, "0123456789")])
		return err_set(e, PROTO_E_INVALID, "name the VM by its ID, as in " PROXMOX "root@pve1/100 (qm list)");
	return 0;
}

static int read_password(struct import *im, struct err *e)
{
	const char *typed;

	deadline_disarm();
	if (isatty(STDIN_FILENO)) {
		(void)fprintf(stderr, "Password of %s on %s", im->user, im->host);
		typed = getpass(": ");
		text_fit(im->password, sizeof im->password, typed ? typed : "");
	} else {
		(void)input_read_line(im->password, sizeof im->password);
	}
	deadline_restart();
	if (im->password[0] == '\0')
		return err_set(e, PROTO_E_INVALID, "the password is missing; enter it, or pass it on standard input");
	return 0;
}

static bool has_any_suffix(const char *name, const char *const *suffixes)
{
	while (*suffixes && !package_has_suffix(name, *suffixes))
		suffixes++;
	return *suffixes != NULL;
}

static bool is_of_qemu(const char *name)
{
	return package_has_suffix(name, ".conf") || package_has_suffix(name, ".xml");
}

static bool is_device(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISBLK(st.st_mode);
}

/* Anything would pass as a raw disk, so the name must say that it is one. */
static int open_disks(struct import *im, struct err *e)
{
	static const char *const suffixes[] = {".qcow2", ".raw", ".img",   ".vmdk", ".vhdx",
					       ".vhd",   ".vdi", ".avhdx", ".avhd", NULL};

	for (size_t i = 0; i < im->args.n_words; i++) {
		const struct package_word w = package_read_word(im->args.words[i]);

		if (!w.format && !has_any_suffix(w.path, suffixes) && !is_device(w.path))
			return err_set(
				e, PROTO_E_INVALID,
				"expected an .ova, .ovf or .vmx file, a .conf or .vma of Proxmox VE, libvirt's .xml, a "
				"Hyper-V export, an Azure template's .json, or disks (.qcow2, .raw, .img, .vmdk, "
				".vhdx, .vhd, .vdi or block devices)");
	}
	return package_from_disks(im->args.words, im->args.n_words, false, transfer_watch, &im->package, e);
}

static int open_local(struct import *im, const char *source, struct err *e)
{
	static const char *const backups[] = {".vma", ".vma.zst", ".vma.gz", ".vma.lzo", NULL};
	static const char *const whole[] = {".ova", ".tar", ".ovf", ".vmx", NULL};
	struct stat st;
	bool is_directory = stat(source, &st) == 0 && S_ISDIR(st.st_mode);
	int rc;

	if (strstr(source, "vzdump-lxc-"))
		return err_set(e, PROTO_E_INVALID, "this is an LXC container; only VMs can be imported");
	if (is_of_qemu(source))
		return package_from_disks(im->args.words, im->args.n_words, true, transfer_watch, &im->package, e);
	if (!is_directory && !has_any_suffix(source, backups) && !has_any_suffix(source, whole))
		return open_disks(im, e);
	if (im->args.n_words > 1)
		return err_set(e, PROTO_E_INVALID, "further files can follow only a .conf, an .xml or a disk");
	if (is_directory)
		return package_from_hyperv(source, transfer_watch, &im->package, e);
	if (package_has_suffix(source, ".ovf") || package_has_suffix(source, ".vmx"))
		return package_from_directory(source, transfer_watch, &im->package, e);
	rc = import_read_backup(im, source, e); /* a node has lost the name of an upload */
	if (rc != PROTO_E_NOT_FOUND || has_any_suffix(source, backups))
		return rc;
	return package_from_ova(source, transfer_watch, &im->package, e);
}

static int open_package(struct import *im, const char *source, struct err *e)
{
	const struct esxi_source esxi = {im->host, im->vm, im->user, im->password, im->args.fingerprint};
	int rc;

	if (strncasecmp(source, SCHEME, strlen(SCHEME)) == 0) {
		rc = im->args.n_words > 1 ? err_set(e, PROTO_E_INVALID, "expected a single URL")
					  : read_url(im, source, e);
		if (rc == 0)
			rc = read_password(im, e);
		return rc < 0 ? rc : package_from_esxi(&esxi, transfer_watch, &im->package, e);
	}
	if (strstr(source, "://"))
		return err_set(e, PROTO_E_INVALID,
			       "only esxi://, proxmox:// and libvirt:// URLs are supported; download the file first");
	return open_local(im, source, e);
}

/* A dry run needs no disks, so it leaves the size of a missing one unknown. */
static int measure(struct import *im, struct machine *m, struct err *e)
{
	for (size_t i = 0; i < m->n_disks; i++) {
		struct machine_disk *d = &m->disks[i];
		int rc = d->size || d->is_gzip ? 0 : disk_measure(im->package, d->file, &d->size, e);

		if (rc < 0 && !(rc == PROTO_E_NOT_FOUND && im->args.dry_run))
			return err_wrap(e, rc, "%.100s", d->file);
	}
	return 0;
}

/* The plan depends on the boot disk's controller. A disk that cannot be opened is reported later. */
static void find_boot_disk(struct import *im, size_t machine)
{
	const struct machine *m = &im->appliance.machines[machine];
	bool is_mixed = false;

	for (size_t i = 1; i < m->n_disks; i++)
		is_mixed |= strcmp(m->disks[i].controller, m->disks[0].controller) != 0;
	for (size_t i = 0; is_mixed && !m->names_boot_disk && !im->package->is_remote && i < m->n_disks; i++)
		(void)import_open_disk(im, machine, i, &(struct err){0});
}

static int parse_proxmox(struct import *im, struct buf *text, struct err *e)
{
	char title[PACKAGE_NAME_BYTES + 3], name[PACKAGE_NAME_BYTES];
	struct buf firewall = {0};
	int rc;

	(void)snprintf(title, sizeof title, "vm-%.*s", (int)strcspn(im->package->main, "."), im->package->main);
	package_sibling(im->package, ".fw", name);
	rc = package_text(im->package, name, &firewall, e);
	if (rc == 0 || rc == PROTO_E_NOT_FOUND)
		rc = proxmox_parse((char *)text->data, rc == 0 ? (char *)firewall.data : nullptr, title, &im->appliance,
				   e);
	else
		(void)err_wrap(e, rc, "%.100s", name);
	buf_free(&firewall);
	return rc;
}

static int parse(struct import *im, struct buf *text, struct err *e)
{
	const char *name = im->package->main;
	int rc;

	if (package_has_suffix(name, ".ovf"))
		return ovf_parse(text, im->args.configuration, &im->appliance, e);
	if (package_has_suffix(name, ".disks"))
		return import_describe_disks(im, (char *)text->data, e);
	if (!is_of_qemu(name))
		return vmx_parse((char *)text->data, &im->appliance, e);
	rc = package_has_suffix(name, ".xml") ? libvirt_parse(text, &im->appliance, e) : parse_proxmox(im, text, e);
	return rc < 0 ? rc : import_find_disks(im, e);
}

int import_read(struct import *im, struct err *e)
{
	struct buf text = {0};
	int rc = open_package(im, im->args.words[0], e);

	if (rc == 0 && im->args.configuration && (im->backup || !package_has_suffix(im->package->main, ".ovf")))
		rc = err_set(e, PROTO_E_INVALID, "--configuration applies only to OVF");
	if (rc < 0 || im->backup)
		return rc;
	rc = package_text(im->package, im->package->main, &text, e);
	if (rc == 0)
		rc = parse(im, &text, e);
	buf_free(&text);
	if (rc == 0)
		rc = import_select_disks(im, e);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++) {
		rc = measure(im, &im->appliance.machines[i], e);
		if (rc == 0)
			find_boot_disk(im, i);
	}
	return rc;
}
