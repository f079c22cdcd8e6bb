/* SPDX-License-Identifier: Apache-2.0
 * The values of a template, and the bound on the work that they cause. */
#include "features/azure/arm/arm.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define UNKNOWN_KEY "\xff" /* no JSON text has it */

void arm_free(struct arm *a)
{
	json_decref(a->pool);
	a->pool = NULL;
}

bool arm_spend(struct arm *a, size_t bytes)
{
	if (a->work <= ARM_WORK_MAX && bytes <= ARM_WORK_MAX - a->work) {
		a->work += bytes;
		return true;
	}
	if (a->work <= ARM_WORK_MAX)
		(void)err_set(&a->error, -EINVAL, "the template expands to more than %u MiB or %d levels: split it",
			      ARM_WORK_MAX >> 20, ARM_DEPTH_MAX);
	a->work = ARM_WORK_MAX + 1;
	return false;
}

json_t *arm_keep(struct arm *a, json_t *value)
{
	if (!a->pool)
		a->pool = json_array();
	(void)arm_spend(a, ARM_VALUE_BYTES + json_string_length(value));
	CHECK(json_array_append_new(a->pool, value) == 0);
	return value;
}

json_t *arm_string(struct arm *a, const char *text, size_t n)
{
	return arm_keep(a, json_stringn_nocheck(n ? text : "", n));
}

static KEDGE_PRINTF(2, 0) json_t *print(struct arm *a, const char *fmt, va_list ap)
{
	json_t *value;
	char *text;

	CHECK(vasprintf(&text, fmt, ap) >= 0);
	value = arm_string(a, text, a->work > ARM_WORK_MAX ? 0 : strlen(text));
	free(text);
	return value;
}

const char *arm_format(struct arm *a, const char *fmt, ...)
{
	json_t *value;
	va_list ap;

	va_start(ap, fmt);
	value = print(a, fmt, ap);
	va_end(ap);
	return arm_text(value);
}

const char *arm_lower(struct arm *a, const char *text)
{
	char *copy = xstrdup(text);

	for (char *c = copy; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	text = arm_format(a, "%s", copy);
	free(copy);
	return text;
}

void arm_put(json_t *object, const char *key, json_t *value)
{
	(void)json_object_set_nocheck(object, key, value);
}

json_t *arm_unknown(struct arm *a, const char *fmt, ...)
{
	json_t *value = arm_keep(a, json_object());
	va_list ap;

	va_start(ap, fmt);
	arm_put(value, UNKNOWN_KEY, print(a, fmt, ap));
	va_end(ap);
	return value;
}

const char *arm_why(const json_t *value)
{
	return json_string_value(json_object_get(value, UNKNOWN_KEY));
}

static void weigh(struct arm *a, json_t *value, unsigned depth, json_t **unknown)
{
	if (!arm_spend(a, depth > ARM_DEPTH_MAX ? SIZE_MAX : ARM_VALUE_BYTES + json_string_length(value)))
		return;
	if (!*unknown && arm_why(value))
		*unknown = value;
	for (size_t i = 0; i < json_array_size(value); i++)
		weigh(a, json_array_get(value, i), depth + 1, unknown);
	for (void *at = json_object_iter(value); at && arm_spend(a, json_object_iter_key_len(at));
	     at = json_object_iter_next(value, at))
		weigh(a, json_object_iter_value(at), depth + 1, unknown);
}

json_t *arm_weigh(struct arm *a, json_t *value)
{
	json_t *unknown = NULL;

	weigh(a, value, 0, &unknown);
	return arm_spend(a, 0) ? unknown : arm_unknown(a, "too large");
}

/* Messages go to terminals and into YAML comments. */
static KEDGE_PRINTF(2, 0) void print_line(struct err *ret, const char *fmt, va_list ap)
{
	(void)vsnprintf(ret->text, sizeof ret->text, fmt, ap);
	for (char *c = ret->text; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	ret->code = -EINVAL;
}

void arm_fail(struct arm *a, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	if (!a->error.code)
		print_line(&a->error, fmt, ap);
	va_end(ap);
}

void arm_note(struct arm *a, const char *fmt, ...)
{
	struct err line;
	va_list ap;

	va_start(ap, fmt);
	print_line(&line, fmt, ap);
	va_end(ap);
	if (arm_spend(a, sizeof line))
		arm_put(a->notes, line.text, json_true());
}

json_t *arm_member(json_t *object, const char *key)
{
	json_t *found = arm_why(object) ? object : json_object_get(object, key);

	for (void *at = json_object_iter(object); at && !found; at = json_object_iter_next(object, at))
		if (strcasecmp(json_object_iter_key(at), key) == 0)
			found = json_object_iter_value(at);
	return found;
}

json_t *arm_at(json_t *object, const char *path)
{
	char keys[256], *rest = keys;

	text_fit(keys, sizeof keys, path);
	while (rest && rest[0])
		object = arm_member(object, strsep(&rest, "."));
	return json_is_null(object) ? NULL : object;
}

const char *arm_text(const json_t *value)
{
	return json_is_string(value) ? json_string_value(value) : "";
}

bool arm_is(const json_t *value, const char *text)
{
	return strcasecmp(arm_text(value), text) == 0;
}

bool arm_integer(const json_t *value, json_int_t *ret)
{
	const char *text = arm_text(value);
	char *end;

	errno = 0;
	*ret = strtoll(text, &end, 10);
	if (!json_is_integer(value))
		return end != text && !*end && !errno;
	*ret = json_integer_value(value);
	return true;
}

bool arm_boolean(const json_t *value, bool *ret)
{
	*ret = json_is_true(value) || arm_is(value, "true");
	return *ret || json_is_false(value) || arm_is(value, "false");
}
