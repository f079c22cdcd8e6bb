/* SPDX-License-Identifier: Apache-2.0
 * Seals a share to the node's TPM with tpm2-tools, in the steps that clevis uses. The tools' files are memfds.
 *
 * The ciphertext is the sealed object: its TPM2B_PUBLIC, then its TPM2B_PRIVATE. Its parent is derived from the owner
 * hierarchy's seed each time, so nothing is stored in the TPM. */
#include "features/encryption/keys/internal.h"

#include "base/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define TCTI_DEFAULT   "device:/dev/tpmrm0"
#define FILE_BYTES_MAX 4096
#define ATTRIBUTES     "fixedtpm|fixedparent|noda|adminwithpolicy"
/* Without noda, the TPM counts every power cut as a failed authorization, and locks after a few. */
#define PARENT_ATTRIBUTES "restricted|decrypt|fixedtpm|fixedparent|sensitivedataorigin|userwithauth|noda"

enum file { MESSAGES, PARENT, PCRS, POLICY, SHARE, PUBLIC, PRIVATE, OBJECT, FILES };

struct tpm {
	int fd[FILES];
	char path[FILES][32];
};

#define RUN(tpm, e, ...) run_tool(tpm, (const char *const[]){__VA_ARGS__, NULL}, e)

static size_t read_file(const struct tpm *tpm, enum file f, struct buf *ret)
{
	ssize_t n = pread(tpm->fd[f], buf_reserve(ret, FILE_BYTES_MAX), FILE_BYTES_MAX, 0);

	ret->len += n > 0 ? (size_t)n : 0;
	return n > 0 ? (size_t)n : 0;
}

static int write_file(const struct tpm *tpm, enum file f, const void *p, size_t n, struct err *e)
{
	return pwrite(tpm->fd[f], p, n, 0) == (ssize_t)n ? 0 : err_set(e, -EAGAIN, "write: %s", strerror(errno));
}

static int explain(const struct tpm *tpm, const char *tool, struct err *e)
{
	char text[FILE_BYTES_MAX] = "";
	const char *line = pread(tpm->fd[MESSAGES], text, sizeof text - 1, 0) > 0 ? strstr(text, "ERROR: ") : NULL;

	if (strstr(text, "load tcti"))
		return err_set(e, -EAGAIN, "cannot open the TPM at %s: enable TPM 2.0 in the node's firmware",
			       getenv("TPM2TOOLS_TCTI"));
	if (strstr(text, "policy check failed"))
		return err_set(e, -EINVAL,
			       "the PCRs have changed since the key was sealed: undo the change to the firmware or "
			       "boot settings, or use the recovery key");
	if (strstr(text, "integrity check failed"))
		return err_set(e, -EINVAL,
			       "the key was sealed by another TPM, or this one was cleared: use the recovery key");
	if (strstr(text, "deserializing"))
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	line = line ? line + strlen("ERROR: ") : "no message";
	return err_set(e,
		       strstr(text, "tpm:error") || strstr(text, "tpm:parameter") || strstr(text, "tpm:handle") ||
				       strstr(text, "tpm:session")
			       ? -EINVAL
			       : -EAGAIN,
		       "%s failed: %.*s", tool, (int)strcspn(line, "\n"), line);
}

static int spawn_tool(const struct tpm *tpm, const char *const *argv, struct err *e)
{
	const struct spawn tool = {
		.argv = argv, .fds = {SPAWN_NULL, SPAWN_NULL, SPAWN_FD(tpm->fd[MESSAGES])}, .inherits_fds = true};
	int rc;

	CHECK(ftruncate(tpm->fd[MESSAGES], 0) == 0 && lseek(tpm->fd[MESSAGES], 0, SEEK_SET) == 0);
	rc = spawn_run(&tool);
	if (rc == -ENOENT || rc == -EACCES)
		return err_set(e, -EINVAL, "%s is missing: install the package tpm2-tools", argv[0]);
	if (rc < 0 && rc != -ECHILD)
		return err_set(e, -EAGAIN, "run %s: %s", argv[0], strerror(-rc));
	return rc == 0 ? 0 : explain(tpm, argv[0], e);
}

/* Without the kernel's resource manager, each tool leaves its objects and sessions in the TPM's few slots. */
static void flush(const struct tpm *tpm, const char *what)
{
	const char *tcti = getenv("TPM2TOOLS_TCTI");

	if (!tcti || !strstr(tcti, "/dev/tpmrm"))
		(void)spawn_tool(tpm, (const char *const[]){"tpm2_flushcontext", what, NULL}, NULL);
}

