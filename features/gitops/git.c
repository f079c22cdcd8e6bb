/* SPDX-License-Identifier: Apache-2.0
 * Fetches a branch into a bare repository, verifies its head, and reads files from the object database. Nothing is
 * checked out, so links, attributes and submodules have no effect. */
#include "features/gitops/git.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COMMAND_TIME  (30 * USEC_PER_SEC)
#define DOWNLOAD_TIME (240 * USEC_PER_SEC)
#define NOT_INSTALLED 127
#define DEPTH_FACTOR  8
#define DEPTH_MAX     4096
#define FETCHED       "refs/heads/fetched"

#define GIT(timeout, ret, e, ...) run((const char *const[]){"git", __VA_ARGS__, NULL}, timeout, ret, e)

/* With unpackLimit, a download is one file, which RLIMIT_FSIZE bounds. */
static const char config[] = "[protocol]\nallow = never\n"
			     "[protocol \"http\"]\nallow = always\n"
			     "[protocol \"https\"]\nallow = always\n"
			     "[http]\nfollowRedirects = false\nlowSpeedLimit = 1\nlowSpeedTime = 30\n"
			     "[credential]\nhelper = \"!f() { cat credential; }; f\"\n"
			     "[fetch]\nunpackLimit = 1\n"
			     "[pack]\nthreads = 1\n"
			     "[maintenance]\nauto = false\n"
			     "[gpg \"ssh\"]\nallowedSignersFile = signers\n"
			     "[gpg \"openpgp\"]\nprogram = /bin/false\n"
			     "[gpg \"x509\"]\nprogram = /bin/false\n";

_Atomic bool git_cancel;

static void collect(void *ctx, const char *part, size_t n)
{
	struct buf *output = ctx;

	if (output->len <= YAML_BYTES_MAX)
		buf_append(output, part, n);
}

/* Returns git's exit status, or a negative code. @ret may be NULL; it gets a zero beyond its length. */
static int run(const char *const *argv, usec_t timeout, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = child_run(&(struct child){argv, timeout, &git_cancel, ret ? collect : NULL, ret}, &text);

	if (ret)
		*buf_reserve(ret, 1) = 0;
	if (rc == NOT_INSTALLED)
		(void)err_set(e, -ENOENT, "git is not installed on the leader: apt install git openssh-client");
	else if (rc < 0)
		(void)err_set(e, rc, "git %s %s", argv[1], rc == -ETIME ? "timed out" : "was interrupted");
	else if (rc > 0)
		(void)err_set(e, -EIO, "git %s: %.300s", argv[1], text_line((char *)text.data));
	else if (ret && ret->len > YAML_BYTES_MAX)
		rc = err_set(e, -EFBIG, "the output of git %s exceeds %u MiB", argv[1], YAML_BYTES_MAX >> 20);
	buf_free(&text);
	return rc;
}

static int prepare(const struct gitops_request *r, const struct buf *ca, struct err *e)
{
	const char *const environment[][2] = {{"GIT_DIR", "repository"},
					      {"GIT_CONFIG_NOSYSTEM", "1"},
					      {"GIT_CONFIG_GLOBAL", "config"},
					      {"GIT_TERMINAL_PROMPT", "0"},
					      {"GIT_LITERAL_PATHSPECS", "1"},
					      {"TMPDIR", "."},
					      {"GIT_SSL_CAINFO", ca->len ? "ca" : ""},
					      {"http_proxy", r->proxy},
					      {"https_proxy", r->proxy},
					      {"no_proxy", r->no_proxy}};
	struct buf signers = {0}, credential = {0};
	bool has_failed;

	for (size_t i = 0; i < ARRAY_LEN(environment); i++)
		CHECK(!environment[i][1][0] || setenv(environment[i][0], environment[i][1], 1) == 0);
	(void)source_allowed_signers(r->spec.signers, &signers);
	if (r->token[0])
		buf_printf(&credential, "username=%s\npassword=%.*s\n", r->spec.user, (int)strcspn(r->token, "\r\n"),
			   r->token);
	has_failed = file_replace("config", config, strlen(config), 0600, e) < 0 ||
		     file_replace("signers", signers.data, signers.len, 0600, e) < 0 ||
		     file_replace("credential", credential.data, credential.len, 0600, e) < 0 ||
		     file_replace("ca", ca->data, ca->len, 0600, e) < 0;
	buf_free(&signers);
	buf_free(&credential);
	return has_failed ? -EIO : GIT(COMMAND_TIME, NULL, e, "init", "--quiet", "--bare", "--template=");
}

