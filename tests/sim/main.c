/* SPDX-License-Identifier: Apache-2.0
 * kedge-sim: runs seeds of the cluster simulator, and proves that it would catch the planted bugs. */
#include "tests/sim/sequences.h"

#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SECONDS     60
#define HEAL        75 /* longer than the longest back-off */
#define WAN_SECONDS 3600
#define LOOK        10 /* for the guests to read their disks once more */

#define MIGRATING_SEEDS 1000000 /* and above */

static const char *const bugs[] = {
	"WAIT1",
	"WAIT3",
	"nlnowait",
	"nomaj",
	"staleack",
	"fromreceipt",
	"thawnogen",
	"thawlocal",
	"idxrestart",
	"nobarrier",
	"libraft",
	"idxcommit",
	"startrace",
	"startnogen",
	"startlocal",
	"startnolease",
	"nocas",
	"reusegen",
	"volatile",
	"seqreuse",
	"rebootfast",
	"amnesia",
	"guardoff",
	"pongnoself",
	"pongrestart",
	"kill",
	"fwd",
	"splitmove",
	"movleader",
	"movnover",
	"movunguard",
	"movunstarted",
	"eager_cold",
	"ack_before_slowest",
	"accept_old_ballot",
	"forget_promise",
	"no_settle",
	"cut_as_reconnect",
	"read_before_settle",
	"cut_primary_leads",
	"rows_only",
	"unsettled",
	"mirror_read",
	"mirror_stale",
	"mirror_unsettled",
	"mirror_absent",
	"mirror_early",
	"rude_guard",
	"drop_blindly",
	"fork_by_map",
	"unmarked",
	"unasked",
	"hot_copy",
	"slewed",
	"unread",
	"overwrite_late",
	"job_unfenced",
	"migrate_unhanded",
	"migrate_early",
	"onestep",
	"nosettle",
	"fixed_timeout",
	"prepared_early",
	"prepared_outdated",
	"any_pool",
	"same_node",
	"endless_start",
	"abandoned_start",
	"believe_accuser",
	"impatient",
	"unstored",
	"fixed_votes",
	"idle_keeper",
	"outdated_keeper",
	"votes_stay",
	"no_notice",
	"keep_late",
};

/* Clocks run wider apart than real ones, so that forgetting it shows within a run; in stories wider still. */
static void set_timing(struct world *w)
{
	struct timing *t = &w->timing;

	*t = timing_lan;
	t->drift_ppm = w->slewed || w->witness ? DRIFT_PPM : w->faults.stories ? 100000 : 20000;
	t->takeover = TIMING_TAKEOVER_MS(LAN_LEASE_MS, LAN_FREEZE_MAX_MS, t->drift_ppm) * USEC_PER_MS;
	t->hear = 0; /* no promise rests on these */
	t->hear_outage = 0;
	CHECK(timing_is_safe(t));
	if (PLANTED(WAIT1))
		t->takeover = t->lease;
	if (PLANTED(WAIT3))
		t->takeover = t->lease + t->freeze_max;
}

static void connect_all(struct world *w)
{
	for (unsigned a = 1; a <= SIM_NODES; a++)
		for (unsigned b = 1; b <= SIM_NODES; b++) {
			w->link[a][b] = a != b;
			w->link_life[a][b] = w->seed >= SIM_SLOW_SYNC_SEEDS; /* at 0, frames outlive the first break */
		}
}

static void end(struct world *w)
{
	for (unsigned n = 1; n <= SIM_NODES; n++)
		if (w->hosts[n].agent_up)
			sim_agent_crash(w, n);
	sim_disks_end(w);
	sim_folders_end(w);
	sim_drop_events(w);
	for (unsigned n = 1; n <= SIM_NODES; n++)
		sim_disk_wipe(&w->hosts[n].disk);
	for (size_t i = 0; i < w->n_ops; i++)
		buf_free(&w->ops[i].bodies);
}

static void choose_outages(struct world *w, uint64_t seed)
{
	w->outages = w->migrates = w->prepares = true;
	w->witness = seed % 3 == 0 ? 3 : 0;
	w->disks = !w->witness && seed % 8 == 7;
}

