/* SPDX-License-Identifier: Apache-2.0
 * kedge-keys: reads one request, drops its privileges, calls the provider and responds. */
#include "features/encryption/keys/internal.h"

#include "base/confine.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#define CA_BYTES_MAX (1u << 20)

static int join_tpm_group(const struct passwd *)
{
	const struct group *tss = getgrnam("tss");

	return tss ? setgroups(1, &tss->gr_gid) : setgroups(0, NULL);
}

/* The administrator adds the user to the groups that a module needs. */
static int join_own_groups(const struct passwd *user)
{
	return initgroups(user->pw_name, user->pw_gid);
}

static const struct type {
	const char *name;
	int (*join_groups)(const struct passwd *user);
	int (*run)(struct task *t, struct err *e);
} types[] = {
	{KEY_PROVIDER_TPM2, join_tpm_group, tpm2_run}, {KEY_PROVIDER_PKCS11, join_own_groups, pkcs11_run},
	{KEY_PROVIDER_TANG, NULL, tang_run},           {KEY_PROVIDER_VAULT, NULL, vault_run},
	{KEY_PROVIDER_AZURE, NULL, azure_run},
};

/* For the modules and tools that it runs. */
static bool prepare_environment(void)
{
	const struct passwd *user = getpwuid(getuid());

	return setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}) == 0 &&
	       setenv("HOME", user ? user->pw_dir : "/", 1) == 0 && setenv("PATH", "/usr/bin:/bin", 0) == 0 &&
	       unsetenv("NOTIFY_SOCKET") == 0 && unsetenv("SSLKEYLOGFILE") == 0;
}

static int drop_privileges(const struct type *type, struct err *e)
{
	const struct confinement c = {
		.program = KEYS_PROGRAM, .join_groups = type->join_groups, .death_signal = SIGKILL};

	if (confine(&c, e) < 0)
		return -EINVAL;
	if (!prepare_environment())
		return err_set(e, -EINVAL, "confine " KEYS_PROGRAM ": %s", strerror(errno));
	return 0;
}

static bool is_supported(const struct task *t)
{
	if (t->request.operation == KEYS_LOGIN || t->request.operation == KEYS_FETCH)
		return strcmp(t->provider.type, KEY_PROVIDER_VAULT) == 0;
	if (t->request.operation == KEYS_WRAP)
		return t->request.input.n == KEYS_SHARE_BYTES;
	return t->request.operation == KEYS_UNWRAP && t->request.input.n > 0;
}

static int run(struct task *t, struct err *e)
{
	const struct type *type = types;

	while (type < types + ARRAY_LEN(types) && strcmp(type->name, t->provider.type) != 0)
		type++;
	if (type == types + ARRAY_LEN(types) || !is_supported(t))
		return err_set(e, -EINVAL, "this node does not support the request for the type '%s'",
			       t->provider.type);
	if (t->request.ca_file[0] && !t->provider.ca[0] && strncasecmp(t->provider.url, "https:", 6) == 0 &&
	    file_read(t->request.ca_file, CA_BYTES_MAX, &t->ca, e) < 0)
		return err_wrap(e, -EINVAL, "[jobs] ca-file");
	if (drop_privileges(type, e) < 0)
		return -EINVAL;
	return type->run(t, e);
}

/* Errors quote servers and tools, and end up in logs and on terminals. */
static void describe_failure(int rc, const struct err *e, struct keys_response *ret)
{
	ret->outcome = rc == -EAGAIN ? KEYS_UNREACHABLE : rc == -EKEYREJECTED ? KEYS_CREDENTIAL_REJECTED : KEYS_REFUSED;
	text_fit(ret->error, sizeof ret->error, e->text);
	for (char *c = ret->error; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~')
			*c = ' ';
}

int main(void)
{
	static uint8_t message[KEYS_MESSAGE_BYTES_MAX];
	static struct task t;
	ssize_t n = recv(STDIN_FILENO, message, sizeof message, 0);
	struct keys_response response = {.outcome = KEYS_SUCCEEDED};
	struct buf encoded = {0};
	struct err e = {0};
	size_t used = 0;
	int rc;

	if (n <= 0 || message_decode(&keys_request_type, message, (size_t)n, &t.request, &used) < 0 ||
	    message_decode(&keys_provider_type, message + used, (size_t)n - used, &t.provider, NULL) < 0) {
		log_error(KEYS_PROGRAM " is started by kedged; see `kedge key-provider --help`");
		return 2;
	}
	(void)signal(SIGPIPE, SIG_IGN);
	rc = run(&t, &e);
	if (rc == 0 && t.output.len > FIELD_LINES_BYTES_MAX)
		rc = err_set(&e, -EINVAL, "the value is longer than 32 KiB");
	if (rc < 0)
		describe_failure(rc, &e, &response);
	else
		response.output = (struct message_bin){t.output.data, t.output.len};
	message_encode(&keys_response_type, &response, &encoded);
	n = send(STDIN_FILENO, encoded.data, encoded.len, MSG_NOSIGNAL);
	keys_buf_wipe(&encoded);
	keys_buf_wipe(&t.output);
	buf_free(&t.ca);
	return rc < 0 || n < 0;
}
