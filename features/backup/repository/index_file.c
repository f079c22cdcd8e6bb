/* SPDX-License-Identifier: Apache-2.0
 * Prints and parses index files.
 *
 * A VM cannot start from a backup before its node has read an index entry for every chunk, and a general JSON parser
 * would take most of that time. So index_file_scan() matches the literal text that index_file_print() writes, and gives
 * up at the first difference. index_file_parse() handles other files, such as restic's. A fuzzer checks that both give
 * the same result for every text that index_file_scan() accepts. */
#include "features/backup/repository/index_file.h"

#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#define DIGITS_MAX 18 /* any number with this many digits fits into an int64_t */

struct index_pack *index_file_add(struct index_file *f)
{
	buf_append(&f->packs, &(struct index_pack){0}, sizeof(struct index_pack));
	return ITEMS(struct index_pack, &f->packs) + COUNT(struct index_pack, &f->packs) - 1;
}

int64_t index_file_blobs(const struct index_file *f)
{
	size_t n = 0;

	for (size_t i = 0; i < COUNT(struct index_pack, &f->packs); i++)
		n += COUNT(struct blob, &ITEMS(struct index_pack, &f->packs)[i].blobs);
	return (int64_t)n;
}

void index_file_free(struct index_file *f)
{
	for (size_t i = 0; i < COUNT(struct index_pack, &f->packs); i++)
		buf_free(&ITEMS(struct index_pack, &f->packs)[i].blobs);
	buf_free(&f->packs);
	*f = (struct index_file){0};
}

static void print_pack(const struct index_pack *pack, struct buf *ret)
{
	buf_printf(ret, "{\"id\":\"%s\",\"blobs\":[", id_format(&pack->name).text);
	for (size_t i = 0; i < COUNT(struct blob, &pack->blobs); i++) {
		const struct blob *b = ITEMS(struct blob, &pack->blobs) + i;

		buf_printf(ret, "%s{\"id\":\"%s\",\"type\":\"%s\",\"offset\":%u,\"length\":%u", i ? "," : "",
			   id_format(&b->id).text, b->is_tree ? "tree" : "data", b->offset, b->length);
		if (b->plain_length)
			buf_printf(ret, ",\"uncompressed_length\":%u", b->plain_length);
		buf_printf(ret, "}");
	}
	buf_printf(ret, "]}");
}

void index_file_print(const struct index_file *f, struct buf *ret)
{
	buf_printf(ret, "{\"kedge\":{\"point\":%" PRId64 ",\"written\":%" PRId64 "},\"packs\":[", f->point, f->written);
	for (size_t i = 0; i < COUNT(struct index_pack, &f->packs); i++) {
		buf_printf(ret, "%s", i ? "," : "");
		print_pack(ITEMS(struct index_pack, &f->packs) + i, ret);
	}
	buf_printf(ret, "]}\n");
}

/* ---- the fast scanner for the files that Kedge writes ---- */

/* The text that is not scanned yet. Each take*() function consumes one element, or returns false on a mismatch. */
struct rest {
	const uint8_t *p;
	size_t n;
};

static void advance(struct rest *s, size_t n)
{
	CHECK(n <= s->n);
	s->p += n;
	s->n -= n;
}

static bool take(struct rest *s, const char *literal)
{
	size_t n = strlen(literal);

	if (s->n < n || memcmp(s->p, literal, n) != 0)
		return false;
	advance(s, n);
	return true;
}

/* Consumes a decimal number of at most @max. Rejects leading zeroes, as JSON does. */
static bool take_number(struct rest *s, int64_t max, int64_t *ret)
{
	size_t n = 0;

	for (*ret = 0; n < s->n && n < DIGITS_MAX && s->p[n] >= '0' && s->p[n] <= '9'; n++)
		*ret = 10 * *ret + (s->p[n] - '0');
	if (n == 0 || (n > 1 && s->p[0] == '0') || *ret > max)
		return false;
	advance(s, n);
	return true;
}

static bool take_id(struct rest *s, struct id *ret)
{
	char text[2 * sizeof *ret + 1] = "";

	if (!take(s, "{\"id\":\"") || s->n < sizeof text - 1)
		return false;
	memcpy(text, s->p, sizeof text - 1);
	advance(s, sizeof text - 1);
	return id_parse(text, ret);
}

static bool take_blob(struct rest *s, struct buf *ret)
{
	int64_t offset, length, plain_length = 0;
	struct blob b = {0};

	if (!take_id(s, &b.id) || !take(s, "\",\"type\":\""))
		return false;
	b.is_tree = take(s, "tree");
	if (!(b.is_tree || take(s, "data")) || !take(s, "\",\"offset\":") || !take_number(s, INT32_MAX, &offset) ||
	    !take(s, ",\"length\":") || !take_number(s, PLAIN_BYTES_MAX, &length) || length < SEAL_BYTES)
		return false;
	if (take(s, ",\"uncompressed_length\":") && !take_number(s, PLAIN_BYTES_MAX, &plain_length))
		return false;
	b.offset = (uint32_t)offset;
	b.length = (uint32_t)length;
	b.plain_length = (uint32_t)plain_length;
	buf_append(ret, &b, sizeof b);
	return take(s, "}");
}

static bool take_pack(struct rest *s, struct index_pack *ret)
{
	bool is_valid = take_id(s, &ret->name) && take(s, "\",\"blobs\":[") && take_blob(s, &ret->blobs);

	while (is_valid && take(s, ","))
		is_valid = take_blob(s, &ret->blobs);
	return is_valid && take(s, "]}");
}

bool index_file_scan(const struct buf *text, struct index_file *ret)
{
	struct rest s = {text->data, text->len};
	bool is_valid;

	index_file_free(ret);
	is_valid = take(&s, "{\"kedge\":{\"point\":") && take_number(&s, INT64_MAX, &ret->point) &&
		   take(&s, ",\"written\":") && take_number(&s, INT64_MAX, &ret->written) &&
		   take(&s, "},\"packs\":[") && take_pack(&s, index_file_add(ret));
	while (is_valid && take(&s, ","))
		is_valid = take_pack(&s, index_file_add(ret));
	if (is_valid && take(&s, "]}\n") && s.n == 0)
		return true;
	index_file_free(ret);
	return false;
}

/* ---- the general JSON parser ---- */

bool index_file_parse(const struct buf *text, struct index_file *ret)
{
	json_t *json = json_loadb((char *)text->data, text->len, 0, NULL);
	const json_t *packs = json_object_get(json, "packs"), *own = json_object_get(json, "kedge");
	bool is_valid = json_is_object(json);

	index_file_free(ret);
	ret->point = json_integer_value(json_object_get(own, "point"));
	ret->written = json_integer_value(json_object_get(own, "written"));
	for (size_t i = 0; is_valid && i < json_array_size(packs); i++) {
		struct index_pack *pack = index_file_add(ret);

		is_valid = index_pack_parse(json_array_get(packs, i), &pack->name, &pack->blobs) == 0;
	}
	json_decref(json);
	if (!is_valid)
		index_file_free(ret);
	return is_valid;
}
