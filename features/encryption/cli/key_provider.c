/* SPDX-License-Identifier: Apache-2.0
 * kedge key-provider test. */
#include "features/encryption/cli/encryption.h"

#include <stdio.h>

int command_key_provider_test(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_and_maybe_print(args, "key-provider.test", &answer, e);
	char node[NAME_BYTES_MAX];

	if (rc == 1)
		(void)printf("key provider %s: node %s %s\n", args->words[0],
			     text_of(answer.result, "node", node, sizeof node),
			     flag_of(answer.result, "wrapped") ? "wrapped and unwrapped a key" : "logged in");
	rpc_free(&answer);
	return rc < 0 ? rc : 0;
}
