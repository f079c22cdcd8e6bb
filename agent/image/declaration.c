/* SPDX-License-Identifier: Apache-2.0
 * Parses the declaration of a container image (docs/internals/containers.md). */
#include "agent/image/declaration.h"

#include "base/storage/data_file.h"

#include <string.h>

#define MAGIC      "\0kedge-container"
#define HEAD_BYTES (sizeof MAGIC + DECLARED_VOLUMES_BYTES + 4)

bool declaration_parse(const uint8_t *head, size_t n, struct command_image_declaration *ret)
{
	char text[HEAD_BYTES + 1] = "";

	if (n < HEAD_BYTES || memcmp(head, MAGIC, sizeof MAGIC - 1) != 0)
		return false;
	memcpy(text, head, HEAD_BYTES);
	ret->has_check = text[sizeof MAGIC - 1] == '1';
	text_fit(ret->volumes, sizeof ret->volumes, text + sizeof MAGIC);
	return !text_mistake(ret->volumes);
}

bool declaration_read(int fd, struct command_image_declaration *ret)
{
	uint8_t head[HEAD_BYTES];
	ssize_t n = data_file_read(fd, head, sizeof head, 0);

	return n > 0 && declaration_parse(head, (size_t)n, ret);
}
