/* SPDX-License-Identifier: Apache-2.0
 * Adds up the RAPL domains that do not overlap. */
#include "features/metrics/energy.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LINE_BYTES       32
#define INTERVAL_MAX     (60 * USEC_PER_SEC) /* a counter could wrap twice in a longer one */
#define DOMAIN_WATTS_MAX 1000                /* more means that the counter was reset */
#define STEP_MILLIWATTS  100                 /* exact readings are a side channel */

/* Empty after an error. */
static const char *read_line(const char *domain, const char *file, char ret[LINE_BYTES])
{
	char path[PATH_BYTES_MAX];
	struct buf text = {0};

	(void)snprintf(path, sizeof path, "%s/%s", domain, file);
	memset(ret, 0, LINE_BYTES);
	if (file_read(path, 4096, &text, NULL) == 0 && text.len > 0 && text.len < LINE_BYTES)
		memcpy(ret, text.data, text.len);
	buf_free(&text);
	return ret;
}

/* A package includes `core` and `uncore`, but not `dram`. What `psys` includes depends on the board. */
static bool is_counted(const char *domain)
{
	char name[LINE_BYTES];

	return strcmp(read_line(domain, "name", name), "dram\n") == 0 ||
	       strncmp(name, "package-", strlen("package-")) == 0;
}

/* UINT64_MAX: unknown. */
static uint64_t advance(const char *domain, uint64_t *counter)
{
	char line[LINE_BYTES];
	uint64_t before = *counter, range = strtoull(read_line(domain, "max_energy_range_uj", line), NULL, 10);

	*counter = read_line(domain, "energy_uj", line)[0] ? strtoull(line, NULL, 10) : UINT64_MAX;
	if (before > range || *counter > range)
		return UINT64_MAX;
	return *counter >= before ? *counter - before : range - before + *counter;
}

/* AMD's counters have the same names. Those of intel-rapl-mmio repeat the packages. */
uint32_t energy_measure(struct energy *previous, const char *directory, usec_t now)
{
	usec_t elapsed = now - previous->time;
	bool is_known = elapsed > 0 && elapsed <= INTERVAL_MAX;
	char pattern[PATH_BYTES_MAX];
	glob_t domains = {0};
	uint64_t total = 0;
	size_t n = 0;

	(void)snprintf(pattern, sizeof pattern, "%s/intel-rapl:*", directory);
	(void)glob(pattern, 0, NULL, &domains);
	for (size_t i = 0; i < domains.gl_pathc && n < ENERGY_DOMAINS_MAX; i++) {
		uint64_t used =
			is_counted(domains.gl_pathv[i]) ? advance(domains.gl_pathv[i], &previous->microjoules[n++]) : 0;

		is_known = is_known && used <= DOMAIN_WATTS_MAX * elapsed;
		total += used;
	}
	globfree(&domains);
	is_known = is_known && n == previous->n;
	previous->n = n;
	previous->time = now;
	return is_known ? (uint32_t)((total * 1000 / elapsed + STEP_MILLIWATTS / 2) / STEP_MILLIWATTS * STEP_MILLIWATTS)
			: 0;
}