/* ---- the branch ---- */

static int find_head(const char *url, const char *branch, char ret[SOURCE_COMMIT_BYTES], struct err *e)
{
	char suffix[PATH_BYTES_MAX];
	struct buf refs = {0};
	int rc = GIT(COMMAND_TIME, &refs, e, "ls-remote", "--heads", "--", url, branch);
	const char *text = (char *)refs.data, *found;

	(void)snprintf(suffix, sizeof suffix, "\trefs/heads/%s\n", branch);
	found = strstr(text, suffix);
	if (rc != 0)
		rc = err_wrap(e, -EIO, "cannot read the repository (check the network, url, secret and ca)");
	else if (!found || found - text < SOURCE_COMMIT_BYTES - 1)
		rc = err_set(e, -ENOENT, "the repository has no branch '%s': push it, or correct the source", branch);
	else
		(void)snprintf(ret, SOURCE_COMMIT_BYTES, "%.40s", found - (SOURCE_COMMIT_BYTES - 1));
	buf_free(&refs);
	return rc;
}

/* The branch may have moved, so this sets the head again. */
static enum gitops_state download(const struct source_spec *spec, unsigned commits, struct gitops_response *ret)
{
	char refspec[PATH_BYTES_MAX], depth[32];
	struct buf output = {0};
	enum gitops_state state = GITOPS_UNREACHABLE;

	(void)snprintf(depth, sizeof depth, "--depth=%u", commits);
	(void)snprintf(refspec, sizeof refspec, "+refs/heads/%s:" FETCHED, spec->branch);
	if (GIT(DOWNLOAD_TIME, &output, &ret->error, "fetch", "--quiet", "--no-tags", depth, "--", spec->url,
		refspec) == 0) {
		output.len = 0;
		if (GIT(COMMAND_TIME, &output, &ret->error, "rev-parse", "--verify", FETCHED) == 0) {
			(void)snprintf(ret->head, sizeof ret->head, "%.40s", (char *)output.data);
			state = GITOPS_SYNCED;
		}
	} else if (strstr((char *)output.data, strerror(EFBIG))) {
		(void)err_set(&ret->error, -EFBIG, "the download exceeds %u MiB: use a smaller repository",
			      GIT_PACK_BYTES_MAX >> 20);
		state = GITOPS_INVALID;
	}
	buf_free(&output);
	return state;
}

/* git prints "Good signature" for any key, so only its exit status is used. */
static enum gitops_state verify(struct gitops_response *ret)
{
	int rc = GIT(COMMAND_TIME, NULL, &ret->error, "verify-commit", ret->head);

	if (rc <= 0)
		return rc == 0 ? GITOPS_SYNCED : GITOPS_UNREACHABLE;
	(void)err_set(&ret->error, -EPERM,
		      "no valid signature by one of the signers: review the branch, and add a signed commit");
	return GITOPS_UNSIGNED;
}

static bool needs_history(const struct gitops_request *r, const char *head)
{
	return r->applied[0] && strcmp(head, r->applied) != 0 && strcmp(head, r->spec.accept_rewrite) != 0;
}

