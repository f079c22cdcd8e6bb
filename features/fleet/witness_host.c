/* SPDX-License-Identifier: Apache-2.0
 * Runs the witnesses of many sites on one machine. Its directory has the enrolment, and for each witness a directory
 * PORT and a file PORT.site. The hub can add witnesses, and can neither run a command nor remove one. */
#include "features/fleet/uplink.h"

#include "base/backoff.h"
#include "base/helper.h"
#include "base/version.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PER_SITE_MAX 4 /* bounds what one site can occupy */
#define JOIN_TIME    (120 * USEC_PER_SEC)
#define RESTART_MAX  (60 * USEC_PER_SEC)

struct instance {
	char site[NAME_BYTES_MAX];
	unsigned port;
	pid_t joining, serving;
	usec_t began, backoff;
};

struct host {
	struct uplink uplink;
	char listen[ADDRESS_BYTES_MAX], kedge[PATH_BYTES_MAX], kedged[PATH_BYTES_MAX];
	struct instance instances[FLEET_SITES_MAX];
	size_t n;
};

[[noreturn]] static void give_up(const struct err *e)
{
	log_error(FLEET_PROGRAM ": %s", e->text);
	exit(EXIT_FAILURE);
}

/* ---- files ---- */

static bool read_line(const char *dir, const char *name, char *ret, size_t size)
{
	char path[PATH_BYTES_MAX];
	struct buf text = {0};
	bool is_read;

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	is_read = file_read(path, PATH_BYTES_MAX, &text, NULL) == 0;
	buf_append(&text, "", 1);
	text.data[strcspn((char *)text.data, "\n")] = '\0';
	text_fit(ret, size, (char *)text.data);
	buf_free(&text);
	return is_read;
}

static void write_line(const char *dir, const char *name, const char *line)
{
	char path[PATH_BYTES_MAX];
	struct err e = {0};

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	if (file_replace(path, line, strlen(line), 0600, &e) < 0)
		give_up(&e);
}

void witness_host_save(const struct uplink *u)
{
	const struct fleet_credential *c = &u->credential;
	char line[2 * PATH_BYTES_MAX];

	(void)snprintf(line, sizeof line, "%s %s %s %u %s %s\n", c->token, c->key, c->is_enrolled ? "enrolled" : "new",
		       c->link_addresses, c->told, c->worked);
	write_line(u->dir, "key", line);
}

static void load_instances(struct host *h)
{
	DIR *dir = opendir(h->uplink.dir);
	const struct dirent *entry;

	while (dir && (entry = readdir(dir)) && h->n < ARRAY_LEN(h->instances)) {
		struct instance *in = &h->instances[h->n];
		char *end;

		in->port = (unsigned)strtoul(entry->d_name, &end, 10);
		h->n += in->port && strcmp(end, ".site") == 0 &&
			read_line(h->uplink.dir, entry->d_name, in->site, sizeof in->site);
	}
	if (dir)
		(void)closedir(dir);
}

static void load(struct host *h)
{
	struct uplink *u = &h->uplink;
	char line[2 * PATH_BYTES_MAX], word[16] = "", sum[16] = "";
	struct err e = {0};

	if (!read_line(u->dir, FLEET_HOST_TOKEN_FILE, line, sizeof line) || !fleet_token_parse(line, &u->link) ||
	    !read_line(u->dir, FLEET_HOST_LISTEN_FILE, h->listen, sizeof h->listen))
		(void)err_set(&e, PROTO_E_INVALID, "%.200s is not set up: run kedge fleet host-witnesses", u->dir);
	if (e.code || helper_find("kedge", "../../bin/kedge", h->kedge, &e) < 0 ||
	    helper_path("kedged", h->kedged, &e) < 0)
		give_up(&e);
	if (read_line(u->dir, "key", line, sizeof line))
		(void)sscanf(line, "%64s %64s %15s %15s %639s %639s", u->credential.token, u->credential.key, word, sum,
			     u->credential.told, u->credential.worked);
	u->credential.link_addresses = (uint32_t)strtoul(sum, nullptr, 10);
	u->credential.is_enrolled = strcmp(word, "enrolled") == 0;
	load_instances(h);
}

/* ---- witnesses ---- */

static bool has_joined(const struct host *h, const struct instance *in, char ret_config[PATH_BYTES_MAX])
{
	(void)snprintf(ret_config, PATH_BYTES_MAX, "%s/%u/kedge.conf", h->uplink.dir, in->port);
	return access(ret_config, F_OK) == 0;
}

static bool is_taken(const struct host *h, unsigned port)
{
	for (size_t i = 0; i < h->n; i++)
		if (h->instances[i].port == port)
			return true;
	return false;
}

/* A witness that has joined may have votes that a cluster relies on, so it is never used again. */
static struct instance *allocate(struct host *h, const struct fleet_witness *w, unsigned first)
{
	char config[PATH_BYTES_MAX], name[NAME_BYTES_MAX];
	unsigned port = first, owned = 0;

