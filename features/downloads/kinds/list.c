/* SPDX-License-Identifier: Apache-2.0
 * The fields of image sources and of the download policy. */
#include "features/downloads/kinds/kinds.h"

#include "proto/resource/kinds.h"
#include "proto/resource/table.h"

#include <string.h>

static int check_source(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	if (strspn(((const struct image_source_spec *)spec)->sha256, "0123456789abcdef") != DIGEST_BYTES_MAX - 1)
		return mistake_set(m, unpack_key(root, "sha256"), "sha256 must have 64 lower-case hexadecimal digits");
	return 0;
}

#define S struct image_source_spec
static const struct field source_fields[] = {
	{"kind", "image-source", .type = FIELD_KIND, .required = true},
	{"name", "also the name of the image; give each version its own", NAME(name), .required = true,
	 .counts = COUNTS_NEVER, .example = "till-2"},
	{"url", "a raw or qcow2 disk, or an ISO file; it may be compressed; `hub` is for host updates",
	 URL(url, "https", "http", "hub"), .required = true, .in_specs = true,
	 .example = "https://127.0.0.1:8443/till-2.qcow2"},
	{"sha256", "the checksum of the file as it is served", TEXT(sha256), .required = true, .in_specs = true,
	 .example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},
	{"copies", "the number of nodes that store the image", U32(copies), .min = 1, .max = NODES_MAX, .preset = "2",
	 .in_specs = true},
	{"description", "free-form text", TEXT(description), .in_specs = true, .is_column = true,
	 .example = "the till, version 2"},
	{"labels", "for filtering lists", MAP(labels), .in_specs = true, .example = "{app: till}"},
};
const struct kind image_source_kind = {"image-source", "an image source", "an image that a node downloads from a URL",
				       FIELDS(source_fields), .check = check_source};
#undef S

static int check_policy(const void *spec, const struct msgpack_object *root, struct mistake *m)
{
	const struct download_policy_spec *policy = spec;
	struct calendar window;
	struct err e = {0};

	if (strcmp(policy->name, DOWNLOAD_POLICY_NAME) != 0)
		return mistake_set(m, unpack_key(root, "name"),
				   "a cluster has one download policy: name it " DOWNLOAD_POLICY_NAME);
	if (calendar_parse_window(policy->window, &window, &e) < 0)
		return mistake_set(m, unpack_key(root, "window"), "%s", e.text);
	return 0;
}

#define S struct download_policy_spec
static const struct field policy_fields[] = {
	{"kind", "download-policy", .type = FIELD_KIND, .required = true},
	{"name", "always " DOWNLOAD_POLICY_NAME, NAME(name), .required = true, .counts = COUNTS_NEVER,
	 .example = DOWNLOAD_POLICY_NAME},
	{"rate", "bytes per second of each download; unlimited if omitted", SIZE(rate), .min = 16 << 10,
	 .max = 1ULL << 40, .in_specs = true, .is_column = true, .example = "1MiB"},
	{"window", "when downloads run; at any time if omitted", TEXT(window), .in_specs = true, .is_column = true,
	 .example = "22:00-06:00 Europe/Berlin"},
	{"description", "free-form text", TEXT(description), .in_specs = true, .example = "a shared DSL line"},
};
const struct kind download_policy_kind = {"download-policy", "a download policy",
					  "the rate and the window of image sources, container pulls and host images",
					  FIELDS(policy_fields), .check = check_policy};

const struct kind_row downloads_kinds[] = {{&image_source_kind, NULL}, {&download_policy_kind, NULL}, {0}};
