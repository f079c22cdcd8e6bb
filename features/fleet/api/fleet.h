/* SPDX-License-Identifier: Apache-2.0
 * The methods and alerts of a fleet, and the state that their files share. Everything is [loop]. */
#ifndef KEDGE_API_FLEET_H
#define KEDGE_API_FLEET_H

#include "agent/api/kinds.h"
#include "features/fleet/fleet.h"

struct trouble_list;

/* One kedge-fleet. A cluster can be both a hub and a site. */
struct fleet_side {
	struct api *api;
	struct ctl *ctl;
	bool is_hub, is_wanted;
	struct fleet_process process;
	uint64_t starts; /* tells the replies for an earlier process apart */
	usec_t next_start, heard;
	usec_t connected; /* when the site last had its hub, or began to lead */
	unsigned busy;    /* requests of the process in progress */
	unsigned readers; /* of images, on other threads */
	struct fleet_summary summary;
	struct buf figures, troubles; /* the lists of the last fleet_figures and fleet_troubles */
	struct fleet_scan {
		const char *kind; /* NULL: none is in progress */
		char after[NAME_BYTES_MAX];
		uint64_t changes, applied; /* of the store, when it began */
		uint64_t sent;             /* the process has all revisions up to this one */
		usec_t spent, next;
	} scan;
};

struct fleet {
	struct fleet_side hub, site;
	struct fleet_waiter {
		struct request *request; /* NULL: the slot is free */
		uint64_t id;
		usec_t deadline;
		const struct fleet_side *side;
	} waiters[FLEET_CALLS_MAX];
};

/* ---- fleet_requests.c: what kedge-fleet asks of kedged ---- */

void fleet_serve_call(struct fleet_side *side, const struct fleet_call *call);
void fleet_serve_save(struct fleet_side *side, const struct fleet_save *save);
void fleet_serve_revocation(struct fleet_side *side, const struct fleet_save *save);
void fleet_serve_keep(struct fleet_side *side, const struct fleet_keep *keep);
void fleet_serve_witness(struct fleet_side *side);
/* Replace FLEET_STATE_KEY of an object, which is created with its defaults if necessary. */
void fleet_put_state(struct api *api, const struct kind_ops *ops, const char *name, struct message_bin state,
		     struct change *c);

/* ---- fleet_methods.c ---- */

extern const struct param params_fleet_status[], params_fleet_call[], params_fleet_token[], params_fleet_resume[],
	params_token_seed[];
extern const struct result fleet_call_result, fleet_token_result;
void method_fleet_status(struct api *api, struct request *r);
void method_fleet_call(struct api *api, struct request *r);
int method_fleet_token(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_fleet_token_created(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_fleet_resume(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
/* The addresses of the cluster's nodes, without its witness; "" if they do not fit. */
void fleet_list_addresses(struct api *api, char ret[FLEET_ADDRESSES_BYTES_MAX]);
int method_token_seed(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
void fleet_answer(struct fleet *f, struct fleet_reply *reply);
/* Keep @r until @side responds, and return the ID for that. 0: there are too many, and it was refused. */
uint64_t fleet_await(struct fleet *f, const struct fleet_side *side, struct request *r);
/* NULL: no such request waits. */
struct request *fleet_take_waiter(struct fleet *f, const struct fleet_side *side, uint64_t id);
/* Fail the requests whose deadline is before @now, or whose process has exited. */
void fleet_expire(struct fleet *f, usec_t now);

/* ---- fleet_images.c ---- */

extern const struct param params_fleet_read[];
extern const struct result fleet_piece_result;
void method_fleet_read(struct api *api, struct request *r);
void fleet_take_piece(struct fleet_side *side, struct fleet_piece *piece);
void fleet_serve_read(struct fleet_side *side, const struct fleet_read *read);

/* ---- fleet_rollouts.c ---- */

extern const struct param params_fleet_approve[], params_fleet_retry[];
int method_fleet_approve(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_fleet_retry(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);

/* ---- fleet_revocations.c ---- */

extern const struct param params_fleet_revoke[], params_fleet_revocations[];
extern const struct result fleet_revocations_result;
int method_fleet_revoke(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_fleet_cancel_revocation(struct api *api, const struct msgpack_object *params, struct change *c,
				   struct err *e);
int method_fleet_revocations(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* @state is a fleet_revocation. */
void fleet_put_revocation(const char *name, struct message_bin state, struct change *c);

/* ---- site_secrets.c ---- */

/* Append the name of each secret of the @site, in NAME_BYTES_MAX bytes. */
void fleet_list_site_secrets(struct api *api, const char *site, struct buf *ret);
/* For kind_ops.validate: keep the stored secrets that the document does not name. */
int fleet_merge_site_secrets(struct plan *plan, struct mistake *m);

/* ---- kinds/fleet.c ---- */

struct fleet_credential fleet_credential_load(struct api *api, const char *site);
void fleet_find_alerts(struct trouble_list *l);

#endif
