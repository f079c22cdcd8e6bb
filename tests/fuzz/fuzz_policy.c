/* SPDX-License-Identifier: Apache-2.0
 * Conditions and defaults on arbitrary paths, CPU lists, and a guest's package files. The input is "FIELD VALUE". */
#include "features/policy/policy.h"
#include "features/policy/kinds/policy.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <string.h>

bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const seeds[] = {
		"spec.disks.replicas 3", "spec.labels.a.b c", "spec.qos.cpu-pins 1-3,5",
		"spec.cdrom a",          "status.a.b_sec 1h", "x ID=debian\nVERSION_CODENAME=sid\nPackage: a\n\n"};

	if (i < ARRAY_LEN(seeds))
		buf_printf(ret, "%s", seeds[i]);
	return i < ARRAY_LEN(seeds);
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const struct vm_spec vm = {.n_disks = 2, .n_labels = 1, .n_cdrom = 1, .n_firewall = 1};
	static struct policy_spec policy = {.applies_to = "vm", .effect = "default", .n_conditions = 1};
	struct buf input = {0}, out = {0}, doc = {0};
	char suite[NAME_BYTES_MAX], *value;
	struct unpack filled = {0};
	struct mistake m;
	cpu_set_t cpus;

	buf_append(&input, p, n);
	buf_append(&input, "", 1);
	value = (char *)input.data;
	text_fit(policy.conditions->field, CONDITION_TEXT_BYTES, strsep(&value, " "));
	value = value ? value : (char *)input.data;
	text_fit(policy.conditions->equals, CONDITION_TEXT_BYTES, value);
	(void)policy_is_met(&policy, &(struct policy_object){.kind = &vm_kind, .spec = &vm}, &out);
	buf_printf(&doc, "\x81\xa5%s\x91\x80", "disks");
	if (policy_kind.check(&policy, NULL, &m) == 0)
		policy_fill_defaults(&policy, &vm_kind, NULL, &doc);
	CHECK(unpack_open(&filled, doc.data, doc.len) == 0);
	(void)qos_parse_cpus(value, &cpus);
	CHECK(!packages_suite(value, suite) || !strpbrk(suite, "./-"));
	packages_normalize(value, value, NULL, &out);
	unpack_free(&filled);
	buf_free(&input);
	buf_free(&out);
	buf_free(&doc);
	return 0;
}
