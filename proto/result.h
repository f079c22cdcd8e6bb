/* SPDX-License-Identifier: Apache-2.0
 * The table of a method's result. Its packing, OpenAPI schema, TypeScript type, reference and the columns of the CLI
 * derive from it (docs/internals/results.md).
 *
 * A table describes one map, and reads its values from one row: any struct, which S names while the table is written.
 * Any thread may call these functions. */
#ifndef KEDGE_PROTO_RESULT_H
#define KEDGE_PROTO_RESULT_H

#include "proto/pack.h"

#include <stddef.h>

/* The type of a key is one of these, and any of the modifiers. */
enum {
	RESULT_STRING = 1,
	RESULT_TIME, /* RFC 3339, from a usec_t or from such a text */
	RESULT_INTEGER,
	RESULT_UINT64, /* may exceed 2^63 */
	RESULT_NUMBER,
	RESULT_BOOLEAN,
	RESULT_BINARY,
	RESULT_MAP,    /* from any names to strings, or to the result @of */
	RESULT_OBJECT, /* the result @of; without it, a map that users define, such as a document */
	RESULT_ANY,    /* a value whose type varies */
	RESULT_KEYS,   /* not a key: the keys of @of, or the noted fields of @kind, stand here. The name is "". */
	RESULT_TYPE_MASK = 0xf,

	/* A value is empty if it is NULL, "", 0, false or a list without items, or if @put has put nothing. */
	OR_NULL = 1 << 4,   /* null if empty */
	OR_ABSENT = 1 << 5, /* omitted if empty */
	AS_LIST = 1 << 6,
	AS_STREAM = 1 << 7,   /* the caller of result_pack_until() packs the items of this list, or these RESULT_KEYS */
	MAY_LACK = 1 << 8,    /* always packed, but the previous release, which may be responding, lacks it */
	OR_UNKNOWN = 1 << 15, /* a number or an item that is null if it is not finite, or a negative integer */
};

/* Where a value is in a row. Write it with the macros below. */
struct result_source {
	enum : uint8_t {
		SOURCE_NONE,
		SOURCE_CHARS,
		SOURCE_TEXT_POINTER,
		SOURCE_BOOL,
		SOURCE_UNSIGNED,
		SOURCE_SIGNED,
		SOURCE_DOUBLE, /* or a float */
		SOURCE_OTHER,  /* a struct; in a condition, also a pointer */
	} type;
	bool is_indirect; /* @offset counts from the pointer at @pointer_offset */
	uint32_t pointer_offset, offset, size;
};

enum column_format : uint8_t {
	COLUMN_PLAIN, /* "-" for null and "", yes or no for a boolean, and commas between the items of a list */
	COLUMN_SIZE,  /* bytes, as size_format() words them */
	COLUMN_OWN,   /* the command words the cell */
};

/* The value of one key while its @put runs. */
struct result_out;

struct result_key {
	const char *name; /* NULL ends a table */
	unsigned type;
	struct result_source from, count, when, known;
	/* Instead of @from: call result_put_*() once or not at all, and for a list once for each item. */
	void (*put)(const void *row, struct result_out *out);
	const struct result *of;
	const char *values; /* of an enumeration, as in "up|down" */
	const char *kind;
	const char *help;
	double (*rounded_by)(double value); /* of a RESULT_NUMBER; may be NULL */
	struct {
		uint8_t position; /* from 1; 0: the key is no column */
		const char *title;
		enum column_format format;
	} column;
};

struct result {
	const char *name; /* unique, as in JobList; KINDStatus is the status of a kind */
	const struct result_key *keys;
};

/* clang-format off */
#define RESULT_SOURCE_TYPE(x)                                                                                      \
	_Generic(&(x), char **: SOURCE_TEXT_POINTER, const char **: SOURCE_TEXT_POINTER,                           \
		 char *const *: SOURCE_TEXT_POINTER, const char *const *: SOURCE_TEXT_POINTER,                     \
		 default: _Generic((x), char *: SOURCE_CHARS, const char *: SOURCE_CHARS, bool: SOURCE_BOOL,       \
			unsigned char: SOURCE_UNSIGNED, unsigned short: SOURCE_UNSIGNED, unsigned: SOURCE_UNSIGNED, \
			unsigned long: SOURCE_UNSIGNED, unsigned long long: SOURCE_UNSIGNED,                       \
			signed char: SOURCE_SIGNED, short: SOURCE_SIGNED, int: SOURCE_SIGNED, long: SOURCE_SIGNED, \
			long long: SOURCE_SIGNED, double: SOURCE_DOUBLE, float: SOURCE_DOUBLE, default: SOURCE_OTHER))
