// SPDX-License-Identifier: Apache-2.0
// Explores one block of a volume that is used while it is restored (R1 to R7).
//
// The replicas are one disk with a volatile cache, which is what P3 promises: a write that was not acknowledged may
// survive a change of the primary or not, and after a power loss each location has any value since its last flush.
//
// usage: fetch_model [SWITCH]     exit: 0 holds, 1 broken, 2 unknown switch. README.md lists the switches.
#include "explorer.hpp"

namespace
{

// Contents. A partial write keeps the rest of the block, so it yields MIXED only on top of the right content.
constexpr int BLANK = 0, POINT = 1, WHOLE = 2, MIXED = 3, GARBAGE = 4, CONTENTS = 5;
constexpr int PRESENT = 0, ABSENT = 1;

enum Save { IDLE, FLUSHING, SAVING };
enum Guest { NO_REQUEST, WRITING };

enum Field {
	DATA,
	MAP,
	DATA_AFTER_CUT, // sets of what a power loss may leave
	MAP_AFTER_CUT,
	IS_KNOWN, // the primary's memory, up to GUEST_FUA
	IS_ABSENT,
	NEXT,
	STORED,
	SAVE,
	FILLING,
	GUEST,
	GUEST_WRITES,
	GUEST_FUA,
	IS_REPORTED, // to kedged, as complete
	IS_COMPLETE, // in the store
	MAY_READ,    // sets of what the guest may see, now and after a power loss
	MAY_READ_AFTER_CUT,
	FIELDS,
};

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;

int bit(int value)
{
	return 1 << value;
}

void put(State &s, Field field, int value)
{
	s[field] = value;
	s[field == DATA ? DATA_AFTER_CUT : MAP_AFTER_CUT] |= bit(value);
}

void flush(State &s)
{
	s[DATA_AFTER_CUT] = bit(s[DATA]);
	s[MAP_AFTER_CUT] = bit(s[MAP]);
}

void land_guest_write(State &s)
{
	put(s, DATA, s[GUEST_WRITES] == MIXED && (s[DATA] == BLANK || s[DATA] == GARBAGE) ? GARBAGE : s[GUEST_WRITES]);
}

void acknowledge(State &s)
{
	s[MAY_READ] = bit(s[GUEST_WRITES]);
	if (s[GUEST_FUA])
		s[MAY_READ_AFTER_CUT] = s[MAY_READ];
	s[GUEST] = NO_REQUEST;
	s[GUEST_WRITES] = s[GUEST_FUA] = 0;
}

template <typename Change> void step(const State &s, const char *what, Change change)
{
	State to = s;

	change(to);
	model.step(s, what, to);
}

// R2
void fill_steps(const State &s)
{
	if (!s[FILLING] && (s[IS_ABSENT] || model.has("blindfill")))
		model.step(s, "a fill begins", {{FILLING, 1}});
	if (s[FILLING])
		step(s, "the fill is acknowledged", [](State &t) {
			put(t, DATA, POINT);
			t[FILLING] = t[IS_ABSENT] = 0;
			t[NEXT] = PRESENT;
		});
}

// R3, R7
void record_steps(const State &s)
{
	if (s[SAVE] == IDLE && s[NEXT] != s[STORED])
		model.step(s, "a save begins", {{SAVE, FLUSHING}});
	if (s[SAVE] == FLUSHING)
		step(s, "its flush completes", [](State &t) {
			if (!model.has("noflush"))
				flush(t);
			t[SAVE] = SAVING;
		});
	if (s[SAVE] == SAVING)
		step(s, "the map is written", [](State &t) {
			put(t, MAP, PRESENT);
			t[STORED] = PRESENT;
			t[SAVE] = IDLE;
		});
	if (s[STORED] == PRESENT || (!s[IS_ABSENT] && model.has("earlyend")))
		step(s, "the last flush succeeds", [](State &t) {
			if (!model.has("earlyend"))
				flush(t);
			t[IS_REPORTED] = 1;
		});
}

// R4
void begin_write(const State &s, int content, int fua)
{
	const bool is_free = s[IS_COMPLETE] || s[STORED] == PRESENT || (!s[IS_ABSENT] && model.has("unrecorded"));

	if (is_free)
		model.step(s, content == WHOLE ? "the guest writes all of it" : "the guest writes part of it",
			   {{GUEST, WRITING},
			    {GUEST_WRITES, content},
			    {GUEST_FUA, fua},
			    {MAY_READ_AFTER_CUT, s[MAY_READ_AFTER_CUT] | bit(content)}});
}

void end_write(State &t)
{
	land_guest_write(t);
	if (t[GUEST_FUA])
		flush(t);
	acknowledge(t);
}

// False: a read returns something else.
bool guest_steps(const State &s)
{
	const bool may_read = s[IS_COMPLETE] || !s[IS_ABSENT] || model.has("nogate");

	if (s[GUEST] == WRITING)
		step(s, "the write completes on all replicas", end_write);
	if (s[GUEST] != NO_REQUEST)
		return true;
	for (int content : {WHOLE, MIXED})
		for (int fua : {0, 1})
			begin_write(s, content, fua);
	step(s, "the guest flushes", [](State &t) {
		flush(t);
		t[MAY_READ_AFTER_CUT] = t[MAY_READ] == (t[MAY_READ] & -t[MAY_READ]) ? t[MAY_READ] : t[MAY_READ_AFTER_CUT];
	});
	if (may_read)
		model.step(s, "the guest reads", {{MAY_READ, bit(s[DATA])}});
	return !may_read || s[MAY_READ] & bit(s[DATA]);
}

// R5
State new_primary(const State &s, int landed)
{
	State t = s;

	if (s[FILLING] && landed & 1)
		put(t, DATA, POINT);
	if (s[GUEST] == WRITING && landed & 2)
		land_guest_write(t);
	if (s[SAVE] == SAVING && landed & 4)
		put(t, MAP, PRESENT);
	if (s[GUEST] != NO_REQUEST)
		t[MAY_READ] |= bit(s[GUEST_WRITES]);
	for (int field = IS_KNOWN; field <= GUEST_FUA; field++)
		t[field] = 0;
	return t;
}

void fault_steps(const State &s)
{
	for (int landed = 0; landed < 8; landed++)
		model.step(s, "the primary changes", new_primary(s, landed));
	for (int data = 0; data < CONTENTS; data++)
		for (int map : {PRESENT, ABSENT})
			if (!s[IS_KNOWN] && s[DATA_AFTER_CUT] & bit(data) && s[MAP_AFTER_CUT] & bit(map))
				step(s, "the site has lost power", [=](State &t) {
					t[DATA] = data;
					t[MAP] = map;
					flush(t);
					t[MAY_READ] = t[MAY_READ_AFTER_CUT];
				});
}

const char *visit(const State &s)
{
	const int map = model.has("nomap") ? ABSENT : s[MAP];

	fault_steps(s);
	if (s[IS_REPORTED])
		model.step(s, "the store records the end", {{IS_COMPLETE, 1}});
	if (s[IS_COMPLETE] && s[MAP] == ABSENT)
		return "the map of a complete volume is not zeroes";
	if (!s[IS_KNOWN]) {
		model.step(s, "the primary reads the map", {{IS_KNOWN, 1}, {IS_ABSENT, map}, {NEXT, map}, {STORED, map}});
		return nullptr;
	}
	if (!s[IS_COMPLETE]) {
		fill_steps(s);
		record_steps(s);
	}
	return guest_steps(s) ? nullptr : "a read returns neither the point nor the guest's write";
}

} // namespace

int main(int argc, char **argv)
{
	State first = {BLANK, ABSENT, bit(BLANK), bit(ABSENT)};

	if (!model.configure(argc, argv,
			     {"nogate", "unrecorded", "blindfill", "noflush", "nomap", "earlyend"}))
		return 2;
	first[MAY_READ] = first[MAY_READ_AFTER_CUT] = bit(POINT);
	model.step(first, "the map is prepared", first);
	return model.run(visit);
}
