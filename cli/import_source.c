/* SPDX-License-Identifier: Apache-2.0
 * Finds and reads the descriptor that kedge import was given. */
#include "cli/import.h"

#include "cli/input.h"
#include "cli/transfer.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define SCHEME     "esxi://"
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
	const char *start = url + strlen(SCHEME), *slash = start + strcspn(start, "/");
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
		return err_set(e, PROTO_E_INVALID, "invalid URL: expected esxi://[USER@]HOST[:PORT]/VM");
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

static int open_package(struct import *im, const char *source, struct err *e)
{
	const struct esxi_source esxi = {im->host, im->vm, im->user, im->password, im->args.fingerprint};
	int rc;

	if (strncasecmp(source, SCHEME, strlen(SCHEME)) == 0) {
		rc = read_url(im, source, e);
		if (rc == 0)
			rc = read_password(im, e);
		return rc < 0 ? rc : package_from_esxi(&esxi, transfer_watch, &im->package, e);
	}
	if (strstr(source, "://"))
		return err_set(e, PROTO_E_INVALID, "only esxi:// URLs are supported; download the file first");
	if (package_has_suffix(source, ".ova"))
		return package_from_ova(source, transfer_watch, &im->package, e);
	if (package_has_suffix(source, ".ovf") || package_has_suffix(source, ".vmx"))
		return package_from_directory(source, transfer_watch, &im->package, e);
	return err_set(e, PROTO_E_INVALID,
		       "expected an .ova, .ovf or .vmx file, or an Azure template's .json; for a single disk, use "
		       "kedge image add and kedge vm create");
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

int import_read(struct import *im, const char *source, struct err *e)
{
	struct buf text = {0};
	int rc = open_package(im, source, e);

	if (rc == 0)
		rc = package_text(im->package, im->package->main, &text, e);
	if (rc == 0 && package_has_suffix(im->package->main, ".ovf"))
		rc = ovf_parse(&text, im->args.configuration, &im->appliance, e);
	else if (rc == 0 && im->args.configuration)
		rc = err_set(e, PROTO_E_INVALID, "--configuration applies only to OVF");
	else if (rc == 0)
		rc = vmx_parse((char *)text.data, &im->appliance, e);
	buf_free(&text);
	for (size_t i = 0; rc == 0 && i < im->appliance.n_machines; i++)
		rc = measure(im, &im->appliance.machines[i], e);
	return rc;
}
