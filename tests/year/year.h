/* SPDX-License-Identifier: Apache-2.0
 * A year of a site with every automatic actor on. The decisions are the product's; the guests, the disks and the
 * phases of each actor are modelled. See docs/internals/automation.md. */
#ifndef KEDGE_TESTS_YEAR_H
#define KEDGE_TESTS_YEAR_H

#include "agent/scheduler/holds.h"
#include "features/planning/plan.h"
#include "features/sets/sets.h"

#define MINUTE (60 * USEC_PER_SEC)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define STEP   (15 * MINUTE)
#define GIB    (1ULL << 30)

#define SITE_NODES 3
#define SITE_VMS   20
#define SET_MIN    1
#define SET_MAX    8
#define WINDOW     "Sun 01:00-05:00" /* of patches and of host updates */

enum role { ROLE_PLAIN, ROLE_RESIZING, ROLE_MEMBER, ROLE_TIED /* to node 1, as by a dongle */ };

struct vm {
	char name[16];
	enum role role;
	uint64_t memory_bytes;
	float peak_cpus, cpus, lasting_cpus;
	node_id_t owner, target, home, left;
	enum scheduler_out out;
	usec_t ready_at, migrated_at, switches_at;
	struct scheduler_disk disk;
	usec_t in_sync_at[SITE_NODES + 1];
	node_set_t holders; /* that balancing has named */
	struct set_member member;
	struct sizing_quiet quiet;
	unsigned moves; /* for load or N+1, this week */
};

struct host {
	bool is_draining;
	usec_t down_since, down_until, maintenance_until, unreliable_until;
};

enum bug {
	BUG_NONE,
	BUG_NO_RESERVE,
	BUG_BLIND_BALANCING,
	BUG_NO_HYSTERESIS,
	BUG_NO_COPIES,
	BUG_NO_RETURN,
	BUG_NO_SCALING_IN,
	BUG_AVOIDS_NOTHING,
	BUG_DRAIN_IGNORES_PATCH,
	BUG_DRAIN_IGNORES_WINDOW,
	BUG_CLOCK_RUNS,
	BUGS,
};

struct site {
	usec_t now, began;
	unsigned short random[3];
	size_t n_nodes, n_vms;
	struct host hosts[SITE_NODES + 1];
	struct vm vms[SITE_VMS];
	struct calendar window;
	usec_t calm_at;     /* by when the site must have settled after the last event */
	bool is_overfilled; /* a person has taken the reserve */
	double demand;      /* on the set, in busy members */

	struct {
		uint32_t desired, last_number;
		struct set_pressure pressure;
		int direction;
		unsigned turns; /* today */
	} set;
	struct {
		enum { PATCH_IDLE, PATCH_CHOOSING, PATCH_INSTALLING, PATCH_SOAKING } phase;
		uint64_t hash, due;
		size_t next;
		char vm[16];
		usec_t since;
	} patch;
	struct {
		enum { UPDATE_IDLE, UPDATE_DUE, UPDATE_QUEUED, UPDATE_DRAINING, UPDATE_REBOOTING } phase;
		uint64_t hash, due;
		node_id_t node;
	} update;
	uint64_t planned; /* a digest of the input of the last plan, which had no move */

	struct counts {
		unsigned members, limited, resizes, refused_resizes, patches, updates, failures, moves, copies, returns,
			calm_days;
	} counts;
	char violation[256]; /* the first */

	/* Rebuilt by site_look(). */
	struct scheduler_view view;
	struct scheduler_node nodes[SITE_NODES];
	struct scheduler_vm views[SITE_VMS];
	struct scheduler_disk disks[SITE_VMS];
};

/* site.c */
unsigned site_draw(struct site *s, unsigned below);
bool site_is_up(const struct site *s, node_id_t node);
bool site_is_complete(const struct site *s);
bool site_is_in_sync(const struct site *s);
/* Its replicas go where apply would put them. */
struct vm *site_add_vm(struct site *s, const char *name, enum role role, uint64_t memory_bytes, float peak_cpus);
struct vm *site_find(struct site *s, const char *name);
const struct scheduler_view *site_look(struct site *s);
hold_set_t site_holds(const struct site *s, const struct vm *vm);
void site_migrate(struct site *s, struct vm *vm, node_id_t to);
/* Advance the loads, the migrations, the replicas and the placements by one step. */
void site_step(struct site *s);

/* actors.c: each actor takes one step, in a random order. */
void actors_step(struct site *s);

/* checks.c */
void violate(struct site *s, const char *fmt, ...) KEDGE_PRINTF(2, 3);
/* Report that @actor migrates, resizes or restarts @vm. */
void check_disturbance(struct site *s, const struct vm *vm, const char *actor);
void check_window(struct site *s, const char *actor);
void check_target(struct site *s, const struct vm *vm, node_id_t node);
void checks_step(struct site *s);

/* bugs.c */
extern enum bug injected;

#endif
