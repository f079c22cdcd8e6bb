/* SPDX-License-Identifier: Apache-2.0
 * A site's kedge-fleet. It is sequential: while it waits for anything, uplink_pump() keeps relaying the hub's calls. */
#ifndef KEDGE_FLEET_UPLINK_H
#define KEDGE_FLEET_UPLINK_H

#include "features/fleet/channel.h"
#include "features/fleet/rules.h"
#include "net/net.h"
#include "proto/call.h"

struct uplink_answer {
	struct buf bytes;
	struct unpack opened; /* its root is the result */
	struct err error;
};

struct uplink {
	struct web_pipe kedged;
	struct fleet_link_spec link;
	uint64_t uid; /* of the link; 0: not known yet */
	struct fleet_credential credential;
	struct fleet_record records[FLEET_ROLLOUTS_MAX];
	struct soak {
		usec_t applied; /* or when it last waited for a permit */
		usec_t began, permit_ends;
		usec_t window_ends;                    /* of the last permit of either sort */
		usec_t retry_at, backoff;              /* while the offer waits for a job */
		usec_t outdated_since;                 /* since when only restarts are missing; 0: that is not so */
		bool is_updating;                      /* a host update or a patch run of the rollout is not complete */
		bool awaits_turn;                      /* a VM waits as its start order asks */
		char doubt[REASON_BYTES_MAX];          /* an alert that must clear */
		char restarted[FLEET_ALERT_SET_BYTES]; /* a checksum and a space for each VM */
	} soaks[FLEET_ROLLOUTS_MAX];
	struct held {
		struct buf offer;  /* the last one */
		uint64_t allowed;  /* see struct fleet_terms */
		uint64_t compared; /* the log index at which drift was last looked for */
		usec_t next_correction;
		bool has_drift;                /* that a correction can undo */
		char unpruned[PATH_BYTES_MAX]; /* "KIND NAME " for each object that could not be deleted */
	} held[FLEET_ROLLOUTS_MAX];
	const char *dir;                       /* of a witness host, which has no kedged; otherwise NULL */
	struct buf witnesses;                  /* a queue of fleet_witness */
	char inviting_node[ADDRESS_BYTES_MAX]; /* has issued the token for a witness */
	struct channel hub;
	struct fleet_hub_release release;
	usec_t heard, pinged, next_summary;
	struct fleet_summary summary;
	struct buf offers;                          /* a queue of messages */
	struct buf reported;                        /* last, on this connection */
	uint64_t relayed[2 * FLEET_SITE_CALLS_MAX]; /* the hub's IDs of calls in progress */
	struct {
		struct fleet_month months[FLEET_MONTHS];
		usec_t next_read, next_refresh;
	} availability;
	uint64_t connections;
	usec_t next_dial, dial_backoff;
	struct uplink_answer *awaited;
	struct fleet_addresses addresses; /* from the hub, if @has_addresses; they are not stored yet */
	bool has_addresses;
	enum rebuild_state { REBUILD_NONE, REBUILD_ACTIVE, REBUILD_FAILED, REBUILD_DONE } rebuild; /* the last one */
};

/* An offer with its context opened. */
struct task {
	struct fleet_offer offer;
	const struct msgpack_object *context;
	bool is_unproven;   /* see struct fleet_record */
	bool is_correction; /* of drift */
};

/* uplink.c. Connect if that is due, and store new addresses. True: it has done either, so a report is due. */
bool uplink_keep_connected(struct uplink *u);
/* Begin a new enrolment if the token has changed. */
void uplink_prepare(struct uplink *u);
[[noreturn]] void uplink_run(void);

/* uplink_io.c. The process exits when kedged closes the link, or the fleet link names another hub. */
void uplink_pump(struct uplink *u);
void uplink_send(struct uplink *u, const struct message_type *type, const void *message);
/* Close and free the map @params, and call a method of this site. Returns the result, or NULL. Free @ret afterwards. */
const struct msgpack_object *uplink_call(struct uplink *u, const char *user, enum net_role role, const char *method,
					 struct pack *params, struct uplink_answer *ret);
