// SPDX-License-Identifier: Apache-2.0
// Explores the checksums of one sector on two replicas (V43 to V46), with rot, power cuts, takeovers and joins.
//
// usage: checksum_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

// Values of the sector, each its own checksum. Writes count up from FIRST.
constexpr int ROT = 0, FIRST = 1, LAST = 3;

enum Field { // the first eight: one per replica
	DATA = 0,
	DURABLE = 2,
	SUM = 4,
	STORED_SUM = 6,
	INTENT = 8,
	DOUBTED = 10,
	CRASHED = 12, // with its intent, and not compared since
	STORED_DOUBT = 14,
	PRIMARY = 16,
	PEER,    // enum Peer
	WRITTEN, // the newest value
	FLUSHED, // no older one may be read
	FINDING, // the store has recorded that a doubted sector was not confirmed
	FIELDS,
};

enum Peer { SETTLED, UNSETTLED, OUT };

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

bool is_good(const State &s, int x)
{
	return s[DATA + x] == s[SUM + x] || model.has("noverify");
}

State written(State s, int x, int value)
{
	s[DATA + x] = s[SUM + x] = value;
	s[INTENT + x] = 1;
	s[DOUBTED + x] = 0;
	return s;
}

// The limit of P9: rot that a crash hides is found only by comparison with a replica that can verify its copy.
bool may_hide_rot(const State &s, int x)
{
	return x != s[PRIMARY] || s[PEER] == OUT || (!s[CRASHED + 1 - x] && is_good(s, 1 - x));
}

bool hides_rot(const State &s, int x)
{
	return s[SUM + x] == ROT;
}

void crash(const State &s, int x, bool loses_power)
{
	State t = s;

	if (loses_power)
		t[DATA + x] = s[DURABLE + x];
	t[SUM + x] = s[STORED_SUM + x];
	t[DOUBTED + x] = s[STORED_DOUBT + x];
	if (s[INTENT + x] && !model.has("trustcrashed")) {
		t[DOUBTED + x] = t[DATA + x] != t[SUM + x] || t[DOUBTED + x];
		t[SUM + x] = t[DATA + x];
		t[CRASHED + x] = 1;
	}
	if (x == s[PRIMARY])
		t[PEER] = s[PEER] == OUT ? OUT : UNSETTLED;
	else if (loses_power || (t[CRASHED + x] && !model.has("peerstays")))
		t[PEER] = OUT;
	if (!hides_rot(t, x) || may_hide_rot(s, x))
		model.step(s, loses_power ? "a replica loses power" : "an engine crashes", t);
}

void faults(const State &s, int p, int x)
{
	if (hides_rot(s, p) && s[PEER] == UNSETTLED)
		model.step(s, "P removes its peer before settling", {{PEER, OUT}});
	if (hides_rot(s, p) && s[PEER] != OUT)
		return;
	for (int r : {p, x}) {
		model.step(s, "a sector rots", {{DATA + r, ROT}, {DURABLE + r, ROT}});
		crash(s, r, false);
		crash(s, r, true);
	}
	if (s[PEER] != OUT)
		model.step(s, "the peer takes over", {{PRIMARY, x}, {PEER, OUT}});
}

void repairs(const State &s, int p, int x)
{
	const bool adopts = s[PEER] == UNSETTLED && s[DOUBTED + p] && !model.has("doubtwins");

	if (s[PEER] != OUT && is_good(s, p) && is_good(s, x) && s[DATA + p] == s[DATA + x]) {
		State t = s;

		t[DURABLE + x] = t[DATA + x];
		t[INTENT + x] = 1;
		t[PEER] = SETTLED;
		t[CRASHED + p] = t[CRASHED + x] = 0;
		if (!model.has("doubtstays"))
			t[DOUBTED + p] = t[DOUBTED + x] = 0;
		model.step(s, "settling or a scrub finds the copies equal", t);
	} else if (s[PEER] != OUT && is_good(s, x) && (adopts || !is_good(s, p))) {
		model.step(s, "P fetches the sector", written(s, p, s[DATA + x]));
	} else if (s[PEER] == OUT && s[DOUBTED + p] && is_good(s, p) && !model.has("nofinding")) {
		if (s[DATA + x] == s[DATA + p] && s[DATA + p] == ROT)
			return; // two disks do not decay to the same bytes
		if (s[DATA + x] == s[DATA + p] || s[FINDING])
			model.step(s, "the doubt ends", {{DOUBTED + p, 0}});
		else
			model.step(s, "the store records the difference", {{FINDING, 1}});
	} else if (is_good(s, p)) {
		State t = written(s, x, s[DATA + p]);

		t[DURABLE + x] = t[DATA + x];
		t[PEER] = SETTLED;
		t[CRASHED + p] = t[CRASHED + x] = 0;
		if (model.has("doubtstays") && s[DATA + x] == s[DATA + p])
			t[DOUBTED + x] = s[DOUBTED + x];
		model.step(s, "P copies the sector", t);
	} else if (s[DATA + x] == s[SUM + p] || model.has("blindsalvage")) {
		model.step(s, "P salvages the sector", written(s, p, s[DATA + x]));
	}
}

void guest(const State &s, int p, int x)
{
	State write = s, flush = s;

	if (s[PEER] == UNSETTLED)
		return;
	write[WRITTEN]++;
	flush[FLUSHED] = s[SUM + p];
	for (int r : {p, s[PEER] == OUT ? p : x}) {
		write = written(write, r, write[WRITTEN]);
		flush[DURABLE + r] = s[DATA + r];
		flush[INTENT + r] = 0;
		if (s[PEER] != OUT || model.has("doubtends"))
			flush[DOUBTED + r] = 0;
		flush[STORED_DOUBT + r] = flush[DOUBTED + r];
		if (!model.has("clearfirst"))
			flush[STORED_SUM + r] = s[SUM + r];
	}
	if (s[WRITTEN] < LAST)
		model.step(s, "the guest writes", write);
	model.step(s, "a flush completes, and the intents are cleared", flush);
}

const char *visit(const State &s)
{
	const int p = s[PRIMARY], x = 1 - p;
	// The limit of P9: a crashed replica that continues alone serves what it has.
	const bool is_excused = hides_rot(s, p) && (s[FINDING] || (s[PEER] == OUT && s[CRASHED + p]));

	if (hides_rot(s, p) && s[PEER] == SETTLED)
		return s[FINDING] ? nullptr : "rot has replaced the peer's copy without a finding";
	if (s[PEER] != UNSETTLED && is_good(s, p) && s[DATA + p] < s[FLUSHED] && !is_excused)
		return "the guest reads rotten or outdated data";
	for (int r : {p, x})
		if (!is_good(s, r) && s[DATA + r] != ROT)
			return "a false mismatch";
	if (s[PEER] == SETTLED && s[DOUBTED + x] && s[DATA + x] == s[DATA + p] && !s[STORED_DOUBT + x] && !s[CRASHED + x])
		return "a doubt outlives the comparison, and would cause a false finding";
	faults(s, p, x);
	repairs(s, p, x);
	guest(s, p, x);
	return nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first = {FIRST, FIRST, FIRST, FIRST, FIRST, FIRST, FIRST, FIRST};

	if (!model.configure(argc, argv,
			     {"noverify", "trustcrashed", "clearfirst", "blindsalvage", "doubtwins", "peerstays",
			      "doubtends", "nofinding", "doubtstays"}))
		return 2;
	first[WRITTEN] = first[FLUSHED] = FIRST;
	model.step(first, "P starts", first);
	return model.run(visit);
}
