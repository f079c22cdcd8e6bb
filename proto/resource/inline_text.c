/* SPDX-License-Identifier: Apache-2.0
 * cloud-init data that a document contains in place of a path. */
#include "proto/resource/inline_text.h"

#include <stdlib.h>
#include <string.h>

/* An #include needs no second line, and its URL can have a password. */
bool inline_text_is(const char *value)
{
	static const char *const headers[] = {"#cloud-config", "#include", "#!"};

	for (size_t i = 0; i < ARRAY_LEN(headers); i++)
		if (strncmp(value, headers[i], strlen(headers[i])) == 0)
			return true;
	return strchr(value, '\n') != NULL;
}

static bool append(const struct msgpack_object *o, struct buf *ret)
{
	char *text = xcalloc(1, SEED_BYTES_MAX + 1);
	bool is_text = unpack_str(o, text, SEED_BYTES_MAX + 1) && inline_text_is(text);

	if (is_text)
		buf_append(ret, text, strlen(text));
	free(text);
	return is_text;
}

int inline_text_mark(const struct field *f, const struct msgpack_object *o, char *ret, struct mistake *m)
{
	struct buf text = {0};
	bool fits = append(o, &text);

	buf_free(&text);
	if (!fits)
		return mistake_set(m, o, "%s is longer than %u KiB", f->name, SEED_BYTES_MAX >> 10);
	text_fit(ret, f->size, INLINE_PATH);
	return 0;
}

bool inline_text_read(const struct msgpack_object *root, const char *key, struct buf *ret)
{
	const struct msgpack_object *vm = unpack_key(root, "template") ? unpack_key(root, "template") : root;
	const struct msgpack_object *value = unpack_key(unpack_key(vm, "cloud-init"), key);

	return value && append(value, ret);
}
