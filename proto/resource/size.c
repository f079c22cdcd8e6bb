/* SPDX-License-Identifier: Apache-2.0
 * Sizes as people write them and as they are shown. */
#include "proto/resource/size.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define DECIMALS_MAX 9

static const char letters[] = "kmgt";

/* "", "B", "K", "Ki", "KiB", "KB" and so on, in any case. */
static bool unit_parse(const char *text, uint64_t *ret)
{
	const char *letter = text[0] ? strchr(letters, tolower((unsigned char)text[0])) : NULL;
	uint64_t factor = 1;
	uint64_t base;

	if (!letter) {
		*ret = 1;
		return text[0] == '\0' || strcasecmp(text, "b") == 0;
	}
	base = strcasecmp(text + 1, "b") == 0 ? 1000 : 1024;
	if (base == 1024 && text[1] && strcasecmp(text + 1, "i") != 0 && strcasecmp(text + 1, "ib") != 0)
		return false;
	for (long i = 0; i <= letter - letters; i++)
		factor *= base;
	*ret = factor;
	return true;
}

/* Digits at @text; @ret_n: how many there are. False: too large. */
static bool digits_parse(const char *text, uint64_t *ret, size_t *ret_n)
{
	uint64_t v = 0;
	size_t n = 0;

	for (; isdigit((unsigned char)text[n]); n++)
		if (__builtin_mul_overflow(v, 10, &v) || __builtin_add_overflow(v, (uint64_t)(text[n] - '0'), &v))
			return false;
	*ret = v;
	*ret_n = n;
	return true;
}

bool size_parse(const char *text, uint64_t *ret)
{
	uint64_t whole, part = 0, factor, product, scale = 1;
	size_t n, decimals = 0;

	if (!digits_parse(text, &whole, &n) || n == 0)
		return false;
	text += n;
	if (*text == '.') {
		if (!digits_parse(++text, &part, &decimals) || decimals == 0 || decimals > DECIMALS_MAX)
			return false;
		text += decimals;
	}
	while (*text == ' ')
		text++;
	if (!unit_parse(text, &factor) || (decimals > 0 && factor == 1))
		return false;
	for (size_t i = 0; i < decimals; i++)
		scale *= 10;
	part = (uint64_t)(((unsigned __int128)part * factor + scale - 1) / scale);
	if (__builtin_mul_overflow(whole, factor, &product) || __builtin_add_overflow(product, part, &product))
		return false;
	*ret = product;
	return true;
}

void size_format(uint64_t bytes, char *ret, size_t size)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
	size_t i = 0;
	double v = (double)bytes;

	while (v >= 1024 && i + 1 < ARRAY_LEN(units)) {
		v /= 1024;
		i++;
	}
	(void)snprintf(ret, size, v < 10 && i > 0 ? "%.1f %s" : "%.0f %s", v, units[i]);
}

void size_write(uint64_t bytes, char *ret, size_t size)
{
	static const char *const units[] = {"", "KiB", "MiB", "GiB", "TiB"};
	size_t i = 0;

	while (bytes > 0 && bytes % 1024 == 0 && i + 1 < ARRAY_LEN(units)) {
		bytes /= 1024;
		i++;
	}
	(void)snprintf(ret, size, "%llu%s", (unsigned long long)bytes, units[i]);
}