static void choose_kind(struct world *w, uint64_t seed)
{
	w->faults.behind = seed % 5 == 0;
	if (seed >= SIM_SICK_SEEDS) {
		w->is_sick = w->migrates = w->disks = true;
		w->is_sick_alone = seed % 8 < 6;
		w->witness = seed % 2 ? 3 : 0;
		return;
	}
	if (seed >= SIM_DEPARTURE_SEEDS) {
		w->departs = w->migrates = true;
		w->witness = seed % 2 ? 3 : 0;
		w->disks = seed % 8 == 0;
		return;
	}
	if (seed >= SIM_PREPARING_SEEDS && SIM_NODES == 3) {
		w->prepares = w->migrates = true;
		w->faults.stories = seed % 11 == 10;
		w->disks = seed % 4 == 0;
		w->pools = seed % 4 == 2 && seed < SIM_BROKEN_SEEDS;
	}
	if (seed >= SIM_SERVICE_SEEDS || SIM_NODES > 3)
		return;
	if (seed >= SIM_SLOW_SYNC_SEEDS) {
		w->witness = seed % 7 == 0 ? 3 : 0;
		return;
	}
	if (seed >= SIM_WITNESS_SEEDS) {
		w->witness = 3;
		w->dead = seed % 4 < 3 ? (unsigned)(seed % 4) : 0;
		return;
	}
	w->faults.stories = seed % 11 == 10;
	w->disks = seed % 4 == 0;
	w->unsound = seed % 64 == 36;
	w->flaps = seed % 32 == 12;
	w->grows = seed % 32 == 24;
	w->acts = seed % 64 == 28;
	w->folders = seed % 64 == 26;
	w->late = seed % 32 == 16;
	w->slewed = seed % 16 == 11;
	w->migrates = seed >= MIGRATING_SEEDS && !w->folders && !w->late;
	w->dead = seed % 32 == 20 ? 1 + (unsigned)(seed / 32 % SIM_NODES) : 0;
}

static void begin(struct world *w, uint64_t seed, bool verbose)
{
	memset(w, 0, sizeof *w);
	w->seed = seed;
	w->random = seed * 0x9e3779b97f4a7c15ULL + 1;
	w->verbose = verbose;
	if (seed / 1000000 == SIM_OUTAGE_SEEDS / 1000000)
		choose_outages(w, seed);
	else if (seed / 1000000 == SIM_CLAIM_SEEDS / 1000000)
		w->claims = w->migrates = w->disks = true;
	else if (seed / 1000000 == SIM_SEQUENCE_SEEDS / 1000000)
		sim_sequences_choose(w);
	else
		choose_kind(w, seed);
	sim_sick_reset();
	set_timing(w);
	for (int i = 0; i < 8; i++)
		(void)sim_random(w, 2);
	sim_faults_choose(w);
	sim_disks_new(w);
	for (unsigned n = 1; n <= SIM_NODES; n++) {
		struct host *h = &w->hosts[n];

		h->id = n;
		h->up = true;
		if (w->outages || w->is_sick) /* a verdict ends by the cluster's time */
			h->offset = USEC_PER_SEC;
		h->disk.start = 1;
		h->page.magic = GUARD_PAGE_MAGIC;
		h->page.version = GUARD_PAGE_VERSION;
		if (n == 1)
			sim_host_found(w, n);
		else
			sim_agent_start(w, n);
	}
	connect_all(w);
	sim_clients_start(w);
}

/* A simulated hour over slow links: with all members, and with each node lost, so that every lease needs the witness.
 */
static int run_wan(struct world *w, uint64_t first, uint64_t count, bool verbose)
{
	int failed = 0;

	for (uint64_t seed = first; seed < first + count; seed++) {
		begin(w, SIM_WITNESS_SEEDS + seed, verbose);
		sim_wan_run(w, WAN_SECONDS);
		end(w);
		if (w->violation)
			printf("seed %llu: %s violated at %.3f s: %s\n", (unsigned long long)seed, w->violation,
			       (double)w->now / 1e6, w->detail);
		failed += w->violation != NULL;
	}
	printf("%d passed, %d failed\n", (int)count - failed, failed);
	free(w);
	return failed ? 1 : 0;
}

