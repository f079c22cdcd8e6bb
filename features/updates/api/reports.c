/* SPDX-License-Identifier: Apache-2.0
 * The nodes' reports of their software, and the list, alerts and metrics that follow from them. */
#include "features/updates/api/updates.h"

#define REPORT_AGE_MAX (30 * USEC_PER_SEC)
#define DAY_SEC        UINT64_C(86400)
#define STALE_SEC      (3 * DAY_SEC)
#define OVERDUE_SEC    (14 * DAY_SEC)
#define IGNORED_SEC    (30 * DAY_SEC)
#define OLD_IMAGE_SEC  (60 * DAY_SEC)

#define F(kind, field) MESSAGE_FIELD(struct software, kind, field)
static const struct message_field fields[] = {F(STR, version),
					      F(STR, available),
					      F(STR, os),
					      F(STR, kernel),
					      F(STR, qemu),
					      F(U64, pending),
					      F(U64, security),
					      F(U64, checked_age),
					      F(U64, security_age),
					      F(BOOL, knows_security),
					      F(BOOL, needs_reboot),
					      F(BOOL, is_checking),
					      F(STR, problem),
					      F(U64, task),
					      F(STR, error),
					      F(BOOL, has_backported_qemu),
					      F(STR, progress),
					      F(U64, offered_age),
					      F(U64, failing_age),
					      F(BOOL, lacks_pending),
					      F(BOOL, image.is_used),
					      F(U64, image.age),
					      F(STR, image.previous),
					      F(STR, image.left),
					      F(STR, builds)};
static const struct message_type software_type = {PEER_SOFTWARE, "peer_software", sizeof(struct software),
						  ARRAY_LEN(fields), fields};

void updates_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n)
{
	struct software s;

	if (from > NODES_MAX || message_decode(&software_type, p, n, &s, NULL) < 0)
		return;
	updates_of(api)->reports[from].software = s;
	updates_of(api)->reports[from].received = clock_boottime();
}

void updates_publish(struct api *api, const struct software *own)
{
	struct buf frame = {0};

	message_encode(&software_type, own, &frame);
	updates_frame(api, api->self, frame.data, frame.len);
	node_report_broadcast(api, &frame);
	buf_free(&frame);
}

const struct software *updates_report(struct api *api, node_id_t node)
{
	const struct updates *u = updates_of(api);
	usec_t received = u->reports[node].received;

	return received && clock_boottime() - received < REPORT_AGE_MAX ? &u->reports[node].software : NULL;
}

/* Without a recent list from the repository, pending updates are unknown. */
static bool is_checked(const struct software *s)
{
	return s->version[0] && s->checked_age && s->checked_age < STALE_SEC;
}

/* ---- site.versions ---- */

struct node_row {
	const char *name, *available;
	const struct software *software;
	bool knows_pending, knows_security;
};

#define S struct node_row
static const struct result_key node_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"version", RESULT_STRING | OR_NULL, VIA(software, version), .help = "of Kedge"},
	{"available", RESULT_STRING | OR_NULL, FROM(available), .help = "the newest version that it can install"},
	{"os", RESULT_STRING | OR_NULL, VIA(software, os)},
	{"kernel", RESULT_STRING | OR_NULL, VIA(software, kernel)},
	{"qemu", RESULT_STRING | OR_NULL, VIA(software, qemu)},
	{"pending", RESULT_INTEGER, VIA(software, pending), KNOWN(knows_pending), .help = "updates; null if unknown"},
	{"security", RESULT_INTEGER, VIA(software, security), KNOWN(knows_security),
	 .help = "updates; null if unknown"},
	{"checked_sec_ago", RESULT_INTEGER | OR_NULL, VIA(software, checked_age)},
	{"needs_reboot", RESULT_BOOLEAN, VIA(software, needs_reboot)},
	{"is_checking", RESULT_BOOLEAN, VIA(software, is_checking)},
	{"problem", RESULT_STRING | OR_NULL, VIA(software, problem)},
	{"image_age_sec", RESULT_INTEGER | OR_NULL, VIA(software, image.age)},
	{"previous", RESULT_STRING | OR_NULL, VIA(software, image.previous),
	 .help = "the host image that it can return to"},
	{0},
};
#undef S
static const struct result node_result = {"NodeVersions", node_keys};

