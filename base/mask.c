/* SPDX-License-Identifier: Apache-2.0
 * Masks what a terminal would obey, or could not show. */
#include "base/mask.h"

#include "base/text.h"

#include <string.h>

void mask_text(char *text, const char *allowed)
{
	text_mask_c1(text, strlen(text), NULL);
	for (char *end = text + strlen(text); text < end;) {
		size_t n = text_character(text, (size_t)(end - text));

		if (n == 0 || *text == 0x7f || ((unsigned char)*text < ' ' && !strchr(allowed, *text)))
			*text = '?';
		text += n ? n : 1;
	}
}
