/* SPDX-License-Identifier: Apache-2.0
 * usage: kedge-layers [--data] OUTPUT SEED-DIRECTORY LAYER...
 * A caller that has created the file layers.spool also removes it. */
#include "features/containers/layers/layers.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define SPOOL "layers.spool"

[[noreturn]] void layers_fail(const char *what, const char *why)
{
	char line[512];

	(void)snprintf(line, sizeof line, "%.120s: %s", what, why ? why : "it is damaged");
	for (char *c = line; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	(void)fprintf(stderr, "%s\n", line);
	_exit(1);
}

int main(int argc, char **argv)
{
	static struct tree t = {.root = {.mode = S_IFDIR | 0755, .parent = &t.root}};

	t.is_data = argc > 1 && strcmp(argv[1], "--data") == 0;
	argc -= t.is_data;
	argv += t.is_data;
	if (argc < 3)
		layers_fail("usage", "kedge-layers [--data] OUTPUT SEED-DIRECTORY LAYER...");
	t.spool = fopen(SPOOL, "r+e");
	if (!t.spool && (!(t.spool = fopen(SPOOL, "w+xe")) || unlink(SPOOL) < 0))
		layers_fail(SPOOL, strerror(errno));
	for (int i = 3; i < argc; i++, t.layer++)
		layers_read(&t, argv[i]);
	layers_write(&t, argv[2], argv[1]);
	_exit(0); /* replaced inodes are never freed */
}