static void run_faults(struct world *w)
{
	sim_witness_start(w);
	sim_faults_start(w);
	sim_acts_start(w);
	sim_folders_start(w);
	sim_migrations_start(w);
	sim_pools_start(w);
	sim_broken_start(w);
	sim_departures_start(w);
	sim_sick_start(w);
	sim_run(w, SECONDS * USEC_PER_SEC);
	if (!w->violation) {
		sim_heal(w);
		sim_departures_heal(w);
		sim_run(w, (SECONDS + HEAL) * USEC_PER_SEC + ((w->dead && w->disks) || w->folders ? 2 * COLD_WAIT : 0));
	}
	sim_broken_run(w);
	sim_departures_run(w);
	if (!w->violation && w->late)
		sim_late_run(w);
	if (!w->violation && w->disks) {
		sim_disks_look(w);
		sim_run(w, w->now + LOOK * USEC_PER_SEC);
	}
	sim_outages_settle(w);
	sim_votes_settle(w);
	if (!w->violation)
		sim_check_end(w);
	if (!w->violation)
		sim_pools_check_end(w);
	if (!w->violation && w->late)
		sim_jobs_run(w);
}

/* One run. Returns true when nothing was violated. */
static bool run(uint64_t seed, bool verbose, struct world *w)
{
	begin(w, seed, verbose);
	if (seed >= SIM_SLOW_SYNC_SEEDS && seed < SIM_SERVICE_SEEDS)
		sim_slow_syncs_run(w);
	else if (w->is_sick_alone)
		sim_sick_run(w);
	else if (w->outages)
		sim_outages_run(w);
	else if (w->sequences)
		sim_sequences_run(w);
	else
		run_faults(w);
	end(w);
	if (w->migrates && verbose)
		printf("%llu guests continued on a target\n", (unsigned long long)w->migrated);
	if (w->prepares && verbose)
		printf("%llu prepared QEMUs were promoted\n", (unsigned long long)w->promoted);
	return w->violation == NULL;
}

static void report(const struct world *w)
{
	printf("seed %llu: %s violated at %.3f s: %s\n", (unsigned long long)w->seed, w->violation,
	       (double)w->now / 1e6, w->detail);
	printf("  again: kedge-sim --seed %llu%s%s --verbose\n", (unsigned long long)w->seed,
	       planted_bug ? " --bug " : "", planted_bug ? planted_bug : "");
}

/* Seeds from @first on, each @step-th, until @count were run or @box seconds are over (0: no limit). Stops at a
 * violation. */
static uint64_t campaign(struct world *w, uint64_t first, uint64_t step, uint64_t count, unsigned box, bool verbose,
			 bool *ret_ok)
{
	usec_t end_at = clock_boottime() + box * USEC_PER_SEC;
	uint64_t n;

	*ret_ok = true;
	for (n = 0; *ret_ok && (count == 0 || n < count) && (box == 0 || clock_boottime() < end_at); n++)
		*ret_ok = run(first + n * step, verbose, w);
	return n;
}

static bool is_known(const char *bug)
{
	for (size_t i = 0; i < ARRAY_LEN(bugs); i++)
		if (strcmp(bugs[i], bug) == 0)
			return true;
	return false;
}

/* A line "none SEED": a history that once broke the real code, and must not again. */
static bool is_good(struct world *w, uint64_t seed)
{
	bool good = run(seed, false, w);

	printf("%-18s seed %-8llu %s\n", "none", (unsigned long long)seed, good ? "passes" : w->violation);
	return good;
}

/* Unrelated changes shift histories, so later seeds of the same scenario are tried too. A substitute must pass without
 * the bug. */
static bool is_caught(struct world *w, const char *bug, uint64_t recorded)
{
	const uint64_t scenario_period = 64ULL * 5 * 11, tries = 100;
	uint64_t seed;
	bool missed;

	planted_bug = bug;
	seed = recorded + (campaign(w, recorded, scenario_period, tries, 0, false, &missed) - 1) * scenario_period;
	printf("%-18s seed %-8llu %s%s%s\n", bug, (unsigned long long)seed,
	       missed ? "MISSED" : "caught: ", missed ? "" : w->violation,
	       missed || seed == recorded ? "" : "; record this seed");
	planted_bug = NULL;
	return !missed && (seed == recorded || is_good(w, seed));
}

