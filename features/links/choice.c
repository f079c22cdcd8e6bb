/* SPDX-License-Identifier: Apache-2.0
 * Judges and chooses paths by their last 64 probes. */
#include "features/links/choice.h"

#define LAST_THREE   7
#define CLEAN_MIN    60
#define LATE_MIN     8
#define SPEED_FACTOR 4

enum path_quality path_quality(path_history_t history)
{
	if (!(history & LAST_THREE))
		return PATH_DOWN;
	return __builtin_popcountll(history) >= CLEAN_MIN ? PATH_CLEAN : PATH_LOSSY;
}

unsigned paths_outpaced(const path_history_t *histories, const unsigned *speeds, int n)
{
	unsigned fastest = 0, paths = 0;

	for (int i = 0; i < n; i++)
		if (path_quality(histories[i]) == PATH_CLEAN && speeds[i] > fastest)
			fastest = speeds[i];
	for (int i = 0; i < n; i++)
		paths |= (unsigned)(speeds[i] && speeds[i] <= fastest / SPEED_FACTOR) << i;
	return paths;
}

bool path_lags(const path_history_t *histories, const path_history_t *prompt, int n, int path)
{
	path_history_t any = 0;

	for (int i = 0; i < n; i++)
		any |= prompt[i];
	return __builtin_popcountll(histories[path] & ~prompt[path] & any) >= LATE_MIN;
}

int path_choose(const path_history_t *histories, int n, unsigned slow, int current)
{
	enum path_quality best = current == PATH_NONE ? PATH_DOWN : path_quality(histories[current]);

	for (int i = 0; i < n; i++) {
		enum path_quality quality = path_quality(histories[i]);

		if (quality == PATH_CLEAN && !(slow >> i & 1))
			return i;
		if (quality > best) {
			best = quality;
			current = i;
		}
	}
	return current;
}
