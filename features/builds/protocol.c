/* SPDX-License-Identifier: Apache-2.0
 * The stored spec of a build, and the names of its images. */
#include "features/builds/builds.h"

#include <stdio.h>

#define F(kind, field) MESSAGE_FIELD(struct build_spec, kind, field)
static const struct message_field fields[] = {
	F(STR, id),          F(STR, name),          F(STR, url),       F(STR, digest),   F(U32, copies),
	F(BOOL, is_trusted), F(BOOL, is_insecure),  F(STR, user),      F(STR, password), F(STR, nodes),
	F(STR, networks),    F(STR, configuration), F(BOOL, encrypts), F(BOOL, runs),    F(BOOL, records_declaration),
	F(U64, pace.rate),   F(STR, pace.window)};
const struct message_type build_spec_type = {60, "build_spec", sizeof(struct build_spec), ARRAY_LEN(fields), fields};

void build_image_name(const char *job, const char *output, char ret[NAME_BYTES_MAX])
{
	(void)snprintf(ret, NAME_BYTES_MAX, BUILD_IMAGE_PREFIX "%.*s-%.32s", BUILD_ID_DIGITS, job, output);
}
