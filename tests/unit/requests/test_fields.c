/* SPDX-License-Identifier: Apache-2.0
 * The field types enum, duration, URL and multi-line text, and the level that fields and entries require. */
#include "agent/api/apply/apply_spec.h"
#include "proto/resource/table.h"
#include "proto/resource/yaml.h"
#include "tests/unit/store/store_help.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

struct probe {
	uint64_t said;
	char mode[8], url[64], text[FIELD_LINES_BYTES_MAX + 1];
	usec_t every;
};

#define S struct probe
static const struct field fields[] = {
	{"kind", "vm", .type = FIELD_KIND},
	{"mode", "", ENUM(mode, "off", "tcp", "http"), .preset = "tcp", .in_specs = true, .level = CLUSTER_LEVEL},
	{"url", "", URL(url, "http", "https"), .in_specs = true},
	{"text", "", LINES(text), .in_specs = true},
	{"every", "", DURATION(every), .min = USEC_PER_MS, .max = 86400 * USEC_PER_SEC, .preset = "60s",
	 .in_specs = true, .level = CLUSTER_LEVEL},
};
static const struct kind probe_kind = {"vm", "a probe", "", FIELDS(fields)};

static struct probe probe;
static struct mistake mistake;
static struct change change;
static struct fixture f;

static int read_probe(void *, const struct yaml_value *v)
{
	return kind_read(&probe_kind, v->root, "/", &probe, &mistake);
}

static usec_t never(void *)
{
	return 0;
}

static int apply_probe(void *, const struct yaml_value *v)
{
	struct api api = {.store = f.s, .level_rises_at = never};
	bool changed;

	return apply_spec(&api, &probe_kind, "a", v->root, "", &change, &changed, v->source->e);
}

static int with_yaml(const char *yaml, int (*take)(void *, const struct yaml_value *))
{
	struct buf text = {0};
	struct err e = {0};
	struct yaml_source source = {"test", &text, &e};
	int rc;

	buf_append(&text, yaml, strlen(yaml));
	rc = yaml_each(&source, take, NULL);
	buf_free(&text);
	return rc;
}

static void values_survive_writing_and_reading(void **)
{
	struct buf text = {0};

	buf_printf(&text,
		   "{mode: off, every: 1h30m5ms, url: 'https://[::1]:8443/a?b=@', text: \"a\\r\\n\\tb\\x7f\\n\"}");
	for (int round = 0; round < 2; round++) {
		buf_append(&text, "", 1);
		assert_int_equal(with_yaml((const char *)text.data, read_probe), 0);
		assert_string_equal(probe.mode, "off");
		assert_int_equal(probe.every, 5400005000);
		assert_string_equal(probe.url, "https://[::1]:8443/a?b=@");
		assert_string_equal(probe.text, "a\r\n\tb\x7f\n");
		buf_free(&text);
		kind_write(&probe_kind, &probe, &text);
	}
	buf_free(&text);
}

static void invalid_values_are_rejected(void **)
{
	static const char *const invalid[] = {"every: 5",
					      "every: 0s",
					      "every: 2d",
					      "every: 1m1h",
					      "every: -1s",
					      "every: 1.5s",
					      "every: []",
					      "every: 99999999999999999999ms",
					      "url: ftp://a",
					      "url: 'http://'",
					      "url: http://u:p@a/",
					      "url: http://a:65536",
					      "url: http://a/b c",
					      "url: 'http://[::1'",
					      "url: a",
					      "text: [a]",
					      "text: \"a\\0\"",
					      "mode: ''",
					      "mode: udp"};

	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		assert_int_equal(with_yaml(invalid[i], read_probe), -EINVAL);
	assert_string_equal(mistake.text, "mode must be off, tcp or http");
}

static void long_text_is_never_truncated(void **)
{
	for (unsigned extra = 0; extra < 3; extra++) {
		struct buf text = {0};

		buf_printf(&text, "text: %0*d%c", (int)(FIELD_LINES_BYTES_MAX + extra), 0, 0);
		assert_int_equal(with_yaml((const char *)text.data, read_probe), extra ? -EINVAL : 0);
		assert_int_equal(strlen(probe.text), extra ? 0 : FIELD_LINES_BYTES_MAX);
		buf_free(&text);
	}
}

static uint32_t level_of(const char *yaml, const char **ret_field)
{
	assert_int_equal(with_yaml(yaml, read_probe), 0);
	return kind_level(&probe_kind, &probe, ret_field);
}

static void only_other_values_than_the_default_require_a_level(void **)
{
	const char *field = "";

	assert_int_equal(level_of("{url: 'http://a', mode: tcp, every: 1m}", &field), 0);
	assert_int_equal(level_of("{every: 2s}", &field), CLUSTER_LEVEL);
	assert_string_equal(field, "every");
}

static void a_field_waits_for_its_level(void **)
{
	assert_int_equal(store_open(":memory:", &f.s, NULL), 0);
	for (struct command_level c = {2}; c.level < CLUSTER_LEVEL; c.level++)
		assert_int_equal(apply(&f, &command_level_type, &c), 0);
	assert_int_equal(with_yaml("{text: a, mode: tcp, every: 1m}", apply_probe), 0);
	assert_true(change.level < CLUSTER_LEVEL);
	assert_int_equal(with_yaml("mode: http", apply_probe), PROTO_E_CONFLICT);
	assert_int_equal(change.n_bodies, 1);

	assert_int_equal(apply(&f, &command_level_type, &(struct command_level){CLUSTER_LEVEL}), 0);
	assert_int_equal(with_yaml("mode: http", apply_probe), 0);
	assert_int_equal(change.level, CLUSTER_LEVEL);
	assert_int_equal(with_yaml("text: b", apply_probe), 0); /* a later document does not lower it */
	assert_int_equal(change.level, CLUSTER_LEVEL);
	assert_int_equal(change.n_bodies, 3);
	buf_free(&change.bodies);
	f.s = store_close(f.s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(values_survive_writing_and_reading),
		cmocka_unit_test(invalid_values_are_rejected),
		cmocka_unit_test(long_text_is_never_truncated),
		cmocka_unit_test(only_other_values_than_the_default_require_a_level),
		cmocka_unit_test(a_field_waits_for_its_level),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