static int run_tool(const struct tpm *tpm, const char *const *argv, struct err *e)
{
	flush(tpm, "--transient-object");
	return spawn_tool(tpm, argv, e);
}

/* A TPM ignores the PCRs of an inactive bank, which would leave the key unbound. */
static int create_policy(const struct tpm *tpm, const char *pcrs, struct err *e)
{
	char selection[2 * NAME_BYTES_MAX];
	int rc;

	(void)snprintf(selection, sizeof selection, "sha256:%s", pcrs);
	rc = RUN(tpm, e, "tpm2_pcrread", selection, "-o", tpm->path[PCRS]);
	if (rc == 0 && lseek(tpm->fd[PCRS], 0, SEEK_END) <= 0)
		return err_set(e, -EINVAL, "the TPM has no SHA-256 PCRs: enable that bank in the node's firmware");
	if (rc == 0)
		rc = RUN(tpm, e, "tpm2_createpolicy", "--policy-pcr", "-l", selection, "-f", tpm->path[PCRS], "-L",
			 tpm->path[POLICY]);
	return rc;
}

static int wrap(struct task *t, const struct tpm *tpm, struct err *e)
{
	bool has_pcrs = t->provider.pcrs[0];
	int rc = write_file(tpm, SHARE, t->request.input.p, t->request.input.n, e);

	if (rc == 0 && has_pcrs)
		rc = create_policy(tpm, t->provider.pcrs, e);
	if (rc == 0)
		rc = RUN(tpm, e, "tpm2_create", "-g", "sha256", "-C", tpm->path[PARENT], "-i", tpm->path[SHARE], "-u",
			 tpm->path[PUBLIC], "-r", tpm->path[PRIVATE], "-a",
			 has_pcrs ? ATTRIBUTES : ATTRIBUTES "|userwithauth", has_pcrs ? "-L" : NULL, tpm->path[POLICY]);
	if (rc == 0 && (read_file(tpm, PUBLIC, &t->output) == 0 || read_file(tpm, PRIVATE, &t->output) == 0))
		return err_set(e, -EAGAIN, "tpm2_create wrote no object");
	return rc;
}

static int unwrap(struct task *t, const struct tpm *tpm, struct err *e)
{
	const struct message_bin *in = &t->request.input;
	size_t public_bytes = in->n > 2 ? 2u + (in->p[0] << 8 | in->p[1]) : in->n;
	char policy[2 * NAME_BYTES_MAX];
	int rc;

	if (public_bytes >= in->n)
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	(void)snprintf(policy, sizeof policy, "pcr:sha256:%s", t->provider.pcrs);
	rc = write_file(tpm, PUBLIC, in->p, public_bytes, e);
	if (rc == 0)
		rc = write_file(tpm, PRIVATE, in->p + public_bytes, in->n - public_bytes, e);
	if (rc == 0)
		rc = RUN(tpm, e, "tpm2_load", "-C", tpm->path[PARENT], "-u", tpm->path[PUBLIC], "-r",
			 tpm->path[PRIVATE], "-c", tpm->path[OBJECT]);
	if (rc == 0)
		rc = RUN(tpm, e, "tpm2_unseal", "-c", tpm->path[OBJECT], "-o", tpm->path[SHARE],
			 t->provider.pcrs[0] ? "-p" : NULL, policy);
	if (rc == 0)
		(void)read_file(tpm, SHARE, &t->output);
	return rc;
}

int tpm2_run(struct task *t, struct err *e)
{
	struct tpm tpm;
	int rc;

	/* Without a TCTI, the tools would also try a simulator on a TCP port. */
	CHECK(setenv("TPM2TOOLS_TCTI", TCTI_DEFAULT, 0) == 0 && setenv("TSS2_LOG", "all+NONE", 1) == 0);
	for (size_t i = 0; i < FILES; i++) {
		tpm.fd[i] = memfd_create("tpm", 0);
		if (tpm.fd[i] < 0)
			return err_set(e, -EAGAIN, "create a file in memory: %s", strerror(errno));
		(void)snprintf(tpm.path[i], sizeof tpm.path[i], "/proc/self/fd/%d", tpm.fd[i]);
	}
	flush(&tpm, "--loaded-session");
	rc = RUN(&tpm, e, "tpm2_createprimary", "-C", "o", "-g", "sha256", "-G", "ecc256:null:aes128cfb", "-a",
		 PARENT_ATTRIBUTES, "-c", tpm.path[PARENT]);
	if (rc < 0)
		return rc;
	return t->request.operation == KEYS_WRAP ? wrap(t, &tpm, e) : unwrap(t, &tpm, e);
}
