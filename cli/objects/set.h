/* SPDX-License-Identifier: Apache-2.0
 * Changes to one document, made on its JSON tree. All scalars in it are strings. */
#ifndef KEDGE_CLI_SET_H
#define KEDGE_CLI_SET_H

#include "cli/command.h"

#include <jansson.h>

/* Sets args->revision, which makes a following set_apply() conditional. NULL: @e says why. */
json_t *set_fetch(struct args *args, const char *name, struct err *e);
/* @word is FIELD=VALUE, and @object has the fields of @kind. */
int set_assign(const struct kind *kind, json_t *object, const char *word, struct err *e);
/* Takes @doc, and applies it unless @rc is an error. Errors about the document begin with "KIND @verb". */
int set_apply(const struct args *args, const char *verb, json_t *doc, int rc, struct err *e);
/* Assign the words after the first one in the document @text, which then has one line for each field. */
int set_amend(const struct args *args, struct buf *text, struct err *e);

/* NULL: json_loads() with @flags refuses it. */
json_t *set_to_json(const struct msgpack_object *o, size_t flags);
/* Append @doc as one line of YAML. */
void set_write_yaml(const json_t *doc, struct buf *ret);
/* Call it before @field of the VM @doc is assigned: a named size and explicit values replace each other. */
int set_prepare_size(json_t *doc, const char *field, bool has_value, struct err *e);

#endif
