/* SPDX-License-Identifier: Apache-2.0
 * kedge.conf by libinih: every key is known, every value checked, before anything is started.
 *
 * libinih is handed one line at a time, so that a mistake has its line, an indented line is no "more of the value
 * above", and a line that is longer than its buffer is refused instead of read as two.
 */
#include "agent/config.h"

#include "hypervisor/hypervisor.h"

#include "base/codec.h"
#include "net/net.h"
#include "base/data_dir.h"

#include <ctype.h>
#include <errno.h>
#include <ini.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OVERCOMMIT_MAX    10000
#define GUEST_UID_FIRST   2100000000 /* above the ranges of subuid, systemd-nspawn and SSSD */
#define GUEST_UIDS        65536
#define GUEST_UID_MIN     1000
#define NOBODY            65534
#define REPLACE_AFTER_MIN (10 * USEC_PER_SEC)

struct reading {
	struct config *config;
	const char *path;
	const uint8_t *rest; /* of the file */
	size_t rest_bytes;
	int line;
	bool *seen; /* one for each of keys[] */
	struct err *e;
	int rc; /* negative after the first mistake: nothing more is read then */
};

struct key;

/* As libinih has it: 0 when the value was refused. */
typedef int (*setter)(struct reading *r, const struct key *k, const char *value);

struct key {
	const char *section;
	const char *name;
	setter set;
	size_t offset; /* the field of struct config, for those that are texts */
	size_t size;
	const char *default_value; /* NULL: the key is required */
	const char *help;          /* Markdown; after a change, run `unit_reference --write` */
};

/* ---- mistakes ---- */

static int refuse(struct reading *r, const struct key *k, const char *value, const char *why)
{
	r->rc = err_set(r->e, -EINVAL, "%.200s:%d: [%s] %s = %.80s: %s", r->path, r->line, k->section, k->name, value,
			why);
	return 0;
}

static int refuse_line(struct reading *r, const char *why)
{
	r->rc = err_set(r->e, -EINVAL, "%.200s:%d: %s", r->path, r->line, why);
	return 0;
}

/* ---- values ---- */

static int set_text(struct reading *r, const struct key *k, const char *value)
{
	size_t n = strlen(value);
	char why[64];

	if (n == 0)
		return refuse(r, k, value, "the value must not be empty");
	if (n >= k->size) {
		(void)snprintf(why, sizeof why, "the value is longer than %zu bytes", k->size - 1);
		return refuse(r, k, value, why);
	}
	memcpy((char *)r->config + k->offset, value, n + 1);
	return 1;
}

static int set_name(struct reading *r, const struct key *k, const char *value)
{
	if (!name_is_valid(value))
		return refuse(r, k, value,
			      "expected at most 63 letters, digits, '.', '_' and '-', beginning with a letter or "
			      "digit");
	return set_text(r, k, value);
}

static int set_zone(struct reading *r, const struct key *k, const char *value)
{
	return value[0] == '\0' ? 1 : set_name(r, k, value);
}

static int set_address(struct reading *r, const struct key *k, const char *value)
{
	struct err e = {0};

	if (net_address_check(value, &e) < 0)
		return refuse(r, k, value, e.text);
	return set_text(r, k, value);
}

/* Relative to the file's folder. */
static int set_path(struct reading *r, const struct key *k, const char *value)
{
	char text[PATH_BYTES_MAX];

	if (value[0] == '\0' || value[0] == '/')
		return set_text(r, k, value);
	if ((size_t)snprintf(text, sizeof text, "%s/%s", r->config->dir, value) >= sizeof text)
		return refuse(r, k, value, "the absolute path is too long");
	return set_text(r, k, text);
}

static int set_accel(struct reading *r, const struct key *k, const char *value)
{
	if (strcmp(value, "auto") != 0 && strcmp(value, "kvm") != 0 && strcmp(value, "tcg") != 0)
		return refuse(r, k, value, "expected auto, kvm or tcg");
	return set_text(r, k, value);
}

