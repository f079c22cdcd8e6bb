// SPDX-License-Identifier: Apache-2.0
// Explores replicas that outlive their nodes (V70 to V73): nodes are replaced, disks return at any time, and a FORCE or
// a cold start from rolled-back files may come between. The model follows one flushed write. Resyncs are atomic.
//
// usage: import_model [SWITCH]    exit: 0 holds, 1 violated, 2 usage. README.md lists the switches.
#include "explorer.hpp"

namespace
{

constexpr int DISKS = 3, EPOCHS = 8;

enum Role { STALE, IN_SYNC, KEPT };
enum Place { MEMBER, RECORDED, UNKNOWN };
enum { HAS_WRITE, PLACE, ROLE, SYNCED, LEFT_IN, PER_DISK };
enum { EPOCH = DISKS * PER_DISK, PRIMARY, PRIMARY_SINCE, BRANCH, IS_WRITTEN, IS_GIVEN_UP, IS_ASIDE, FIELDS };
constexpr int NONE = -1;

Explorer<FIELDS> model;
using State = Explorer<FIELDS>::State;
int continued, rejoined;

int at(int disk, int field)
{
	return disk * PER_DISK + field;
}

bool is(const State &s, int disk, Role role)
{
	return s[at(disk, PLACE)] == MEMBER && s[at(disk, ROLE)] == role;
}

void commit(const State &from, const char *what, State s)
{
	if (++s[EPOCH] > EPOCHS)
		return;
	for (int i = 0; i < DISKS; i++)
		if (is(s, i, IN_SYNC))
			s[at(i, SYNCED)] = s[EPOCH];
	model.step(from, what, s);
}

void appoint(State &s, int i)
{
	s[at(i, ROLE)] = IN_SYNC;
	s[PRIMARY] = i;
	s[PRIMARY_SINCE] = s[EPOCH] + 1;
}

void write(const State &from)
{
	State s = from;

	for (int i = 0; i < DISKS; i++)
		s[at(i, HAS_WRITE)] = is(s, i, IN_SYNC);
	s[IS_WRITTEN] = 1;
	model.step(from, "a flushed write", s);
}

// V36 sees only the members.
void branch(const State &from, int i)
{
	State s = from;

	for (int k = 0; k < DISKS; k++)
		if (is(s, k, IN_SYNC) || (is(s, k, STALE) && s[at(k, SYNCED)] > s[at(i, SYNCED)]))
			s[at(k, ROLE)] = KEPT;
	appoint(s, i);
	s[BRANCH] = s[PRIMARY_SINCE];
	s[IS_GIVEN_UP] = s[IS_WRITTEN] && !s[at(i, HAS_WRITE)];
	commit(from, "FORCE, or COLD from older files", s);
}

void detach(const State &from, int i)
{
	State s = from;
	bool is_spared = false;

	for (int k = 0; k < DISKS; k++)
		is_spared |= k != i && is(s, k, IN_SYNC);
	if (s[PRIMARY] == i && is_spared)
		return;
	if ((is(s, i, IN_SYNC) && is_spared && !model.has("anysynced")) || (is(s, i, KEPT) && model.has("nomark")))
		s[at(i, ROLE)] = STALE;
	if (s[PRIMARY] == i)
		s[PRIMARY] = NONE;
	s[at(i, PLACE)] = RECORDED;
	s[at(i, LEFT_IN)] = s[EPOCH];
	commit(from, "a node is replaced", s);
}

void import(const State &from, int i)
{
	State s = from;
	int left_in = s[at(i, LEFT_IN)], &role = s[at(i, ROLE)];

	if (s[at(i, PLACE)] == UNKNOWN) {
		role = model.has("trustunknown") ? STALE : KEPT;
	} else if (role == IN_SYNC && s[PRIMARY] == NONE && (s[PRIMARY_SINCE] <= left_in || model.has("anylast"))) {
		appoint(s, i);
		continued++;
	} else if (role == IN_SYNC || (s[BRANCH] > left_in && !model.has("nobranch"))) {
		role = KEPT;
	}
	rejoined += role == STALE;
	s[at(i, PLACE)] = MEMBER;
	s[at(i, LEFT_IN)] = 0;
	commit(from, "IMPORT", s);
}

// Returns whether it destroys the write.
bool resync(const State &from, int i)
{
	State s = from;

	s[at(i, HAS_WRITE)] = s[at(s[PRIMARY], HAS_WRITE)];
	s[at(i, ROLE)] = IN_SYNC;
	commit(from, "resync and ADD", s);
	return from[at(i, HAS_WRITE)] > s[at(i, HAS_WRITE)];
}

void member_steps(const State &s, int i)
{
	State next = s;

	detach(s, i);
	if (!is(s, i, IN_SYNC) && !s[BRANCH])
		branch(s, i);
	if (is(s, i, KEPT) && s[PRIMARY] != NONE)
		model.step(s, "kept files are set aside",
			   {{IS_ASIDE, s[IS_ASIDE] || (s[at(i, HAS_WRITE)] && !model.has("erasekept"))},
			    {at(i, HAS_WRITE), 0},
			    {at(i, ROLE), STALE},
			    {at(i, SYNCED), 0}});
	if (!is(s, i, IN_SYNC) || s[PRIMARY] == i)
		return;
	next[at(i, ROLE)] = STALE;
	commit(s, "REMOVE", next);
	appoint(next, i);
	commit(s, "TAKEOVER", next);
}

void absent_steps(const State &s, int i)
{
	import(s, i);
	model.step(s, "its record is dropped",
		   {{at(i, PLACE), UNKNOWN}, {at(i, ROLE), STALE}, {at(i, SYNCED), 0}, {at(i, LEFT_IN), 0}});
	if (model.has("nolabel"))
		model.step(s, "a new member opens the files", {{at(i, PLACE), MEMBER}, {at(i, ROLE), STALE}});
}

const char *visit(const State &s)
{
	int copies = s[IS_ASIDE];

	if (s[PRIMARY] != NONE && !s[IS_WRITTEN])
		write(s);
	for (int i = 0; i < DISKS; i++) {
		copies += s[at(i, HAS_WRITE)];
		if (is(s, i, IN_SYNC) && s[IS_WRITTEN] && !s[IS_GIVEN_UP] && !s[at(i, HAS_WRITE)])
			return "a replica is in sync without the write";
		if (is(s, i, STALE) && s[PRIMARY] != NONE && resync(s, i))
			return "a resync overwrites a write that the primary lacks";
		if (s[at(i, PLACE)] == MEMBER)
			member_steps(s, i);
		else
			absent_steps(s, i);
	}
	return s[IS_WRITTEN] && !copies ? "no disk has the write" : nullptr;
}

} // namespace

int main(int argc, char **argv)
{
	State first{};

	if (!model.configure(argc, argv,
			     {"nolabel", "nomark", "nobranch", "anylast", "anysynced", "trustunknown", "erasekept"}))
		return 2;
	first[EPOCH] = first[PRIMARY_SINCE] = 1;
	for (int i = 0; i < DISKS; i++) {
		first[at(i, ROLE)] = IN_SYNC;
		first[at(i, SYNCED)] = 1;
	}
	model.step(first, "all are in sync", first);
	if (model.run(visit))
		return 1;
	return continued && rejoined ? 0 : 2;
}
