/* SPDX-License-Identifier: Apache-2.0
 * What administrators and other nodes can ask for: requests, the methods behind them, and what they are shown.
 * Everything is [loop]. */
#ifndef KEDGE_API_API_H
#define KEDGE_API_API_H

#include "agent/api/requests/authorize.h"
#include "agent/api/vms/health_check.h"
#include "agent/api/vms/platform.h"
#include "agent/api/vms/restart.h"
#include "agent/config.h"
#include "agent/devices/devices.h"
#include "agent/host/host.h"
#include "agent/image/image.h"
#include "agent/job/job.h"
#include "agent/migration/migration.h"
#include "agent/service/service.h"
#include "net/net.h"
#include "agent/node/node.h"
#include "agent/pki/pki.h"

struct alerts;
struct ctl;

/* What the core measures of itself. */
struct vitals {
	usec_t lease_margin; /* the lowest of the last minute; USEC_INFINITY: there has been no lease */
	usec_t longest_turn; /* of the last minute */
	uint64_t lease_expirations;
	unsigned sync_ms;
	bool is_removed;
	struct crash_loop {
		bool is_crashing; /* repeatedly */
		uint64_t entry;   /* of the Raft log, on which it does; 0: on none */
	} crashes[NODES_MAX + 1]; /* by node */
};

/* What requests are answered from, and what they set going. All of it must stay.
 *
 * Each of the two loops has one. On the service loop, @store, @consensus, @node and @net are copies and proxies. */
struct api {
	enum bridge_side side;
	const struct core *core;
	struct vitals vitals;
	struct uv_loop_s *loop;
	node_id_t self;
	const char *name;    /* of this node */
	const char *listen;  /* "host:port" */
	const char *cluster; /* its identity */
	const struct timing *timing;
	usec_t way_back; /* after an upgrade, before the cluster's level rises */
	const char *ca_fingerprint;
	const struct buf *ca_cert, *ca_key; /* the key is empty on a node without it; a rotation changes them */
	const struct pki_ca *ca;
	usec_t next_recheck; /* of open connections, for revoked certificates */

	const struct config *config;
	const char *dir; /* the data directory */
	uint32_t number; /* in this node's certificate */
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	struct net *net;
	struct ctl *ctl;
	struct controllers *controllers;
	void **features; /* see feature_state() */

	/* Only on the core loop; NULL on the other. */
	struct self *membership;
	struct pki *pki;
	struct guests *guests;
	struct volumes *volumes;
	struct images *images;
	struct power *power;
	struct console *console;
	struct migrations *migrations;
	struct devices *devices;
	struct cards *cards;

	/* Only on the service loop. */
	struct jobs *jobs;
	struct disk_stream *disk_streams;
	struct list_cache *list_cache; /* NULL: empty */
	uint64_t addresses_agreed;     /* store_changes() when every guest used the address that its NIC allows */
	bool is_leader_silent;         /* while a status is answered here in place of a leader that grants leases */

	const struct principal *caller; /* while a method's handler runs; NULL otherwise */

	void *ctx;
	/* Somebody at @from was refused @what: for the log. */
	void (*refused)(void *ctx, const char *from, const char *what);
	/* Why the others want no link with this node, for an administrator; NULL: they take it for a member. */
	const char *(*out_problem)(void *ctx);
	/* Why @node is silent, if it said so; NULL: it did not. */
	const char *(*peer_problem)(void *ctx, node_id_t node);
	/* @node may be found at @address. False: it has a link, or is this node. */
	bool (*hint)(void *ctx, node_id_t node, const char *address);
	/* On the core loop: see crashes_skip(). */
	int (*skip_entry)(void *ctx, uint64_t index, bool force, bool dry_run, struct err *e);
	/* Has @node ever said a word to this one? */
	bool (*was_heard)(void *ctx, node_id_t node);
	/* What a round trip to @node takes, where that is too long for the timing profile; else 0. */
	usec_t (*slow_link)(void *ctx, node_id_t node);
	/* When the cluster's level will rise if nothing changes, on the wall clock; 0: it will not. Until then the
	 * release before can be put back. */
	usec_t (*level_rises_at)(void *ctx);
	/* A new cluster has not reached its feature level yet. Changes wait for that. */
	bool (*is_founding)(void *ctx);
	/* [any] Is there enough free space to encrypt this node's files? */
	int (*can_convert)(void *ctx, struct err *e);
	/* Re-execute kedged. */
	void (*restart)(void *ctx);
};

/* core_call() from either loop. */
static inline void api_call_core(struct api *api, void (*function)(void *core_api, void *arg), void *arg)
{
	if (api->side == BRIDGE_CORE)
		function(api, arg);
	else
		core_call(api->core, function, arg);
}

/* ---- certs.c ---- */

