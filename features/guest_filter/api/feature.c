/* SPDX-License-Identifier: Apache-2.0
 * Keeps each host's list of the services that trust it by its address (net/lan/filter_trusted.h).
 *
 * The core loop lists them from the state. A thread adds the node's NFS mounts, resolves the names and writes the
 * table, after each change of the list and periodically. A name that does not resolve keeps its last addresses. */
#include "agent/api/feature.h"

#include "agent/api/objects/controller.h"
#include "agent/api/vms/networks.h"
#include "agent/service/service.h"
#include "base/features.h"
#include "features/audit/kinds/audit_target.h"
#include "features/backup/kinds/backup_target.h"
#include "features/encryption/kinds/key_provider.h"
#include "features/load_balancers/kinds/management.h"
#include "net/lan/filter_trusted.h"

#include <arpa/inet.h>
#include <mntent.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define REPORT "guest-filter"

static constexpr usec_t LIST_EVERY = 250 * USEC_PER_MS;
static constexpr usec_t RESOLVE_EVERY = 30 * USEC_PER_SEC;
static constexpr uint16_t NFS_PORT = 2049;

extern const struct feature guest_filter_feature[];

/* Lists of them are compared byte by byte. */
struct endpoint {
	char host[254];
	uint16_t port, type;
};

struct resolved {
	struct endpoint endpoint;
	struct lan_ip ip;
};

struct update {
	uv_work_t work;
	struct guest_filter *state; /* NULL once the feature is closed */
	struct buf endpoints, known;
	struct err error;
};

struct guest_filter {
	struct update *update;
	struct buf endpoints; /* of the last update */
	struct buf known;     /* its struct resolved */
	uint64_t changes;     /* of the store, when @endpoints were last compared */
	usec_t next_list, next_update, next_report;
	unsigned failures; /* in a row */
	char problem[REASON_BYTES_MAX];
};

/* ---- listing ---- */

/* @authority is HOST or HOST:PORT, and may be followed by a path. An IPv6 address is skipped. */
static void add_endpoint(struct buf *all, enum trusted_type type, const char *authority, uint16_t port)
{
	const size_t n = strcspn(authority, ":/?#");
	struct endpoint e = {.type = type, .port = port};

	if (n == 0 || n >= sizeof e.host || authority[0] == '[')
		return;
	memcpy(e.host, authority, n);
	if (authority[n] == ':')
		e.port = (uint16_t)strtoul(authority + n + 1, nullptr, 10);
	buf_append(all, &e, sizeof e);
}

/* Azure's key vaults share their addresses with other services, and SMB and S3 require a credential. */
static const struct {
	const struct kind *kind;
	const char *scheme;
	uint16_t port;
	enum trusted_type type;
} sources[] = {
	{&backup_target_kind, "nfs://", NFS_PORT, TRUSTED_NFS}, {&key_provider_kind, "http://", 80, TRUSTED_KEYS},
	{&key_provider_kind, "https://", 443, TRUSTED_KEYS},    {&audit_target_kind, "tcp://", 514, TRUSTED_AUDIT},
	{&audit_target_kind, "tls://", 6514, TRUSTED_AUDIT},
};

static void list_source(struct store *store, size_t i, struct buf *all)
{
	char name[1][NAME_BYTES_MAX], after[NAME_BYTES_MAX] = "", url[PATH_BYTES_MAX];
	const size_t n = strlen(sources[i].scheme);

	while (store_resource_names(store, sources[i].kind->name, after, name, 1) > 0) {
		char type[NAME_BYTES_MAX] = "";
		struct buf spec = {0};
		struct unpack u;

		memcpy(after, name[0], sizeof after);
		(void)store_spec(store, sources[i].kind->name, after, &spec);
		(void)unpack_str(unpack_key(kind_open(&u, &spec), "type"), type, sizeof type);
		if (unpack_str(unpack_key(u.root, "url"), url, sizeof url) &&
		    strncasecmp(url, sources[i].scheme, n) == 0 && strcmp(type, KEY_PROVIDER_AZURE) != 0)
			add_endpoint(all, sources[i].type, url + n, sources[i].port);
		unpack_free(&u);
		buf_free(&spec);
	}
}

