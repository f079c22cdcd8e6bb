/* SPDX-License-Identifier: Apache-2.0
 * The memory of a hub's kedge-fleet. All of it is rebuilt from kedged and from the sites after a restart. */
#ifndef KEDGE_FLEET_HUB_H
#define KEDGE_FLEET_HUB_H

#include "features/fleet/channel.h"
#include "features/fleet/rules.h"

#define HUB_HANDSHAKES_MAX 1024
#define HUB_GRACE          (120 * USEC_PER_SEC) /* for a site to reconnect */
#define HUB_OWN_CALL       (1ull << 62)         /* in the ID of a call that is not from kedged */

struct connection {
	struct channel channel;
	struct hub *hub;
	struct site *site;         /* NULL until the handshake is over, and for an enrolment */
	struct connection **owner; /* the one pointer to it */
	usec_t deadline;
	unsigned frames;    /* since the last tick */
	unsigned reads;     /* that kedged has yet to answer */
	uint32_t addresses; /* a checksum of the fleet_addresses that it was sent */
	bool polls_write, has_reported, has_enrolled;
	struct {
		uint64_t id;
		usec_t deadline;
	} calls[FLEET_SITE_CALLS_MAX];
};

/* One rollout at one site. */
struct progress {
	uint64_t rollout_stamp, site_revision; /* from which @wanted was computed, */
	uint64_t basis;                        /* and a digest of what it took from the status */
	uint64_t wanted;                       /* a digest; 0: the site is not selected */
	uint64_t fallback;                     /* the same for the documents and the run that last completed */
	uint64_t offered, offered_revision;
	uint64_t allowed_uid, allowed; /* what the site was last told that it may apply */
	bool is_sent;                  /* @offered, on the current connection */
	bool has_site_window;          /* when it was offered */
	usec_t next_permit;
	struct fleet_result result;
};

struct site {
	struct { /* a struct fleet_site_spec is too large to keep */
		char name[NAME_BYTES_MAX], window[CALENDAR_BYTES_MAX];
		uint32_t ring, n_labels;
		struct named_text labels[LABELS_MAX];
		struct buf values, secrets; /* packed maps */
		char witness_address[ADDRESS_BYTES_MAX], witness_host[NAME_BYTES_MAX];
		uint32_t max_witnesses;
		char hub_addresses[FLEET_ADDRESSES_BYTES_MAX];
	} spec;
	uint64_t uid, revision, listing;
	struct fleet_credential credential;
	struct connection *connection;
	struct fleet_report report;
	usec_t seen;      /* 0: not by this process */
	usec_t seen_wall; /* 0: there is no report */
	usec_t added;
	struct { /* what the log has of it */
		uint32_t sum;
		bool is_offline;
		usec_t at;
	} kept;
	uint8_t named;     /* a bit for each enum fleet_trouble_type that has its own alert */
	unsigned problems; /* a bit for each that it has */
	unsigned listed;   /* and for each whose shared alert names it */
	usec_t unverified_since, next_release;
	usec_t lacks_witness_since, next_invitation;
	char host[NAME_BYTES_MAX]; /* chosen for its witness */
	bool is_invited;
	struct {
		uint32_t open, worst; /* a number, and an enum fleet_revoked_state */
	} revocation;
	struct progress *progress[FLEET_ROLLOUTS_MAX]; /* see hub_progress() */
};

/* What the log has about the current version of a rollout. */
struct rollout_status {
	uint64_t revision; /* 0: nothing */
	enum fleet_state state;
	uint32_t ring;
	bool lacks_values, lacks_sites, has_rival;
	bool has_contents, awaits_approval, is_blocked;
	uint32_t tolerate;                      /* when it stopped */
	uint64_t proven_revision;               /* at which @proven first completed */
	uint64_t contents[FLEET_RINGS_MAX + 1]; /* for each ring, the digests of its sites, combined */
	char culprit[NAME_BYTES_MAX];           /* the site that has stopped it, */
	uint64_t culprit_digest;                /* and with what */
	uint64_t proven;                        /* fleet_documents_id() of the last that completed, in any version */
	uint64_t id;                            /* by which the sites know the rollout; it outlasts a rebuild */
	uint64_t epoch;                         /* see hub_revision() */
	struct rollout_runs {
		uint64_t count, proven; /* 0: the sites follow the schedule themselves. 1: no run has begun yet. */
		uint64_t schedule, due; /* see schedule_step() */
		uint32_t ring;          /* that has passed with @version */
		char version[FLEET_VERSION_BYTES], proven_version[FLEET_VERSION_BYTES];
	} runs;
};

