/* SPDX-License-Identifier: Apache-2.0
 * Names of container images, challenges of registries, and vendors' checksum files. */
#include "features/builds/builds.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {"docker://registry.example.org:5000/shop/app:v1@sha256:",
					    "Bearer realm=\"https://example.org/token\",service=", ""};

	if (i >= ARRAY_LEN(seeds))
		return false;
	buf_printf(ret, "%s%064d%s", seeds[i], 0, seeds[i][0] ? "" : " *disk.img\n");
	return true;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct image_reference image;
	struct buf text = {0};
	const char *sum;
	char realm[32];

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	if (image_reference_parse((char *)text.data, &image))
		CHECK(!strpbrk(image.host, "/@?#\r\n") && !strpbrk(image.repository, "?#\r\n") &&
		      !strpbrk(image.version, "/?#\r\n"));
	challenge_parameter((char *)text.data, "realm", realm, sizeof realm);
	CHECK(strlen(realm) < sizeof realm);
	sum = catalog_checksum((char *)text.data, "disk.img");
	CHECK(!sum || strlen(sum) == 64 || strlen(sum) == 128);
	buf_free(&text);
	return 0;
}
