/* SPDX-License-Identifier: Apache-2.0
 * The messages of a fleet (docs/internals/fleet.md). Each travels on a stream, preceded by its length. */
#ifndef KEDGE_FLEET_PROTOCOL_H
#define KEDGE_FLEET_PROTOCOL_H

#include "proto/proto.h"
#include "features/fleet/kinds/fleet.h"
#include "proto/resource/resource.h"

#define FLEET_PROGRAM              "kedge-fleet"
#define FLEET_FRAME_BYTES_MAX      (2u << 20)
#define FLEET_HELLO_BYTES_MAX      4096
#define FLEET_CALLS_MAX            256 /* in progress at a hub */
#define FLEET_SITE_CALLS_MAX       32
#define FLEET_CALL_TIME            (30 * USEC_PER_SEC)
#define FLEET_ALERT_SET_BYTES      (128 * 9 + 1) /* a checksum and a space for each alert */
#define FLEET_OBJECTS_BYTES        (16u << 10)   /* "KIND NAME " for each object of a rollout */
#define FLEET_PERMIT_TIME          (10 * USEC_PER_SEC)
#define FLEET_MONTHS               2 /* in a report: the current one, then the previous one */
#define FLEET_PPM                  1000000
#define FLEET_PREVIOUS_KEY         "previous" /* among the write-only values of a rollout: the documents for a revert */
#define FLEET_PREVIOUS_SECRETS_KEY "previous-secrets" /* likewise: the names of their secrets */
#define FLEET_APPROVED_KEY         "approved"         /* likewise: {documents: their ID, ring: the highest} */
#define FLEET_RETRIES_KEY          "retries"          /* likewise: a count for each site */
#define FLEET_TROUBLES_MAX         400                /* alerts that name a site */
#define FLEET_KEPT_MAX             256                /* reports in one log entry */
#define FLEET_REVOCATIONS_MAX      1024
#define FLEET_STATE_KEY            "state"         /* among the write-only values of a site or a link */
#define FLEET_IMAGE_PREFIX         "fleet-update-" /* in the names of the hub's images that its sites can read */
#define FLEET_PIECE_BYTES_MAX      (256u << 10)
#define FLEET_PROBE_ID             UINT64_MAX   /* see struct fleet_hub_release */
#define FLEET_EPOCH_GAP            (1ULL << 32) /* added to the revisions that sites see, by each rebuild of a hub */
#define FLEET_VERSION_BYTES        32
#define FLEET_REPLACED_TEXT        "it was replaced, and gets no rollout until its data is restored"
#define FLEET_BUSY_TEXT            "the hub is busy with other downloads: retry later"

enum { FLEET_STREAM_FD = 0, FLEET_SOCKETS_FD = 1 }; /* of kedge-fleet */

/* The numbers of these enums are sent or stored. */
enum fleet_message {
	FLEET_CALL = 1,
	FLEET_REPLY,
	FLEET_PING,
	FLEET_ENROL,
	FLEET_REPORT,
	FLEET_OFFER,
	FLEET_RESULT,
	FLEET_ROW,
	FLEET_SAVE,
	FLEET_SUMMARY,
	FLEET_CREDENTIAL,
	FLEET_RECORD,
	FLEET_PERMIT,
	FLEET_FIGURES,
	FLEET_FIGURE,
	FLEET_TERMS,
	FLEET_WITNESS,
	FLEET_TROUBLES,
	FLEET_TROUBLE,
	FLEET_KEEP,
	FLEET_KEPT,
	FLEET_REVOCATION,
	FLEET_REVOKED,
	FLEET_READ,
	FLEET_PIECE,
	FLEET_ADDRESSES,
};
enum fleet_outcome { FLEET_PENDING, FLEET_SOAKING, FLEET_PASSED, FLEET_REFUSED, FLEET_ALERTED, FLEET_OUTCOMES };
/* Of a refusal. An old record of a site leaves it unknown. */
enum fleet_cause : uint32_t { FLEET_CAUSE_UNKNOWN, FLEET_CAUSE_OTHER, FLEET_CAUSE_VALUE };

