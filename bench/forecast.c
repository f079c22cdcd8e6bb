/* SPDX-License-Identifier: Apache-2.0
 * Backtests the forecast beside the seasonal-naive baseline.
 *
 *   bench_forecast FILE...
 *
 * Each file has lines of "YYYY-MM-DD HH:MM:SS,VALUE" in ascending order. They are averaged per hour, and backtested at
 * the end of the series and at each earlier week, with at most the 60 days that kedged reads. */
#include "agent/scheduler/scheduler.h"
#include "features/planning/trend.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define HOURS_MAX 20000
#define WINDOW    1440

static size_t read_hours(FILE *file, float ret[HOURS_MAX])
{
	char line[256];
	size_t n = 0, count = 0;
	time_t first = 0;

	while (fgets(line, sizeof line, file)) {
		struct tm date = {0};
		const char *value = strptime(line, "%Y-%m-%d %H:%M:%S,", &date);
		time_t hour = timegm(&date) / 3600;

		first = n ? first : hour;
		if (!value || hour < first || hour - first >= HOURS_MAX)
			continue;
		for (; n <= (size_t)(hour - first); count = 0)
			ret[n++] = NAN;
		ret[n - 1] = ((count ? ret[n - 1] * (float)count : 0) + strtof(value, NULL)) / (float)(count + 1);
		count++;
	}
	return n;
}

static struct trend_errors backtest(const float *values, size_t n)
{
	struct trend_errors all = {0};

	for (size_t end = n % TREND_WEEK; end <= n; end += TREND_WEEK) {
		size_t start = end > WINDOW ? end - WINDOW : 0;
		struct trend_errors e = trend_backtest(values + start, end - start);
		double share;

		if (e.hours == 0)
			continue;
		all.hours += e.hours;
		share = (double)e.hours / (double)all.hours;
		all.forecast += (e.forecast - all.forecast) * share;
		all.baseline += (e.baseline - all.baseline) * share;
		all.within_range += (e.within_range - all.within_range) * share;
	}
	return all;
}

int main(int argc, char **argv)
{
	static float values[HOURS_MAX];
	double logs = 0, within = 0;
	int n = 0, better = 0;

	(void)printf("%-44s %12s %12s %6s %9s\n", "series", "error", "baseline", "ratio", "in range");
	for (int i = 1; i < argc; i++) {
		FILE *file = fopen(argv[i], "re");
		struct trend_errors e;

		if (!file) {
			perror(argv[i]);
			return 1;
		}
		e = backtest(values, read_hours(file, values));
		(void)fclose(file);
		if (e.baseline == 0)
			continue;
		(void)printf("%-44s %12.4g %12.4g %6.2f %8.0f%%\n", basename(argv[i]), e.forecast, e.baseline,
			     e.forecast / e.baseline, 100 * e.within_range);
		logs += log(e.forecast / e.baseline);
		within += e.within_range;
		better += e.forecast < e.baseline;
		n++;
	}
	if (n > 0)
		(void)printf("better in %d of %d; geometric mean %.2f; %.0f%% in range\n", better, n, exp(logs / n),
			     100 * within / n);
	return n == 0;
}
