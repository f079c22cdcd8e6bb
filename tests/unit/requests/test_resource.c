/* SPDX-License-Identifier: Apache-2.0
 * What people write in resource files is taken where it is clear, and a spec knows what was said. */
#include "cli/arguments/size.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define HEAD    "kind: vm\nname: a\n"
#define SSH_KEY "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA otto"
#define STOPPED HEAD "memory: 64MiB\nrun: false\n"

#define CHANGE(field, from, to, counts) \
	"{\"field\":\"" field "\",\"from\":" from ",\"to\":" to ",\"counts\":\"" counts "\"}"
#define DIFF(field, from, to, counts) "[" CHANGE(field, from, to, counts) "]"

static struct document *docs;
static struct err e;

static int read_text(const char *text, size_t *ret_n)
{
	struct buf b = {0};
	int rc;

	free(docs);
	docs = NULL;
	e = (struct err){0};
	buf_printf(&b, "%s", text);
	rc = documents_read("f", "/x", &b, NULL, &docs, ret_n, &e);
	buf_free(&b);
	return rc;
}

static void good(const char *text, size_t documents)
{
	size_t n = 0;

	if (read_text(text, &n) != 0)
		fail_msg("refused: %s", e.text);
	assert_int_equal(n, documents);
}

static void refused(const char *text, const char *place, const char *what)
{
	char start[64];
	size_t n;

	assert_int_equal(read_text(text, &n), -EINVAL);
	(void)snprintf(start, sizeof start, "f:%s: ", place);
	if (strncmp(e.text, start, strlen(start)) != 0 || !strstr(e.text, what))
		fail_msg("'%s' names not '%s' at '%s'", e.text, what, place);
}

static void sizes(void **)
{
	static const struct {
		const char *text;
		uint64_t bytes;
	} good_sizes[] = {{"18446744073709551615", UINT64_MAX},
			  {"3 KiB", 3072},
			  {"512M", 512 << 20},
			  {"512m", 512 << 20},
			  {"512Mi", 512 << 20},
			  {"512mib", 512 << 20},
			  {"1.5GiB", 1536 << 20},
			  {"0.001k", 2}, /* rounded up */
			  {"10GB", 10000000000},
			  {"1 kB", 1000},
			  {"7b", 7}};
	static const char *const bad[] = {"",
					  "MiB",
					  "-1",
					  "+1",
					  "1.5",
					  "0x10",
					  "1e9",
					  " 1",
					  "1iB",
					  "1 GiB ",
					  "1,5GiB",
					  "1.G",
					  ".5G",
					  "1.2.3",
					  "1.0000000001G",
					  "1MM",
					  "1MiX",
					  "1GiB 2",
					  "18446744073709551616",
					  "16777216TiB"};
	uint64_t v = 7;
	char text[32];

	for (size_t i = 0; i < ARRAY_LEN(good_sizes); i++)
		if (!size_parse(good_sizes[i].text, &v) || v != good_sizes[i].bytes)
			fail_msg("'%s' was read as %llu", good_sizes[i].text, (unsigned long long)v);
	assert_true(duration_parse("2d", &v) && v == 172800);
	v = 7;
	for (size_t i = 0; i < ARRAY_LEN(bad); i++)
		if (size_parse(bad[i], &v))
			fail_msg("'%s' was taken as a size", bad[i]);
	duration_format(3 * 86400 + 4000, text, sizeof text);
	assert_string_equal(text, "3 days");
	duration_format(60, text, sizeof text);
	assert_string_equal(text, "1 minute");
	duration_format(0, text, sizeof text);
	assert_string_equal(text, "0 seconds");
	assert_false(duration_parse("1", &v));
	assert_false(duration_parse("300000000000000d", &v));
	assert_int_equal(v, 7); /* untouched on failure */
}

/* What other programs write, where it can mean one thing only. */
static void what_is_clear_is_taken(void **)
{
	good("\xef\xbb\xbf" STOPPED, 1); /* a byte-order mark */
	good("kind: VM\nname: 101\nmemory: 512M\nrun: False\n---\n", 1);
	assert_string_equal(docs[0].vm.name, "101");
	assert_int_equal(docs[0].vm.memory, 512 << 20);
	assert_false(docs[0].vm.run);
	good(HEAD "memory: 2g\nrun: OFF\n---\n---\nkind: Volume\nname: b\nsize: 10GB\n...\n", 2);
	assert_true(docs[1].volume.size == 10000003072); /* a multiple of 4 KiB */
	good(STOPPED "boot:\n  kernel: k\n  cmdline: |\n    quiet\n    a=b\n", 1);
	assert_string_equal(docs[0].vm.boot.cmdline, "quiet a=b");
}

