/* SPDX-License-Identifier: Apache-2.0
 * Schedules, windows and TZif files: any input is parsed within bounds, and every calendar has a next run. */
#include "base/calendar.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>

#define NOW (2216250000 * USEC_PER_SEC)

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const texts[] = {"monthly at 02:00,14:00, Europe/Berlin", "Mon-Fri,Sun 07:00-24:00 UTC"};

	if (i >= ARRAY_LEN(texts))
		return i == ARRAY_LEN(texts) && file_read("/usr/share/zoneinfo/Europe/Berlin", 65536, ret, NULL) == 0;
	buf_printf(ret, "%s", texts[i]);
	return true;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct calendar_zone *zone = calendar_zone_parse(p, n);
	struct buf text = {0};
	struct calendar c;

	(void)calendar_zone_to_utc(zone, NOW / USEC_PER_SEC);
	free(zone);
	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	(void)calendar_parse_schedule((char *)text.data, &c, NULL);
	CHECK(calendar_next(&c, calendar_previous(&c, NOW)) == calendar_next(&c, NOW));
	(void)calendar_parse_window((char *)text.data, &c, NULL);
	CHECK(calendar_is_open(&c, calendar_next_open(&c, NOW)));
	buf_free(&text);
	return 0;
}
