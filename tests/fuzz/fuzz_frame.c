/* SPDX-License-Identifier: Apache-2.0
 * Frames that a guest or its network sends during a diagnosis, and the DNS responses in them. */
#include "features/reach/names.h"
#include "tests/fuzz/fuzz.h"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const uint8_t response[] = "\0\1\x80\0\0\1\0\1\0\0\0\0\1a\0\0\1\0\1\xc0\x0c\0\1\0\1\0\0\0\1\0\4\1\2\3\4";
	struct lan_frame f = {.kind = (enum frame_kind)(i / 2 % FRAME_UNREACHABLE),
			      .payload = response,
			      .payload_bytes = sizeof response - 1};
	uint8_t bytes[LAN_FRAME_BYTES];

	f.from.is_v6 = f.to.is_v6 = i % 2;
	buf_append(ret, bytes, frame_build(&f, bytes));
	return i < 2 * FRAME_UNREACHABLE;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct lan_ip ip;
	struct lan_frame f;

	if (!frame_parse(p, n, &f))
		return 0;
	CHECK(f.from.is_v6 == f.to.is_v6 && f.payload_bytes <= n);
	if (f.kind == FRAME_UDP && names_read(f.payload, f.payload_bytes, f.to.is_v6, &ip) == 0)
		CHECK(ip.is_v6 == f.to.is_v6);
	return 0;
}
