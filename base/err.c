/* SPDX-License-Identifier: Apache-2.0
 * Errors: a negative errno-style code for the machine, one line of text for the human. */
#include "base/err.h"

#include "base/name.h"
#include "base/shorten.h"
#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* It may tell of what a user wrote, or another program said: no terminal obeys it, and no line of a log is made up. */
static void make_one_line(char *text)
{
	text_mask_c1(text, strlen(text), NULL);
	for (char *c = text; *c; c++)
		if ((unsigned char)*c < ' ' || *c == 0x7f)
			*c = c[1] || *c != '\n' ? '?' : '\0'; /* many programs end what they say by a line end */
}

KEDGE_PRINTF(3, 0) static void set(struct err *e, int code, const char *fmt, va_list ap)
{
	if (!e)
		return;
	e->code = code;
	(void)vsnprintf(e->text, sizeof e->text, fmt, ap);
	e->keys = (struct err_keys){0};
	make_one_line(e->text);
}

int err_set(struct err *e, int code, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	set(e, code, fmt, ap);
	va_end(ap);
	return code;
}

int err_set_in(struct err *e, int code, const char *field, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	set(e, code, fmt, ap);
	va_end(ap);
	return err_field(e, code, "%s", field);
}

int err_wrap(struct err *e, int code, const char *fmt, ...)
{
	char all[2 * sizeof e->text + sizeof ": "];
	size_t n;
	va_list ap;

	if (!e)
		return code;
	va_start(ap, fmt);
	(void)vsnprintf(all, sizeof e->text, fmt, ap);
	va_end(ap);
	n = strlen(all);
	(void)snprintf(all + n, sizeof all - n, ": %s", e->text);
	text_shorten(e->text, sizeof e->text, all);
	make_one_line(e->text);
	if (!e->code)
		e->code = code;
	return e->code;
}

int err_detail(struct err *e, int code, const char *detail)
{
	if (e && code)
		text_fit(e->keys.detail, sizeof e->keys.detail, detail);
	return code;
}

int err_field(struct err *e, int code, const char *fmt, ...)
{
	char field[ERR_FIELD_BYTES];
	va_list ap;
	int n;

	if (!e || !code)
		return code;
	va_start(ap, fmt);
	n = vsnprintf(field, sizeof field, fmt, ap);
	va_end(ap);
	text_fit(e->keys.field, sizeof e->keys.field, n < (int)sizeof field ? field : "");
	make_one_line(e->keys.field);
	return code;
}

int err_within(struct err *e, int code, const char *fmt, ...)
{
	char outer[ERR_FIELD_BYTES];
	va_list ap;

	if (!e || !code)
		return code;
	va_start(ap, fmt);
	(void)vsnprintf(outer, sizeof outer, fmt, ap);
	va_end(ap);
	return err_field(e, code, "%s%s%s", outer, outer[0] && e->keys.field[0] ? "." : "", e->keys.field);
}

/* Appends the advice to the text. The cause is shortened if both do not fit, because the user acts on the advice. */
KEDGE_PRINTF(3, 0) static void add_remedy(struct err *e, const struct err_remedy *remedy, const char *fmt, va_list ap)
{
	char advice[sizeof e->text / 2], cause[sizeof e->text];

	(void)vsnprintf(advice, sizeof advice, fmt, ap);
	make_one_line(advice);
	memcpy(cause, e->text, sizeof cause);
	text_shorten(e->text, sizeof e->text - strlen(advice), cause);
	memcpy(e->text + strlen(e->text), advice, strlen(advice) + 1);
	e->keys.remedy = *remedy;
	e->keys.advice_bytes = (uint32_t)strlen(advice);
}

int err_remedy(struct err *e, int code, const struct err_remedy *remedy, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	if (e && code)
		add_remedy(e, remedy, fmt, ap);
	va_end(ap);
	return code;
}

int err_suggest(struct err *e, int code, const char *method, const char *name, const char *fmt, ...)
{
	struct err_remedy remedy = {0};
	va_list ap;

	text_fit(remedy.method, sizeof remedy.method, method);
	text_fit(remedy.name, sizeof remedy.name, name ? name : "");
	va_start(ap, fmt);
	if (e && code)
		add_remedy(e, &remedy, fmt, ap);
	va_end(ap);
	return code;
}

int err_needs_consent(struct err *e, int code, const char *param, const char *fmt, ...)
{
	struct err_remedy remedy = {0};
	va_list ap;

	text_fit(remedy.param, sizeof remedy.param, param);
	va_start(ap, fmt);
	if (e && code)
		add_remedy(e, &remedy, fmt, ap);
	va_end(ap);
	return code;
}

bool err_is(const struct err *e, const char *detail)
{
	return strcmp(e->keys.detail, detail) == 0;
}