void uplink_answer_free(struct uplink_answer *a);
/* Send kedged another request than a call. */
const struct msgpack_object *uplink_ask(struct uplink *u, const struct message_type *type, const void *message,
					struct uplink_answer *ret);
/* Take the first of the queue @witnesses. */
bool uplink_next_witness(struct uplink *u, struct fleet_witness *ret);
/* Returns when the credential and the records are committed. */
void uplink_save(struct uplink *u);

/* uplink_proxy.c: ask the proxy, to which the non-blocking @fd is connecting, for a tunnel to @hub. */
int uplink_open_tunnel(struct uplink *u, int fd, const struct fleet_address *hub, struct err *e);

/* uplink_report.c */
const struct msgpack_object *uplink_read(struct uplink *u, const char *method, const char *kind,
					 struct uplink_answer *ret);
void uplink_report(struct uplink *u, const struct msgpack_object *status);
/* Update u->rebuild. False: the jobs cannot be read. */
bool uplink_find_rebuild(struct uplink *u);
/* Copy the lowest or the highest release that a node runs to @ret, without its build, or "". */
void uplink_find_release(struct uplink *u, bool wants_highest, char ret[FLEET_VERSION_BYTES]);

/* uplink_availability.c: before each report. */
void uplink_update_months(struct uplink *u);

/* uplink_health.c: note the objects in the @changes of an apply. False: they do not fit. */
bool uplink_note_objects(struct fleet_record *r, const struct msgpack_object *changes);
/* Set the text of @ret unless all of them are ready, and restart a VM if that is due. False: one has failed. */
bool uplink_check_objects(struct uplink *u, const struct fleet_record *r, struct fleet_result *ret);

/* uplink_documents.c: pack `documents` and `files` as the site applies them into the open map @p. Returns 1, 0 if no
 * document is left, or an error. */
int uplink_pack_documents(struct uplink *u, const struct task *t, bool omits_host_updates, struct pack *p,
			  struct err *e);
/* Is the text under @key of @map this @value? */
bool uplink_says(const struct msgpack_object *map, const char *key, const char *value);

/* uplink_apply.c. PROTO_E_NOT_YET: it waits for a download, a permit or a VM to stop. */
int uplink_apply(struct uplink *u, struct fleet_record *r, const struct task *t, struct err *e);
/* Stop waiting for the replacement of system disks. */
void uplink_end_replacement(struct uplink *u, struct fleet_record *r);
/* Try again to delete @unpruned, and describe the first that remains, or set "". */
void uplink_prune_again(struct uplink *u, struct held *held, char ret[REASON_BYTES_MAX]);
/* Describe how the site differs from @t, or set "". False: that is unknown for now. */
bool uplink_find_drift(struct uplink *u, struct fleet_record *r, const struct task *t, char ret[REASON_BYTES_MAX]);

/* uplink_alerts.c: the alerts before a version is applied. */
void uplink_note_alerts(const struct msgpack_object *alerts, char ret[FLEET_ALERT_SET_BYTES]);
/* FLEET_ALERTED, with the alert in @ret. Otherwise FLEET_PASSED, or FLEET_SOAKING if an alert extends the soak, which
 * is in @ret if it must clear. Once
 * @is_due, earlier versions and other objects have had their time to recover. */
enum fleet_outcome uplink_judge_alerts(const struct fleet_record *r, const struct msgpack_object *alerts, bool is_due,
				       char ret[PATH_BYTES_MAX]);

/* uplink_witness.c: do the site's part of getting a witness. */
void uplink_take_witness(struct uplink *u, const struct fleet_witness *w);

/* witness_host.c */
[[noreturn]] void witness_host_run(const char *dir);
void witness_host_save(const struct uplink *u);

/* uplink_rollouts.c: judge the soaking rollouts by @status, and apply the next offer. True: call it again soon. */
bool uplink_step_rollouts(struct uplink *u, const struct msgpack_object *status);

#endif