/* A download that is too large may have passed the applied commit, so the search bisects below it. */
static unsigned next_depth(unsigned too_shallow, unsigned too_large)
{
	if (too_large > too_shallow)
		return (too_shallow + too_large + 1) / 2;
	if (too_shallow < 2)
		return too_shallow + 1;
	return too_shallow * DEPTH_FACTOR < DEPTH_MAX ? too_shallow * DEPTH_FACTOR : DEPTH_MAX;
}

/* Downloads only as much history as it takes to find the applied commit. */
static enum gitops_state fetch_verified(const struct gitops_request *r, struct gitops_response *ret)
{
	unsigned too_shallow = needs_history(r, ret->head) ? 1 : 0, too_large = 0;

	while (too_shallow < DEPTH_MAX) {
		unsigned depth = next_depth(too_shallow, too_large);
		enum gitops_state state = download(&r->spec, depth, ret);
		int rc;

		if (state == GITOPS_INVALID && depth > too_shallow + 1) {
			too_large = depth;
			if (GIT(COMMAND_TIME, NULL, &ret->error, "prune") != 0) /* removes the partial pack */
				return GITOPS_UNREACHABLE;
			continue;
		}
		too_shallow = depth;
		if (state == GITOPS_SYNCED)
			state = verify(ret);
		if (state != GITOPS_SYNCED || !needs_history(r, ret->head))
			return state;
		rc = GIT(COMMAND_TIME, NULL, &ret->error, "merge-base", "--is-ancestor", r->applied, ret->head);
		if (rc <= 0)
			return rc == 0 ? GITOPS_SYNCED : GITOPS_UNREACHABLE;
	}
	(void)err_set(&ret->error, -EPERM,
		      "does not descend from the applied commit %.12s: restore the branch, or set accept-rewrite: %s",
		      r->applied, ret->head);
	return GITOPS_REWRITTEN;
}

/* ---- the files ---- */

static int list_files(const void *commit, const char *directory, struct buf *ret, struct err *e)
{
	return GIT(COMMAND_TIME, ret, e, "ls-tree", "-r", "-z", "--name-only", commit, "--", directory) == 0 ? 0 : -EIO;
}

static int read_file(const void *commit, const char *path, struct buf *ret, struct err *e)
{
	char object[SOURCE_COMMIT_BYTES + PATH_BYTES_MAX];
	struct buf entry = {0};
	int rc = GIT(COMMAND_TIME, &entry, e, "ls-tree", commit, "--", path);
	bool is_regular = strncmp((char *)entry.data, "100", 3) == 0; /* the mode 100644 or 100755 */

	buf_free(&entry);
	if (rc == 0 && !is_regular)
		return err_set(e, -EINVAL, "%.200s is missing or not a regular file; symbolic links are not followed",
			       path);
	(void)snprintf(object, sizeof object, "%s:%s", (const char *)commit, path);
	if (rc == 0)
		rc = GIT(COMMAND_TIME, ret, e, "cat-file", "blob", object);
	return rc == 0 ? 0 : err_wrap(e, -EIO, "read %.200s", path);
}

enum gitops_state git_examine(const struct gitops_request *r, const struct buf *ca, struct gitops_response *ret)
{
	const struct gitops_tree tree = {ret->head, list_files, read_file};
	enum gitops_state state;

	if (prepare(r, ca, &ret->error) != 0 || find_head(r->spec.url, r->spec.branch, ret->head, &ret->error) != 0)
		return GITOPS_UNREACHABLE;
	if (strcmp(ret->head, r->known) == 0)
		return GITOPS_SYNCED;
	state = fetch_verified(r, ret);
	if (state == GITOPS_SYNCED && gitops_bundle(&tree, r->spec.directory, &ret->bundle, &ret->error) < 0)
		state = GITOPS_INVALID;
	if (state == GITOPS_SYNCED)
		ret->error = (struct err){0};
	else
		(void)err_wrap(&ret->error, -EINVAL, "commit %.12s", ret->head);
	return state;
}