#define RESULT_ROW           ((S *)0)
#define RESULT_SOURCE(x, indirect, pointer, at) {RESULT_SOURCE_TYPE(x), indirect, pointer, at, sizeof(typeof(x))}
#define RESULT_MEMBER(m)     RESULT_SOURCE(RESULT_ROW->m, false, 0, offsetof(S, m))
#define RESULT_POINTED(p, m) RESULT_SOURCE(RESULT_ROW->p->m, true, offsetof(S, p), offsetof(typeof(*RESULT_ROW->p), m))

/* The value is the member @m of the row. A RESULT_OBJECT or RESULT_KEYS without a source reads the same row. */
#define FROM(m)            .from = RESULT_MEMBER(m)
/* The value is @p->@m, or what @p points to. It is empty if @p is NULL. */
#define VIA(p, m)          .from = RESULT_POINTED(p, m)
#define BEHIND(p)          .from = RESULT_SOURCE(*RESULT_ROW->p, true, offsetof(S, p), 0)
/* The items of a list are the first @n of the array @m, or of those that the pointer @p points to. */
#define EACH(m, n)         .from = RESULT_SOURCE(RESULT_ROW->m[0], false, 0, offsetof(S, m)), .count = RESULT_MEMBER(n)
#define EACH_BEHIND(p, n)  BEHIND(p), .count = RESULT_MEMBER(n)
/* The key is omitted while the member @m is empty. */
#define WHEN(m)            .when = RESULT_MEMBER(m)
/* The key is null while the member @m is empty. Otherwise even 0 is packed. */
#define KNOWN(m)           .known = RESULT_MEMBER(m)
/* The key is a column of the CLI's table. An enum column_format may follow. */
#define COLUMN(at, heading, ...) .column = {.position = (at), .title = (heading) __VA_OPT__(, .format = __VA_ARGS__)}
/* clang-format on */

/* Pack @row as one map, or append it to @ret as one. */
void result_pack(struct pack *p, const struct result *r, const void *row);
void result_encode(const struct result *r, const void *row, struct buf *ret);
/* Pack the keys of @row into a map that is open. */
void result_pack_keys(struct pack *p, const struct result *r, const void *row);

/* Pack @row in steps, from *@position, which is 0 at first. False: @p stands at an AS_STREAM key; pack its items
 * or keys, and call again. True: the map has ended. */
bool result_pack_until(struct pack *p, const struct result *r, const void *row, unsigned *position);

/* For @put. A NULL text or row puts nothing, and neither do "" and the time 0 if the key may be null or absent. Numbers
 * and booleans always count. A row is packed with the key's @of. */
void result_put_text(struct result_out *out, const char *text);
void result_put_time(struct result_out *out, usec_t wall);
void result_put_u64(struct result_out *out, uint64_t value);
void result_put_double(struct result_out *out, double value);
void result_put_bool(struct result_out *out, bool value);
void result_put_row(struct result_out *out, const void *row);
void result_put_bin(struct result_out *out, const void *data, size_t n);
/* Put each of the values that follow each other in @packed. */
void result_put_packed(struct result_out *out, const struct buf *packed);
/* Put a value that was read, or each item of it if the key is a list. NULL puts nothing. */
struct msgpack_object;
void result_put_copy(struct result_out *out, const struct msgpack_object *value);
/* The caller packs exactly one value into the returned pack; for RESULT_KEYS, any number of keys and values. Use it for
 * a map or a document. */
struct pack *result_put_value(struct result_out *out);

/* Is the key absent from some responses? Is it null in some? */
bool result_key_is_optional(const struct result_key *key);
bool result_key_is_nullable(const struct result_key *key);

/* result_schema.c: add @r and the results that it contains to the list @all of pointers, unless they are in it. It
 * asserts that each key fits its source, and that no two results have one name. */
void result_collect(const struct result *r, struct buf *all);
/* Pack the OpenAPI 3.0 schema of @r. It allows further keys, because later releases add some. */
void result_pack_schema(struct pack *p, const struct result *r);

/* result_check.c: append one line to @ret for each way in which @value contradicts @r. NULL is the empty result. */
void result_check(const struct result *r, const struct msgpack_object *value, struct buf *ret);

#endif