static void what_cannot_be_seen_is_named(void **)
{
	refused("kind: vm\nboot:\n\tkernel: k\n", "3:1", "with spaces, not with tabs");
	refused("kind:\xc2\xa0vm\nname: a\n", "2:5", "no-break space");
	refused("kind: vm # \xfc\n", "1:12", "save the file as UTF-8");
}

static void templates(void **)
{
	good(STOPPED "disks:\n- &d {name: a, size: 1GiB, replicas: 3}\n- {<<: *d, name: b}\n"
		     "- {name: c, <<: [{size: 2GiB}, *d]}\n",
	     1);
	assert_string_equal(docs[0].vm.disks[1].name, "b");
	assert_int_equal(docs[0].vm.disks[1].replicas, 3);
	assert_true(docs[0].vm.disks[2].size == 2ULL << 30);
	assert_int_equal(docs[0].vm.disks[2].replicas, 3);
	/* a mistake stands where it was written */
	refused(STOPPED "disks:\n- &d {name: a, size: 1GiB, colour: 3}\n- {<<: *d, name: b}\n", "6:28",
		"unknown key 'colour'");
	refused(STOPPED "disks:\n- &d {name: a, size: 1GiB}\n- {<<: *d}\n", "6:13", "duplicate disk name 'a'");
	refused(STOPPED "<<: 3\n", "5:1", "unknown key '<<'");
	refused(HEAD "<<: &a {<<: [*a, *a, *a, *a], vcpus: 2}\n", "1:1", "needs the key 'memory'");
}

static void a_disk_has_a_size_or_is_there(void **)
{
	good(STOPPED "disks: [{name: a, volume: old.root}, {name: b, volume: x, size: 1GiB}]\n", 1);
	refused(STOPPED "disks: [{name: a}]\n", "5:9", "needs the key 'size', or 'volume'");
	refused("kind: volume\nname: a\n", "1:1", "needs the key 'size'");
	refused("kind: volume\nname: a\nvolume: b\nsize: 1GiB\n", "3:1", "unknown key 'volume'");
}

static void said_or_not(void **)
{
	good(HEAD "memory: 64MiB\ndisks: [{name: a, size: 1GiB}, {name: b, size: 1GiB, replicas: 2, nodes: []}]\n", 1);
	assert_true(docs[0].vm.run && !kind_said(&vm_kind, &docs[0].vm, "run"));
	assert_true(kind_said(&vm_kind, &docs[0].vm, "disks"));
	assert_int_equal(docs[0].vm.disks[0].replicas, 2);
	assert_false(kind_said(&disk_kind, &docs[0].vm.disks[0], "replicas"));
	assert_true(kind_said(&disk_kind, &docs[0].vm.disks[1], "replicas"));
	assert_true(kind_said(&disk_kind, &docs[0].vm.disks[1], "nodes"));
}

/* ---- what the tables say ---- */

static void explained(const char *path, const char *what)
{
	struct buf b = {0};

	e = (struct err){0};
	assert_int_equal(explain_path(path, &b, &e), 0);
	buf_append(&b, "", 1);
	if (!strstr((char *)b.data, what))
		fail_msg("'%s' says not '%s'", (char *)b.data, what);
	buf_free(&b);
}

static void not_explained(const char *path, const char *what)
{
	struct buf b = {0};

	assert_int_equal(explain_path(path, &b, &e), -ENOENT);
	assert_int_equal(b.len, 0);
	if (!strstr(e.text, what))
		fail_msg("'%s' says not '%s'", e.text, what);
}

static void explain(void **)
{
	char path[400];

	explained("", "volume ");
	explained("vm", "vm.memory");
	explained("VM.disks", "disks.size");
	explained("vm.disks.size", "from 4KiB to 64TiB");
	explained("volume.size", "; required");
	explained("vm.memory", "at the next VM start");
	explained("vm.", "vm.memory");
	not_explained("pod", "unknown kind 'pod'");
	not_explained("vm.disks.siz", "'vm.disks' has: name size replicas");
	explained("vm.networks.mac", "52:54");
	not_explained("vm.ha.on-quorum-loss", "'vm.ha' has");
	not_explained("vm.memory.x", "'vm.memory' has no subfields");
	(void)snprintf(path, sizeof path, "vm.disks.%0300d", 0);
	not_explained(path, "unknown field");
}

static void schema(void **)
{
	struct buf b = {0};

	explain_schema(&b);
	buf_append(&b, "", 1);
	assert_non_null(strstr((char *)b.data, "\"maximum\": 255"));
	assert_null(strstr((char *)b.data, "on-quorum-loss"));
	buf_free(&b);
}

