/* SPDX-License-Identifier: Apache-2.0
 * The text of resource files, by libyaml: what it says as msgpack, and where each value stands. */
#ifndef KEDGE_RESOURCE_YAML_H
#define KEDGE_RESOURCE_YAML_H

#include "proto/proto.h"

struct yaml_place {
	size_t line, column; /* from 0 */
};

/* What is read of a file. */
struct yaml_source {
	const char *file;
	const struct buf *text;
	struct err *e;
};

/* A document of it. Every scalar is a text; aliases and merge keys (<<) are resolved. */
struct yaml_value {
	const struct yaml_source *source;
	const struct msgpack_object *root;
	const struct yaml_place *places; /* of the values, in the order in which they were written */
};

/* [any] Call @take with each document that is not empty, until it returns less than 0. Returns that, or -EINVAL for
 * what is no YAML or beyond a limit; -ENOMEM. */
int yaml_each(const struct yaml_source *s, int (*take)(void *arg, const struct yaml_value *v), void *arg);

/* [any] Say in the source's error what is wrong, and where. Returns -EINVAL. */
int yaml_say(const struct yaml_source *s, struct yaml_place place, const char *what);

/* [any] The same for a mistake in @v, with its field. */
struct mistake;
int yaml_report(const struct yaml_value *v, const struct mistake *m);

/* [any] Where @at stands, a value or key below @v->root. */
struct yaml_place yaml_find(const struct yaml_value *v, const struct msgpack_object *at);

#endif
