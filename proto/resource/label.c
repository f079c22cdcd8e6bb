/* SPDX-License-Identifier: Apache-2.0
 * Matches a label selector. */
#include "proto/resource/label.h"

#include <stdio.h>
#include <string.h>

bool label_selects(const char *wanted, const struct msgpack_object *item)
{
	size_t n = strcspn(wanted, "=");
	char name[NAME_BYTES_MAX + 1], text[NAME_BYTES_MAX];

	(void)snprintf(name, sizeof name, "%.*s", (int)n, wanted);
	return unpack_str(unpack_key(unpack_key(item, "labels"), name), text, sizeof text) &&
	       (wanted[n] == '\0' || strcmp(text, wanted + n + 1) == 0);
}