/* A witness often shares its machine, such as the NAS, so only its port is listed. */
static void list_members(struct api *api, struct buf *all)
{
	struct store_node nodes[NODES_MAX];
	char address[NAME_BYTES_MAX];
	struct buf spec = {0};
	struct unpack u;

	for (size_t i = 0, n = store_nodes(api->store, nodes, NODES_MAX); i < n; i++) {
		add_endpoint(all, TRUSTED_API, nodes[i].address, 0);
		if (!store_node_is_witness(&nodes[i]))
			add_endpoint(all, TRUSTED_HOST, nodes[i].address, 0);
	}
	(void)store_spec(api->store, MANAGEMENT_KIND, MANAGEMENT_NAME, &spec);
	if (unpack_str(unpack_key(kind_open(&u, &spec), "address"), address, sizeof address)) {
		struct management_spec management;

		note_read(&management_kind, u.root, &management);
		add_endpoint(all, TRUSTED_API, address, (uint16_t)management.port);
	}
	unpack_free(&u);
	buf_free(&spec);
}

static void list_endpoints(struct api *api, struct buf *ret)
{
	struct lan_network networks[NETWORKS_MAX];
	bool has_gateway = false;

	for (size_t i = 0, n = networks_on(api->store, api->name, networks); i < n; i++)
		has_gateway |= lan_has_gateway(&networks[i]);
	if (!has_gateway)
		return;
	list_members(api, ret);
	for (size_t i = 0; i < ARRAY_LEN(sources); i++)
		list_source(api->store, i, ret);
}

/* ---- on the thread ---- */

/* Such a mount may hold a target of the type directory, or a pool. */
static void list_mounts(struct buf *all)
{
	FILE *mounts = setmntent("/proc/self/mounts", "re");
	char line[4096], host[LAN_ADDRESS_BYTES_MAX];
	struct mntent m;

	while (mounts && getmntent_r(mounts, &m, line, sizeof line)) {
		const char *address = hasmntopt(&m, "addr"), *port = hasmntopt(&m, "port");
		const uint16_t number = port ? (uint16_t)strtoul(port + strlen("port="), nullptr, 10) : 0;

		if (strncmp(m.mnt_type, "nfs", strlen("nfs")) == 0 && address &&
		    sscanf(address, "addr=%45[^,]", host) == 1 && !strchr(host, ':'))
			add_endpoint(all, TRUSTED_NFS, host, number ? number : NFS_PORT);
	}
	if (mounts)
		(void)endmntent(mounts);
}

/* Append the IPv4 addresses of @endpoint, or else those that it had. */
static void resolve(struct update *u, const struct endpoint *endpoint, int flags, struct buf *ret)
{
	const struct resolved *known = (const void *)u->known.data;
	struct addrinfo *found = nullptr;
	const int rc = getaddrinfo(endpoint->host, nullptr,
				   &(struct addrinfo){.ai_flags = flags, .ai_socktype = SOCK_STREAM}, &found);
	const size_t before = ret->len;

	for (const struct addrinfo *a = found; a; a = a->ai_next) {
		struct resolved r = {.endpoint = *endpoint};

		if (a->ai_family != AF_INET)
			continue;
		memcpy(r.ip.bytes, &((const struct sockaddr_in *)(const void *)a->ai_addr)->sin_addr, 4);
		buf_append(ret, &r, sizeof r);
	}
	if (rc == 0) {
		freeaddrinfo(found);
		return;
	}
	for (size_t i = 0; i < u->known.len / sizeof *known; i++)
		if (memcmp(&known[i].endpoint, endpoint, sizeof *endpoint) == 0)
			buf_append(ret, &known[i], sizeof *known);
	if (ret->len == before && !(flags & AI_NUMERICHOST))
		(void)err_set(&u->error, PROTO_E_UNREACHABLE, "cannot resolve the name of %s: %s",
			      filter_trusted_name(endpoint->type), gai_strerror(rc));
}

/* DNS servers rotate their answers, and a table whose text changes is written again. */
static int compare_cb(const void *a, const void *b)
{
	return memcmp(&((const struct resolved *)a)->ip, &((const struct resolved *)b)->ip, sizeof(struct lan_ip));
}

static void write_table(struct update *u, int flags)
{
	const struct endpoint *endpoints = (const void *)u->endpoints.data;
	struct trusted_service *services;
	struct buf found = {0};
	struct resolved *all;
	size_t n;

	for (size_t i = 0; i < u->endpoints.len / sizeof *endpoints; i++)
		resolve(u, &endpoints[i], flags, &found);
	all = (void *)found.data;
	n = found.len / sizeof *all;
	if (n > 0)
		qsort(all, n, sizeof *all, compare_cb);
	services = xcalloc(n + 1, sizeof *services);
	for (size_t i = 0; i < n; i++)
		services[i] = (struct trusted_service){(enum trusted_type)all[i].endpoint.type, all[i].endpoint.port,
						       all[i].ip};
	u->error.code = filter_trusted_set(services, n, &u->error) < 0 ? PROTO_E_INTERNAL : u->error.code;
	free(services);
	buf_free(&u->known);
	u->known = found;
}