/* One version of the documents. */
struct edition {
	char *documents; /* NULL: there is none */
	uint64_t id, version;
	struct buf secrets;                /* a packed map */
	uint32_t level;                    /* fleet_level_needed() */
	char schedule[CALENDAR_BYTES_MAX]; /* fleet_find_schedule() */
};

struct rollout {
	struct fleet_rollout_spec spec;
	uint64_t uid;     /* 0: the slot is free */
	uint64_t created; /* the log index */
	uint64_t revision, listing;
	struct edition current, previous; /* after a revert, only the former */
	uint32_t approved;                /* the highest ring, for the current documents */
	struct buf retries, defaults;     /* packed maps */
	uint32_t in_progress;             /* sites */
	usec_t moved;                     /* when a site last made progress */
	uint64_t stamp;                   /* changes with the spec and the secrets */
	struct buf parsed;                /* the result of fleet_check_documents() */
	uint64_t rivals;                  /* a bit for each slot whose documents contradict these */
	struct err mistake;
	struct rollout_status stored;
	char reason[ANSWER_BYTES_MAX];
	struct fleet_ring rings[FLEET_RINGS_MAX + 1];
	struct {
		uint32_t ring;        /* the highest that may have them; 0: none */
		uint32_t in_progress; /* sites */
	} values;                     /* new ones, for the sites that an approval holds on the proven documents */
	usec_t next_save;
};

struct hub {
	struct web_pipe kedged;
	struct buf figures, troubles; /* the lists that kedged has */
	usec_t next_keep;
	int epoll;
	uint64_t listing;         /* complete ones from kedged */
	uint64_t listed, settled; /* log indexes: of the last listing, and for struct fleet_summary */
	uint64_t stamps;
	bool is_listing, has_new_rollouts, has_sent_troubles;
	struct site **sites; /* by name */
	size_t n_sites;
	struct rollout rollouts[FLEET_ROLLOUTS_MAX];
	struct connection *handshakes[HUB_HANDSHAKES_MAX];
	size_t accepted;
	struct revocation *revocations; /* a list */
	uint64_t own_calls;
	uint32_t level;                            /* of its cluster */
	char addresses[FLEET_ADDRESSES_BYTES_MAX]; /* of its nodes */
	struct shared_alert {
		char site[NAME_BYTES_MAX], newest[NAME_BYTES_MAX]; /* its object, and the site that joined it last */
		usec_t since;                                      /* when @site became its object */
	} shared_alerts[FLEET_TROUBLE_TYPES];
};

static inline bool site_is_online(const struct site *s)
{
	return s->connection && s->connection->has_reported;
}

static inline bool site_is_offline(const struct site *s, usec_t now)
{
	return s->credential.key[0] && !site_is_online(s) &&
	       (now > (s->seen ? s->seen : s->added) + HUB_GRACE || (!s->seen && s->kept.is_offline));
}

/* Why the site is too old to be managed, or NULL. One that this process has not seen may have been upgraded. */
static inline const char *site_outdated(const struct site *s)
{
	return s->seen ? fleet_site_outdated(&s->report) : nullptr;
}

static inline bool site_is_selected(const struct rollout *r, const struct site *s)
{
	return !s->spec.witness_address[0] && fleet_selects(&r->spec, s->spec.labels, s->spec.n_labels);
}

static inline uint32_t site_nodes_down(const struct site *s)
{
	uint64_t well = (uint64_t)s->report.nodes_up + s->report.nodes_asleep;

	return s->report.nodes > well ? (uint32_t)(s->report.nodes - well) : 0;
}

/* Returns the revision of @r as sites see it. It keeps rising across a rebuild, after which the log begins again. */
static inline uint64_t hub_revision(const struct rollout *r)
{
	return r->stored.epoch + r->revision;
}

/* Returns the documents that last completed, if the hub has them: compare their ID with r->stored.proven. */
static inline const struct edition *hub_proven(const struct rollout *r)
{
	return r->current.id == r->stored.proven ? &r->current : &r->previous;
}

/* Does the site wait for a restart that the rollout does not allow? */
static inline bool hub_lacks_restart(const struct rollout *r, const struct progress *p)
{
	return p->result.wants_permit && !p->result.wants_window && !r->spec.restart;
}

