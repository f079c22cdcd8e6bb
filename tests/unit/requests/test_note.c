/* SPDX-License-Identifier: Apache-2.0
 * What the table `specs` has of a resource: what a document says over what is there, and what a newer release wrote. */
#include "proto/resource/resource.h"
#include "proto/resource/table.h"
#include "proto/resource/yaml.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* A kind with a list of groups, of which the first field is not called "name". */
struct port {
	uint64_t said;
	char network[NAME_BYTES_MAX];
	char address[64];
	uint32_t speed;
};

struct machine {
	uint64_t said;
	uint32_t vcpus;
	char text[16];
	uint32_t n_ports;
	struct port ports[3];
	uint32_t n_labels;
	struct named_text labels[2];
};

#define S struct port
static const struct field port_fields[] = {
	{"network", "", NAME(network), .required = true},
	{"address", "", TEXT(address)},
	{"speed", "", U32(speed), .max = 100, .preset = "10"},
};
static const struct kind port_kind = {"port", "a port", "", FIELDS(port_fields)};
#undef S

#define S struct machine
static const struct field machine_fields[] = {
	{"vcpus", "", U32(vcpus), .min = 1, .max = 9, .preset = "1"},
	{"text", "", TEXT(text), .in_specs = true},
	{"ports", "", LIST(ports, port_kind), .in_specs = true},
	{"labels", "", MAP(labels), .in_specs = true, .example = "{a: b}"},
};
static const struct kind machine_kind = {"machine", "a machine", "", FIELDS(machine_fields)};

static int take(void *arg, const struct yaml_value *v)
{
	unpack_copy(v->root, arg);
	return 0;
}

/* @yaml as msgpack, in which every scalar is a text. */
static struct buf packed(const char *yaml)
{
	struct buf text = {0}, ret = {0};
	struct err e = {0};

	buf_printf(&text, "%s\n", yaml);
	if (yaml_each(&(struct yaml_source){"f", &text, &e}, take, &ret) < 0)
		fail_msg("%s", e.text);
	buf_free(&text);
	return ret;
}

static int make(const struct buf *old, const char *doc, struct buf *ret, struct mistake *m)
{
	struct buf d = packed(doc);
	struct unpack u = {0}, before = {0};
	int rc;

	assert_int_equal(unpack_open(&u, d.data, d.len), 0);
	if (old->len > 0)
		assert_int_equal(unpack_open(&before, old->data, old->len), 0);
	rc = note_make(&machine_kind, before.root, u.root, ret, m);
	unpack_free(&u);
	unpack_free(&before);
	buf_free(&d);
	return rc;
}

/* @doc over @old gives @wanted, as JSON; "": nothing. Once more it changes nothing. */
static void gives(const char *old, const char *doc, const char *wanted)
{
	struct buf before = old[0] ? packed(old) : (struct buf){0}, note = {0}, again = {0}, json = {0};
	struct unpack u = {0};
	struct mistake m = {0};

	if (make(&before, doc, &note, &m) < 0)
		fail_msg("%s", m.text);
	if (note.len > 0) {
		assert_int_equal(unpack_open(&u, note.data, note.len), 0);
		unpack_json(u.root, -1, &json);
	}
	buf_append(&json, "", 1);
	assert_string_equal((char *)json.data, wanted);
	assert_int_equal(make(&note, doc, &again, &m), 0);
	assert_true(again.len == note.len && (note.len == 0 || memcmp(again.data, note.data, note.len) == 0));
	unpack_free(&u);
	buf_free(&before);
	buf_free(&note);
	buf_free(&again);
	buf_free(&json);
}

static void what_is_said_is_kept(void **)
{
	gives("", "{vcpus: 3}", "");
	gives("", "{vcpus: 3, text: x, labels: {b: 2, a: 1}}", "{\"text\":\"x\",\"labels\":{\"a\":\"1\",\"b\":\"2\"}}");
	gives("{text: x, labels: {a: 1}}", "{vcpus: 1}", "{\"text\":\"x\",\"labels\":{\"a\":\"1\"}}");
	gives("{text: x, labels: {a: 1}}", "{labels: {}}", "{\"text\":\"x\"}");
	gives("{text: x}", "{text: ''}", "");
}

