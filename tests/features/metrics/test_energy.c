/* SPDX-License-Identifier: Apache-2.0
 * The power draw, from a copy of the layout of /sys/class/powercap. */
#include "features/metrics/energy.h"

#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

static char directory[] = "/tmp/kedge-energy-XXXXXX";

static void put(const char *domain, const char *file, const char *text)
{
	char path[PATH_BYTES_MAX];

	(void)snprintf(path, sizeof path, "%s/intel-rapl%s", directory, domain);
	(void)mkdir(path, 0700);
	(void)snprintf(path, sizeof path, "%s/intel-rapl%s/%s", directory, domain, file);
	assert_int_equal(file_replace(path, text, strlen(text), 0400, &(struct err){0}), 0);
}

/* All counters have the same value, and three of them are to be added. */
static uint32_t measure(unsigned second, const char *microjoules)
{
	static const char *const domains[][2] = {{":0", "package-0\n"}, {":0:0", "core\n"}, {":0:1", "dram\n"},
						 {":1", "package-1\n"}, {":2", "psys\n"},   {"-mmio:0", "package-0\n"}};
	static struct energy previous;

	for (size_t i = 0; i < ARRAY_LEN(domains); i++) {
		put(domains[i][0], "name", domains[i][1]);
		put(domains[i][0], "max_energy_range_uj", "65000000000\n");
		put(domains[i][0], "energy_uj", microjoules);
	}
	return energy_measure(&previous, directory, second * USEC_PER_SEC);
}

static void readings(void **)
{
	assert_int_equal(measure(5, "64930000000\n"), 0);
	assert_int_equal(measure(10, "64980000000\n"), 30000);
	assert_int_equal(measure(15, "80000000\n"), 60000); /* wrapped */
	assert_int_equal(measure(20, "1000000\n"), 0);      /* reset */
	assert_int_equal(measure(25, ""), 0);
	assert_int_equal(measure(30, "5000000\n"), 0);
	assert_int_equal(measure(35, "10000000\n"), 3000);
	assert_int_equal(measure(500, "900000000\n"), 0);
}

static int remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(readings)};
	int failures;

	CHECK(mkdtemp(directory));
	failures = cmocka_run_group_tests(tests, NULL, NULL);
	return nftw(directory, remove_cb, 4, FTW_DEPTH | FTW_PHYS) < 0 || failures > 0;
}
