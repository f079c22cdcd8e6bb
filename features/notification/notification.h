/* SPDX-License-Identifier: Apache-2.0
 * The content of notifications, and their delivery by kedge-worker. features/notification/api/notifier.c decides when
 * to send. */
#ifndef KEDGE_NOTIFICATION_NOTIFICATION_H
#define KEDGE_NOTIFICATION_NOTIFICATION_H

#include "agent/job/job.h"
#include "features/incidents/incident.h"
#include "features/guest_metrics/sample.h"
#include "features/notification/kinds/notification.h"
#include "proto/resource/resource.h"

#define NOTICE_ALERTS_MAX 50 /* listed in one message */

struct notice_alert {
	char key[ALERT_KEY_BYTES_MAX];
	const char *code;
	bool is_critical;
	char object[NAME_BYTES_MAX], text[REASON_BYTES_MAX], remedy[300];
	usec_t since;
	const char *kind;        /* of the object, or NULL */
	char vm[NAME_BYTES_MAX]; /* that it affects, or "" */
	const char *cause;       /* the code of the earlier one from which it follows, or NULL */
	char cause_object[NAME_BYTES_MAX];
	char console[SAMPLE_CONSOLE_BYTES];
};

struct notice_alerts {
	struct notice_alert *v;
	size_t n;
};

struct notice_incident {
	struct incident first; /* without parts if its record was removed */
	bool is_follow_up;     /* it was still open in an earlier message */
	bool is_critical;      /* it is, or one of the further ones */
	size_t n_further;
	struct buf further; /* lines about some of those */
};

enum notice_status {
	NOTICE_FIRING,
	NOTICE_RESOLVED,
	NOTICE_TEST,
	NOTICE_HEARTBEAT,
	NOTICE_INCIDENT,
	NOTICE_SUMMARY,
	/* These deliver nothing (worker/notify.h). */
	NOTICE_PROBE,
	NOTICE_CONTACT,
};

/* One message. It always describes the whole current state of its scope, so a lost or repeated one does no harm. */
struct notice {
	enum notice_status status;
	bool is_of_quorum; /* about the sender's quorum instead of the cluster's alerts */
	bool is_reminder;
	bool is_aftermath; /* a cause has ended, and nothing but its consequences is new */
	const char *cluster, *cluster_id, *node;
	const char *web; /* the address of the web UI */
	usec_t time;
	struct notice_alerts firing, resolved;
	size_t n_firing;       /* including those that are not listed */
	size_t n_consequences; /* among those */
	size_t n_silenced;
	const struct notice_incident *incident; /* for NOTICE_INCIDENT, which may also carry the alerts */
	const char *headline, *summary;         /* for NOTICE_SUMMARY */
};

/* ---- message.c [any] ---- */

#define NOTICE_TIME_BYTES 40

/* The receiver's zone, or else this machine's. NULL: UTC. */
const struct calendar_zone *notice_zone(const struct notification_spec *to);
void notice_local_time(const struct notification_spec *to, usec_t wall, char ret[NOTICE_TIME_BYTES]);
/* "critical", "warning" or "info". */
const char *notice_severity(const struct notice *n);
const char *notice_status_name(const struct notice *n);
/* These append the page that it is about, and the affected VMs with commas. */
void notice_link(const struct notice *n, struct buf *ret);
void notice_vms(const struct notice *n, struct buf *ret);
void notice_title(const struct notice *n, char *ret, size_t size);
void notice_text(const struct notice *n, const struct notification_spec *to, struct buf *ret);
/* The keys of the webhook format, into an open map. */
void notice_pack(const struct notice *n, const struct notification_spec *to, struct pack *p);

/* ---- incident_queue.c [loop] ---- */

struct silences;

#define INCIDENT_IDS_MAX 24

struct incident_ids {
	size_t n;
	uint64_t v[INCIDENT_IDS_MAX];
};

/* What a receiver has been told. */
struct incident_progress {
	uint64_t seen;               /* those up to this one are dealt with, unless they are in a list */
	struct incident_ids waiting; /* not due yet */
	struct incident_ids open;    /* sent before their end */
};

struct incident_queue {
	struct incident_progress progress;
	uint64_t created; /* the receiver's entry in the log; it gets no earlier incidents */
	bool is_wanted, is_critical_only, wants_ends, is_throttled;
	const struct silences *silences;
};

/* Has it been sent, or found to need no message? */
bool incident_is_dealt_with(const struct incident_progress *progress, uint64_t id);
/* Advance @q. True: it is valid once @ret has been delivered, whose incident and buffer the caller frees. */
bool incident_queue_next(struct store *s, struct incident_queue *q, struct notice_incident *ret);

/* ---- formats.c [any] ---- */

/* Do people read its messages? Otherwise a program does, which relies on the scopes of the webhook format. */
bool notification_is_for_people(const struct notification_spec *to);
/* The body of a webhook, and its headers, each of which ends with a newline. */
void notice_webhook(const struct notice *n, const struct notification_spec *to, struct buf *ret,
		    struct buf *ret_headers);

/* ---- delivery.c [loop] ---- */

struct delivery;

struct delivery_request {
	struct uv_loop_s *loop;
	const struct worker_settings *settings;
	const struct notification_spec *to;
	const char *secret;        /* the value of to->secret */
	const char *refresh_token; /* that of to->oauth2.refresh_token */
	const struct notice *notice;
	/* Called once, never from delivery_start(). @error is NULL on success. The delivery is freed afterwards. */
	void (*done)(void *ctx, const char *error);
	void *ctx;
};

/* Nothing of @request needs to stay valid. */
struct delivery *delivery_start(const struct delivery_request *request);
/* A message as kedge-worker gets it, including the credentials. */
struct delivery_parcel {
	bool is_mail;
	struct message_bin spec, body;
};

/* The result points into the two buffers. It is useless if @e is set. */
struct delivery_parcel delivery_pack(const struct delivery_request *request, struct buf *spec, struct buf *body,
				     struct err *e);
/* Of @request, it uses only the loop, the settings and the callback. */
struct delivery *delivery_start_parcel(const struct delivery_request *request, struct delivery_parcel parcel);
/* Kill the worker. @done still follows. NULL is allowed. */
void delivery_cancel(struct delivery *d);

#endif
