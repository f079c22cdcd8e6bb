/* SPDX-License-Identifier: Apache-2.0
 * The fields of a container registry. */
#include "features/builds/kinds/kinds.h"

#include "proto/resource/table.h"

#include <string.h>

static int check(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct registry_spec *r = spec;

	if (!r->host[0] || strpbrk(r->host, "/@ "))
		return mistake_set(m, unpack_key(root, "host"),
				   "host must be HOST or HOST:PORT, as in the image's name");
	return !r->user[0] == !r->secret[0]
		       ? 0
		       : mistake_in(m, root, r->user[0] ? "secret" : "user", "user and secret require each other");
}

#define S struct registry_spec
static const struct field fields[] = {
	{"kind", "container-registry", .type = FIELD_KIND, .required = true},
	{"name", "unique among the registries of the cluster", NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = "corp"},
	{"host", "as in the names of its images", TEXT(host), .required = true, .in_specs = true, .is_column = true,
	 .example = "registry.example.com:5000"},
	{"user", "the login name", TEXT(user), .in_specs = true, .example = "shop-12"},
	{"secret", "holds the password or the access token", NAME(secret), .refers_to = "secret", .in_specs = true,
	 .example = "registry-password"},
	{"insecure", "use HTTP instead of HTTPS", BOOL(insecure), .shows_default = true, .in_specs = true,
	 .preset = "false"},
	{"projects", "the projects that may use it; all if omitted", NAMES(projects), .refers_to = "project",
	 .in_specs = true, .example = "[default]"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "for the tills"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{shop: 12}"},
};
const struct kind registry_kind = {"container-registry", "a registry",
				   "lets nodes pull container images from a private registry", FIELDS(fields),
				   .check = check};
