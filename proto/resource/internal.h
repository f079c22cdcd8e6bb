/* SPDX-License-Identifier: Apache-2.0
 * How the walks along a table reach a member. */
#ifndef KEDGE_RESOURCE_INTERNAL_H
#define KEDGE_RESOURCE_INTERNAL_H

#include "proto/resource/kind.h"

#define LONGEST_TEXT_BYTES (128u << 10) /* of any field: the documents of a rollout */

/* What follows one of these in a key may be a value that has run into it, as in "value:abc". No error quotes that. */
#define KEY_JOINTS ":= "

#define MEMBER_AT(type, spec, at) (*(type *)((char *)(uintptr_t)(spec) + (at)))

/* The member of an exact field that was given as "". It reads as empty, but differs from one that was omitted. */
#define EXACT_EMPTY "\0="

/* The name and the text of the @i-th entry of a map. */
#define ENTRY_BYTES(f)         ((f)->size / (f)->max)
#define ENTRY_NAME(f, spec, i) (&MEMBER_AT(char, spec, (f)->offset + (i)*ENTRY_BYTES(f)))
#define ENTRY_TEXT(f, spec, i) (ENTRY_NAME(f, spec, i) + NAME_BYTES_MAX)

/* The @i-th spec of a list. */
#define ITEM_AT(f, spec, i) (&MEMBER_AT(char, spec, (f)->offset + (i) * (f)->of->size))

/* scalar.c: validate @text, the value at @o, and store it in @spec. For ENUM, DURATION and URL. */
int scalar_set(const struct field *f, const struct msgpack_object *o, const char *text, void *spec, struct mistake *m);
/* scalar.c: the same for LINES, which can be longer than any other scalar. */
int scalar_read_lines(const struct field *f, const struct msgpack_object *o, void *spec, struct mistake *m);
/* scalar.c: append a description of the values that a field of one of these four types accepts. */
void scalar_describe(const struct field *f, struct buf *ret);
/* scalar.c: append a duration in the largest unit that represents it exactly. */
void scalar_add_duration(usec_t duration, struct buf *ret);
/* scalar.c: 0 if the field has no default. */
usec_t scalar_default_duration(const struct field *f);
/* scalar.c: is the member a string? */
bool field_is_string(const struct field *f);

struct flat_kind {
	struct kind kind;
	struct field fields[2 * KIND_FIELDS_MAX]; /* those from groups have no bit in `said` */
};

/* note.c: @k as the table `specs` sees it. An in_specs field of a group that is not itself in_specs is stored at the
 * top level, under its own name. The result points into @storage. */
const struct kind *kind_flatten(const struct kind *k, struct flat_kind *storage);

/* write.c: is it neither empty nor the default? */
bool value_is_set(const struct field *f, const void *spec);

/* level.c: does it differ from the default? */
bool value_is_used(const struct field *f, const void *spec);

/* kind.c: read the scalar @f from @text into @spec. */
int field_read_text(const struct field *f, const char *text, void *spec, struct mistake *m);

/* diff.c: the first field of the @i-th item of a list, by which it is known. */
const char *item_name(const struct field *f, const void *spec, uint32_t i);

/* diff.c: append the value of a scalar or of a list of names as one writes it in a file; nothing where it is empty. */
void value_add(const struct field *f, const void *spec, struct buf *ret);

/* kind.c: replace the member @f of @spec by the stored @value, or by its default if that is NULL. */
void field_read_stored(const struct field *f, const struct msgpack_object *value, void *spec);

#endif
