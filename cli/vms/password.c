/* SPDX-License-Identifier: Apache-2.0
 * Sets a guest's password, or adds SSH keys. The password is never an argument, which other users could read. */
#include "cli/vms/password.h"

#include "cli/arguments/input.h"
#include "cli/arguments/prompt.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <string.h>

constexpr size_t KEY_FILE_BYTES = 8192;
constexpr usec_t AGENT_TIMEOUT = 20 * USEC_PER_SEC;

static int split_keys(const char *path, char *text, struct buf *ret, struct err *e)
{
	char *save = nullptr;

	if (strstr(text, "PRIVATE KEY"))
		return err_set(e, PROTO_E_INVALID, "%s is a private key: specify the public key (.pub)", path);
	for (char *next = strtok_r(text, "\r\n", &save); next; next = strtok_r(nullptr, "\r\n", &save)) {
		const char *line = text_line(next);

		if (line[0] == '#' || line[0] == '\0')
			continue;
		if (!ssh_key_is_valid(line))
			return err_set(e, PROTO_E_INVALID,
				       "%s contains an invalid or truncated SSH public key: expected a file such as "
				       "~/.ssh/id_ed25519.pub",
				       path);
		buf_append(ret, line, strlen(line) + 1);
	}
	return ret->len > 0 ? 0 : err_set(e, PROTO_E_INVALID, "%s contains no SSH public key", path);
}

int ssh_keys_read(const char *path, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = input_read_file(path, KEY_FILE_BYTES, &text, e) < 0 ? PROTO_E_INVALID : 0;

	buf_append(&text, "", 1);
	if (rc == 0)
		rc = split_keys(path, (char *)text.data, ret, e);
	buf_free(&text);
	return rc;
}

static int pack_keys(const char *path, struct pack *p, struct err *e)
{
	struct buf keys = {0};
	int rc = ssh_keys_read(path, &keys, e);

	pack_key(p, "ssh_keys");
	pack_array(p);
	for (size_t at = 0; at < keys.len; at += strlen((char *)keys.data + at) + 1)
		pack_str(p, (char *)keys.data + at);
	pack_end(p);
	buf_free(&keys);
	return rc;
}

static int pack_password(struct pack *p, struct err *e)
{
	char password[PASSWORD_LINE_BYTES] = "";
	int rc = prompt_new_password(password, e);

	pack_kv_str(p, "password", password);
	explicit_bzero(password, sizeof password);
	return rc;
}

int command_vm_password(const struct args *args, struct err *e)
{
	struct rpc_answer answer = {0};
	struct buf params = {0};
	char user[CELL_BYTES];
	struct pack p;
	int rc;

	ask_begin(&p, &params);
	call_pack(&p, ARGS(ARG_STR("name", args->words[0]), ARG_IF(args->user, ARG_STR("user", args->user))));
	rc = args->ssh_key ? pack_keys(args->ssh_key, &p, e) : pack_password(&p, e);
	if (rc == 0)
		rc = ask_within(args, "vm.password", &p, AGENT_TIMEOUT, &answer, e);
	if (rc == 0 && args->json)
		print_json(answer.result, 0);
	else if (rc == 0)
		(void)printf("vm %s: %s for the user %s\n", args->words[0],
			     args->ssh_key ? "SSH key added" : "password set",
			     text_of(answer.result, "user", user, sizeof user));
	rpc_free(&answer);
	buf_free(&params);
	return rc;
}
