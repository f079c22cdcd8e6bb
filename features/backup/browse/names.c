/* SPDX-License-Identifier: Apache-2.0
 * Turns the names of a guest's files into printable UTF-8, and back. */
#include "features/backup/browse/files.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* Returns whether @at begins with \xHH. */
static bool is_escape(const char *at)
{
	return at[0] == '\\' && at[1] == 'x' && isxdigit((unsigned char)at[2]) && isxdigit((unsigned char)at[3]);
}

/* Returns whether the UTF-8 character at @at is a C0 or C1 control character, or DEL. */
static bool is_control(const unsigned char *at)
{
	return at[0] < ' ' || at[0] == 0x7f || (at[0] == 0xc2 && at[1] < 0xa0);
}

const char *names_escape(const char *name, struct buf *ret)
{
	ret->len = 0;
	for (const char *at = name, *end = name + strlen(name); at < end;) {
		size_t n = text_character(at, (size_t)(end - at));

		if (n == 0 || is_control((const unsigned char *)at) || is_escape(at)) {
			buf_printf(ret, "\\x%02x", (unsigned char)*at++);
		} else {
			buf_append(ret, at, n);
			at += n;
		}
	}
	buf_append(ret, "", 1);
	return (const char *)ret->data;
}

void names_unescape(char *name)
{
	for (const char *at = name; *at; name++) {
		if (is_escape(at)) {
			*name = (char)strtoul((const char[]){at[2], at[3], '\0'}, NULL, 16);
			at += 4;
		} else {
			*name = *at++;
		}
	}
	*name = '\0';
}
