/* SPDX-License-Identifier: Apache-2.0
 * What is wrong with the cluster, as this node can tell: for people, for monitoring, and for the log of events. [loop]
 */
#ifndef KEDGE_API_TROUBLES_H
#define KEDGE_API_TROUBLES_H

#include "agent/api/alerts/alert_codes.h"
#include "agent/api/api.h"

#define TROUBLE_UNSOUND \
	"the volume engine crashed repeatedly or does not start; VMs with disks run elsewhere if possible"

/* For printf, with the node's name. */
#define TROUBLE_DRAINING "drained: accepts no VMs until it reboots or you run `kedge node undrain %s`"

struct trouble {
	char key[ALERT_KEY_BYTES_MAX]; /* the same trouble has the same key */
	const struct alert_type *code;
	enum alert_severity severity;
	char object[NAME_BYTES_MAX];  /* whose name `kedge` commands take; "": the cluster */
	char project[NAME_BYTES_MAX]; /* of the object, if its code has an object_kind */
	const char *object_kind;      /* likewise; else NULL */
	uint64_t uid;                 /* 0: the object was deleted */
	char text[400];
	char remedy[ALERT_REMEDY_BYTES_MAX]; /* "": the text says it */
	bool at_once;                        /* an event as soon as it is seen; others must last */
	bool is_expected;                    /* shown, but not recorded as an event yet */
	const char *begins;                  /* the event's words, where they are not the text; NULL: they are */
};

struct trouble_list {
	struct api *api;
	bool quorum;
	struct trouble *v;
	size_t n, cap;
};

/* Append an alert with the severity and remedy of @code. The caller may adjust the result until the next call. */
struct trouble *trouble_add(struct trouble_list *l, const struct alert_type *code, const char *object, const char *fmt,
			    ...) KEDGE_PRINTF(4, 5);

/* An alert belongs to the object that has its name now. Call this for one that can outlive its object. */
void trouble_set_owner(const struct trouble_list *l, struct trouble *t, uint64_t id, const char *project);

/* Removes the alerts about a drill's temporary objects. The result of the drill reports what went wrong. */
void trouble_drop_drills(struct trouble_list *l);

/* Gives each of the @n recorded @alerts the text that its condition has now. One that has just ended keeps its text. */
void troubles_refresh(struct api *api, struct store_alert *alerts, size_t n);

/* In a fixed order; the caller free()s @ret. */
size_t troubles_find(struct api *api, bool quorum, struct trouble **ret);

/* Returns the @n troubles in @v as they would be recorded. The caller free()s the result. */
struct store_alert *troubles_as_recorded(const struct trouble *v, size_t n);

/* troubles_view.c: pack the keys of troubles_result, which are the alerts and what may fail, into an open map. */
extern const struct result troubles_result;
void troubles_pack(struct api *api, struct pack *p, bool quorum);

#endif