/* Before each read from a control connection. False: its certificate is revoked, and it was told so and closed. */
bool certs_admit(struct api *api, struct net_conn *conn);
/* Close the idle connections of revoked certificates; it does so at most twice a second. */
void certs_close_revoked(struct api *api, usec_t now);
/* C6: the CA has changed. Fail the remote requests that are still on their way to another node. */
void certs_abort_requests(struct ctl *ctl);

/* ---- controller.c: the nodes' reports to the leader ---- */

/* Once per turn, after node_step(). */
void controllers_step(struct api *api);
/* PEER_READINESS; true if it was one. */
bool controllers_frame(struct api *api, node_id_t from, const uint8_t *p, size_t n);
/* After the loop has ended. */
void controllers_free(struct api *api);

/* ---- disk_stream.c ---- */

/* Once per turn: close idle streams. */
void disk_streams_step(struct api *api);
/* After the loop has ended. */
void disk_streams_free(struct api *api);

/* ---- ctl.c: requests from administrators and from other nodes ---- */

struct ctl *ctl_new(struct api *api);
/* Every proposal must be over. NULL is allowed; returns NULL. */
struct ctl *ctl_free(struct ctl *ctl);
void ctl_open(struct ctl *ctl, struct net_conn *conn);
void ctl_data(struct ctl *ctl, struct net_conn *conn, const uint8_t *p, size_t n);
void ctl_closed(struct ctl *ctl, struct net_conn *conn);
/* PEER_FORWARD and PEER_ANSWER; true when it was one. */
bool ctl_frame(struct ctl *ctl, node_id_t from, const uint8_t *p, size_t n);
/* [core] Is this such a frame, and one for the core's own requests? */
bool ctl_frame_is_for_core(const uint8_t *p, size_t n);
/* [service] Discard the upload of a client that is gone. */
void ctl_end_upload(struct api *api, const void *uploader);
void ctl_link_down(struct ctl *ctl, node_id_t node);
/* Once per turn, after node_step(). True: there is more to do, at once. */
bool ctl_step(struct ctl *ctl);

/* Requests with the rights of @who, which must not be a node, and must last as long as the caller. Use this for
 * everything that comes from outside. */
struct caller ctl_caller_as(struct ctl *ctl, const struct principal *who);
/* Requests in the name of who sent @r. */
struct caller ctl_caller_for(struct request *r);
/* Reports of this node itself. Only for internal methods. */
struct caller api_caller(struct api *api);

/* The answer to @r, as struct images_config has it. */
void ctl_answer(struct request *r, int code, const char *text, const struct buf *result);
/* Instead of that, an error with its @keys, which may be NULL. */
void ctl_fail_with(struct request *r, int code, const char *text, const struct err_keys *keys);

/* Open a successful response with the msgid 0, up to its result map. */
void ctl_begin_result(struct pack *p);

/* Pack [1, msgid, error, nil]. */
void ctl_pack_error(struct buf *out, uint64_t msgid, int code, const char *text);

/* ---- join.c: who came with a token ---- */

void join_open(struct ctl *ctl, struct net_conn *conn);
void join_data(struct net_conn *conn, const uint8_t *p, size_t n);
void join_closed(struct net_conn *conn);
bool join_secret(struct store *store, const char *id, uint8_t ret[32]);

/* ---- power.c ---- */

/* For api->power. */
struct power *site_open_power(struct api *api);

/* ---- spec.c ---- */

struct vm_spec;

/* What the table `specs` has of the VM @name; the other fields are empty. */
void spec_of_vm(struct store *store, const char *name, struct vm_spec *ret);

/* ---- networks.c ---- */

/* The cards with which @vm would start on the node called @node. */
void cards_on(struct store *store, const char *vm, const char *node, struct hypervisor_cards *ret);
/* The NICs that have an address or a grant, to be freed. */
struct lan_given *networks_given(struct store *store, size_t *ret_n);
size_t networks_granted_to(struct store *store, const char *vm, struct lan_given ret[VM_CARDS_MAX]);
/* Only those with an address. */
size_t networks_given_to(struct store *store, const char *vm, struct lan_given ret[VM_CARDS_MAX]);
/* [loop] Are there VMs, and has none of them a card in `lan`? Before the first one it is what they will have. */
bool network_lan_is_unused(struct store *store);
/* The networks of the cluster, all but `lan`, as they are there. Returns the number. */
size_t networks_on(struct store *store, const char *node, struct lan_network ret[NETWORKS_MAX]);

/* ---- alerts.c: the leader keeps in the state what is wrong, with an event when it begins and when it ends ---- */

struct alerts *alerts_new(struct api *api);
/* NULL is allowed; returns NULL. */
struct alerts *alerts_free(struct alerts *a);
/* Once per turn. */
void alerts_step(struct alerts *a);

#endif