	for (struct instance *in = h->instances; in < h->instances + h->n; in++)
		if (strcmp(in->site, w->site) == 0) {
			if (!has_joined(h, in, config))
				return in;
			owned++;
		}
	while (is_taken(h, port))
		port++;
	if (owned >= PER_SITE_MAX || port - first >= w->limit || port > UINT16_MAX || h->n == ARRAY_LEN(h->instances))
		return NULL;
	(void)snprintf(name, sizeof name, "%u.site", port);
	write_line(h->uplink.dir, name, w->site);
	h->instances[h->n] = (struct instance){.port = port};
	memcpy(h->instances[h->n].site, w->site, sizeof w->site);
	return &h->instances[h->n++];
}

static void cancel_join(struct instance *in)
{
	if (in->joining > 0) {
		(void)kill(in->joining, SIGKILL);
		(void)spawn_wait(in->joining);
	}
	in->joining = 0;
}

static bool start_join(const struct host *h, struct instance *in, const struct fleet_witness *w)
{
	char dir[PATH_BYTES_MAX], listen[2 * ADDRESS_BYTES_MAX];
	const char *const argv[] = {h->kedge, "join", "--dir", dir, "--listen", listen, "--name", "witness", "-", NULL};
	int input[2];

	cancel_join(in);
	if (pipe(input) < 0)
		return false;
	(void)snprintf(dir, sizeof dir, "%s/%u", h->uplink.dir, in->port);
	(void)snprintf(listen, sizeof listen, strchr(h->listen, ':') ? "[%s]:%u" : "%s:%u", h->listen, in->port);
	(void)dprintf(input[1], "kedge-witness:%s:%s\n", w->address, w->token);
	(void)close(input[1]);
	in->joining = spawn_start(&(struct spawn){argv, .fds = {SPAWN_FD(input[0])}, .dies_with_thread = true});
	in->joining = in->joining > 0 ? in->joining : 0;
	in->began = clock_boottime();
	(void)close(input[0]);
	return in->joining > 0;
}

static void take_request(struct host *h, struct fleet_witness *w)
{
	struct fleet_address first[FLEET_ADDRESSES_MAX];
	struct instance *in = NULL;
	char *port = strrchr(w->address, ':');

	if (name_is_valid(w->site) && fleet_addresses_parse(w->address, first) == 1 &&
	    !w->token[strspn(w->token, "0123456789abcdef:")])
		in = allocate(h, w, (unsigned)strtoul(first->port, NULL, 10));
	if (!in) {
		log_warning("no witness for site %s: the host or the site has too many",
			    name_is_valid(w->site) ? w->site : "?");
		return;
	}
	(void)snprintf(port, sizeof w->address - (size_t)(port - w->address), ":%u", in->port);
	if (!start_join(h, in, w))
		return;
	log_info("the witness of site %s waits at %s", w->site, w->address);
	w->token[0] = '\0';
	uplink_send(&h->uplink, &fleet_witness_type, w);
}

/* True: it has joined. */
static bool supervise(const struct host *h, struct instance *in, usec_t now)
{
	char config[PATH_BYTES_MAX];
	const char *const argv[] = {h->kedged, "--config", config, NULL};

	if (in->joining && now > in->began + JOIN_TIME)
		cancel_join(in);
	if (!helper_reap(&in->serving))
		return true;
	if (!helper_reap(&in->joining) || !has_joined(h, in, config))
		return false;
	if (now >= in->began + in->backoff) {
		in->backoff =
			backoff_next(USEC_PER_SEC, RESTART_MAX, now > in->began + 2 * RESTART_MAX ? 0 : in->backoff);
		in->began = now;
		in->serving = spawn_start(&(struct spawn){argv, .dies_with_thread = true});
		in->serving = in->serving > 0 ? in->serving : 0;
	}
	return true;
}

static void supervise_all(struct host *h, struct fleet_report *ret)
{
	*ret = (struct fleet_report){.role = "none", .level = CLUSTER_LEVEL, .is_witness_host = true};
	text_fit(ret->versions, sizeof ret->versions, version_own());
	for (struct instance *in = h->instances; in < h->instances + h->n; in++) {
		bool is_member = supervise(h, in, clock_boottime());

		ret->witnesses += is_member;
		if (is_member && !in->serving && ret->critical++ == 0)
			(void)snprintf(ret->alert, sizeof ret->alert, "the witness of site %.63s is not running",
				       in->site);
	}
}

/* The witnesses start before the first connection, and do not depend on the hub. */
void witness_host_run(const char *dir)
{
	static struct host h;
	struct fleet_report report, sent = {0};
	struct fleet_witness request;

	h.uplink.dir = dir;
	h.uplink.kedged.fd = -1;
	load(&h);
	for (uplink_prepare(&h.uplink);; uplink_pump(&h.uplink)) {
		bool is_due;

		supervise_all(&h, &report);
		is_due = uplink_keep_connected(&h.uplink);
		report.addresses = fleet_addresses_sum(h.uplink.credential.told);
		if (is_due || report.witnesses != sent.witnesses || report.critical != sent.critical)
			uplink_send(&h.uplink, &fleet_report_type, &report);
		sent = report;
		while (uplink_next_witness(&h.uplink, &request))
			take_request(&h, &request);
	}
}
