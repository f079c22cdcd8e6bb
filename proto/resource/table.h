/* SPDX-License-Identifier: Apache-2.0
 * How a line of a table names its member. S is the struct that the table is about; a line whose type does not fit its
 * member does not compile. */
#ifndef KEDGE_RESOURCE_TABLE_H
#define KEDGE_RESOURCE_TABLE_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#include <stddef.h>

#define SIZE_OF(m)        sizeof(((S *)0)->m)
#define MEMBER(m, c_type) .offset = _Generic(&((S *)0)->m, c_type * : offsetof(S, m)), .size = SIZE_OF(m)
#define CHARS(m)          .offset = _Generic(&((S *)0)->m[0], char * : offsetof(S, m)), .size = SIZE_OF(m)
#define NAME(m)           .type = FIELD_NAME, CHARS(m)
#define TEXT(m)           .type = FIELD_TEXT, CHARS(m)
#define PATH(m)           .type = FIELD_PATH, CHARS(m)
#define U32(m)            .type = FIELD_U32, MEMBER(m, uint32_t)
#define SIZE(m)           .type = FIELD_SIZE, MEMBER(m, uint64_t)
#define BOOL(m)           .type = FIELD_BOOL, MEMBER(m, bool)
#define CHOICES(...)      .choices = ((const char *const[]){__VA_ARGS__, NULL})
#define ENUM(m, ...)      .type = FIELD_ENUM, CHARS(m), CHOICES(__VA_ARGS__)
#define URL(m, ...)       .type = FIELD_URL, CHARS(m), CHOICES(__VA_ARGS__)
#define DURATION(m)       .type = FIELD_DURATION, MEMBER(m, usec_t)
#define LINES(m)          .type = FIELD_LINES, CHARS(m)
#define GROUP(m, kind)    .type = FIELD_GROUP, .of = &(kind), .offset = offsetof(S, m), .size = SIZE_OF(m)
#define ITEMS(m) \
	.offset = offsetof(S, m), .size = SIZE_OF(m), .count = offsetof(S, n_##m), .max = SIZE_OF(m) / SIZE_OF(m[0])
#define LIST(m, kind) .type = FIELD_LIST, .of = &(kind), ITEMS(m)
#define NAMES(m)      .type = FIELD_NAMES, ITEMS(m)
#define MAP(m)                                                  \
	.type = FIELD_MAP,                                      \
	.offset = _Generic(&((S *)0)->m[0], struct named_text * \
			   : offsetof(S, m)),                   \
	.size = SIZE_OF(m), .count = offsetof(S, n_##m), .max = SIZE_OF(m) / SIZE_OF(m[0])
#define LONG_MAP(m) .type = FIELD_MAP, ITEMS(m) /* of struct named_long_text */

/* A cluster-wide role. Further choices may follow those in ROLE_NAMES. */
#define ROLE_NAMES  "viewer", "auditor", "operator", "admin"
#define ROLE(m)     ENUM(m, ROLE_NAMES)

/* The row of a kind whose objects belong to projects. Its value is not stored in the spec. */
#define PROJECT_FIELD                                                                           \
	{"project",                                                                             \
	 "the owner; if omitted, an existing object keeps its project, and a new one gets the " \
	 "caller's",                                                                            \
	 NAME(project),                                                                         \
	 .refers_to = "project",                                                                \
	 .is_computed = true,                                                                   \
	 .example = "shop"}
/* @n; does not compile if it exceeds @max. */
#define AT_MOST(n, max) sizeof(char[(n) <= (max) ? (int)(n) : -1])
#define FIELDS(table)   .n = AT_MOST(ARRAY_LEN(table), KIND_FIELDS_MAX), .fields = (table), .size = sizeof(S)

#endif
