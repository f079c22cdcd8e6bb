/* SPDX-License-Identifier: Apache-2.0
 * Collects a node's logs and settings without kedged. Of the data directory, only kedge.conf is read. */
#include "cli/support/support.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define PROBE_TIMEOUT    (20 * USEC_PER_SEC)
#define OUTPUT_BYTES_MAX (16u << 20)
#define EXIT_NOT_FOUND   127
#define JOURNAL          "journalctl", "--no-pager", "--utc", "--output=short-iso-precise", "--lines=20000"

/* No process list and no `systemctl status`: QEMU's arguments include the guest's kernel command line. */
static const struct probe {
	const char *name, *argv[10];
} probes[] = {
	{"node/journal.txt", {JOURNAL, "--unit=kedge*.service"}},
	{"node/kernel.txt", {JOURNAL, "--priority=warning", "_TRANSPORT=kernel"}},
	{"node/units.txt", {"systemctl", "--no-pager", "--all", "list-units", "kedge*"}},
	{"node/system.txt",
	 {"head", "-n", "100", "/etc/os-release", "/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo"}},
	{"node/cpu.txt", {"lscpu"}},
	{"node/packages.txt", {"dpkg-query", "--show"}},
	{"node/interfaces.txt", {"ip", "-details", "-statistics", "address"}},
	{"node/routes.txt", {"ip", "route", "show", "table", "all"}},
	{"node/nftables.txt", {"nft", "--terse", "list", "ruleset"}},
	{"node/filesystems.txt", {"df", "--local", "--human-readable", "--output"}},
};

static void output_cb(void *ctx, const char *part, size_t n)
{
	struct buf *output = ctx;

	if (output->len < OUTPUT_BYTES_MAX)
		buf_append(output, part, n);
}

static void add_probe(struct support_bundle *b, const struct probe *probe, usec_t timeout)
{
	struct buf output = {0}, head = {0};
	struct err e = {0};
	int rc = child_run(&(struct child){probe->argv, timeout, .told = output_cb, .ctx = &output}, &head);

	if (rc == EXIT_NOT_FOUND)
		(void)err_set(&e, -ENOENT, "%s is not installed", probe->argv[0]);
	else if (rc != 0)
		(void)err_set(&e, -EIO, "%s %s", probe->argv[0], rc == -ETIME ? "timed out" : "failed");
	else if (output.len >= OUTPUT_BYTES_MAX)
		(void)err_set(&e, -EFBIG, "truncated after %u MiB", OUTPUT_BYTES_MAX >> 20);
	if (e.code)
		support_bundle_add_error(b, probe->name, e.text);
	/* A partial line could end between a password and the @ that identifies it. */
	while (output.len > 0 && output.data[output.len - 1] != '\n')
		output.len--;
	if (rc != EXIT_NOT_FOUND)
		support_bundle_add_text(b, probe->name, &output);
	buf_free(&output);
	buf_free(&head);
}

static bool has_credentials(const char *line)
{
	return strchr(line, '@') != NULL;
}

/* Comments can hold anything, so they are removed. Line numbers stay valid for kedged's error messages. */
static void add_configuration(struct support_bundle *b, const char *dir)
{
	struct buf file = {0}, settings = {0};
	char path[PATH_BYTES_MAX + 16];
	struct err e = {0};

	(void)snprintf(path, sizeof path, "%s/kedge.conf", dir);
	if (file_read(path, OUTPUT_BYTES_MAX, &file, &e) < 0) {
		support_bundle_add_error(b, "node/kedge.conf", e.text);
		return;
	}
	buf_append(&file, "", 1);
	for (char *rest = (char *)file.data; rest;) {
		const char *line = strsep(&rest, "\n");
		size_t length = strcspn(line, "#;"), key_length = strcspn(line, "=:@");

		if (has_credentials(line) && key_length < length)
			buf_printf(&settings, "%.*s= " SUPPORT_REDACTED "\n", (int)key_length, line);
		else
			buf_printf(&settings, "%.*s\n", (int)length, line);
	}
	support_bundle_add_text(b, "node/kedge.conf", &settings);
	buf_free(&settings);
	buf_free(&file);
}

void support_bundle_add_machine(struct support_bundle *b, const char *dir, usec_t deadline)
{
	add_configuration(b, dir);
	for (size_t i = 0; i < ARRAY_LEN(probes); i++) {
		usec_t now = clock_boottime();

		if (now < deadline)
			add_probe(b, &probes[i], deadline - now < PROBE_TIMEOUT ? deadline - now : PROBE_TIMEOUT);
		else
			support_bundle_add_error(b, probes[i].name, "skipped after the timeout");
	}
}