/* 65534 is nobody, 65535 is -1 in 16 bits, and some programs mishandle IDs from 2^31. */
static int set_guest_uids(struct reading *r, const struct key *k, const char *value)
{
	unsigned long long first, last = 0;
	char *end;

	r->config->n_guest_uids = 0;
	if (strcmp(value, "shared") == 0)
		return 1;
	first = strtoull(value, &end, 10);
	if (end[0] == '-' && isdigit((unsigned char)end[1]))
		last = strtoull(end + 1, &end, 10);
	if (*end || first < GUEST_UID_MIN || last > INT32_MAX || last < first || last - first < SLOTS_MAX - 1 ||
	    (first <= NOBODY + 1 && last >= NOBODY))
		return refuse(r, k, value,
			      "expected shared, or FIRST-LAST with at least 256 user IDs between 1000 and 2147483647, "
			      "without 65534 and 65535");
	r->config->first_guest_uid = (uint32_t)first;
	r->config->n_guest_uids = (uint32_t)(last - first + 1);
	return 1;
}

static int set_id(struct reading *r, const struct key *k, const char *value)
{
	char *end;
	unsigned long v;

	errno = 0;
	v = strtoul(value, &end, 10);
	if (errno || value[0] < '0' || value[0] > '9' || *end || v < 1 || v > NODES_MAX)
		return refuse(r, k, value, "expected the node ID written by 'kedge init' or 'kedge join'");
	r->config->id = (node_id_t)v;
	return 1;
}

static int set_level(struct reading *r, const struct key *k, const char *value)
{
	static const char *const names[] = {"error", "warning", "info", "debug"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strcmp(names[i], value) == 0) {
			r->config->level = (enum log_level)i;
			return 1;
		}
	return refuse(r, k, value, "expected error, warning, info or debug");
}

/* "30s", "30m", "2h", "1d". 0: it is no time. */
static usec_t time_of(const char *value)
{
	static const struct {
		char unit;
		unsigned seconds;
	} units[] = {{'s', 1}, {'m', 60}, {'h', 3600}, {'d', 86400}};
	char *end;
	unsigned long n;

	errno = 0;
	n = strtoul(value, &end, 10);
	for (size_t i = 0; i < ARRAY_LEN(units); i++)
		if (!errno && value[0] >= '0' && value[0] <= '9' && end[0] == units[i].unit && !end[1] && n >= 1 &&
		    n <= 10000)
			return n * units[i].seconds * USEC_PER_SEC;
	return 0;
}

/* "never" is 0. */
static int set_time(struct reading *r, const struct key *k, const char *value)
{
	usec_t *field = (usec_t *)(void *)((char *)r->config + k->offset);

	*field = time_of(value);
	if (*field || strcmp(value, "never") == 0)
		return 1;
	return refuse(r, k, value, "expected a duration such as 30m, 2h or 1d, or never");
}

/* A node whose agent is upgraded or hangs shortly shall not have its replicas copied. */
static int set_replace(struct reading *r, const struct key *k, const char *value)
{
	usec_t after = time_of(value);

	r->config->replace_after = after;
	if (after >= REPLACE_AFTER_MIN || (after == 0 && strcmp(value, "never") == 0))
		return 1;
	return refuse(r, k, value, "expected a duration of at least 10s, such as 30m, 2h or 1d, or never");
}

static int set_way_back(struct reading *r, const struct key *k, const char *value)
{
	r->config->way_back = time_of(value);
	return r->config->way_back ? 1 : refuse(r, k, value, "expected a duration such as 10m, 1h or 7d");
}

static int set_reconnect(struct reading *r, const struct key *k, const char *value)
{
	usec_t delay = time_of(value);

	r->config->reconnect = HYPERVISOR_RECONNECT_ALWAYS;
	if (strcmp(value, "always") == 0)
		return 1;
	r->config->reconnect = (uint32_t)(delay / USEC_PER_SEC);
	if (delay <= 3600 * USEC_PER_SEC && (delay || strcmp(value, "never") == 0))
		return 1;
	return refuse(r, k, value, "expected a duration of at most 1h, such as 60s or 5m, always, or never");
}

