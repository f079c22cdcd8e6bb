/* SPDX-License-Identifier: Apache-2.0
 * Collects the effects of a change as packed maps. */
#include "agent/api/objects/effects.h"

#include "agent/api/objects/field_warning.h"

#include <stdarg.h>
#include <stdio.h>

#define SHOWN_BYTES_MAX (FRAME_BYTES_MAX / 4)

struct effect_row {
	const char *effect, *kind, *name, *text, *field;
};

#define S struct effect_row
static const struct result_key effect_keys[] = {
	{"effect", RESULT_STRING, FROM(effect), .help = "such as restart, erase, no-failover or warning"},
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name)},
	{"text", RESULT_STRING, FROM(text)},
	{"field", RESULT_STRING | OR_ABSENT, FROM(field), .help = "of the document, if a warning is about one"},
	{0},
};
#undef S
static const struct result effect_result = {"Effect", effect_keys};

void effect_add(struct buf *effects, enum effect effect, const char *kind, const char *name, const char *fmt, ...)
{
	static const char *const names[] = {[EFFECT_RESTART] = "restart",
					    [EFFECT_STOP] = "stop",
					    [EFFECT_REPLACE] = "replace",
					    [EFFECT_REMOVE] = "remove",
					    [EFFECT_DETACH] = "detach",
					    [EFFECT_ERASE] = "erase",
					    [EFFECT_NO_FAILOVER] = "no-failover",
					    [EFFECT_BLOCKED] = "blocked",
					    [EFFECT_POLICY] = "policy",
					    [EFFECT_WARNING] = "warning",
					    [EFFECT_START] = "start",
					    [EFFECT_UNPROTECT] = "unprotect",
					    [EFFECT_MOVE] = "move"};
	char all[2 * ANSWER_BYTES_MAX], text[ANSWER_BYTES_MAX];
	va_list ap;

	if (!effects)
		return;
	va_start(ap, fmt);
	(void)vsnprintf(all, sizeof all, fmt, ap);
	va_end(ap);
	text_fit(text, sizeof text, all);
	result_encode(&effect_result, &(struct effect_row){names[effect], kind, name, text, nullptr}, effects);
}

void effect_warn_at(struct buf *effects, const char *kind, const char *name, const char *field, const char *text)
{
	if (effects)
		result_encode(&effect_result, &(struct effect_row){"warning", kind, name, text, field}, effects);
}

/* Puts the effects that fit a response, if @out is given. Returns the number of the others. */
static size_t put_shown(const struct buf *effects, struct result_out *out)
{
	size_t omitted = 0;

	for (size_t at = 0, n; at < effects->len; at += n) {
		CHECK(unpack_scan(effects->data + at, effects->len - at, &n) == 0);
		if (at >= SHOWN_BYTES_MAX)
			omitted++;
		else if (out)
			pack_raw(result_put_value(out), effects->data + at, n);
	}
	return omitted;
}

static void put_effects(const void *effects, struct result_out *out)
{
	(void)put_shown(effects, out);
}

static void put_omitted(const void *effects, struct result_out *out)
{
	size_t omitted = put_shown(effects, nullptr);

	if (omitted > 0)
		result_put_u64(out, omitted);
}

static const struct result_key effects_keys[] = {
	{"effects", RESULT_OBJECT | AS_LIST | OR_ABSENT, .put = put_effects, .of = &effect_result},
	{"effects_omitted", RESULT_INTEGER | OR_ABSENT, .put = put_omitted},
	{0},
};
const struct result effects_result = {"Impact", effects_keys};
