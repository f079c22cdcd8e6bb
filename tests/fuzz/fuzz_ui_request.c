/* SPDX-License-Identifier: Apache-2.0
 * Requests to the proxy of kedge ui: what it forwards is one head, without credentials. */
#include "features/web/cli/ui.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define HOST "127.0.0.1:8000"

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const heads[] = {
		"GET /app.js HTTP/1.1\r\nAccept-Encoding: gzip",
		"POST /v1/session HTTP/1.1\r\nContent-Length: 2\r\nOrigin: http://" HOST "\r\nX-Kedge-CSRF: 1",
		"GET /v1/watch HTTP/1.1\r\nUpgrade: websocket\r\nCookie: a=b; ui=c\r\nAuthorization: Bearer d"};

	if (i < ARRAY_LEN(heads))
		buf_printf(ret, "%s\r\nHost: " HOST "\r\n\r\n", heads[i]);
	return i < ARRAY_LEN(heads);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct buf text = {0}, head = {0};
	struct ui_request request;

	buf_append(&text, p, n);
	buf_append(&text, "", 1);
	if (ui_request_parse((char *)text.data, HOST, "ui", &request, &head) == 0) {
		const char *out;

		buf_append(&head, "", 1);
		out = (const char *)head.data;
		CHECK(strstr(out, "\r\n\r\n") == out + head.len - sizeof "\r\n\r\n");
		CHECK(!strcasestr(out, "\ncookie") && !strcasestr(out, "\nauthorization"));
		CHECK(request.target != UI_FILE ||
		      (!strstr(out, "\ncontent-length") && !strstr(out, "\nupgrade") &&
		       !memchr(strchr(out, '/') + 1, '/', strcspn(strchr(out, '/') + 1, " "))));
	}
	buf_free(&text);
	buf_free(&head);
	return 0;
}