/* ---- what kedge-vol is started with: its options have the keys' names ---- */

static int engine_option(struct reading *r, const struct key *k, uint64_t n)
{
	struct config *c = r->config;

	CHECK(c->n_engine_options < CONFIG_ENGINE_OPTIONS_MAX);
	(void)snprintf(c->engine_options[c->n_engine_options++], sizeof c->engine_options[0], "--%s=%llu", k->name,
		       (unsigned long long)n);
	return 1;
}

/* "64MiB" or "2GiB", in MiB. 0: it is no such amount, or none below a million. */
static uint64_t mib_of(const char *value)
{
	char *end;
	uint64_t n;

	errno = 0;
	n = strtoull(value, &end, 10);
	if (errno || value[0] < '0' || value[0] > '9' || n >= 1000000)
		return 0;
	if (strcmp(end, "GiB") == 0)
		n <<= 10;
	else if (strcmp(end, "MiB") != 0)
		return 0;
	return n < 1000000 ? n : 0;
}

static int set_rate(struct reading *r, const struct key *k, const char *value)
{
	uint64_t n = mib_of(value);

	if (n == 0 && strcmp(value, "unlimited") != 0)
		return refuse(r, k, value, "expected a size per second such as 64MiB or 1GiB, or unlimited");
	return engine_option(r, k, n);
}

static int set_memory(struct reading *r, const struct key *k, const char *value)
{
	uint64_t n = mib_of(value);

	if (n < ENGINE_MEMORY_MIN_MIB)
		return refuse(r, k, value, "expected a size of at least 33MiB, such as 64MiB or 1GiB");
	return engine_option(r, k, n);
}

static int set_days(struct reading *r, const struct key *k, const char *value)
{
	usec_t every = time_of(value), day = 86400 * USEC_PER_SEC;

	if (every % day != 0 || (every == 0 && strcmp(value, "never") != 0))
		return refuse(r, k, value, "expected whole days such as 30d, or never");
	return engine_option(r, k, every / day);
}

/* A percentage is refused below 100: who wants to keep room for other things makes a file system for them. */
static int set_overcommit(struct reading *r, const struct key *k, const char *value)
{
	char *end;
	unsigned long n;

	errno = 0;
	n = strtoul(value, &end, 10);
	if (errno || value[0] < '0' || value[0] > '9' || strcmp(end, "%") != 0 || n < 100 || n > OVERCOMMIT_MAX)
		return refuse(r, k, value, "expected a percentage from 100% to 10000%");
	r->config->overcommit = (uint32_t)n;
	return 1;
}

static int set_quick_start(struct reading *r, const struct key *k, const char *value)
{
	r->config->has_quick_start = strcmp(value, "yes") == 0;
	return r->config->has_quick_start || strcmp(value, "no") == 0 ? 1 : refuse(r, k, value, "expected yes or no");
}

static int set_history(struct reading *r, const struct key *k, const char *value)
{
	r->config->has_no_history = strcmp(value, "no") == 0;
	return r->config->has_no_history || strcmp(value, "yes") == 0 ? 1 : refuse(r, k, value, "expected yes or no");
}

static int set_direct(struct reading *r, const struct key *k, const char *value)
{
	struct config *c = r->config;

	if (strcmp(value, "no") == 0)
		return 1;
	if (strcmp(value, "yes") != 0)
		return refuse(r, k, value, "expected yes or no");
	CHECK(c->n_engine_options < CONFIG_ENGINE_OPTIONS_MAX);
	(void)snprintf(c->engine_options[c->n_engine_options++], sizeof c->engine_options[0], "--%s", k->name);
	return 1;
}

/* The profile is cluster state. A node starts with lan, and files of earlier releases may say so. */
static int set_profile(struct reading *r, const struct key *k, const char *value)
{
	if (timing_by_name(value) != &timing_lan)
		return refuse(r, k, value, "expected lan; to change the cluster's profile, run `kedge timing set`");
	return 1;
}