/* ---- between a hub and a site ---- */

struct fleet_call {
	uint64_t id;
	char site[NAME_BYTES_MAX]; /* "": fleet.status, which the hub's kedge-fleet answers */
	char user[PRINCIPAL_BYTES_MAX];
	uint32_t role; /* enum net_role */
	bool is_auditor;
	char method[NAME_BYTES_MAX];
	struct message_bin params;
};

struct fleet_reply {
	uint64_t id;
	uint32_t error; /* a PROTO_E_*, negated */
	char text[ANSWER_BYTES_MAX];
	struct message_bin result;
	bool has_keys; /* true in every failure; a hub of release 0.12 reads it */
	struct err_keys keys;
};

struct fleet_ping {
	uint32_t reserved;
};

struct fleet_enrol {
	char key[FLEET_KEY_BYTES];
};

/* The availability of a site's VMs. */
struct fleet_month {
	char month[8];   /* YYYY-MM */
	uint32_t vms;    /* that have records; 0: nothing is known */
	uint32_t missed; /* those below the site's target */
	uint32_t lowest_ppm;
	char vm[NAME_BYTES_MAX];           /* that has it; "" if none was down */
	uint32_t interruptions, incidents; /* unplanned */
};

/* It names no site: the connection does. */
struct fleet_report {
	char versions[NAME_BYTES_MAX], role[NAME_BYTES_MAX];
	uint32_t nodes, nodes_up, vms, vms_running, warnings, critical;
	char alert[REASON_BYTES_MAX]; /* the most severe one */
	bool has_backups;
	uint32_t backup_alerts, policies, violations, exempted;
	uint32_t level;                     /* the highest that its leader supports */
	bool knows_updates, knows_security; /* of every node */
	uint32_t updates, security;         /* the most that a node has pending */
	uint32_t reboots;                   /* nodes that need one */
	uint32_t nodes_asleep;
	uint32_t clean, vulnerable, unknown; /* systems, by the last scan */
	struct fleet_month months[FLEET_MONTHS];
	uint32_t cluster_level;      /* 0 from a witness host, and from some sites that are too old */
	char risk[REASON_BYTES_MAX]; /* why it would not survive the failure of a node; "": it would */
	bool wants_witness;
	bool is_witness_host;
	uint32_t witnesses;  /* that such a host runs */
	uint32_t vms_not_up; /* they run, but the guest is booting or not responding */
	bool is_unverified;  /* it has no risk, but a rehearsal is pending */
	bool delegates_identity, delegates_secrets;
	bool has_failed_update, has_overdue_update;
	bool has_data;      /* it has VMs, or a rebuild has succeeded */
	bool is_rebuilding; /* its last rebuild has not succeeded */
	uint32_t addresses; /* fleet_addresses_sum() of the hub's addresses that it has stored */
};

struct fleet_offer {
	char rollout[NAME_BYTES_MAX];
	uint64_t uid, digest, soak;
	struct message_bin documents;
	/* packed {values: {PLACEHOLDER: text}, rollouts: [the uid of each at the hub], revision}, and the flags
	 * has_window, is_revert, is_late, is_proven, corrects and prunes, which are true or absent. If the hub starts
	 * the runs of the documents' schedule: `run`, which the site adds to their attempts, and the `version` of the
	 * earlier rings. */
	struct message_bin context;
};

struct fleet_result {
	uint64_t uid, digest;
	uint32_t outcome;
	char text[ANSWER_BYTES_MAX];
	bool wants_permit;
	enum fleet_cause cause;
	uint64_t applied,
		applied_revision; /* fleet_documents_id() of what was last applied, and the revision of its offer */
	uint64_t held;            /* the revision of the offer that the site has in memory */
	bool is_late;             /* the documents had completed before, so a failure is the site's own */
	bool is_stuck;            /* it waits for something that the rollout does not bring about */
	char drift[REASON_BYTES_MAX];
	bool wants_window;                 /* the permit that it wants needs no `restart`, only an open window */
	char version[FLEET_VERSION_BYTES]; /* the release of Kedge with which a host update has passed */
};

