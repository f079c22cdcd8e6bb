/* SPDX-License-Identifier: Apache-2.0
 * Shortens a message in the middle, between words where possible. */
#include "base/shorten.h"

#include "base/base.h"

#include <string.h>

static bool is_continuation(char c)
{
	return ((unsigned char)c & 0xc0) == 0x80;
}

static size_t head_length(const char *text, size_t max)
{
	for (size_t n = max; n > max / 2; n--)
		if (text[n] == ' ')
			return n;
	while (max > 0 && is_continuation(text[max]))
		max--;
	return max;
}

static const char *tail_start(const char *end, size_t max)
{
	const char *start = end - max, *blank = memchr(start - 1, ' ', max / 2);

	if (blank)
		return blank + 1;
	while (is_continuation(*start))
		start++;
	return start;
}

void text_shorten(char *ret, size_t size, const char *text)
{
	static const char gap[] = " ... ";
	size_t n = strlen(text), half, head;
	const char *tail;

	CHECK(size >= 16);
	if (n < size) {
		memcpy(ret, text, n + 1);
		return;
	}
	half = (size - sizeof gap) / 2;
	head = head_length(text, half);
	tail = tail_start(text + n, half);
	memcpy(ret, text, head);
	memcpy(ret + head, gap, sizeof gap);
	memcpy(ret + head + sizeof gap - 1, tail, strlen(tail) + 1);
}