static void lists_of_groups(void **)
{
	gives("", "{ports: [{network: lan, address: 10.0.0.1}, {network: dmz, speed: 20}]}",
	      "{\"ports\":[{\"network\":\"lan\",\"address\":\"10.0.0.1\"},{\"network\":\"dmz\",\"speed\":20}]}");
	gives("{ports: [{network: lan}], text: x}", "{ports: []}", "{\"text\":\"x\"}");
}

/* Its keys stay where they are, also in an item; of two of one name each keeps its own. */
static void what_a_newer_release_wrote_stays(void **)
{
	gives("{colour: red, text: x}", "{text: y}", "{\"colour\":\"red\",\"text\":\"y\"}");
	gives("{colour: red}", "{text: ''}", "{\"colour\":\"red\"}");
	gives("{ports: [{network: lan, vlan: a}, {network: dmz, vlan: b}, {network: lan, vlan: c}]}",
	      "{ports: [{network: lan}, {network: lan, address: x}]}",
	      "{\"ports\":[{\"network\":\"lan\",\"vlan\":\"a\"},{\"network\":\"lan\",\"vlan\":\"c\",\"address\":\"x\"}]"
	      "}");
}

static void refused(const char *doc, const char *what)
{
	const struct buf none = {0};
	struct mistake m = {0};
	struct buf note = {0};

	assert_int_equal(make(&none, doc, &note, &m), -EINVAL);
	assert_int_equal(note.len, 0);
	if (!strstr(m.text, what))
		fail_msg("'%s' says not '%s'", m.text, what);
}

static void limits(void **)
{
	refused("{text: 0123456789abcdef}", "longer than 15 bytes");
	refused("{text: \"a\\eb\"}", "control characters");
	refused("{labels: {a: 1, b: 2, c: 3}}", "at most 2 labels");
	refused("{labels: {a b: 1}}", "invalid name");
	refused("{labels: {a: [1]}}", "labels.a must be a string");
	refused("{labels: x}", "mapping of names to strings, as in {a: b}");
	refused("{ports: [{address: x}]}", "needs the key 'network'");
	refused("{ports: [{network: a, colour: x}]}", "unknown key 'colour'");
	assert_non_null(text_mistake("a\xff"));
	assert_non_null(text_mistake("\xed\xa0\x80")); /* half a pair */
	assert_non_null(text_mistake("\xc0\xaf"));
	assert_non_null(text_mistake("\xe2\x82"));
	assert_null(text_mistake("\xc3\xbc \xe2\x82\xac \xf0\x9f\x9a\xa2"));
}

/* A later release may allow more: what cannot be read here has its default, and the rest is there. */
static void reading(void **)
{
	struct buf b = packed("{text: much longer than it can be here, colour: red, labels: {a: 1},"
			      " ports: [{network: lan, vlan: 7, speed: 5}]}"),
		   shown = {0}, json = {0};
	struct machine spec = {.vcpus = 7, .text = "old"};
	struct pack p = {.out = &shown};
	struct unpack u, all;

	assert_int_equal(unpack_open(&u, b.data, b.len), 0);
	note_read(&machine_kind, u.root, &spec);
	assert_true(spec.vcpus == 7 && spec.text[0] == '\0' && spec.n_labels == 1 && spec.n_ports == 1);
	assert_string_equal(spec.labels[0].text, "1");
	assert_true(strcmp(spec.ports[0].network, "lan") == 0 && spec.ports[0].speed == 5);
	pack_map(&p);
	note_show(&machine_kind, NULL, &p);
	pack_end(&p);
	assert_int_equal(unpack_open(&all, shown.data, shown.len), 0);
	unpack_json(all.root, -1, &json);
	buf_append(&json, "", 1);
	assert_string_equal((char *)json.data, "{\"text\":null,\"ports\":[],\"labels\":{}}");
	unpack_free(&all);
	unpack_free(&u);
	buf_free(&b);
	buf_free(&shown);
	buf_free(&json);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_said_is_kept),
		cmocka_unit_test(lists_of_groups),
		cmocka_unit_test(what_a_newer_release_wrote_stays),
		cmocka_unit_test(limits),
		cmocka_unit_test(reading),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
