/* SPDX-License-Identifier: Apache-2.0
 * The template functions whose values Azure would choose. Every pass gets the same ones. */
#include "features/azure/arm/scope.h"

#include "base/codec.h"

#include <string.h>
#include <time.h>

static json_t *format_guid(struct arm *a, const uint64_t bits[2])
{
	char hex[33];

	hex_encode(bits, 2 * sizeof *bits, hex);
	return arm_keep(a, json_sprintf("%.8s-%.4s-%.4s-%.4s-%s", hex, hex + 8, hex + 12, hex + 16, hex + 20));
}

static json_t *guid(const struct arm_call *c)
{
	uint64_t bits[2] = {FNV64_START, ~FNV64_START};

	for (size_t i = 0; i < 2 * c->n; i++)
		bits[i % 2] = fnv64(bits[i % 2], arm_text(c->v[i / 2]), json_string_length(c->v[i / 2]) + 1);
	return format_guid(c->a, bits);
}

/* It is random, because templates derive passwords from it. */
static json_t *new_guid(const struct arm_call *c)
{
	if (c->a->n_guids == json_array_size(c->a->guids))
		(void)json_array_append(c->a->guids, format_guid(c->a, (uint64_t[]){random_u64(), random_u64()}));
	return json_array_get(c->a->guids, c->a->n_guids++);
}

static json_t *utc_now(const struct arm_call *c)
{
	static const char layout[] = "yyyyMMddHHmmss";
	const char *at = c->n ? arm_text(c->v[0]) : "yyyyMMddTHHmmssZ", *text = "";
	time_t now = (time_t)(c->a->now / USEC_PER_SEC);
	char digits[sizeof layout] = "";

	(void)strftime(digits, sizeof digits, "%Y%m%d%H%M%S", gmtime_r(&now, &(struct tm){0}));
	for (int n; *at && arm_spend(c->a, 0); at += n) {
		const char *end = strrchr(layout, *at);

		n = (int)strspn(at, (char[]){*at, '\0'});
		if (end ? n != 2 && !(n == 4 && *at == 'y') : !strchr("TZ-_:./ ", *at))
			return NULL;
		text = arm_format(c->a, "%s%.*s", text, n, end ? digits + (end - layout) + 1 - n : at);
	}
	return arm_string(c->a, text, strlen(text));
}

static json_t *environment(const struct arm_call *c)
{
	return arm_keep(c->a, json_pack("{ss s{ss}}", "name", "AzureCloud", "suffixes", "storage", "core.windows.net"));
}

/* As in a region without zones, where templates fall back on availability sets. */
static json_t *pick_zones(const struct arm_call *c)
{
	return arm_keep(c->a, json_array());
}

const struct arm_function arm_azure_functions[] = {
	{"guid", "s*", guid, 0},
	{"newGuid", "", new_guid, 0},
	{"utcNow", "|s", utc_now, 0},
	{"environment", "", environment, 0},
	{"pickZones", "ss?|ii", pick_zones, 0},
	{0},
};
