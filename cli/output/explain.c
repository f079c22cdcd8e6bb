/* SPDX-License-Identifier: Apache-2.0
 * `kedge explain` and `kedge schema`: what files can say. They ask no node. */
#include "cli/command.h"

#include "proto/resource/resource.h"

#include <stdio.h>

static int print(struct buf *text)
{
	(void)printf("%.*s", (int)text->len, (char *)text->data);
	buf_free(text);
	return 0;
}

int command_explain(const struct args *args, struct err *e)
{
	struct buf text = {0};

	if (args->json)
		return command_schema(args, e);
	if (explain_path(args->n_words ? args->words[0] : "", &text, e) == 0)
		return print(&text);
	buf_free(&text);
	return PROTO_E_NOT_FOUND;
}

int command_schema(const struct args *, struct err *)
{
	struct buf text = {0};

	explain_schema(&text);
	return print(&text);
}
