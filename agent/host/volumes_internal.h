/* SPDX-License-Identifier: Apache-2.0
 * What the files about this node's volumes share. */
#ifndef KEDGE_HOST_VOLUMES_INTERNAL_H
#define KEDGE_HOST_VOLUMES_INTERNAL_H

#include "agent/host/engine_link.h"
#include "agent/host/volumes.h"

#define AGAIN_AFTER USEC_PER_SEC /* a report that was not taken */

/* A volume with a replica here. */
struct local {
	char id[VOLUME_NAME_ID];
	bool wanted;  /* by the state as it was read last */
	bool is_told; /* the engine has this row: */
	uint64_t version;
	uint32_t serve;
	uint64_t gen, aside;
	bool standby, filling;
	bool drop;            /* or that its files are to be erased */
	bool is_apart;        /* given up, or kept for a decision: nobody wants to know that it is open */
	uint32_t start_epoch; /* in the state with which kedged started; 0: it had no such replica */
	bool was_open;        /* in any engine, since then */
	bool has_status;
	usec_t served_at;            /* the time of the last status, if it served then; otherwise 0 */
	struct engine_status status; /* @peers is in @peers */
	struct buf peers;
	struct engine_opened opened; /* reported last */
	usec_t reported_at;
	unsigned refusals;              /* of that report, since the row changed last: it is repeated ever later */
	bool erasing;                   /* that its files are gone is being told */
	usec_t spared_since;            /* given up, and another replica is there all the time; 0: not so */
	struct store_seal seal;         /* as the state has it */
	uint64_t reported;              /* the incarnation, likewise */
	bool sealing;                   /* a SEAL is on its way */
	struct store_findings findings; /* as the state has them */
	usec_t findings_at;             /* of the last report */
	struct {
		bool report, seal, erased;
	} deferred; /* until fewer requests are in flight */
};

struct volumes {
	struct volumes_config config;
	struct engine_link *link;
	struct local **locals; /* in the order of their ids */
	size_t n_locals;
	uint64_t changes; /* of the store, when it was read last */
	uint64_t aside;   /* node_aside_nodes(), likewise */
	bool behind;      /* something could not be told: the socket is full */
	usec_t next_tell, again_at;
	unsigned n_in_flight;
	bool has_deferred, owes_pools;
	bool knows_owner; /* the engine has got engine_pools.owner */
	bool was_current; /* the state, at some time since kedged started */
	struct volumes_health health;
	struct volumes_verdict verdict;
	struct buf pools; /* struct engine_pool, one after the other */
};

/* volumes_health.c */
void volumes_note_health(struct volumes *v, const struct engine_status *m);
/* Appends the engine's report of its pools to @ret, with the verdict on each. */
void volumes_pack_pools(const struct volumes *v, struct buf *ret);

/* volumes_local.c */
struct local *volumes_local(const struct volumes *v, const char *id); /* NULL: it has no replica here */
struct local *volumes_add_local(struct volumes *v, const char *id);   /* or find it */
void volumes_forget_unwanted(struct volumes *v);
void volumes_note_start(struct volumes *v);

/* volumes_submit.c */
void volumes_submit_deferred(struct volumes *v);
void volumes_opened_cb(void *ctx, const struct engine_opened *m);
void volumes_propose_cb(void *ctx, const struct engine_propose *m);
void volumes_dropped_cb(void *ctx, const struct engine_drop *m);
void volumes_pools_cb(void *ctx, const struct engine_pools *m);
void volumes_submit_seal(struct volumes *v, struct local *l);     /* after each status */
void volumes_submit_findings(struct volumes *v, struct local *l); /* likewise */

#endif