/* The version that the site may apply, or try again, until the next offer or terms, or the end of the connection. */
struct fleet_terms {
	uint64_t uid, digest; /* 0: none */
};

/* Hub to site: empty, an invitation. Site to hub: @token. Hub to host: all, with its first address and its limit. Host
 * to hub, and hub to site: the @address at which the witness waits. A site's process asks kedged for the token with it.
 */
struct fleet_witness {
	char site[NAME_BYTES_MAX], token[ANSWER_BYTES_MAX], address[ADDRESS_BYTES_MAX];
	uint32_t limit;
};

/* The site may restart one VM of this version within FLEET_PERMIT_TIME. */
struct fleet_permit {
	uint64_t uid, digest;
	bool is_window_only; /* it answers wants_window, and allows no restart of a VM */
};

/* Where the site reaches its hub. Each is a list of HOST:PORT, or "". */
struct fleet_addresses {
	char given[FLEET_ADDRESSES_BYTES_MAX]; /* the hub-addresses of the site */
	char nodes[FLEET_ADDRESSES_BYTES_MAX];
};

/* From a site's kedged to that of the hub, whose kedge-fleet sets @site. */
struct fleet_read {
	uint64_t id;
	char site[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	uint64_t offset, length;
};

/* The response. */
struct fleet_piece {
	uint64_t id;
	char site[NAME_BYTES_MAX], problem[REASON_BYTES_MAX];
	bool is_missing; /* the problem will not pass */
	uint64_t size;   /* of the image */
	struct message_bin data;
};

/* ---- between kedged and kedge-fleet ---- */

/* kedged lists all objects after a change. A row without a kind ends the list; its revision is the log index at which
 * the list began. */
struct fleet_row {
	char kind[NAME_BYTES_MAX], name[NAME_BYTES_MAX];
	uint64_t uid, revision;
	bool has_changed; /* otherwise @spec and @secret are omitted */
	struct message_bin spec, secret, status;
	struct message_bin values;                 /* of a rollout: a packed map of its secrets */
	struct message_bin previous_values;        /* the same for FLEET_PREVIOUS_KEY */
	uint32_t level;                            /* of the cluster, at the end of the list */
	char addresses[FLEET_ADDRESSES_BYTES_MAX]; /* of its nodes; likewise */
};

/* Replaces the status of a rollout, or FLEET_STATE_KEY of a site, a revocation or the link. */
struct fleet_save {
	uint64_t id;
	bool is_rollout;
	char name[NAME_BYTES_MAX];
	uint64_t revision; /* a precondition; 0: none */
	struct message_bin value;
	bool is_revocation;
	bool is_enrolment;
};

/* The problems of a site. Each has an alert. */
enum fleet_trouble_type {
	FLEET_SITE_OFFLINE,
	FLEET_SITE_CRITICAL,
	FLEET_SITE_NODES_DOWN,
	FLEET_SITE_FAILED,
	FLEET_SITE_DRIFTED,
	FLEET_SITE_NO_WITNESS,
	FLEET_SITE_UNREVOKED,
	FLEET_SITE_REPLACED,
	FLEET_SITE_BACKUPS, /* from here, one alert names all sites */
	FLEET_SITE_FAILOVER,
	FLEET_SITE_UPDATE,
	FLEET_SITE_VERSION,
	FLEET_SITE_ADDRESS,
	FLEET_TROUBLE_TYPES,
	FLEET_SHARED_FIRST = FLEET_SITE_BACKUPS,
};
/* Their names, in that order. */
#define FLEET_PROBLEMS \
	"offline|critical|nodes|rollout|drift|witness|revocation|replaced|backups|failover|update|version|address"

/* Every second. */
struct fleet_summary {
	uint32_t online, offline; /* sites of a hub */
	uint32_t reserved;
	bool is_connected; /* a site */
	char problem[REASON_BYTES_MAX];
	uint64_t settled; /* a hub: the stored states of its rollouts account for the log up to this index */
	uint32_t unpatched, awaiting_reboot; /* sites of a hub, by their last reports */
	uint32_t at_risk, drifted;           /* likewise */
	uint32_t unrevoked;                  /* sites of a hub with an open revocation */
	uint32_t unchecked; /* and those that do not know of every node whether it lacks security fixes */
	uint32_t problems[FLEET_TROUBLE_TYPES]; /* the sites that have each */
};

/* For the metrics of a hub, after a change. */
struct fleet_figures {
	struct message_bin list; /* a fleet_figure for each known month of each online site */
};

struct fleet_figure {
	char site[NAME_BYTES_MAX];
	bool is_previous;
	uint32_t lowest_ppm, incidents;
};

/* For the alerts of a hub, after a change. */
struct fleet_troubles {
	struct message_bin list; /* of fleet_trouble */
};

struct fleet_trouble {
	char site[NAME_BYTES_MAX]; /* "": those beyond FLEET_TROUBLES_MAX */
	uint32_t type;
	char text[ANSWER_BYTES_MAX];
};

/* Replaces the status of sites. */
struct fleet_keep {
	struct message_bin list; /* of fleet_kept */
};

struct fleet_kept {
	char site[NAME_BYTES_MAX];
	uint64_t uid;
	struct message_bin status;
};

/* ---- stored under FLEET_STATE_KEY ---- */

struct fleet_credential {
	char token[FLEET_KEY_BYTES]; /* hub: not used yet. Site: the one for which @key was generated. */
	char key[FLEET_KEY_BYTES];
	uint64_t expires; /* hub: of the token, on the wall clock */
	bool is_enrolled; /* site: the hub has accepted the key, so the token is never used again */
	bool is_replaced; /* hub: another cluster has enrolled under this name, and has yet to restore the data */
	/* Site: the addresses that the hub has sent last, and those of its lists that last worked. */
	char told[FLEET_ADDRESSES_BYTES_MAX], worked[FLEET_ADDRESSES_BYTES_MAX];
	uint32_t link_addresses; /* site: fleet_addresses_sum() of the link's own, when it was told */
};

/* At a site, one for each rollout follows the credential. */
struct fleet_record {
	struct fleet_result result;
	uint64_t soak;
	char before[FLEET_ALERT_SET_BYTES];    /* the alerts before this version was applied */
	char tolerated[FLEET_ALERT_SET_BYTES]; /* those before the first version that has not passed */
	bool is_unproven;                      /* a version was applied, and none has passed since */
	char objects[FLEET_OBJECTS_BYTES];     /* an old record has them only while it soaks */
	char stopped[FLEET_ALERT_SET_BYTES];   /* not empty while system disks are being replaced */
	bool converges;                        /* set by every offer; release 0.12 reads it after a rollback */
	bool is_applied;                       /* this version */
};

/* At a hub, in a row of fleet_revocation_kind, which has no documents. */
struct fleet_revocation {
	uint64_t id, created;
	char user[PRINCIPAL_BYTES_MAX];    /* as it was typed */
	char subject[PRINCIPAL_BYTES_MAX]; /* PROVIDER/ID, if the hub knew the person */
	char by[PRINCIPAL_BYTES_MAX];
	bool is_started;          /* @sites has had an entry for each site */
	uint32_t unmatched;       /* entries that were dropped in that state */
	struct message_bin sites; /* of fleet_revoked */
};

enum fleet_revoked_state {
	FLEET_REVOKED_PENDING,
	FLEET_REVOKED_OFFLINE,
	FLEET_REVOKED_REFUSED, /* this and the next two need an admin */
	FLEET_REVOKED_OUTDATED,
	FLEET_REVOKED_FAILED,
	FLEET_REVOKED_ENDED, /* final from here */
	FLEET_REVOKED_UNMATCHED,
	FLEET_REVOKED_REMOVED,
	FLEET_REVOKED_STATES
};

struct fleet_revoked {
	char site[NAME_BYTES_MAX]; /* "": the hub */
	uint32_t state;
	uint32_t names_done, failures; /* they determine the session of the next call */
	bool has_matched;
	uint32_t logins, sessions, tokens;
	char detail[REASON_BYTES_MAX]; /* the error of a failure, or the site's PROVIDER/ID of the person */
};

extern const char fleet_revocation_kind[];

extern const struct message_type fleet_call_type, fleet_reply_type, fleet_ping_type, fleet_enrol_type,
	fleet_report_type, fleet_offer_type, fleet_result_type, fleet_row_type, fleet_save_type, fleet_summary_type,
	fleet_credential_type, fleet_record_type, fleet_permit_type, fleet_figures_type, fleet_figure_type,
	fleet_terms_type, fleet_witness_type, fleet_troubles_type, fleet_trouble_type, fleet_keep_type, fleet_kept_type,
	fleet_revocation_type, fleet_revoked_type, fleet_read_type, fleet_piece_type, fleet_addresses_type;

/* [any] False: @frame is not a valid message of this @type. */
bool fleet_decode(const struct message_type *type, struct message_bin frame, void *ret);
/* [any] NULL if @packed is empty or invalid. unpack_free() @u afterwards. */
const struct msgpack_object *fleet_open(struct unpack *u, struct message_bin packed);
/* [any] Pack the pairs of @map, except those whose keys are in @keys, which has spaces around each. */
void fleet_copy_except(const struct msgpack_object *map, const char *keys, struct pack *p);
/* [any] FLEET_STATE_KEY of the write-only values @secret; may be empty. */
struct message_bin fleet_state_of(struct message_bin secret);
/* [any] Identifies the documents that the status of a rollout calls `proven`. It is exact in JSON. */
uint64_t fleet_documents_id(const char *documents);
/* [any] False if at most the availability has risen since it was @reported. The incidents are not compared. */
bool fleet_month_is_news(const struct fleet_month *reported, const struct fleet_month *current);
/* [any] The checksum of a list of addresses; 0 for none. */
uint32_t fleet_addresses_sum(const char *addresses);
/* [any] Copy the name of @type in FLEET_PROBLEMS to @ret, and return that. */
const char *fleet_problem_name(enum fleet_trouble_type type, char ret[NAME_BYTES_MAX]);
/* [any] A bit for each problem that @name selects: one, or all for "any". 0: there is no such problem. */
unsigned fleet_problems_named(const char *name);
/* [any] */
void fleet_key_new(char ret[FLEET_KEY_BYTES]);
struct fleet_reply fleet_failure(uint64_t id, int code, const char *text);

/* [any] revocation.c: read the entry at the offset @at, and advance that. */
bool fleet_revoked_next(const struct fleet_revocation *r, size_t *at, struct fleet_revoked *ret);
/* [any] Add the @result of login.revoke for @user. */
void fleet_revoked_add(struct fleet_revoked *entry, const char *user, const struct msgpack_object *result);
/* [any] The PROVIDER/ID in such a result. False: it has none that fits and differs from @user. */
bool fleet_revoked_subject(const char *user, const struct msgpack_object *result, char *ret, size_t size);
/* [any] Continues "the site"; NULL if there is nothing to explain. */
const char *fleet_revoked_reason(enum fleet_revoked_state state);

static inline bool fleet_revoked_is_open(const struct fleet_revoked *entry)
{
	return entry->state < FLEET_REVOKED_ENDED;
}

static inline struct message_bin fleet_view(const struct buf *b)
{
	return (struct message_bin){b->data, b->len};
}

#endif
