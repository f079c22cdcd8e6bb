/* SPDX-License-Identifier: Apache-2.0
 * `kedge get`: the file that would make what is there. */
#include "cli/command.h"

#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

static void print_documents(const struct msgpack_object *documents)
{
	for (size_t i = 0; i < unpack_count(documents); i++) {
		static char text[FRAME_BYTES_MAX];

		/* It has line ends; what a terminal would obey is escaped in it. */
		if (unpack_str(unpack_key(unpack_at(documents, i), "text"), text, sizeof text))
			(void)printf("%s%s", i ? "---\n" : "", text);
	}
}

/* Adds the kind's name to @denied if the caller cannot read it. The previous release may lack the kind. */
static int add_kind(const struct args *args, const char *kind, struct pack *all, struct buf *denied, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc = ask_all_pages(args, "get", kind, "documents", &answer, e);
	const struct msgpack_object *documents = unpack_key(answer.result, "documents");

	for (size_t i = 0; i < unpack_count(documents); i++)
		pack_copy(all, unpack_at(documents, i));
	rpc_free(&answer);
	if (rc == PROTO_E_DENIED && strcmp(kind, "vm") != 0) /* every valid credential can list VMs */
		buf_printf(denied, "%s%s", denied->len ? ", " : "", kind);
	else if (rc < 0 && !err_is(e, DETAIL_UNKNOWN_KIND))
		return rc;
	*e = (struct err){0};
	return 0;
}

static int ask_all_kinds(const struct args *args, struct rpc_answer *ret, struct err *e)
{
	struct pack all = {.out = &ret->bytes};
	struct buf denied = {0};
	int rc = 0;

	pack_map(&all);
	pack_key(&all, "documents");
	pack_array(&all);
	for (size_t i = 0; rc == 0 && kind_at(i); i++)
		rc = add_kind(args, kind_at(i)->name, &all, &denied, e);
	pack_end(&all);
	pack_end(&all);
	if (rc == 0 && denied.len > 0)
		print_warning("your role cannot read these kinds: %.*s", (int)denied.len, (const char *)denied.data);
	buf_free(&denied);
	if (rc == 0 && unpack_open(&ret->unpacked, ret->bytes.data, ret->bytes.len) < 0)
		return err_set(e, PROTO_E_TOO_MANY, "get all: too many resources; get one kind at a time");
	ret->result = ret->unpacked.root;
	return rc;
}

int command_get(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	int rc;

	if (args->n_words > 1) {
		rc = ask_call(args, ASK_READ, "get",
			      ARGS(ARG_STR("kind", args->words[0]), ARG_STR("name", args->words[1])), &answer, e);
	} else if (strcmp(args->words[0], "all") == 0) {
		rc = ask_all_kinds(args, &answer, e);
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