/* Replay "BUG SEED" lines: each must be caught. Every bug must have its line. */
static int replay(struct world *w, const char *path)
{
	FILE *f = fopen(path, "r");
	char bug[32], seed[32];
	size_t lines = 0;
	int passed = 0, failed = 0;

	if (!f) {
		(void)fprintf(stderr, "kedge-sim: cannot read '%s'\n", path);
		return 2;
	}
	while (fscanf(f, "%31s %31s", bug, seed) == 2) {
		if (strcmp(bug, "none") == 0) {
			is_good(w, strtoull(seed, NULL, 10)) ? passed++ : failed++;
			continue;
		}
		lines++;
		if (!is_known(bug)) {
			printf("%-18s is no planted bug\n", bug);
			failed++;
		} else if (is_caught(w, bug, strtoull(seed, NULL, 10))) {
			passed++;
		} else {
			failed++;
		}
	}
	(void)fclose(f);
	if (lines != ARRAY_LEN(bugs)) {
		printf("%zu bugs can be planted, %zu have a line in %s\n", ARRAY_LEN(bugs), lines, path);
		failed++;
	}
	printf("%d passed, %d failed\n", passed, failed);
	return failed ? 1 : 0;
}

static int usage(FILE *to)
{
	(void)fprintf(
		to,
		"usage: kedge-sim [--seed N] [--step N] [--seeds COUNT] [--box SECONDS] [--bug NAME] [--verbose]\n"
		"       kedge-sim --planted FILE      replay the recorded seeds of all planted bugs\n"
		"       kedge-sim --wan [--seed N] [--seeds COUNT]   an hour at 500 ms and 5 %% loss per seed\n"
		"       kedge-sim --end-states FILE   compare the manual's table of what needs a person with the "
		"simulator's\n"
		"From seed 2000000 on, one node is a witness, and the timing profile changes at random.\n"
		"From seed 3000000 on, the leader fails while syncs take up to 1 s.\n"
		"From seed 4000000 on, each agent has a service loop that stalls.\n"
		"From seed 5000000 on, nodes have one or two CPUs, and prepare QEMUs for failovers.\n"
		"From seed 6000000 on, starts fail or hang, or guests crash, on some nodes for good.\n"
		"From seed 7000000 on, nodes are drained and powered off while a member is away.\n"
		"From seed 8000000 on, one node loses its links ten times for 4 s.\n"
		"From seed 11000000 on, power, line and members are lost and return, up to four times.\n"
		"Each seed is a cluster of %d nodes for %d virtual seconds of faults, then %d of healing.\n"
		"planted bugs:",
		SIM_NODES, SECONDS, HEAL);
	for (size_t i = 0; i < ARRAY_LEN(bugs); i++)
		(void)fprintf(to, " %s", bugs[i]);
	(void)fprintf(to, "\n");
	return to == stderr ? 2 : 0;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"seed", 1, 0, 's'},
						{"seeds", 1, 0, 'n'},
						{"box", 1, 0, 'b'},
						{"bug", 1, 0, 'p'},
						{"step", 1, 0, 't'},
						{"planted", 1, 0, 'r'},
						{"verbose", 0, 0, 'v'},
						{"help", 0, 0, 'h'},
						{"wan", 0, 0, 'w'},
						{"end-states", 1, 0, 'e'},
						{0}};
	struct world *w = xcalloc(1, sizeof *w);
	uint64_t first = 1, step = 1, count = 0, n;
	unsigned box = 0;
	bool verbose = false, is_wan = false, ok;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		switch (c) {
		case 's':
			first = strtoull(optarg, NULL, 10);
			break;
		case 'n':
			count = strtoull(optarg, NULL, 10);
			break;
		case 't':
			step = strtoull(optarg, NULL, 10);
			break;
		case 'b':
			box = (unsigned)strtoul(optarg, NULL, 10);
			break;
		case 'p':
			planted_bug = optarg;
			break;
		case 'r':
			c = replay(w, optarg);
			free(w);
			return c;
		case 'e':
			free(w);
			return sim_end_states_check(optarg);
		case 'w':
			is_wan = true;
			break;
		case 'v':
			verbose = true;
			break;
		default:
			return usage(c == 'h' ? stdout : stderr);
		}
	}
	if (count == 0 && box == 0)
		count = 1;
	if (is_wan)
		return run_wan(w, first, count, verbose);
	n = campaign(w, first, step, count, box, verbose, &ok);
	if (!ok)
		report(w);
	printf("%llu seeds from %llu of %d virtual seconds\n", (unsigned long long)n, (unsigned long long)first,
	       SECONDS);
	printf("%llu passed, %d failed\n", (unsigned long long)(ok ? n : n - 1), ok ? 0 : 1);
	free(w);
	return ok ? 0 : 1;
}
