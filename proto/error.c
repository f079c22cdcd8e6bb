/* SPDX-License-Identifier: Apache-2.0
 * The table of error codes, as functions. */
#include "proto/error.h"

#include "base/base.h"
#include "proto/pack.h"
#include "proto/unpack.h"

#include <stdio.h>
#include <string.h>

#define TEXT_BYTES_MAX (ANSWER_BYTES_MAX + PATH_BYTES_MAX)

static const struct {
	int code;
	int exit_code;
	const char *symbol;
	const char *text;
} errors[] = {
#define X(name, code, symbol, exit_code, text) {code, exit_code, symbol, text},
	PROTO_ERRORS(X)
#undef X
};

static int find(int code)
{
	for (size_t i = 0; i < ARRAY_LEN(errors); i++)
		if (errors[i].code == code)
			return (int)i;
	return -1;
}

const char *proto_error_symbol(int code)
{
	int i = find(code);

	return i < 0 ? "internal" : errors[i].symbol;
}

const char *proto_error_text(int code)
{
	int i = find(code);

	return i < 0 ? "unexpected error; see the kedged log" : errors[i].text;
}

int proto_error_exit(int code)
{
	int i = find(code);

	if (code == 0)
		return 0;
	return i < 0 ? 1 : errors[i].exit_code;
}

/* Packs `remedy` and `cause`, which is @text without the advice for the CLI. */
static void pack_remedy(struct pack *p, const char *text, const struct err_keys *keys)
{
	const struct err_remedy *r = &keys->remedy;
	size_t n = strlen(text);
	char cause[TEXT_BYTES_MAX];

	(void)snprintf(cause, sizeof cause, "%.*s", (int)(keys->advice_bytes < n ? n - keys->advice_bytes : n), text);
	pack_kv_str(p, "cause", cause);
	pack_key(p, "remedy");
	pack_map(p);
	pack_kv_str(p, "method", r->method[0] ? r->method : NULL);
	pack_key(p, "params");
	pack_map(p);
	if (r->name[0])
		pack_kv_str(p, "name", r->name);
	if (r->param[0] && r->value[0])
		pack_kv_str(p, r->param, r->value);
	else if (r->param[0])
		pack_kv_bool(p, r->param, true);
	pack_end(p);
	pack_end(p);
}

static void read_remedy(const struct msgpack_object *error, struct err *e)
{
	const struct msgpack_object *remedy = unpack_key(error, "remedy"), *key, *value;
	struct err_remedy *r = &e->keys.remedy;
	char cause[TEXT_BYTES_MAX], name[sizeof r->param];

	(void)unpack_str(unpack_key(remedy, "method"), r->method, sizeof r->method);
	for (size_t i = 0; unpack_pair(unpack_key(remedy, "params"), i, &key, &value); i++) {
		if (!unpack_str(key, name, sizeof name))
			continue;
		if (strcmp(name, "name") == 0) {
			(void)unpack_str(value, r->name, sizeof r->name);
		} else {
			memcpy(r->param, name, sizeof name);
			(void)unpack_str(value, r->value, sizeof r->value);
		}
	}
	if (unpack_str(unpack_key(error, "cause"), cause, sizeof cause) && strlen(cause) < strlen(e->text))
		e->keys.advice_bytes = (uint32_t)(strlen(e->text) - strlen(cause));
}

/* An empty key is nil. */
void proto_error_pack(struct pack *p, int code, const char *text, const struct err_keys *keys)
{
	pack_map(p);
	pack_key(p, "code");
	pack_i64(p, code);
	pack_kv_str(p, "symbol", proto_error_symbol(code));
	pack_kv_str(p, "text", text[0] ? text : proto_error_text(code));
	pack_kv_str(p, "detail", keys && keys->detail[0] ? keys->detail : NULL);
	pack_kv_str(p, "field", keys && keys->field[0] ? keys->field : NULL);
	if (keys && keys->line)
		pack_kv_u64(p, "line", keys->line);
	if (keys && (keys->remedy.method[0] || keys->remedy.param[0]))
		pack_remedy(p, text, keys);
	pack_end(p);
}

int proto_error_reference(struct err *e, int code, const char *field)
{
	return err_field(e, err_detail(e, code, DETAIL_REFERENCE), "%s", field);
}

int proto_error_read(const struct msgpack_object *error, struct err *e)
{
	int64_t code = PROTO_E_INTERNAL;
	char text[TEXT_BYTES_MAX];

	(void)unpack_i64(unpack_key(error, "code"), &code);
	if (!unpack_str(unpack_key(error, "text"), text, sizeof text))
		text_fit(text, sizeof text, proto_error_text((int)code));
	(void)err_set(e, (int)code, "%s", text);
	if (e) {
		e->keys = (struct err_keys){0};
		(void)unpack_str(unpack_key(error, "detail"), e->keys.detail, sizeof e->keys.detail);
		(void)unpack_str(unpack_key(error, "field"), e->keys.field, sizeof e->keys.field);
		read_remedy(error, e);
	}
	return (int)code;
}
