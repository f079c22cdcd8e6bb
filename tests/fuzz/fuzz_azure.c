/* SPDX-License-Identifier: Apache-2.0
 * Azure templates. The input is evaluated as an expression, and converted as a template. */
#include "features/azure/arm/scope.h"
#include "features/azure/azure.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

static const char definitions[] = "{'parameters': {'p': {'defaultValue': {'a': [1, 'b']}}},"
				  "'variables': {'v': \"[variables('v')]\", 'copy': [{'name': 'c', 'count': 3, "
				  "'input': \"[copyIndex('c', 1)]\"}]}}";

/* Each function with each list of arguments, and then the template of the tests. */
bool fuzz_seed(unsigned i, struct buf *ret)
{
	static const char *const arguments[] = {"'p').a[1]",
						"'a''{0:d2}', 1, 2)",
						"variables('c'), -9223372036854775808)",
						"parameters('p'), json('{\"a\": {}}'))",
						"'a.b/c', 'b', 'v')",
						"3, 4)"};
	const struct arm_function *const tables[] = {arm_scope_functions, arm_text_functions, arm_value_functions};

	for (size_t k = 0; k < ARRAY_LEN(tables); k++) {
		for (const struct arm_function *f = tables[k]; f->name; f++, i -= ARRAY_LEN(arguments)) {
			if (i < ARRAY_LEN(arguments)) {
				buf_printf(ret, "[%s(%s]", f->name, arguments[i]);
				return true;
			}
		}
	}
	return i == 0 && file_read("tests/features/azure/shop.json", ARM_FILE_BYTES_MAX, ret, NULL) == 0;
}

void fuzz_begin(void)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct arm a = {.work = ARM_WORK_MAX - (n % 64 + 1) * 65536}; /* the limit is reached at many places */
	const struct arm_scope scope = {&a,
					arm_parse(&a, definitions, strlen(definitions)),
					.known = arm_keep(&a, json_object()),
					"s",
					"g",
					"d",
					"u"};
	struct azure_result result;
	struct buf text = {0};

	CHECK(arm_evaluate(&scope, arm_string(&a, (const char *)p, n)) != NULL && a.depth == 0);
	if (azure_convert(&a, arm_parse(&a, p, n), NULL, &(struct azure_options){NULL, 1, true}, &result) == 0)
		azure_write_yaml(result.documents, &text);
	buf_free(&text);
	arm_free(&a);
	return 0;
}
