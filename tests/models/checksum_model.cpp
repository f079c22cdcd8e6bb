// SPDX-License-Identifier: Apache-2.0
// Explores the checksums of one sector on two replicas (V43 to V45), with rot, power cuts, takeovers and joins.
//
// usage: checksum_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

// Values of the sector, each its own checksum. Writes count up from FIRST.
constexpr int ROT = 0, FIRST = 1, LAST = 3;

enum Field { // the first seven: one per replica
	DATA = 0,
	DURABLE = 2,
	SUM = 4,
	STORED_SUM = 6,
	INTENT = 8,
	DOUBTED = 10,
	CRASHED = 12, // with its intent, and not compared since
	PRIMARY = 14,
	PEER,    // enum Peer
	WRITTEN, // the newest value
	FLUSHED, // no older one may be read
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

// The limit of P9: rot that a crash hides is found only by comparison with an in-sync replica that can verify its copy.
bool may_hide_rot(const State &s, int x)
{
	return x != s[PRIMARY] || (s[PEER] != OUT && !s[CRASHED + 1 - x] && is_good(s, 1 - x));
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
	if (s[INTENT + x] && !model.has("trustcrashed")) {
		t[DOUBTED + x] = t[DATA + x] != t[SUM + x];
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
	if (hides_rot(s, p))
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

	if (s[PEER] != OUT && is_good(s, x) && (adopts || !is_good(s, p))) {
		model.step(s, "P fetches the sector", written(s, p, s[DATA + x]));
	} else if (is_good(s, p)) {
		State t = written(s, x, s[DATA + p]);

		t[DURABLE + x] = t[DATA + x];
		t[PEER] = SETTLED;
		t[CRASHED + p] = t[CRASHED + x] = 0;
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
		flush[INTENT + r] = flush[DOUBTED + r] = 0;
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

	if (s[PEER] != UNSETTLED && is_good(s, p) && s[DATA + p] < s[FLUSHED])
		return "the guest reads rotten or outdated data";
	for (int r : {p, x})
		if (!is_good(s, r) && s[DATA + r] != ROT)
			return "a false mismatch";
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
			     {"noverify", "trustcrashed", "clearfirst", "blindsalvage", "doubtwins", "peerstays"}))
		return 2;
	first[WRITTEN] = first[FLUSHED] = FIRST;
	model.step(first, "P starts", first);
	return model.run(visit);
}
