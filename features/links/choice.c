/* SPDX-License-Identifier: Apache-2.0
 * Judges and chooses paths by their last 64 probes. */
#include "features/links/choice.h"

#define LAST_THREE 7
#define CLEAN_MIN  60

enum path_quality path_quality(path_history_t history)
{
	if (!(history & LAST_THREE))
		return PATH_DOWN;
	return __builtin_popcountll(history) >= CLEAN_MIN ? PATH_CLEAN : PATH_LOSSY;
}

int path_choose(const path_history_t *histories, int n, int current)
{
	enum path_quality best = current == PATH_NONE ? PATH_DOWN : path_quality(histories[current]);

	for (int i = 0; i < n; i++) {
		enum path_quality quality = path_quality(histories[i]);

		if (quality == PATH_CLEAN)
			return i;
		if (quality > best) {
			best = quality;
			current = i;
		}
	}
	return current;
}
