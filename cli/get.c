/* SPDX-License-Identifier: Apache-2.0
 * `kedge get`: the file that would make what is there. */
#include "cli/command.h"

#include <stdio.h>

static void print_documents(const struct msgpack_object *documents)
{
	for (size_t i = 0; i < unpack_count(documents); i++) {
		static char text[FRAME_BYTES_MAX];

		/* It has line ends; what a terminal would obey is escaped in it. */
		if (unpack_str(unpack_key(unpack_at(documents, i), "text"), text, sizeof text))
			(void)printf("%s%s", i ? "---\n" : "", text);
	}
}

int command_get(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc;

	if (args->n_words > 1) {
		rc = ask_call(args, ASK_READ, "get",
			      ARGS(ARG_STR("kind", args->words[0]), ARG_STR("name", args->words[1])), &answer, e);
	} else {
		rc = ask_all_pages(args, "get", args->words[0], "documents", &answer, e);
	}
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		print_documents(unpack_key(answer.result, "documents"));
	rpc_free(&answer);
	return rc;
}
