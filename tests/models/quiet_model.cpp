// SPDX-License-Identifier: Apache-2.0
// Explores the timing of a quiet witness (L56 to L58), in heartbeats of the profile wan. To safety, an omitted message
// is a lost one, which lease_model.cpp explores.
//
// usage: quiet_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <set>
#include <string>
#include <vector>

namespace {

constexpr int DELAY = 2, RENEW = 4, G = 6, ELECTION = 12, FRESH = 40; // DELAY: at most, one way to the witness
constexpr int ANSWERED = 4, QUIET_HEARTBEAT = 9, QUIET_RENEW = 16;    // the heartbeat's timer may add a tick

// A message in flight is the number of ticks until it arrives. Each kind has one, and later ones count as lost.
enum Field {
	CUT,        // for so long, the other node has not answered; 0: it does
	SENT,       // since the last heartbeat to the witness
	HEARTBEAT,  // in flight
	HEARD,      // since the witness received one
	ASKED,      // since the leader's own request
	WAITING,    // the age of its oldest request without a grant, from 1
	UNANSWERED, // the other node has missed the previous round
	PONG,       // in flight, with its PING
	RENEWED,    // since the witness's request
	REQUEST,    // in flight
	SEEN,       // since the leader received one
	FIELDS
};
using State = std::array<int8_t, FIELDS>;

std::string option;

bool arrives(int8_t &message)
{
	return message > 0 && --message == 0;
}

void heartbeats(State &s, int8_t delay)
{
	bool is_quiet = s[CUT] <= ANSWERED || option == "nowake";
	int every = !is_quiet ? 1 : option == "rarebeat" ? ELECTION : QUIET_HEARTBEAT;

	s[HEARD] = arrives(s[HEARTBEAT]) ? 0 : s[HEARD] + 1;
	if (++s[SENT] >= every && !s[HEARTBEAT]) {
		s[SENT] = 0;
		s[HEARTBEAT] = delay;
	}
}

void rounds(State &s, int8_t round_trip)
{
	if (arrives(s[PONG]))
		s[WAITING] = 0;
	s[ASKED] = (s[ASKED] + 1) % RENEW;
	if (!s[WAITING] && s[ASKED] > 0)
		return;
	s[WAITING]++;
	if (!s[PONG] && (s[CUT] > ANSWERED || (s[UNANSWERED] && option != "lateping")))
		s[PONG] = round_trip;
	s[UNANSWERED] = s[CUT] > 0;
	if (!s[CUT])
		s[WAITING] = s[PONG] = 0;
}

void requests(State &s, int8_t delay)
{
	s[SEEN] = arrives(s[REQUEST]) ? 0 : s[SEEN] + 1;
	if (++s[RENEWED] >= (option == "rarerenew" ? FRESH : QUIET_RENEW)) {
		s[RENEWED] = 0;
		s[REQUEST] = delay;
	}
}

const char *fault(const State &s)
{
	if (s[WAITING] >= G)
		return "a grant takes longer than G";
	if (s[HEARD] >= ELECTION)
		return "the witness gives up a live leader";
	if (s[CUT] >= ELECTION && s[HEARD] > DELAY)
		return "the other node campaigns while the witness still gets few heartbeats";
	return s[SEEN] + G >= FRESH ? "the witness appears to be down" : nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"", "lateping", "nowake", "rarebeat", "rarerenew"};
	std::set<State> seen = {State{}};
	std::vector<State> open = {State{}};

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	while (!open.empty()) {
		const State from = open.back();

		open.pop_back();
		for (int choice = 0; choice < 2 * DELAY * DELAY; choice++) {
			int8_t out = 1 + choice / 2 % DELAY, back = 1 + choice / 2 / DELAY;
			State s = from;

			s[CUT] = choice % 2 ? std::min(s[CUT] + 1, ELECTION) : 0;
			heartbeats(s, out);
			rounds(s, out + back);
			requests(s, back);
			if (fault(s)) {
				std::puts(fault(s));
				return 1;
			}
			if (seen.insert(s).second)
				open.push_back(s);
		}
	}
	std::printf("%zu states\n", seen.size());
	return 0;
}