/* Literal addresses do not wait for DNS. The table of an earlier kedged stays until the names are resolved. */
static void update_cb(uv_work_t *work)
{
	struct update *u = CONTAINER_OF(work, struct update, work);

	if (u->endpoints.len > 0)
		list_mounts(&u->endpoints);
	if (u->known.len > 0 || !filter_trusted_exists())
		write_table(u, AI_NUMERICHOST);
	write_table(u, 0);
}

/* ---- on the core loop ---- */

static void updated_cb(uv_work_t *work, int)
{
	struct update *u = CONTAINER_OF(work, struct update, work);
	struct guest_filter *s = u->state;

	if (s) {
		s->update = nullptr;
		s->known = u->known;
		s->failures = u->error.code ? s->failures + 1 : 0;
		text_fit(s->problem, sizeof s->problem, u->error.text);
	} else {
		buf_free(&u->known);
	}
	buf_free(&u->endpoints);
	free(u);
}

/* True: the list differs from that of the last update. */
static bool refresh_list(struct api *api, struct guest_filter *s)
{
	struct buf before = s->endpoints;
	bool differs;

	s->changes = store_changes(api->store);
	s->endpoints = (struct buf){0};
	list_endpoints(api, &s->endpoints);
	differs = before.len != s->endpoints.len ||
		  (before.len > 0 && memcmp(before.data, s->endpoints.data, before.len) != 0);
	buf_free(&before);
	return differs;
}

static void core_step(struct api *api)
{
	struct guest_filter *s = feature_state(api, guest_filter_feature);
	const usec_t now = clock_boottime();

	if (s->update || now < s->next_list || lan_is_loopback(api->listen) ||
	    store_level(api->store) < FEATURE_GUEST_FILTER)
		return;
	s->next_list = now + LIST_EVERY;
	if (!(s->changes != store_changes(api->store) && refresh_list(api, s)) &&
	    (s->endpoints.len == 0 || now < s->next_update))
		return;
	s->next_update = now + RESOLVE_EVERY;
	s->update = xcalloc(1, sizeof *s->update);
	*s->update = (struct update){.state = s, .known = s->known};
	s->known = (struct buf){0};
	buf_append(&s->update->endpoints, s->endpoints.data, s->endpoints.len);
	CHECK(service_queue_work(api->loop, &s->update->work, update_cb, updated_cb) == 0);
}

/* A report replaces the previous one, so this is part of each. It causes one only before that would expire. */
static bool core_report(struct api *api, struct pack *p)
{
	struct guest_filter *s = feature_state(api, guest_filter_feature);
	const usec_t now = clock_boottime();

	if (s->failures < 2)
		return false;
	pack_key(p, REPORT);
	pack_map(p);
	pack_kv_str(p, "problem", s->problem);
	pack_end(p);
	if (now < s->next_report)
		return false;
	s->next_report = now + node_timing(api->node)->takeover / 4;
	return true;
}

static void core_close(struct api *api)
{
	struct guest_filter *s = feature_state(api, guest_filter_feature);

	if (s->update)
		s->update->state = nullptr;
	s->next_list = USEC_INFINITY;
	buf_free(&s->endpoints);
	buf_free(&s->known);
}

/* ---- on the leader ---- */

static const struct alert_type alerts[] = {
	{.code = "guest-filter-incomplete",
	 .severity = ALERT_WARNING,
	 .cause = "A node cannot keep the guests of managed networks from a [service that trusts its "
		  "address](../reference/networks.md#services-that-trust-the-nodes).",
	 .remedy = "repair the node's DNS or nftables, or give the service's IP address in its URL"},
	{0},
};

static void find_alerts(struct trouble_list *l)
{
	struct store_node nodes[NODES_MAX];
	char problem[REASON_BYTES_MAX];

	for (size_t i = 0, n = store_hosts(l->api->store, nodes, NODES_MAX); i < n; i++)
		if (unpack_str(controller_report(l->api, nodes[i].node, REPORT, "problem"), problem, sizeof problem))
			(void)trouble_add(l, &alerts[0], nodes[i].name, "guests on node %s can use its address: %s",
					  nodes[i].name, problem);
}

const struct feature guest_filter_feature[] = {{
	.state_bytes = sizeof(struct guest_filter),
	.alerts = alerts,
	.find_alerts = find_alerts,
	.core = {.step = core_step, .report = core_report, .close = core_close},
}};