/* ---- keys ---- */

#define FIELD(field) offsetof(struct config, field), sizeof(((struct config *)0)->field)

static const struct key keys[] = {
	{"node", "id", set_id, FIELD(id), NULL, "Node ID, assigned by `kedge init` or `kedge join`. Do not change it."},
	{"node", "name", set_name, FIELD(name), NULL, "The name under which the node joined. Nodes cannot be renamed."},
	{"node", "cluster", set_name, FIELD(cluster), NULL, "Cluster ID. Do not change it."},
	{"node", "listen", set_address, FIELD(listen), NULL,
	 "IP address and TCP port for nodes and clients; also the source address for connections to peers."},
	{"node", "zone", set_zone, FIELD(zone), "", "Failure domain, such as a rack or a room."},
	{"node", "reset-port-after", set_time, FIELD(reset_port_after), "3m",
	 "How long the node may reach no other member before it [resets its Ethernet "
	 "ports](../guides/outages.md#a-node-that-is-alone) once, or `never`."},
	{"tls", "ca", set_path, FIELD(ca), "pki/ca.crt", "CA certificate of the cluster."},
	{"tls", "cert", set_path, FIELD(cert), "pki/node.crt", "Certificate of this node."},
	{"tls", "key", set_path, FIELD(key), "pki/node.key", "Private key of this node."},
	{"timing", "profile", set_profile, FIELD(timing), "lan",
	 "Obsolete, and only `lan` is accepted. `kedge timing set` changes the profile of the whole cluster."},
	{"hypervisor", "uri", set_text, FIELD(uri), "qemu:///embed?root=DIR/libvirt",
	 "libvirt URI: the embedded driver, `qemu:///system` for libvirtd, or `none` to run no VMs."},
	{"hypervisor", "accel", set_accel, FIELD(accel), "auto",
	 "`kvm`, `tcg` (emulation), or `auto` to probe KVM and fall back to `tcg`."},
	{"hypervisor", "quick-start", set_quick_start, 0, 0, "yes",
	 "With libvirt 11.3, [skip its slow CPU queries](../decisions/0170-quick-start.md) when a VM without `hyperv` "
	 "starts. "
	 "`no` leaves libvirt's behaviour unchanged."},
	{"hypervisor", "guest-uids", set_guest_uids, 0, 0, "2100000000-2100065535",
	 "The user IDs from which [each guest's QEMU gets its own](security.md#guest-isolation), or `shared` "
	 "for one "
	 "user. No account may be in this range."},
	{"upgrade", "way-back", set_way_back, 0, 0, "1h",
	 "Rollback window: the time between the upgrade of the last node and the rise of the cluster feature level. "
	 "The leader's value applies."},
	{"volumes", "replace-after", set_replace, FIELD(replace_after), "1h",
	 "How long a node may be down, or a replica unusable, before the replicas are rebuilt on other nodes: at least "
	 "`10s`, or `never`. The "
	 "leader's value applies."},
	{"volumes", "reconnect", set_reconnect, FIELD(reconnect), "always",
	 "How long guest I/O waits for kedge-vol to restart. After a duration of at most `1h`, or immediately with "
	 "`never`, the VM is paused and later resumes automatically; it then also pauses at a block that no replica "
	 "can read, instead of getting an I/O error. Applies from the VM's next start."},
	{"volumes", "overcommit", set_overcommit, 0, 0, "100%",
	 "Limit on provisioned volume size relative to this node's capacity, from `100%` to `10000%`. Above 100%, "
	 "sparse volumes can fill the disk and stall guests."},
	{"volumes", "direct", set_direct, 0, 0, "no",
	 "`yes` bypasses the page cache (O_DIRECT), which leaves more memory for guests."},
	{"volumes", "resync-rate", set_rate, 0, 0, "64MiB",
	 "Limit per second for all resyncs, scrubs and pool moves of the node together while guests perform I/O, or "
	 "`unlimited`."},
	{"volumes", "active-size", set_memory, 0, 0, "4GiB",
	 "How much of every volume takes [scattered writes](storage.md#scattered-writes) at full speed, up to "
	 "`976GiB`. "
	 "Prefer the volume's own `active-size`. The primary's value applies."},
	{"volumes", "scrub-rate", set_rate, 0, 0, "16MiB", "Scrub limit per second, or `unlimited`."},
	{"volumes", "scrub-every", set_days, 0, 0, "30d",
	 "Interval between scrubs, which check all copies of volumes and snapshots: whole days, or `never`."},
	{"volumes", "memory", set_memory, 0, 0, "256MiB",
	 "Memory limit for in-flight requests of all volumes in one pool, at least `33MiB`. Further requests wait."},
	{"volumes", "volume-memory", set_memory, 0, 0, "64MiB",
	 "Memory limit for in-flight requests of one volume, at least `33MiB`."},
	{"images", "keep-unused", set_time, FIELD(keep_files), "10m",
	 "How long unreferenced image, kernel and initrd files are kept; `never` disables their deletion."},
	{"jobs", "proxy", set_text, FIELD(jobs.proxy), "",
	 "The proxy for downloads by this node, such as `http://proxy.example.org:3128`."},
	{"jobs", "no-proxy", set_text, FIELD(jobs.no_proxy), "",
	 "Comma-separated hosts, domains and subnets that are reached without the proxy."},
	{"jobs", "ca-file", set_path, FIELD(jobs.ca_file), "",
	 "A PEM file of certificate authorities that downloads trust in addition to the system's."},
	{"metrics", "history", set_history, 0, 0, "yes",
	 "`no` stops this node from writing the metrics history once a minute; it then queries other nodes for it."},
	{"log", "level", set_level, FIELD(level), "info", "`error`, `warning`, `info` or `debug`."},
};

