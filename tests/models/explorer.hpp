// SPDX-License-Identifier: Apache-2.0
// A breadth-first search over states that are arrays of integers. It prints the shortest story that breaks a rule.
#ifndef KEDGE_TESTS_MODELS_EXPLORER_H
#define KEDGE_TESTS_MODELS_EXPLORER_H

#include <array>
#include <cstdio>
#include <deque>
#include <initializer_list>
#include <map>
#include <set>
#include <string>
#include <utility>

template <int N> struct Explorer {
	using State = std::array<int, N>;

	std::string option;
	std::map<State, std::pair<State, const char *>> came_from;
	std::deque<State> queue;

	// False: the arguments are not one of @switches.
	bool configure(int argc, char **argv, const std::set<std::string> &switches)
	{
		option = argc > 1 ? argv[1] : "";
		return argc == 1 || (argc == 2 && switches.count(option));
	}

	bool has(const char *name) const
	{
		return option == name;
	}

	// A step to the same state makes it an initial one.
	void step(const State &from, const char *what, const State &to)
	{
		if (came_from.emplace(to, std::make_pair(from, what)).second)
			queue.push_back(to);
	}

	void step(const State &from, const char *what, std::initializer_list<std::pair<int, int>> changes)
	{
		State to = from;

		for (auto [field, value] : changes)
			to[field] = value;
		step(from, what, to);
	}

	void print_story(const State &s) const
	{
		auto [from, what] = came_from.at(s);

		if (from != s)
			print_story(from);
		std::printf("  %s\n", what);
	}

	// @visit takes all steps from a state, or names the rule that it breaks. Returns the exit status.
	int run(const char *(*visit)(const State &))
	{
		for (; !queue.empty(); queue.pop_front()) {
			const State s = queue.front();

			if (const char *broken = visit(s)) {
				std::printf("%s:\n", broken);
				print_story(s);
				return 1;
			}
		}
		std::printf("%zu states\n", came_from.size());
		return 0;
	}
};

#endif
