// SPDX-License-Identifier: Apache-2.0
// Explores the seal of one replica (V35): a copy that the store accepts has every acknowledged write.
// Such a copy equals the replica after a power cut, and volume_model.cpp covers what follows.
//
// usage: seal_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include <array>
#include <cstdio>
#include <deque>
#include <map>
#include <set>
#include <string>

namespace {

constexpr int OPENINGS = 4, WRITES = 3, UNREAD = -1;

enum Field {
	DATA,    // the number of acknowledged writes
	NAME,    // of the last opening, in `meta`
	SEAL,    // the name in the file `seal`; 0: it is empty
	ENGINE,  // it runs
	GUEST,   // it runs
	NOTICED, // `data` was opened, and the engine has not acted yet
	STORED,  // the name that the store has
	WHOLE,   // and whether that seal is whole
	SENT,    // a SEAL on its way, which may commit late or twice
	SENT_WAS,
	SENT_WHOLE,
	COPY_DATA,
	COPY_NAME,
	COPY_SEAL,
	FIELDS
};
using State = std::array<int, FIELDS>;

std::string option;
std::map<State, std::pair<State, const char *>> came_from;
std::deque<State> queue;

void step(const State &from, const char *what, std::initializer_list<std::pair<Field, int>> changes)
{
	State to = from;

	for (auto [field, value] : changes)
		to[field] = value;
	if (came_from.emplace(to, std::make_pair(from, what)).second)
		queue.push_back(to);
}

int files_read(const State &s)
{
	return (s[COPY_DATA] != UNREAD) + (s[COPY_NAME] != UNREAD) + (s[COPY_SEAL] != UNREAD);
}

void node_steps(const State &s)
{
	if (!s[ENGINE]) {
		if (s[NAME] < OPENINGS && (files_read(s) % 3 == 0 || option == "spans"))
			step(s, "the engine opens the replica", {{ENGINE, 1}, {NAME, s[NAME] + 1}, {SEAL, s[NAME] + 1}});
		return;
	}
	if (s[STORED] == s[NAME] || option == "nowait")
		step(s, "the guest starts", {{GUEST, 1}});
	if (s[GUEST] && s[DATA] < WRITES)
		step(s, "a write is acknowledged", {{DATA, s[DATA] + 1}});
	if (s[NOTICED])
		step(s, "the engine breaks the seal", {{NOTICED, 0}, {SEAL, 0}});
	if (!s[NOTICED] || files_read(s) == 3 || option == "instant")
		step(s, "the engine dies", {{ENGINE, 0}, {NOTICED, 0}, {GUEST, s[GUEST] && option == "through"}});
	step(s, "SEAL is sent", {{SENT, s[NAME]}, {SENT_WAS, s[STORED]}, {SENT_WHOLE, s[SEAL] != 0}});
}

void store_steps(const State &s)
{
	if (s[SENT] && s[SENT_WAS] == s[STORED] && (s[SENT] != s[STORED] || s[WHOLE]))
		step(s, "SEAL commits", {{STORED, s[SENT]}, {WHOLE, s[SENT_WHOLE]}});
}

void copy_steps(const State &s)
{
	int seal = s[ENGINE] && option != "nolease" ? 0 : s[SEAL];

	if (s[COPY_DATA] == UNREAD)
		step(s, "data is copied", {{COPY_DATA, s[DATA]}, {NOTICED, s[ENGINE] && option != "nowatch"}});
	if (s[COPY_NAME] == UNREAD)
		step(s, "meta is copied", {{COPY_NAME, s[NAME]}});
	if (s[COPY_SEAL] == UNREAD)
		step(s, "seal is copied", {{COPY_SEAL, seal}, {SEAL, seal}});
	if (option == "snapshot")
		step(s, "a snapshot is taken", {{COPY_DATA, s[DATA]}, {COPY_NAME, s[NAME]}, {COPY_SEAL, s[SEAL]}});
	step(s, "the copy is thrown away", {{COPY_DATA, UNREAD}, {COPY_NAME, UNREAD}, {COPY_SEAL, UNREAD}});
}

bool is_accepted(const State &s)
{
	return !s[ENGINE] && files_read(s) == 3 && s[COPY_SEAL] && s[COPY_SEAL] == s[COPY_NAME] &&
	       ((s[COPY_SEAL] == s[STORED] && s[WHOLE]) || option == "nostore");
}

void print_story(const State &s)
{
	auto [from, what] = came_from.at(s);

	if (from != s)
		print_story(from);
	std::printf("  %s\n", what);
}

} // namespace

int main(int argc, char **argv)
{
	const std::set<std::string> known = {"",         "nolease", "nowatch", "nostore", "nowait",
					     "snapshot", "through", "spans",   "instant"};
	State first{};
	size_t accepted = 0;

	option = argc > 1 ? argv[1] : "";
	if (argc > 2 || !known.count(option))
		return 2;
	first[COPY_DATA] = first[COPY_NAME] = first[COPY_SEAL] = UNREAD;
	step(first, "the replica is made", {});
	for (; !queue.empty(); queue.pop_front()) {
		const State s = queue.front();

		if (is_accepted(s) && s[COPY_DATA] != s[DATA]) {
			std::puts("an old copy is accepted:");
			print_story(s);
			return 1;
		}
		accepted += is_accepted(s) && s[DATA] > 0;
		node_steps(s);
		store_steps(s);
		copy_steps(s);
	}
	std::printf("%zu states, %zu with an accepted copy\n", came_from.size(), accepted);
	return accepted ? 0 : 1;
}
