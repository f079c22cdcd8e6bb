/* SPDX-License-Identifier: Apache-2.0
 * The calling side of the control API: what it packs, and what it makes of any response. */
#include "proto/call.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static void assert_json(struct buf *packed, const char *expected)
{
	struct buf text = {0};
	struct unpack u;

	assert_int_equal(unpack_open(&u, packed->data, packed->len), 0);
	unpack_json(u.root, -1, &text);
	buf_append(&text, "", 1);
	assert_string_equal((const char *)text.data, expected);
	unpack_free(&u);
	buf_free(&text);
	buf_free(packed);
}

static void assert_params(const struct arg *args, const char *expected)
{
	struct buf params = {0};

	call_params(args, &params);
	assert_json(&params, expected);
}

static void every_kind_is_packed_in_order(void **)
{
	struct buf inner = {0};
	struct unpack u;

	call_params(ARGS(ARG_U64("x", 1)), &inner);
	assert_int_equal(unpack_open(&u, inner.data, inner.len), 0);
	assert_params(ARGS(ARG_STR("s", ""), ARG_U64("n", UINT64_MAX), ARG_BOOL("b", 256), ARG_BIN("d", "\1\2", 2)),
		      "{\"s\":\"\",\"n\":18446744073709551615,\"b\":true,\"d\":\"0102\"}");
	assert_params(ARGS(ARG_PACKED("p", &inner), ARG_COPY("c", u.root), ARG_MAP("m", ARGS(ARG_U64("y", 0))),
			   ARG_ALL(ARGS(ARG_BOOL("z", false), ARG_SESSION(7, 2)))),
		      "{\"p\":{\"x\":1},\"c\":{\"x\":1},\"m\":{\"y\":0},\"z\":false,\"session\":7,\"num\":2}");
	unpack_free(&u);
	buf_free(&inner);
}

static void absent_values_are_omitted_and_not_evaluated(void **)
{
	uint64_t count = 0;

	assert_params(NULL, "{}");
	assert_params(ARGS(ARG_STR("s", NULL), ARG_PACKED("p", NULL), ARG_COPY("c", NULL), ARG_ALL(NULL),
			   ARG_IF(false, ARG_U64("no", ++count)), ARG_IF(true, ARG_U64("yes", 5))),
		      "{\"yes\":5}");
	assert_int_equal(count, 0);
}

static void a_request_has_one_map(void **)
{
	struct buf params = {0}, request = {0};

	call_params(ARGS(ARG_STR("name", "till")), &params);
	call_request(9, "vm.get", &params, &request);
	assert_json(&request, "[0,9,\"vm.get\",[{\"name\":\"till\"}]]");
	buf_free(&params);
	assert_true(call_new_session() != call_new_session());
}

static void pack_failure(int code, struct buf *ret)
{
	struct pack p = {.out = ret};

	pack_array(&p);
	pack_u64(&p, 1);
	pack_u64(&p, 0);
	proto_error_pack(&p, code, "why", &(struct err_keys){.field = "cpus"});
	pack_nil(&p);
	pack_end(&p);
}

static void a_response_has_a_result_or_an_error(void **)
{
	static const uint8_t success[] = {0x94, 1, 0, 0xc0, 42};
	struct buf failure = {0};
	struct reply reply;
	struct unpack u;
	uint64_t result;

	assert_int_equal(call_open(&u, success, sizeof success, &reply), 0);
	assert_true(unpack_u64(reply.result, &result) && result == 42);
	assert_true(reply.raw.p == success && reply.raw.n == sizeof success);
	unpack_free(&u);

	pack_failure(PROTO_E_INVALID, &failure);
	assert_int_equal(call_open(&u, failure.data, failure.len, &reply), PROTO_E_INVALID);
	assert_null(reply.result);
	assert_string_equal(reply.error.text, "why");
	assert_string_equal(reply.error.keys.field, "cpus");
	unpack_free(&u);
	buf_free(&failure);
}

static void assert_malformed(const void *response, size_t n)
{
	struct reply reply;
	struct unpack u;

	assert_int_equal(call_open(&u, response, n, &reply), PROTO_E_INTERNAL);
	assert_int_equal(reply.error.code, PROTO_E_INTERNAL);
	assert_null(reply.result);
	unpack_free(&u);
}

static void a_malformed_response_is_never_a_success(void **)
{
	struct buf failure = {0};

	pack_failure(0, &failure);
	for (size_t n = 0; n <= failure.len; n++)
		assert_malformed(failure.data, n);
	assert_malformed("\x93\1\1\xc0", 4);
	assert_malformed("\x84\1\1\2\2\3\3\4\4", 9);
	assert_malformed("\x94\1\1\1\1", 5);
	buf_free(&failure);
}

static void only_an_outage_is_transient(void **)
{
#define X(name, code, symbol, exit_code, text) \
	assert_int_equal(call_is_transient(code), !!strstr("no-leader unknown-outcome timed-out unreachable", symbol));
	PROTO_ERRORS(X)
#undef X
	assert_false(call_is_transient(0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_kind_is_packed_in_order),
		cmocka_unit_test(absent_values_are_omitted_and_not_evaluated),
		cmocka_unit_test(a_request_has_one_map),
		cmocka_unit_test(a_response_has_a_result_or_an_error),
		cmocka_unit_test(a_malformed_response_is_never_a_success),
		cmocka_unit_test(only_an_outage_is_transient),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