static void put_nodes(const void *row, struct result_out *out)
{
	static const struct software silent = {.problem = "no report: the node is down, or lacks kedge-host.socket"};
	static const struct software asleep = {.problem = "no report: the node is asleep"};
	struct api *api = (struct api *)row;
	struct store_node hosts[NODES_MAX];

	for (size_t i = 0, n = store_hosts(api->store, hosts, NODES_MAX); i < n; i++) {
		const struct software *s = updates_report(api, hosts[i].node);

		if (!s)
			s = store_node_is_off(&hosts[i]) ? &asleep : &silent;
		result_put_row(out, &(struct node_row){.name = hosts[i].name,
						       .available = is_checked(s) ? s->available : nullptr,
						       .software = s,
						       .knows_pending = is_checked(s) && !s->lacks_pending,
						       .knows_security = is_checked(s) && s->knows_security});
	}
}

struct witness_row {
	const char *name, *version;
};

#define S struct witness_row
static const struct result_key witness_keys[] = {
	{"name", RESULT_STRING, FROM(name)},
	{"version", RESULT_STRING | OR_NULL, FROM(version)},
	{0},
};
#undef S
static const struct result witness_result = {"WitnessVersion", witness_keys};

/* It is upgraded by hand, and reports only its release. */
static void put_witness(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	struct store_node nodes[NODES_MAX];
	struct node_peer_status s;

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++) {
		if (!store_node_is_witness(&nodes[i]))
			continue;
		node_peer_status(api->node, nodes[i].node, &s);
		result_put_row(out, &(struct witness_row){nodes[i].name, s.lease ? s.info.agent_version : nullptr});
		return;
	}
}

static const struct result_key updates_versions_keys[] = {
	{"nodes", RESULT_OBJECT | AS_LIST, .put = put_nodes, .of = &node_result},
	{"witness", RESULT_OBJECT | OR_ABSENT, .put = put_witness, .of = &witness_result},
	{0},
};
const struct result updates_versions_result = {"SiteVersions", updates_versions_keys};

int updates_list_versions(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &updates_versions_result, api);
	return 0;
}

/* ---- alerts ---- */

enum { FAILED, BLOCKED, OVERDUE, REBOOT, STALE, BACKPORT, MISSED, IGNORED, OLD_IMAGE };

