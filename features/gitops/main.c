/* SPDX-License-Identifier: Apache-2.0
 * kedge-git: reads one request, drops its privileges, and runs git in a directory in memory, which it then removes. */
#include "base/confine.h"
#include "features/gitops/git.h"
#include "features/gitops/protocol.h"

#include <errno.h>
#include <ftw.h>
#include <glob.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define SCRATCH      "/dev/shm/kedge-git."
#define CA_BYTES_MAX (1u << 20)
#define MEMORY_MAX   (512u << 20) /* of each process */
#define NICENESS     2            /* more would starve git into its timeouts on a busy node */
#define OPEN_MAX_FTW 8

static void cancel(int)
{
	git_cancel = true;
}

/* kedged's priorities are inherited, but git must yield to it. */
static void limit_resources(void)
{
	confine_resources(CONFINE_OOM_JOB, NICENESS, MEMORY_MAX);
	(void)signal(SIGXFSZ, SIG_IGN);
	(void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){GIT_PACK_BYTES_MAX, GIT_PACK_BYTES_MAX});
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
	(void)remove(path);
	return 0;
}

static void remove_tree(const char *path)
{
	(void)nftw(path, remove_entry, OPEN_MAX_FTW, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

/* SIGKILL leaves a directory behind. */
static void remove_abandoned(void)
{
	struct stat own, other;
	glob_t found;

	if (stat(".", &own) < 0 || glob(SCRATCH "??????", 0, NULL, &found) != 0)
		return;
	for (size_t i = 0; i < found.gl_pathc; i++)
		if (lstat(found.gl_pathv[i], &other) == 0 && other.st_uid == own.st_uid &&
		    own.st_mtime - other.st_mtime > (time_t)(2 * GITOPS_TIMEOUT / USEC_PER_SEC))
			remove_tree(found.gl_pathv[i]);
	globfree(&found);
}

static int serve(const struct gitops_request *r, struct buf *ca, struct gitops_response *ret)
{
	char scratch[] = SCRATCH "XXXXXX";

	if (r->spec.ca[0])
		buf_printf(ca, "%s", r->spec.ca);
	else if (r->ca_file[0] && file_read(r->ca_file, CA_BYTES_MAX, ca, &ret->error) < 0)
		return err_wrap(&ret->error, -EIO, "[jobs] ca-file");
	limit_resources();
	if (confine(&(struct confinement){.program = GITOPS_PROGRAM, .death_signal = SIGTERM}, &ret->error) < 0)
		return -EPERM;
	if (!mkdtemp(scratch) || chdir(scratch) < 0)
		return err_set(&ret->error, -EIO, "create a directory in /dev/shm: %s", strerror(errno));
	remove_abandoned();
	ret->state = git_examine(r, ca, ret);
	(void)kill(-getpid(), SIGTERM); /* the helpers of an interrupted git */
	remove_tree(scratch);
	return 0;
}

int main(void)
{
	static struct gitops_request request;
	struct gitops_response response = {.state = GITOPS_UNREACHABLE};
	struct buf message = {0}, ca = {0};
	bool is_sent;

	if (getsid(0) != getpid() || !gitops_receive(STDIN_FILENO, GITOPS_TIMEOUT, NULL, &message) ||
	    message_decode(&gitops_request_type, message.data, message.len, &request, NULL) < 0) {
		log_error(GITOPS_PROGRAM " is started by kedged; see `kedge source --help`");
		return 2;
	}
	(void)signal(SIGTERM, cancel);
	(void)serve(&request, &ca, &response);
	message.len = 0;
	message_encode(&gitops_response_type, &response, &message);
	is_sent = gitops_send(STDIN_FILENO, &message) && gitops_send(STDIN_FILENO, &response.bundle);
	buf_free(&response.bundle);
	buf_free(&message);
	buf_free(&ca);
	return !is_sent;
}
