/* SPDX-License-Identifier: Apache-2.0
 * CSV output. */
#include "cli/csv.h"

#include <stdio.h>
#include <string.h>

void csv_print_text(const char *text)
{
	char first = text[strspn(text, " ")];

	(void)fputs(first && strchr("=+-@\t\r", first) ? "\"'" : "\"", stdout);
	for (; *text; text++) {
		if (*text == '"')
			(void)putchar('"');
		(void)putchar(*text);
	}
	(void)putchar('"');
}
