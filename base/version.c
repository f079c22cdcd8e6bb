/* SPDX-License-Identifier: Apache-2.0
 * Which release this program is of. */
#include "base/version.h"

static const char text[] = "\0" KEDGE_VERSION; /* delimited, so that it can be found in the program file */

const char *version_own(void)
{
	return text + 1;
}