/* The page is made by `unit_resource --page`. */
static void page_is_current(void **)
{
	struct buf page = {0}, file = {0};

	explain_page(&page);
	assert_int_equal(file_read(PAGE, 1 << 20, &file, NULL), 0);
	if (file.len != page.len || memcmp(file.data, page.data, page.len) != 0)
		fail_msg("docs/reference/resources.md is not what the tables say: unit_resource --page "
			 ">docs/reference/resources.md");
	buf_free(&file);
	buf_free(&page);
}

/* A mapping of nodes says the same as a list of them. */
static void networks(void **)
{
	good("kind: network\nname: a\nuplink: eth1\nnodes: {n2: {bridge: br1}, n3: {vlan: 7}}\n", 1);
	assert_int_equal(docs[0].network.n_nodes, 2);
	assert_string_equal(docs[0].network.nodes[0].node, "n2");
	assert_string_equal(docs[0].network.nodes[0].bridge, "br1");
	assert_int_equal(docs[0].network.nodes[1].vlan, 7);
	good("kind: network\nname: a\nuplink: eth1\nnodes: [{node: n2, bridge: br1}]\n", 1);
	assert_string_equal(docs[0].network.nodes[0].bridge, "br1");
	refused("kind: network\nname: a\nnodes: {n2: br1}\n", "3:13", "must be a mapping");
	refused("kind: network\nname: a\nnodes: {n2: {node: n3}}\n", "3:14", "duplicate key 'node'");
	refused("kind: network\nname: a\nuplink: a-name-that-is-too-long\n", "3:9", "15 bytes");
	refused("kind: network\nname: a\nvlan: 4095\n", "3:7", "from 0 to 4094");
}

/* ---- differences ---- */

/* @wanted: the list as JSON, in one line; both files have one VM. */
static void differs(const char *from, const char *to, const char *wanted, bool next_start)
{
	struct buf packed = {0}, json = {0};
	struct pack p = {.out = &packed};
	struct document old;
	struct unpack u;
	bool counts;

	good(from, 1);
	old = docs[0];
	good(to, 1);
	pack_array(&p);
	(void)kind_diff(&vm_kind, &old.vm, &docs[0].vm, &p, &counts);
	pack_end(&p);
	assert_int_equal(counts, next_start);
	assert_int_equal(unpack_open(&u, packed.data, packed.len), 0);
	unpack_json(u.root, -1, &json);
	buf_append(&json, "", 1);
	assert_string_equal((char *)json.data, wanted);
	unpack_free(&u);
	buf_free(&json);
	buf_free(&packed);
}

#define TEN_TIMES(s) s s s s s s s s s s
#define LONG_TEXT    STOPPED "description: " TEN_TIMES("one two three ")

static void differences(void **)
{
	differs(STOPPED, STOPPED "vcpus: 1\ndisks: []\n", "[]", false);
	differs(STOPPED, STOPPED "ha: {priority: 7}\n", DIFF("ha.priority", "\"100\"", "\"7\"", "at once"), false);
	differs(STOPPED, STOPPED "vcpus: 2\n", DIFF("vcpus", "\"1\"", "\"2\"", "next start"), true);
	differs(STOPPED "disks: [{name: a, size: 1GiB}, {name: b, size: 1GiB, replicas: 1}]\n",
		STOPPED "disks: [{name: b, size: 2GiB, replicas: 1}, {name: a, size: 1GiB}]\n",
		"[" CHANGE("disks.b.size", "\"1GiB\"", "\"2GiB\"", "at once") "," CHANGE("disks", "\"a, b\"",
											 "\"b, a\"", "next start") "]",
		true);
	differs(STOPPED "labels: {a: 1, c: 3}\n", STOPPED "labels: {a: 2, c: 3}\n",
		DIFF("labels.a", "\"1\"", "\"2\"", "at once"), false);
	differs(LONG_TEXT "four\n", LONG_TEXT "five\n",
		DIFF("description", "\"... one two three one two three four\"",
		     "\"... one two three one two three five\"", "at once"),
		false);
	differs(STOPPED "labels: {a: 1}\n", STOPPED, DIFF("labels.a", "\"1\"", "null", "at once"), false);
	differs(STOPPED, STOPPED "labels: {a: }\n", DIFF("labels.a", "null", "\"\\\"\\\"\"", "at once"), false);
	differs(STOPPED "disks: [{name: a, size: 1GiB, nodes: [n1, n2]}]\n", STOPPED,
		DIFF("disks.a", "\"{name: a, size: 1GiB, replicas: 2, nodes: [n1, n2]}\"", "null", "next start"), true);
	differs(STOPPED, STOPPED "firewall: [{from: any, ports: [22, 53/udp]}]\n",
		DIFF("firewall.any", "null", "\"{from: any, ports: [22, 53/udp]}\"", "at once"), false);
}

