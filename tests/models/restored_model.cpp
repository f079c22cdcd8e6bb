// SPDX-License-Identifier: Apache-2.0
// Explores V57 and V58: the store is rolled back, while three replicas keep their files. Writes and resyncs are atomic
// here.
//
// usage: restored_model [SWITCH]    exit: 0 holds, 1 violated, 2 usage. README.md lists the switches.
#include "explorer.hpp"

namespace
{

constexpr int REPLICAS = 3, ALL = (1 << REPLICAS) - 1, EPOCHS = 5;

// IN_SYNC, KEPT, SILENT, HAS_WRITE, PARTIAL and GONE_BACK have one bit per replica.
enum Field {
	PHASE,
	EPOCH,
	PRIMARY,
	IN_SYNC,
	KEPT,
	SILENT,
	IMAGE_EPOCH,
	IMAGE_PRIMARY,
	IMAGE_IN_SYNC,
	HAS_WRITE,
	WRITE_EPOCH,
	IS_DISCARDED, // a FORCE has given up the write
	PARTIAL,      // a resync has begun to overwrite it
	GONE_BACK,    // it was newer than its node's state, and has set all intents
	ACTIVE,
	PROMISED = ACTIVE + REPLICAS,
	SYNCED = PROMISED + REPLICAS, // after the restore; an upper bound
	FIELDS = SYNCED + REPLICAS
};
// UNCHECKED: as NOT_REBOOTED, on a release without V58, while the leader changes nothing.
enum Phase { RUNNING, REBOOTED, NOTICED, UNNOTICED, NOT_REBOOTED, UNCHECKED };

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

bool in(int set, int i)
{
	return set >> i & 1;
}

void resync(const State &s, int i)
{
	int has_write = (s[HAS_WRITE] & ~(1 << i)) | in(s[HAS_WRITE], s[PRIMARY]) << i;

	model.step(s, "resync and ADD",
		   {{HAS_WRITE, has_write},
		    {PARTIAL, s[PARTIAL] & ~(1 << i)},
		    {IN_SYNC, s[IN_SYNC] | 1 << i},
		    {EPOCH, s[EPOCH] + 1}});
}

// The administrator declares the replica complete.
void force(const State &s, int b)
{
	model.step(s, "FORCE",
		   {{KEPT, s[IN_SYNC]},
		    {IN_SYNC, 1 << b},
		    {PRIMARY, b},
		    {EPOCH, s[EPOCH] + 1},
		    {PARTIAL, s[PARTIAL] & ~(1 << b)},
		    {IS_DISCARDED, s[HAS_WRITE] && !in(s[HAS_WRITE], b)}});
}

void run(const State &s)
{
	int p = s[PRIMARY], epoch = s[EPOCH];
	bool may_write = !s[HAS_WRITE] && s[IMAGE_EPOCH];

	if (s[ACTIVE + p] < epoch)
		return model.step(s, "new ballot", {{ACTIVE + p, epoch}, {PROMISED + p, epoch}});
	for (int i = 0; i < REPLICAS; i++) {
		may_write &= !in(s[IN_SYNC], i) || s[PROMISED + i] == epoch;
		if (in(s[KEPT], i))
			continue;
		if (!in(s[IN_SYNC], i) && s[IMAGE_EPOCH] && !s[KEPT] && epoch < EPOCHS)
			force(s, i);
		if (s[PROMISED + i] < epoch)
			model.step(s, "HELLO", {{PROMISED + i, epoch}, {PARTIAL, s[PARTIAL] | (~s[IN_SYNC] & 1 << i)}});
		else if (in(s[IN_SYNC], i))
			model.step(s, "ACTIVE", {{ACTIVE + i, epoch}});
		else if (epoch < EPOCHS)
			resync(s, i);
		if (i == p || !in(s[IN_SYNC], i) || epoch == EPOCHS)
			continue;
		model.step(s, "REMOVE", {{IN_SYNC, s[IN_SYNC] & ~(1 << i)}, {EPOCH, epoch + 1}});
		model.step(s, "TAKEOVER", {{IN_SYNC, s[IN_SYNC] & ~(1 << p)}, {PRIMARY, i}, {EPOCH, epoch + 1}});
	}
	if (may_write)
		model.step(s, "flushed write", {{HAS_WRITE, s[IN_SYNC]}, {WRITE_EPOCH, epoch}});
}

void restore(State s, int phase)
{
	const State from = s;

	s[PHASE] = phase;
	s[KEPT] = 0;
	s[SILENT] = phase == NOT_REBOOTED ? ALL : 0;
	s[EPOCH] = s[IMAGE_EPOCH];
	s[PRIMARY] = s[IMAGE_PRIMARY];
	s[IN_SYNC] = s[IMAGE_IN_SYNC];
	for (int i = 0; i < REPLICAS; i++)
		s[SYNCED + i] = s[EPOCH] - !in(s[IN_SYNC], i);
	model.step(from, phase == REBOOTED ? "restore and reboot" : "restore without a reboot", s);
}

void save_or_restore(const State &s)
{
	if (!s[IMAGE_EPOCH] && s[EPOCH] <= 3)
		model.step(s, "image",
			   {{IMAGE_EPOCH, s[EPOCH]}, {IMAGE_PRIMARY, s[PRIMARY]}, {IMAGE_IN_SYNC, s[IN_SYNC]}});
	for (int phase : {REBOOTED, NOT_REBOOTED, UNCHECKED})
		if (s[HAS_WRITE])
			restore(s, phase);
}

bool is_ahead(const State &s, int i)
{
	return !in(s[SILENT] | s[KEPT], i) && s[PROMISED + i] > s[EPOCH];
}

bool is_rolled_back(const State &s)
{
	return is_ahead(s, 0) || is_ahead(s, 1) || is_ahead(s, 2);
}

bool may_rejoin(const State &s, int i, int b)
{
	if (in(s[SILENT], i) || !(in(s[IN_SYNC], i) || is_ahead(s, i)))
		return model.has("nosilent");
	return (s[ACTIVE + b] == s[PROMISED + b] || model.has("nopartial")) &&
	       (s[PROMISED + i] <= s[PROMISED + b] || model.has("nopromised"));
}

// @is_complete: b was shut down in order, under the seal that the image has.
void cold(const State &s, int b, bool is_complete, bool resyncs_late = false)
{
	State to = s;

	for (int i = 0; i < REPLICAS; i++) {
		bool is_newer = s[ACTIVE + i] > s[PROMISED + b];
		bool is_late_kept = resyncs_late ? s[EPOCH] > s[PROMISED + b] && is_newer
						 : s[EPOCH] >= s[ACTIVE + b] + is_complete;
		bool is_kept = in(s[IN_SYNC], i) && (in(s[SILENT], i) ? is_late_kept : is_newer); // V36

		if (i == b)
			continue;
		if (is_kept || (is_rolled_back(s) && !may_rejoin(s, i, b)))
			to[KEPT] |= 1 << i;
		if (in(to[KEPT] | s[SILENT], i) || (is_rolled_back(s) && !model.has("noremove")))
			to[IN_SYNC] &= ~(1 << i);
	}
	to[PHASE] = is_rolled_back(s) ? NOTICED : UNNOTICED;
	to[PRIMARY] = b;
	to[EPOCH]++;
	model.step(s, "COLD", to);
}

void reboot(const State &s)
{
	for (int i = 0; i < REPLICAS; i++) {
		if (!in(s[SILENT], i) && in(s[IN_SYNC], i)) {
			cold(s, i, false);
			cold(s, i, true);
			cold(s, i, false, true);
		}
		model.step(s, "a node is late", {{SILENT, s[SILENT] | 1 << i}});
	}
}

// The first opening of a replica without a reboot, and its REPORT.
void start(const State &s, int i)
{
	State to = s;
	bool is_newer = s[PROMISED + i] > s[IMAGE_EPOCH], is_passed = is_newer && s[PROMISED + i] <= s[EPOCH];

	to[SILENT] &= ~(1 << i);
	if (is_newer && !model.has("nointents"))
		to[GONE_BACK] |= 1 << i;
	if (is_passed && in(s[IN_SYNC], i) && !model.has("noahead"))
		to[PROMISED + i] = s[EPOCH] + 1;
	if (is_passed && !in(s[IN_SYNC], i) && !model.has("nopassed"))
		to[KEPT] |= 1 << i;
	model.step(s, "a node starts", to);
}

void change_row(const State &s, const char *what, int in_sync, int primary)
{
	State to = s;

	to[EPOCH]++;
	to[IN_SYNC] = in_sync;
	to[PRIMARY] = primary;
	for (int i = 0; i < REPLICAS; i++)
		if (in(in_sync, i))
			to[SYNCED + i] = to[EPOCH];
	model.step(s, what, to);
}

// Once the row shows the rollback, the started replicas begin new incarnations, and only a COLD changes the row.
void start_without_reboot(const State &s)
{
	bool is_frozen = is_rolled_back(s) && !model.has("nofreeze");

	for (int i = 0; i < REPLICAS; i++) {
		bool may_change = in(s[IN_SYNC], i) && !is_frozen && s[EPOCH] < EPOCHS;

		if (in(s[SILENT], i))
			start(s, i);
		else if (in(s[IN_SYNC], i) && is_rolled_back(s))
			for (bool resyncs_late : {false, true})
				cold(s, i, false, resyncs_late);
		if (may_change && i != s[PRIMARY] && !in(s[SILENT], s[PRIMARY]))
			change_row(s, "REMOVE", s[IN_SYNC] & ~(1 << i), s[PRIMARY]);
		if (!may_change || in(s[SILENT], i))
			continue;
		change_row(s, "TAKEOVER", (s[IN_SYNC] & ~(1 << s[PRIMARY])) | 1 << i, i);
		change_row(s, "TAKEOVER after a confirmed stop", s[IN_SYNC], i);
	}
}

bool may_bump(const State &s)
{
	int p = s[PRIMARY];

	return !model.has("nobump") && (s[IN_SYNC] == 1 << p || model.has("anypeers")) &&
	       (s[ACTIVE + p] == s[PROMISED + p] || (s[KEPT] | 1 << p) == ALL || model.has("anyactive"));
}

// V22, for a replica that differs from the primary. The intent of the write is cleared, so only its stamp points to it.
bool resync_finds_write(const State &s, int i)
{
	int synced = s[SYNCED + i];

	if (model.has("latesynced") && s[PHASE] == NOTICED && in(s[IMAGE_IN_SYNC], i))
		synced++;
	if (s[ACTIVE + i] > synced && !model.has("trustactive"))
		return true;
	return s[WRITE_EPOCH] > s[ACTIVE + i] && (in(s[HAS_WRITE], s[PRIMARY]) || !model.has("nostamps"));
}

// Where the volume may wait, its problem asks for an administrator.
const char *resume(const State &s)
{
	int p = s[PRIMARY], epoch = s[EPOCH];
	bool is_only_copy = !in(s[HAS_WRITE], p) && !(s[HAS_WRITE] & s[KEPT]) && !s[IS_DISCARDED];

	for (int i = 0; i < REPLICAS; i++)
		if (s[PHASE] == UNNOTICED && in(s[SILENT] & ~s[KEPT], i) && s[ACTIVE + i] >= epoch &&
		    !model.has("nolate")) {
			model.step(s, "late REPORT", {{KEPT, s[KEPT] | 1 << i}});
			return nullptr;
		}
	if (s[PROMISED + p] > epoch && !may_bump(s))
		return s[PHASE] == NOTICED ? "the primary never leads" : nullptr;
	if (s[PROMISED + p] > epoch) {
		model.step(s, "BUMP", {{EPOCH, epoch + 1}});
		return nullptr;
	}
	for (int i = 0; i < REPLICAS; i++)
		if (!in(s[KEPT], i) && s[PROMISED + i] > epoch)
			return s[PHASE] == NOTICED ? "a NACK stops the primary" : nullptr;
	if (in(s[PARTIAL], p) && (s[PARTIAL] | s[KEPT]) != ALL)
		return "a partial replica overwrites a complete one";
	for (int i = 0; i < REPLICAS; i++) {
		if (in(s[KEPT], i) || in(s[HAS_WRITE], i) == in(s[HAS_WRITE], p))
			continue;
		bool is_compared = in(s[GONE_BACK], i) || in(s[GONE_BACK], p);

		if (in(s[IN_SYNC], i) && !is_compared)
			return "in-sync replicas differ";
		if (is_only_copy)
			return "a resync overwrites the write";
		if (!in(s[GONE_BACK], i) && !resync_finds_write(s, i))
			return "replicas differ after a resync";
	}
	return nullptr;
}

const char *visit(const State &s)
{
	if (s[PHASE] == RUNNING) {
		run(s);
		save_or_restore(s);
	} else if (s[PHASE] == REBOOTED) {
		reboot(s);
	} else if (s[PHASE] == NOT_REBOOTED && (s[SILENT] || is_rolled_back(s))) {
		start_without_reboot(s);
	} else {
		return resume(s);
	}
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!model.configure(argc, argv,
			     {"nobump", "anypeers", "anyactive", "noremove", "nosilent", "nopromised", "nolate",
			      "nopartial", "trustactive", "nostamps", "latesynced", "nointents", "noahead", "nopassed",
			      "nofreeze"}))
		return 2;
	first[EPOCH] = 1;
	first[IN_SYNC] = ALL;
	for (int i = 0; i < REPLICAS; i++)
		first[ACTIVE + i] = first[PROMISED + i] = 1;
	model.step(first, "all are in sync", first);
	return model.run(visit);
}
