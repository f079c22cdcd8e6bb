/* SPDX-License-Identifier: Apache-2.0
 * Converts text files to plain UTF-8. */
#include "base/utf16.h"

#include <iconv.h>
#include <string.h>

/* Windows PowerShell writes UTF-16. An invalid text stays as it is. */
static void convert_utf16(struct buf *text)
{
	size_t left = text->len, room = 2 * text->len;
	struct buf converted = {0};
	char *from = (char *)text->data, *to = (char *)buf_reserve(&converted, room);
	iconv_t converter = iconv_open("UTF-8", "UTF-16");

	if ((intptr_t)converter != -1) {
		if (iconv(converter, &from, &left, &to, &room) == 0) {
			text->len = 0;
			buf_append(text, converted.data, (size_t)(to - (char *)converted.data));
		}
		(void)iconv_close(converter);
	}
	buf_free(&converted);
}

void utf16_normalize(struct buf *text)
{
	if (text->len >= 2 && (memcmp(text->data, "\xff\xfe", 2) == 0 || memcmp(text->data, "\xfe\xff", 2) == 0))
		convert_utf16(text);
	if (text->len >= 3 && memcmp(text->data, "\xef\xbb\xbf", 3) == 0)
		buf_consume(text, 3);
}
