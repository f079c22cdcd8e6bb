/* SPDX-License-Identifier: Apache-2.0
 * Memory for data: pieces of all lengths, in any order, never two in one place; and what nobody needs goes back. */
#include "volume/replica/pages.h"

#include "base/base.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <cmocka.h>

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

/* The same for each run. */
static size_t below(size_t n)
{
	static uint32_t x = 1;

	x = x * 1664525u + 1013904223u;
	return (x >> 16) % n;
}

static void no_two_share_a_byte(void **)
{
	static const size_t lengths[] = {1, 4 * KIB, 33 * KIB, 64 * KIB, 100 * KIB, MIB, MIB + 1, 2 * MIB, 3 * MIB};
	struct piece {
		uint8_t *p;
		size_t n;
		uint8_t mark;
	} out[64] = {0};

	for (unsigned i = 0; i < 4000; i++) {
		struct piece *o = &out[below(ARRAY_LEN(out))];

		if (o->p) {
			assert_int_equal(o->p[0], o->mark);
			assert_int_equal(o->p[o->n / 2], o->mark);
			assert_int_equal(o->p[o->n - 1], o->mark);
			pages_put(o->p);
		}
		*o = (struct piece){.n = lengths[below(ARRAY_LEN(lengths))], .mark = (uint8_t)i};
		o->p = pages_get(o->n);
		assert_non_null(o->p);
		assert_int_equal((uintptr_t)o->p % 4096, 0);
		o->p[0] = o->p[o->n / 2] = o->p[o->n - 1] = o->mark;
		if (i % 500 == 0)
			pages_trim(); /* of those that are out it takes nothing */
	}
	for (size_t i = 0; i < ARRAY_LEN(out); i++)
		pages_put(out[i].p);
	pages_put(NULL);
}

static void a_capacity_is_what_it_takes(void **)
{
	assert_int_equal(pages_capacity(0), 0);
	assert_int_equal(pages_capacity(1), 4 * KIB);
	assert_int_equal(pages_capacity(32 * KIB), 32 * KIB);
	assert_int_equal(pages_capacity(32 * KIB + 1), 64 * KIB);
	assert_int_equal(pages_capacity(MIB), MIB);
	assert_int_equal(pages_capacity(MIB + 1), 2 * MIB);
	assert_int_equal(pages_capacity(2 * MIB + 1), 2 * MIB + 4 * KIB);
}

#ifndef KEDGE_SANITIZED
static size_t resident(void *p, size_t n)
{
	static unsigned char in[512];
	size_t pages = 0;

	assert_int_equal(mincore(p, n, in), 0);
	for (size_t i = 0; i < n / 4096; i++)
		pages += in[i] & 1;
	return pages * 4096;
}

static void what_nobody_needs_goes_back(void **)
{
	uint8_t *p[12];
	size_t kept = 0;

	for (size_t i = 0; i < ARRAY_LEN(p); i++) {
		p[i] = pages_get(2 * MIB);
		memset(p[i], 1, 2 * MIB);
	}
	for (size_t i = 0; i < ARRAY_LEN(p); i++)
		pages_put(p[i]);
	assert_true(pages_get(2 * MIB) == p[11]); /* the last one is the first to be taken again */
	pages_put(p[11]);
	pages_trim(); /* they were needed since the one before */
	pages_trim();
	for (size_t i = 0; i < ARRAY_LEN(p); i++)
		kept += resident(p[i], 2 * MIB);
	assert_int_equal(kept, 4 * 2 * MIB);
	assert_int_equal(resident(p[11], 2 * MIB), 2 * MIB);
}

/* There are addresses for 2 GiB. */
static void beyond_all_addresses_there_is_memory_too(void **)
{
	static void *p[1100];

	for (size_t i = 0; i < ARRAY_LEN(p); i++) {
		p[i] = pages_get(2 * MIB);
		assert_non_null(p[i]);
	}
	for (size_t i = 0; i < ARRAY_LEN(p); i++)
		pages_put(p[i]);
}
#endif

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_two_share_a_byte),
		cmocka_unit_test(a_capacity_is_what_it_takes),
#ifndef KEDGE_SANITIZED
		cmocka_unit_test(what_nobody_needs_goes_back),
		cmocka_unit_test(beyond_all_addresses_there_is_memory_too),
#endif
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