bool config_describe(size_t index, struct config_key *ret)
{
	if (index >= ARRAY_LEN(keys))
		return false;
	*ret = (struct config_key){keys[index].section, keys[index].name, keys[index].default_value, keys[index].help};
	return true;
}

static int key_cb(void *ctx, const char *section, const char *name, const char *value)
{
	const struct key unknown = {.section = section, .name = name};
	struct reading *r = ctx;

	if (section[0] == '\0')
		return refuse_line(r, "key outside of any [section]");
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		if (strcmp(section, keys[i].section) != 0 || strcmp(name, keys[i].name) != 0)
			continue;
		if (r->seen[i])
			return refuse(r, &keys[i], value, "duplicate key");
		r->seen[i] = true;
		return keys[i].set(r, &keys[i], value);
	}
	return refuse(r, &unknown, value, "unknown key");
}

/* ---- lines ---- */

static bool is_text(const uint8_t *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if ((p[i] < ' ' && p[i] != '\t') || p[i] == 0x7f)
			return false;
	return true;
}

/* Take the next line off the rest: without its end, its indentation, and without a comment's words. */
static const uint8_t *next_line(struct reading *r, size_t *ret_n)
{
	const uint8_t *at = r->rest, *end = memchr(at, '\n', r->rest_bytes);
	size_t n = end ? (size_t)(end - at) : r->rest_bytes;

	r->rest += n + (end != NULL);
	r->rest_bytes -= n + (end != NULL);
	r->line++;
	if (n > 0 && at[n - 1] == '\r')
		n--;
	if (!is_text(at, n)) {
		(void)refuse_line(r, "the line contains control characters");
		return NULL;
	}
	for (; n > 0 && (*at == ' ' || *at == '\t'); n--)
		at++;
	*ret_n = n > 0 && (*at == ';' || *at == '#') ? 0 : n;
	return at;
}

