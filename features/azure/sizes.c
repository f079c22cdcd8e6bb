/* SPDX-License-Identifier: Apache-2.0
 * The vCPUs and memory of an Azure size, from its name: Standard_FAMILY NUMBER [-ACTIVE] [FEATURES] [_vVERSION].
 * Within a series the memory is proportional to the vCPUs, except in some of the largest sizes. */
#include "features/azure/internal.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define GIB   1024
#define TOTAL (1u << 31)

/* The first match counts. */
static const struct series {
	char family, feature;               /* 0: any feature */
	unsigned last_version, first, last; /* and the range of the number */
	unsigned vcpus;                     /* of the first number, doubled for each next one; 0: the number itself */
	unsigned mib;                       /* per vCPU, unless it has TOTAL */
} series[] = {
	/* clang-format off */
	{'a', 0, 1, 0, 0, 1, 768}, {'a', 0, 1, 1, 4, 1, 1792}, {'a', 0, 1, 5, 7, 2, 7 * GIB},
	{'a', 0, 1, 8, 9, 8, 7 * GIB}, {'a', 0, 1, 10, 11, 8, 7 * GIB},
	{'a', 'm', 2, 2, 8, 0, 8 * GIB}, {'a', 0, 2, 1, 8, 0, 2 * GIB},
	{'b', 'l', 1, 1, 1, 0, 512}, {'b', 'm', 1, 1, 1, 0, 2 * GIB}, {'b', 'm', 1, 2, 20, 0, 4 * GIB},
	{'b', 0, 1, 1, 1, 0, GIB}, {'b', 0, 1, 2, 2, 0, 2 * GIB},
	{'b', 't', 2, 2, 2, 0, 512}, {'b', 'l', 2, 2, 32, 0, 2 * GIB}, {'b', 0, 2, 2, 32, 0, 4 * GIB},
	{'d', 0, 2, 1, 5, 1, 3584}, {'d', 0, 2, 11, 14, 2, 7 * GIB}, {'d', 0, 2, 15, 15, 20, 7 * GIB},
	{'d', 'l', 7, 2, 192, 0, 2 * GIB}, {'d', 0, 7, 2, 192, 0, 4 * GIB},
	{'e', 0, 3, 64, 64, 0, TOTAL | 432 * GIB}, {'e', 'a', 4, 64, 64, 0, 8 * GIB},
	{'e', 0, 4, 64, 80, 0, TOTAL | 504 * GIB}, {'e', 0, 5, 96, 112, 0, TOTAL | 672 * GIB},
	{'e', 'a', 6, 96, 96, 0, TOTAL | 672 * GIB}, {'e', 0, 6, 192, 192, 0, TOTAL | 1832 * GIB},
	{'e', 0, 7, 2, 192, 0, 8 * GIB},
	{'f', 0, 2, 1, 72, 0, 2 * GIB}, {'f', 'l', 7, 1, 80, 0, 2 * GIB}, {'f', 'm', 7, 1, 80, 0, 8 * GIB},
	{'f', 0, 7, 1, 80, 0, 4 * GIB},
	{'g', 0, 1, 1, 5, 2, 14 * GIB},
	{'l', 0, 4, 2, 96, 0, 8 * GIB},
	/* clang-format on */
};

static const struct series *find_series(char family, unsigned long number, const char *rest)
{
	const char *mark = strstr(rest, "_v");
	unsigned long version = mark ? strtoul(mark + 2, NULL, 10) : 1;

	for (const struct series *s = series; s < series + ARRAY_LEN(series); s++)
		if (s->family == family && version <= s->last_version && number >= s->first && number <= s->last &&
		    (!s->feature || memchr(rest, s->feature, strcspn(rest, "_"))))
			return s;
	return NULL;
}

/* @name is in lower case. */
bool azure_size(const char *name, unsigned *ret_vcpus, unsigned *ret_mib)
{
	const char *at = strchr(name, '_'), *digits;
	unsigned long number, active;
	const struct series *s;
	char *rest;

	if (!at || !at[1])
		return false;
	digits = at + 2 + (at[2] == 's');
	number = strtoul(digits, &rest, 10);
	active = *rest == '-' ? strtoul(rest + 1, &rest, 10) : 0;
	s = isdigit((unsigned char)*digits) ? find_series(at[1], number, rest) : NULL;
	if (!s || memchr(rest, 'p', strcspn(rest, "_"))) /* Arm */
		return false;
	*ret_vcpus = s->vcpus ? s->vcpus << (number - s->first) : (unsigned)number;
	*ret_mib = s->mib & TOTAL ? s->mib - TOTAL : *ret_vcpus * s->mib;
	if (active > 0 && active < *ret_vcpus)
		*ret_vcpus = (unsigned)active;
	return true;
}
