/* SPDX-License-Identifier: Apache-2.0
 * The alert and configuration reference pages match their tables. With --write, regenerates them. */
#include "agent/config.h"
#include "agent/api/alerts/alert_codes.h"

#include <ctype.h>
#include <fnmatch.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define GENERATED "<!-- Generated from %s by `unit_reference --write`. Do not edit. -->\n\n"

static bool regenerate;

static void write_file(const char *path, const struct buf *content)
{
	FILE *f = fopen(path, "we");

	assert_non_null(f);
	assert_int_equal(fwrite(content->data, 1, content->len, f), content->len);
	assert_int_equal(fclose(f), 0);
}

static void assert_current(const char *path, const struct buf *page)
{
	struct buf file = {0};

	if (regenerate)
		write_file(path, page);
	assert_int_equal(file_read(path, 1 << 20, &file, NULL), 0);
	if (file.len != page->len || memcmp(file.data, page->data, page->len) != 0)
		fail_msg("%s is out of date; run unit_reference --write", path);
	buf_free(&file);
}

/* The sections of the page of alerts. An alert is in the one with its exact code, or else with a matching pattern. */
static const struct subject {
	const char *title, *patterns, *intro;
} subjects[] = {
	{"Cluster", "no-quorum leader-* requests-* state-* agent-* quorum-* voters-* job-* time-zone-* source-*", ""},
	{"Nodes", "node-* hypervisor-* kvm-* site-shutdown reboot-failed", ""},
	{"Links between nodes", "link-* path-* node-link-bad node-intermittent", ""},
	{"Disks and pools", "disk-* pool-* raid-* engine-* checksums-* volumes-disk-slow node-disk-slow",
	 "Several checks watch each disk, so one fault can trip more than one. The others are then *symptoms* of one "
	 "alert:\n"
	 "`kedge status`, the web UI and messages show them with it, and its silence covers them. They keep their own "
	 "codes\n"
	 "in `kedge alert ls`, events, metrics and webhooks, and in `kedge status --json`, where they have "
	 "`symptom_of`. A symptom is one kind of [consequence](monitoring.md#causes-and-consequences).\n\n"
	 "| Alert | Its symptoms, if they are about the same disk |\n|---|---|\n"
	 "| `disk-unresponsive` | The three alerts about a slow disk |\n"
	 "| `disk-failing` | The same, `disk-unhealthy` and `disk-warning` |\n"
	 "| `disk-unhealthy` | `raid-degraded`, `disk-errors` |\n"
	 "| `disk-errors` | `disk-warning` |\n"
	 "| `disk-slow` | `volumes-disk-slow`, `node-disk-slow` |\n"
	 "| `volumes-disk-slow` | `node-disk-slow` |\n\n"
	 "The alerts about a named pool are never symptoms.\n\n"},
	{"Volumes", "volume-* replica-* replicas-* export-*", ""},
	{"VMs and containers", "vm-* qos-* nic-* device-* import-* isolation-* disk-not-released disk-cannot-grow", ""},
	{"Capacity and placement", "placement-* failover-* rehearsal-* moves-* memory-* budget-* node-cpu-saturated",
	 ""},
	{"Networks", "lan-* network-* guest-filter-* load-balancer-* vpn-* management-address-*", ""},
	{"Backups and snapshots", "backup-* snapshots-* restore-*", ""},
	{"Second site", "site-*", ""},
	{"Updates and vulnerabilities", "host-update-* update-* security-* patch-* vulnerabilities-* reboot-required",
	 ""},
	{"Access and certificates", "login-* account-* identity-* token-* certificate-* ca-* trusted-ca-* acme-* web-*",
	 ""},
	{"Secrets and encryption", "secret-* encryption-* key-* unlock-* volumes-unencrypted files-unencrypted", ""},
	{"Monitoring, audit and policies", "metrics-* notification-* audit-* policy-*", ""},
	{"Fleet", "fleet-*", ""},
};

static bool has_pattern_for(const struct subject *s, const char *code, bool is_exact)
{
	char pattern[NAME_BYTES_MAX];

	for (const char *at = s->patterns; *at; at += strlen(pattern), at += *at == ' ') {
		(void)snprintf(pattern, sizeof pattern, "%.*s", (int)strcspn(at, " "), at);
		if (is_exact ? strcmp(pattern, code) == 0 : fnmatch(pattern, code, 0) == 0)
			return true;
	}
	return false;
}

static const struct subject *subject_of(const char *code)
{
	for (int is_exact = 1; is_exact >= 0; is_exact--)
		for (size_t i = 0; i < ARRAY_LEN(subjects); i++)
			if (has_pattern_for(&subjects[i], code, is_exact))
				return &subjects[i];
	fail_msg("add the alert %s to one of the subjects", code);
	return NULL;
}

static void print_subjects(struct buf *page)
{
	const struct alert_type *t;

	for (const struct subject *s = subjects; s < subjects + ARRAY_LEN(subjects); s++) {
		buf_printf(page, "- [%s](#", s->title);
		for (const char *at = s->title; *at; at++)
			if (*at != ',')
				buf_printf(page, "%c", *at == ' ' ? '-' : tolower((unsigned char)*at));
		buf_printf(page, ")\n");
	}
	for (const struct subject *s = subjects; s < subjects + ARRAY_LEN(subjects); s++) {
		buf_printf(page, "\n## %s\n\n%s| Code | Severity | Cause | Remedy |\n|---|---|---|---|\n", s->title,
			   s->intro);
		for (size_t i = 0; (t = alert_type_at(i)); i++)
			if (subject_of(t->code) == s)
				buf_printf(page, "| `%s` | %s%s | %s | %s |\n", t->code,
					   t->severity == ALERT_CRITICAL ? "critical" : "warning",
					   t->is_advisory ? ", advisory" : "", t->cause, t->remedy);
	}
}