const struct alert_type updates_alerts[] = {
	[FAILED] =
		{.code = "host-update-failed",
		 .severity = ALERT_WARNING,
		 .cause = "A [host update](../guides/updates.md#failures) has stopped.",
		 .remedy =
			 "correct the cause and run the update again, or dismiss it with `kedge host-update rm NAME`"},
	[BLOCKED] = {.code = "host-update-blocked",
		     .severity = ALERT_WARNING,
		     .cause = "A host update waits for a member that is drained, outdated, down or without "
			      "kedge-host.socket.",
		     .remedy = "attend to that member, or cancel the update with `kedge host-update rm NAME`"},
	[OVERDUE] = {.code = "security-updates-overdue",
		     .severity = ALERT_WARNING,
		     .cause = "The node has had pending security fixes for 14 days.",
		     .remedy = "run `kedge node update --all`, and add `--schedule` to repeat that"},
	[REBOOT] = {.code = "reboot-required",
		    .severity = ALERT_WARNING,
		    .cause = "Installed updates take effect only after a reboot.",
		    .remedy = "run `kedge node reboot NAME`"},
	[STALE] = {.code = "update-check-failing",
		   .severity = ALERT_WARNING,
		   .cause = "The node has not reached its repositories or its update server for three days.",
		   .remedy = "check its network and repositories, then run `kedge node versions --refresh`"},
	[BACKPORT] = {.code = "vulnerabilities-qemu",
		      .severity = ALERT_WARNING,
		      .is_advisory = true,
		      .cause = "The node's QEMU is from [Debian 12's "
			       "backports](../guides/install.md#backports-on-debian-12), which get no security fixes.",
		      .remedy = "upgrade NAME to Debian 13"},
	[MISSED] =
		{.code = "host-update-missed",
		 .severity = ALERT_WARNING,
		 .cause =
			 "A [scheduled run](../guides/updates.md#schedules) of a host update was left out, because the "
			 "cluster or a node was unavailable, or the previous run had not finished.",
		 .remedy = "widen the window if runs overlap; the next run ends the alert, and raising `attempt` "
			   "starts one"},
	[IGNORED] = {.code = "update-overdue",
		     .severity = ALERT_WARNING,
		     .cause = "The node has been offered a newer version of Kedge's package or image for 30 days.",
		     .remedy = "run `kedge node update --all`, and add `--schedule` to repeat that"},
	[OLD_IMAGE] = {.code = "vulnerabilities-old-image",
		       .severity = ALERT_WARNING,
		       .is_advisory = true,
		       .cause = "The node's [host image](../guides/host-image.md#updates) is 60 days old, and lacks "
				"every security fix since then.",
		       .remedy = "publish a newer image, and run `kedge node update --all`"},
	{0},
};

static void find_of_node(struct trouble_list *l, const char *name, const struct software *s)
{
	if (s->security_age >= OVERDUE_SEC)
		(void)trouble_add(l, &updates_alerts[OVERDUE], name,
				  "node %s has had pending security fixes for %u days", name,
				  (unsigned)(s->security_age / DAY_SEC));
	if (s->has_backported_qemu)
		(void)trouble_add(l, &updates_alerts[BACKPORT], name,
				  "node %s has QEMU %s from Debian 12's backports, which gets no security fixes", name,
				  s->qemu);
	if (s->needs_reboot)
		(void)trouble_add(l, &updates_alerts[REBOOT], name, "node %s needs a reboot for its updates", name);
	if (s->offered_age >= IGNORED_SEC && s->available[0])
		(void)trouble_add(l, &updates_alerts[IGNORED], name,
				  "node %s has been offered an update for %u days: it runs %s instead of %s", name,
				  (unsigned)(s->offered_age / DAY_SEC), s->version, s->available);
	if (s->image.age >= OLD_IMAGE_SEC)
		(void)trouble_add(l, &updates_alerts[OLD_IMAGE], name,
				  "node %s runs an image that is %u days old, without later security fixes", name,
				  (unsigned)(s->image.age / DAY_SEC));
	if ((s->checked_age ? s->checked_age : s->failing_age) >= STALE_SEC && s->problem[0])
		(void)trouble_add(l, &updates_alerts[STALE], name, "node %s cannot check for updates: %s", name,
				  s->problem);
}

void updates_find_alerts(struct trouble_list *l)
{
	struct update all[UPDATES_MAX];
	uint64_t busy = 0;

	for (size_t i = 0, n = updates_load(l->api, all); i < n; i++) {
		const struct update *u = &all[i];
		struct err why = {0};

		if (u->status.node)
			busy = u->status.node;
		else if (u->status.phase < UPDATE_DONE && controller_is_informed(l->api) &&
			 update_waits(l->api, u, &why) && why.code != PROTO_E_NOT_YET)
			(void)trouble_add(l, &updates_alerts[BLOCKED], u->spec.name, "host-update %s: %s", u->spec.name,
					  why.text);
		if (u->status.phase == UPDATE_FAILED)
			trouble_add(l, &updates_alerts[FAILED], u->spec.name, "host-update %s: %s", u->spec.name,
				    u->status.error)
				->at_once = true;
		if (u->status.left_out[0])
			(void)trouble_add(l, &updates_alerts[MISSED], u->spec.name,
					  "host-update %s has left out a scheduled run: %s", u->spec.name,
					  u->status.left_out);
	}
	for (node_id_t id = 1; id <= NODES_MAX; id++) {
		const struct software *s = updates_report(l->api, id);
		struct store_node node;

		if (s && id != busy && store_node(l->api->store, id, &node))
			find_of_node(l, node.name, s);
	}
}

