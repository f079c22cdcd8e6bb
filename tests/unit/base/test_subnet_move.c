/* SPDX-License-Identifier: Apache-2.0
 * The addresses in a text move to another subnet, and nothing else in it changes. */
#include "base/subnet_move.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* Returns @text with each match replaced; one without a counterpart by "?". free() it. */
static char *move_text(const char *from, const char *to, const char *text)
{
	struct subnet_match m = {0};
	struct subnet_move move;
	struct buf ret = {0};
	size_t done = 0;

	assert_int_equal(subnet_move_parse(from, to, &move, nullptr), 0);
	for (; subnet_move_next(&move, text, &m); done = m.at + m.length)
		buf_printf(&ret, "%.*s%s", (int)(m.at - done), text + done, m.moved[0] ? m.moved : "?");
	buf_append(&ret, text + done, strlen(text + done) + 1);
	return (char *)ret.data;
}

static void test_examples(void **)
{
	static const char *const cases[][3] = {
		{"10.2.0.0/24", "10.1.1.5, 10.1.1.6/24 10.1.1.0/24.", "10.2.0.5, 10.2.0.6/24 10.2.0.0/24."},
		{"10.2.0.0/24", "10.1.1.5-10.1.1.255 db=10.1.1.7:80", "10.2.0.5-10.2.0.255 db=10.2.0.7:80"},
		{"10.2.0.0/24", "v10.1.1.5 110.1.1.5 10.1.1.5.example 1.10.1.1.5 10.1.1.256 10.1.10.5", nullptr},
		{"10.2.0.0/16", "nfs://10.1.1.5/24/a 10.1.1.5/24a 10.1.1.64/26",
		 "nfs://10.2.0.5/24/a 10.2.0.5/24a 10.2.0.64/26"},
		{"10.2.0.0/25", "10.1.1.126 10.1.1.127 10.1.1.200", "10.2.0.126 ? ?"},
		{"10.2.0.0/24", "10.1.0.0/16 10.0.0.0/8 0.0.0.0/0", "? 10.0.0.0/8 0.0.0.0/0"},
		{"10.1.0.0/23", "10.1.1.5 10.1.1.5/24 10.1.1.0/24", "10.1.1.5 10.1.1.5/23 10.1.0.0/23"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		char *moved = move_text("10.1.1.0/24", cases[i][0], cases[i][1]);

		assert_string_equal(moved, cases[i][2] ? cases[i][2] : cases[i][1]);
		free(moved);
	}
}

/* The old and the new subnet occur in no other way, and each text ends at its allocation. */
static void test_random_texts_move_back(void **)
{
	static const char *const pieces[] = {"10.1.1.", "10.1.1.7", "7", "25", ".", "/",
					     "/24",     "/99",      " ", "a",  "-", ":"};
	unsigned seed = 1;

	for (unsigned round = 0; round < 100000; round++) {
		struct buf text = {0};
		char *exact, *there, *back;

		for (unsigned i = 0; i <= round % 9; i++)
			buf_printf(&text, "%s", pieces[(size_t)rand_r(&seed) % ARRAY_LEN(pieces)]);
		exact = strndup((char *)text.data, text.len);
		there = move_text("10.1.1.0/24", "10.1.3.0/24", exact);
		back = move_text("10.1.3.0/24", "10.1.1.0/24", there);
		assert_string_equal(back, exact);
		free(exact);
		free(there);
		free(back);
		buf_free(&text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(test_examples),
					   cmocka_unit_test(test_random_texts_move_back)};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