static void alerts_page_is_current(void **)
{
	struct buf page = {0};

	buf_printf(&page,
		   "# Alerts\n\n" GENERATED
		   "`kedge status` lists the active alerts. In `kedge status --json`, each entry of `alerts` has\n"
		   "`code`, `severity`, `object`, `text`, `since` and `remedy`. Match on `code`: it is stable\n"
		   "across releases, while the texts may change. `kedge status --check` exits with 0 (no alerts),\n"
		   "1 (warning), 2 (critical) or 3 (no response).\n\n"
		   "An alert that lasts 5 s is recorded in `kedge events` when it starts and when it clears;\n"
		   "`since` is null until it is recorded. NAME below stands for the alert's `object`.\n"
		   "A [consequence](monitoring.md#causes-and-consequences) of another alert also has `caused_by`.\n"
		   "An advisory alert never fails a [fleet rollout](../guides/fleet.md#progress-through-the-rings).\n\n"
		   "Routine work raises no alert: a VM may wait for its start order and take 60 s to start, and a new "
		   "volume 60 s plus 1 s per\n"
		   "10 MiB of its image to initialize and sync. For 60 s after a node joins, its startup is shown\n"
		   "but not recorded.\n\n",
		   "the files alert_codes.c");
	print_subjects(&page);
	assert_current(PAGES "/alerts.md", &page);
	buf_free(&page);
}

static void alerts_are_unique_and_fit_the_longest_name(void **)
{
	char name[NAME_BYTES_MAX] = "", key[ALERT_KEY_BYTES_MAX], remedy[ALERT_REMEDY_BYTES_MAX];

	memset(name, 'x', sizeof name - 1);
	for (size_t i = 0; alert_type_at(i); i++) {
		const struct alert_type *code = alert_type_at(i);

		assert_non_null(code->cause);
		for (size_t other = 0; other < i; other++)
			assert_string_not_equal(code->code, alert_type_at(other)->code);
		alert_key(code, name, key);
		assert_non_null(strstr(key, name));
		assert_ptr_equal(alert_code_of_key(key), code);
		alert_remedy(code, name, remedy);
		assert_null(strstr(remedy, "NAME"));
		assert_in_range(strlen(remedy), 1, sizeof remedy - 2);
	}
	assert_ptr_equal(alert_code_of_key("down:n1"),
			 &core_alerts[ALERT_NODE_DOWN]); /* as earlier releases store it */
	assert_ptr_equal(alert_code_of_key("download:n1"), NULL);
}

static void configuration_page_is_current(void **)
{
	const char *section = "";
	struct buf page = {0};
	struct config_key key;

	buf_printf(&page,
		   "# Node configuration\n\n" GENERATED
		   "Each node reads the INI file `kedge.conf` in its data directory (DIR, by default\n"
		   "`/var/lib/kedge`). Lines that start with `#` or `;` are comments. Unknown keys, duplicate keys\n"
		   "and invalid values are errors. Paths are relative to DIR. A duration is an integer followed by\n"
		   "`s`, `m`, `h` or `d`; a size is an integer followed by `MiB` or `GiB`.\n\n"
		   "Validate and apply a change on one node at a time:\n\n"
		   "```sh\nkedged --check-config /var/lib/kedge/kedge.conf\n"
		   "systemctl restart kedged kedge-vol\n```\n",
		   "agent/config.c");
	for (size_t i = 0; config_describe(i, &key); i++) {
		if (strcmp(section, key.section) != 0)
			buf_printf(&page, "\n## `[%s]`\n\n| Key | Default | Description |\n|---|---|---|\n",
				   key.section);
		section = key.section;
		if (key.default_value && key.default_value[0])
			buf_printf(&page, "| `%s` | `%s` | %s |\n", key.name, key.default_value, key.help);
		else
			buf_printf(&page, "| `%s` | %s | %s |\n", key.name, key.default_value ? "none" : "required",
				   key.help);
	}
	assert_current(PAGES "/configuration.md", &page);
	buf_free(&page);
}

static void load(const struct buf *text, struct config *ret)
{
	char path[] = "/tmp/kedge-reference-XXXXXX";
	struct err e = {0};
	int rc;

	assert_int_equal(close(mkstemp(path)), 0);
	write_file(path, text);
	rc = config_load(path, ret, &e);
	(void)unlink(path);
	if (rc < 0)
		fail_msg("%s", e.text);
}

static void documented_defaults_change_nothing(void **)
{
	struct config implicit, documented;
	struct buf text = {0};
	struct config_key key;

	buf_printf(&text, "[node]\nid = 1\nname = n1\ncluster = c\nlisten = 127.0.0.1:7443\n");
	load(&text, &implicit);
	for (size_t i = 0; config_describe(i, &key); i++)
		if (key.default_value && key.default_value[0] && !strstr(key.default_value, "DIR"))
			buf_printf(&text, "[%s]\n%s = %s\n", key.section, key.name, key.default_value);
	load(&text, &documented);
	/* kedge-vol holds its own defaults; kedged only validates and forwards those keys. */
	memset(documented.engine_options, 0, sizeof documented.engine_options);
	documented.n_engine_options = 0;
	assert_memory_equal(&implicit, &documented, sizeof implicit);
	buf_free(&text);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(alerts_are_unique_and_fit_the_longest_name),
		cmocka_unit_test(alerts_page_is_current),
		cmocka_unit_test(configuration_page_is_current),
		cmocka_unit_test(documented_defaults_change_nothing),
	};

	regenerate = argc == 2 && strcmp(argv[1], "--write") == 0;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