/* ---- metrics ---- */

enum { INFO, PENDING, SECURITY, NEEDS_REBOOT, REMAINING, NEXT_RUN, AVAILABLE, IMAGE_AGE };

const struct metric updates_metrics[] = {
	[INFO] = {"kedge_node_software_info", "gauge", "Always 1; the version is that of Kedge's package or image.",
		  .labels = {"node", "version", "kernel"}},
	[PENDING] = {"kedge_node_pending_updates", "gauge",
		     "Packages other than Kedge that can be updated; absent if unknown.", .labels = {"node"}},
	[SECURITY] = {"kedge_node_pending_security_updates", "gauge",
		      "Packages with security fixes; absent if unknown.", .labels = {"node"}},
	[NEEDS_REBOOT] = {"kedge_node_reboot_required", "gauge", "1 if installed updates await a reboot.",
			  .labels = {"node"}},
	[REMAINING] = {"kedge_host_update_remaining_nodes", "gauge", "Nodes that the host update has yet to confirm.",
		       .labels = {"update"}},
	[NEXT_RUN] = {"kedge_host_update_next_run_timestamp_seconds", "gauge",
		      "When the host update runs next; absent without a schedule, and while that is halted.",
		      .labels = {"update"}},
	[AVAILABLE] = {"kedge_node_update_available", "gauge",
		       "1 if a newer version of Kedge's package or image is offered; absent if unknown.",
		       .labels = {"node"}},
	[IMAGE_AGE] = {"kedge_node_image_age_seconds", "gauge", "The time since the node's host image was built.",
		       .labels = {"node"}},
	{0},
};

static void collect_node(const char *name, const struct software *s, struct buf *out)
{
	struct metric_sample info = {.metric = &updates_metrics[INFO], .value = 1};

	text_fit(info.labels[0], NAME_BYTES_MAX, name);
	text_fit(info.labels[1], NAME_BYTES_MAX, s->version);
	text_fit(info.labels[2], NAME_BYTES_MAX, s->kernel);
	buf_append(out, &info, sizeof info);
	metric_put(out, &updates_metrics[NEEDS_REBOOT], name, "", s->needs_reboot);
	if (s->image.age)
		metric_put(out, &updates_metrics[IMAGE_AGE], name, "", (double)s->image.age);
	if (is_checked(s))
		metric_put(out, &updates_metrics[AVAILABLE], name, "", strcmp(s->available, s->version) != 0);
	if (is_checked(s) && !s->lacks_pending)
		metric_put(out, &updates_metrics[PENDING], name, "", (double)s->pending);
	if (is_checked(s) && s->knows_security)
		metric_put(out, &updates_metrics[SECURITY], name, "", (double)s->security);
}

void updates_collect(struct api *api, struct buf *out)
{
	struct store_node nodes[NODES_MAX];
	struct update all[UPDATES_MAX];

	for (size_t i = 0, n = store_hosts(api->store, nodes, NODES_MAX); i < n; i++) {
		const struct software *s = updates_report(api, nodes[i].node);

		if (s && s->version[0])
			collect_node(nodes[i].name, s, out);
	}
	for (size_t i = 0, n = updates_load(api, all); i < n; i++) {
		uint64_t next_run = update_next_run(&all[i]) / USEC_PER_SEC;

		metric_put(out, &updates_metrics[REMAINING], all[i].spec.name, "",
			   (double)update_nodes(api, &all[i], nodes));
		if (next_run)
			metric_put(out, &updates_metrics[NEXT_RUN], all[i].spec.name, "", (double)next_run);
	}
}
