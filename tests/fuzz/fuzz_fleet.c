/* SPDX-License-Identifier: Apache-2.0
 * Templates, seed files, address lists and the results of sites: whatever is accepted is valid text. The scanners of
 * documents and secrets agree with the parser. */
#include "features/fleet/rules.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/files/seed.h"
#include "tests/features/fleet/scan_properties.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"kind: vm\nname: a${site.name}\n---\n{kind: file, name: a, text: b}",
		"cluster: a\nsecret: b\nnodes: [{name: a, listen: b}]",
		"hub:1,[::1]:2",
		"kind: secret\nvalue: |\n  a\n---\n{kind: vm, cloud-init: {user-data: \"#a $${site.name}\"}}",
		"a: 'b'\n\"c\": |\n  d\n# e\nf: none\n",
		"{a: b, \"c\":\"d\"}",
		"\x81\xa1k\x92\xa1\x1b\x01"};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct fleet_address addresses[FLEET_ADDRESSES_MAX];
	struct buf text = {0}, result = {0}, rendered = {0};
	struct pack out = {.out = &rendered};
	struct seed_file seed;
	struct unpack u = {0};
	struct err e = {0};

	buf_append(&text, p, n);
	if (fleet_sanitize(fleet_view(&text), &result))
		CHECK(fleet_open(&u, fleet_view(&result)) && unpack_is_text(u.root));
	pack_map(&out);
	if (fleet_render(fleet_view(&text), NULL, &out, &e) == 0)
		pack_end(&out);
	if (seed_file_read("seed", &text, &seed, &e) == 0)
		CHECK(seed.n_nodes > 0 && fleet_is_key(seed.secret));
	buf_append(&text, "", 1);
	result.len = 0;
	check_private_scalars((char *)text.data, &result);
	(void)check_merged_secrets("a: 1\nz: 2", (char *)text.data);
	(void)check_merged_secrets((char *)text.data, "a: 1\nz: 2");
	(void)fleet_addresses_parse((char *)text.data, addresses);
	unpack_free(&u);
	buf_free(&text);
	buf_free(&result);
	buf_free(&rendered);
	return 0;
}