/* hub.c: returns when kedged has closed the link. */
void hub_run(void);

/* hub_connections.c. Each of these may free the connection. */
void hub_accept(struct hub *h);
void hub_serve(struct connection *c);
void hub_send(struct connection *c, const struct message_type *type, const void *message);
void hub_close(struct connection *c); /* NULL is allowed */
/* False: the first @slots of the connection's calls are in use. */
bool hub_call(struct connection *c, const struct fleet_call *call, size_t slots);
void hub_relay(struct hub *h, const struct fleet_call *call);
void hub_pass_piece(struct hub *h, const struct fleet_piece *piece);

/* hub_sites.c */
struct site *hub_find(const struct hub *h, const char *name);
void hub_take_row(struct hub *h, const struct fleet_row *row);
/* Send the online sites the hub's addresses, and resume the rollouts of a replaced one that has restored its data. */
void hub_step_sites(struct hub *h, usec_t now);

/* hub_rollouts.c */
/* True: the log has the state of each. */
bool hub_step_rollouts(struct hub *h, usec_t now);
/* Allocated on first use. */
struct progress *hub_progress(struct site *s, size_t slot);
enum fleet_outcome hub_outcome(const struct progress *p);

/* hub_offers.c */
/* Bring the digests of @p up to date. */
void hub_refresh(const struct rollout *r, const struct site *s, struct progress *p);
/* The upgrade for which @r skips the site, or NULL. */
const char *hub_needs_upgrade(const struct rollout *r, const struct site *s, const struct progress *p);
/* The next time at which the site may restart a VM. Never, if this node lacks the time zone. */
usec_t hub_restart_time(const struct rollout *r, const struct site *s, const struct progress *p, usec_t wall);
bool hub_is_in_progress(const struct progress *p);
/* Has the site applied documents that are newer than the backup from which the hub was rebuilt? */
bool hub_is_ahead(const struct rollout *r, const struct progress *p);
void hub_send_offers(const struct hub *h, struct rollout *r, usec_t now);
/* Tell the sites that they may no longer apply the rollouts that were deleted. */
void hub_withdraw_deleted(const struct hub *h);

/* hub_runs.c */
/* Begin a run in @ret if the schedule of @r asks for one, and note what the present run has proven. */
void hub_follow_schedule(const struct hub *h, const struct rollout *r, struct rollout_status *ret);
/* Returns a selected site whose release keeps the schedule of @r at the sites, or NULL. */
const struct site *hub_find_unscheduled(const struct hub *h, const struct rollout *r);

/* hub_problems.c */
/* Returns a bit for each problem from FLEET_SHARED_FIRST on that the site has. */
unsigned hub_shared_problems(const struct hub *h, const struct site *s);
/* Append a fleet_trouble for each of those that a site has. */
void hub_add_shared_troubles(struct hub *h, usec_t now, struct buf *list);

/* hub_reports.c */
void hub_load_report(struct site *s, struct message_bin status);
void hub_keep_reports(struct hub *h, usec_t now);
void hub_send_troubles(struct hub *h, usec_t now);
/* The rollout from which the site differs, or NULL. */
const struct rollout *hub_find_drift(const struct hub *h, const struct site *s);

/* hub_revocations.c */
void hub_take_revocation(struct hub *h, const struct fleet_row *row);
void hub_drop_unlisted_revocations(struct hub *h);
void hub_take_own_reply(struct hub *h, const struct fleet_reply *reply);
void hub_step_revocations(struct hub *h, usec_t now);

/* hub_witnesses.c */
void hub_invite_witnesses(struct hub *h, usec_t now);
void hub_pass_witness(struct hub *h, struct site *from, struct fleet_witness *w);

/* hub_versions.c */
void hub_take_rollout(struct hub *h, const struct fleet_row *row);
void hub_save_status(struct hub *h, struct rollout *r, const struct rollout_status *s, usec_t now);
const char *hub_state_name(enum fleet_state state);
/* Frees @input. The result is never 0, and is exact in JSON. */
uint64_t hub_digest(struct buf *input);

/* hub_rivals.c: set @ret if a rollout that was changed earlier defines one of its objects differently at a site. */
void hub_find_rival(struct hub *h, const struct rollout *r, struct err *ret);

/* hub_status.c */
void hub_send_figures(struct hub *h);
void hub_answer_status(struct hub *h, const struct fleet_call *call);

#endif