/* What is written is read as the same. */
static void written(const char *text, const char *part)
{
	struct buf file = {0}, packed = {0};
	struct pack p = {.out = &packed};
	struct document old;
	bool counts;

	good(text, 1);
	old = docs[0];
	kind_write(old.kind, &old.vm, &file);
	buf_append(&file, "", 1);
	if (!strstr((char *)file.data, part))
		fail_msg("'%s' has not '%s'", (char *)file.data, part);
	good((char *)file.data, 1);
	assert_ptr_equal(docs[0].kind, old.kind);
	pack_array(&p);
	assert_int_equal(kind_diff(old.kind, &old.vm, &docs[0].vm, &p, &counts), 0);
	buf_free(&file);
	buf_free(&packed);
}

static void files_of_what_is_there(void **)
{
	written(STOPPED, "run: false\n");
	written("{kind: fleet-rollout, name: r, documents: \"{kind: project, name: a}\\n\\n---\\n {kind: project, "
		"name: b}\\n\"}",
		"documents: |\n  {kind: project, name: a}\n\n  ---\n   {kind: project, name: b}\n");
	written("{kind: fleet-rollout, name: r, documents: \" {kind: project, name: a}\\n\\n\"}",
		"documents: \" {kind");
	written("kind: vm\nname: 101\nmemory: 1500MB\nboot: {kernel: (kept)}\nha: {priority: 7}\n", "name: \"101\"\n");
	written(STOPPED "boot: {kernel: ' #a: \"b\" \\c', cmdline: '- {x: y}'}\n", "\"- {x: y}\"");
	written(STOPPED "boot: {kernel: \"/a\\tb\"}\ncloud-init: {meta-data: ~}\n", "\\u0009");
	written(STOPPED "disks: [{name: no, size: 4097, nodes: [n1, 2]}, {name: b, size: 1GiB, image: x.y}]\n",
		"- {name: \"no\", size: 8KiB, nodes: [n1, \"2\"]}\n");
	written(STOPPED "boot: {kernel: k, cmdline: \"\xc3\xbc \\x85 \\L \\uffff\"}\n",
		"\xc3\xbc \\u0085 \\u2028 \\uffff");
	written(STOPPED "description: 'the till: at the door'\nlabels: {shop: 12, zone: north}\n",
		"labels: {shop: \"12\", zone: north}\n");
	written(STOPPED "disks: [{name: a, size: 1GiB, labels: {x: y z}}]\n", "labels: {x: \"y z\"}}\n");
	written(STOPPED "disks: [{name: a, volume: old.root}]\n", "- {name: a, volume: old.root}\n");
	written("kind: network\nname: a\nuplink: eth1\nnodes: {n2: {bridge: br1}, n3: {vlan: 7}}\n",
		"nodes:\n  n2: {bridge: br1}\n  n3: {vlan: 7}\n");
	written(STOPPED "firewall: [{from: any, ports: [22, 53/udp]}, {to: 10.0.0.0/8}]\n",
		"- {from: any, ports: [\"22\", \"53/udp\"]}\n- {to: \"10.0.0.0/8\"}\n");
	written(STOPPED "login: {ssh-keys: [" SSH_KEY "]}\n", "{key: \"" SSH_KEY "\"}");
	written("kind: volume\nname: a.b\nsize: 10GB\nreplicas: 3\n", "replicas: 3\n");
}

static int tear_down(void **)
{
	free(docs);
	return 0;
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sizes),
		cmocka_unit_test(what_is_clear_is_taken),
		cmocka_unit_test(what_cannot_be_seen_is_named),
		cmocka_unit_test(templates),
		cmocka_unit_test(said_or_not),
		cmocka_unit_test(a_disk_has_a_size_or_is_there),
		cmocka_unit_test(networks),
		cmocka_unit_test(differences),
		cmocka_unit_test(files_of_what_is_there),
		cmocka_unit_test(explain),
		cmocka_unit_test(schema),
		cmocka_unit_test(page_is_current),
	};

	if (argc == 2 && strcmp(argv[1], "--page") == 0) {
		struct buf page = {0};

		explain_page(&page);
		return fwrite(page.data, 1, page.len, stdout) != page.len;
	}

	return cmocka_run_group_tests(tests, NULL, tear_down);
}