static char *line_cb(char *ret, int size, void *ctx)
{
	struct reading *r = ctx;
	const uint8_t *at;
	char why[64];
	size_t n;

	if (r->rc < 0 || r->rest_bytes == 0)
		return NULL;
	at = next_line(r, &n);
	if (!at)
		return NULL;
	if (n >= (size_t)size) {
		(void)snprintf(why, sizeof why, "the line is longer than %d bytes", size - 1);
		(void)refuse_line(r, why);
		return NULL;
	}
	memcpy(ret, at, n);
	ret[n] = '\0';
	return ret;
}

/* ---- the whole ---- */

/* A folder whose name is too long for the sockets in it is refused here, where it can be said. */
int config_folder(const char *path, char ret[PATH_BYTES_MAX], struct err *e)
{
	char copy[PATH_MAX], real[PATH_MAX];

	if ((size_t)snprintf(copy, sizeof copy, "%s", path) >= sizeof copy)
		return err_set(e, -ENAMETOOLONG, "read '%.200s...': the path is too long", path);
	if (!realpath(dirname(copy), real))
		return err_set(e, -errno, "read '%.200s': %s", path, strerror(errno));
	if (strlen(real) > DATA_DIR_MAX)
		return err_set(e, -ENAMETOOLONG, "read '%.200s': the data directory path is longer than %zu bytes",
			       path, DATA_DIR_MAX);
	memcpy(ret, real, strlen(real) + 1);
	return 0;
}

static void default_uri(struct config *c)
{
	struct buf root = {0};

	percent_append(c->dir, PERCENT_PATH, &root);
	(void)snprintf(c->uri, sizeof c->uri, "qemu:///embed?root=%.900s/libvirt", (char *)root.data);
	buf_free(&root);
}

static void defaults(struct config *c)
{
	c->timing = &timing_lan;
	c->level = LOG_LEVEL_INFO;
	c->replace_after = c->way_back = 3600 * USEC_PER_SEC;
	c->reconnect = HYPERVISOR_RECONNECT_ALWAYS;
	c->first_guest_uid = GUEST_UID_FIRST;
	c->n_guest_uids = GUEST_UIDS;
	c->overcommit = 100;
	c->has_quick_start = true;
	c->keep_files = 600 * USEC_PER_SEC;
	c->reset_port_after = 180 * USEC_PER_SEC;
	memcpy(c->accel, "auto", sizeof "auto");
	default_uri(c);
	(void)snprintf(c->ca, sizeof c->ca, "%.900s/pki/ca.crt", c->dir);
	(void)snprintf(c->cert, sizeof c->cert, "%.900s/pki/node.crt", c->dir);
	(void)snprintf(c->key, sizeof c->key, "%.900s/pki/node.key", c->dir);
}

static int parse(struct reading *r)
{
	int line = ini_parse_stream(line_cb, r, key_cb, r); /* that of the first mistake, if it was told of one */

	if (line > 0 && (r->rc == 0 || line < r->line))
		return err_set(r->e, -EINVAL, "%.200s:%d: expected [section] or key = value", r->path, line);
	if (line < 0)
		return err_set(r->e, -ENOMEM, "read '%.200s': out of memory", r->path);
	for (size_t i = 0; i < ARRAY_LEN(keys) && r->rc == 0; i++)
		if (!keys[i].default_value && !r->seen[i])
			r->rc = err_set(r->e, -EINVAL, "%.200s: [%s] %s is missing", r->path, keys[i].section,
					keys[i].name);
	return r->rc;
}

int config_load(const char *path, struct config *ret, struct err *e)
{
	struct config config = {0};
	bool seen[ARRAY_LEN(keys)] = {0};
	struct reading r = {.config = &config, .seen = seen, .path = path, .e = e};
	struct buf text = {0};
	int rc = config_folder(path, config.dir, e);

	if (rc == 0)
		rc = file_read(path, CONF_BYTES_MAX, &text, e);
	if (rc == 0) {
		defaults(&config);
		r.rest = text.data;
		r.rest_bytes = text.len;
		rc = parse(&r);
	}
	buf_free(&text);
	if (rc == 0)
		*ret = config;
	return rc;
}
