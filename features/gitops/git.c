/* SPDX-License-Identifier: Apache-2.0
 * Fetches a branch into a bare repository, verifies its head, and reads files from the object database. Nothing is
 * checked out, so links, attributes and submodules have no effect. */
#include "features/gitops/git.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REDIRECTS_MAX 3
#define DOWNLOAD_TIME (240 * USEC_PER_SEC)
#define NOT_INSTALLED 127
#define DEPTH_FACTOR  8
#define DEPTH_MAX     4096
#define FETCHED       "refs/fetched"

struct remote {
	char url[PATH_BYTES_MAX + 8]; /* after redirects */
	char ref[2 * SOURCE_TEXT_BYTES_MAX];
};

/* With unpackLimit, a download is one file, which RLIMIT_FSIZE bounds. */
static const char config[] = "[protocol]\nallow = never\n"
			     "[protocol \"http\"]\nallow = always\n"
			     "[protocol \"https\"]\nallow = always\n"
			     "[protocol \"ssh\"]\nallow = always\n"
			     "[core]\nsshCommand = ssh -F ssh_config\n"
			     "[versionsort]\nsuffix = -\n"
			     "[http]\nfollowRedirects = false\nlowSpeedLimit = 1\nlowSpeedTime = 30\n"
			     "[credential]\nhelper = \"!f() { cat credential; }; f\"\n"
			     "[fetch]\nunpackLimit = 1\n"
			     "[pack]\nthreads = 1\n"
			     "[maintenance]\nauto = false\n"
			     "[gpg \"ssh\"]\nallowedSignersFile = signers\n"

			     "[gpg \"x509\"]\nprogram = /bin/false\n";

static const char ssh_config[] = "BatchMode yes\nLogLevel ERROR\nConnectTimeout 30\nServerAliveInterval 10\n"
				 "IdentityFile credential\nIdentitiesOnly yes\nIdentityAgent none\n"
				 "StrictHostKeyChecking yes\nHostKeyAlias " SOURCE_HOST_ALIAS "\n"
				 "UserKnownHostsFile known_hosts\nGlobalKnownHostsFile none\nUpdateHostKeys no\n";
static const char gpg_config[] = "batch\nno-autostart\ndisable-dirmngr\nno-auto-key-import\n";

_Atomic bool git_cancel;

static void collect(void *ctx, const char *part, size_t n)
{
	struct buf *output = ctx;

	if (output->len <= YAML_BYTES_MAX)
		buf_append(output, part, n);
}

int git_run(const char *const *argv, usec_t timeout, struct buf *ret, struct err *e)
{
	struct buf text = {0};
	int rc = child_run(&(struct child){argv, timeout, &git_cancel, ret ? collect : NULL, ret}, &text);

	if (ret)
		*buf_reserve(ret, 1) = 0;
	if (rc == NOT_INSTALLED)
		(void)err_set(e, -ENOENT, "%s is not installed on the leader: apt install git gpg openssh-client",
			      argv[0]);
	else if (rc < 0)
		(void)err_set(e, rc, "git %s %s", argv[1], rc == -ETIME ? "timed out" : "was interrupted");
	else if (rc > 0)
		(void)err_set(e, -EIO, "%s %s: %.300s", argv[0], argv[1], text_line((char *)text.data));
	else if (ret && ret->len > YAML_BYTES_MAX)
		rc = err_set(e, -EFBIG, "the output of git %s exceeds %u MiB", argv[1], YAML_BYTES_MAX >> 20);
	buf_free(&text);
	return rc;
}

/* OpenSSH reads a key only with Unix line ends, including the last one. */
static void write_credential(const struct gitops_request *r, const struct source_url *url, struct buf *ret)
{
	for (const char *c = r->token; url->is_ssh && *c; c++)
		buf_append(ret, c, *c != '\r');
	if (url->is_ssh)
		buf_printf(ret, "\n");
	else if (r->token[0])
		buf_printf(ret, "username=%s\npassword=%.*s\n",
			   url->user[0] && strcmp(r->spec.user, "git") == 0 ? url->user : r->spec.user,
			   (int)strcspn(r->token, "\r\n"), r->token);
}

static int import_keys(const char *keys, struct err *e)
{
	if (file_replace("gpg.conf", gpg_config, strlen(gpg_config), 0600, e) < 0 ||
	    file_replace("keys.asc", keys, strlen(keys), 0600, e) < 0)
		return -EIO;
	return keys[0] ? git_run((const char *const[]){"gpg", "--import", "keys.asc", NULL}, COMMAND_TIME, NULL, e) : 0;
}

static int prepare(const struct gitops_request *r, const struct source_url *url, const struct buf *ca, struct err *e)
{
	const char *const environment[][2] = {
		{"GIT_DIR", "repository"},    {"GIT_CONFIG_NOSYSTEM", "1"},    {"GIT_CONFIG_GLOBAL", "config"},
		{"GIT_TERMINAL_PROMPT", "0"}, {"GIT_LITERAL_PATHSPECS", "1"},  {"TMPDIR", "."},
		{"GNUPGHOME", "."},           {"GIT_TRACE_CURL_NO_DATA", "1"}, {"GIT_SSL_CAINFO", ca->len ? "ca" : ""},
		{"http_proxy", r->proxy},     {"https_proxy", r->proxy},       {"no_proxy", r->no_proxy}};
	struct buf signers = {0}, credential = {0}, hosts = {0}, ssh = {0};
	bool has_failed;

	for (size_t i = 0; i < ARRAY_LEN(environment); i++)
		CHECK(!environment[i][1][0] || setenv(environment[i][0], environment[i][1], 1) == 0);
	(void)source_allowed_signers(r->spec.signers, &signers);
	(void)source_known_hosts(r->spec.host_keys, &hosts);
	write_credential(r, url, &credential);
	buf_printf(&ssh, "%sUser %s\n", ssh_config, name_is_valid(r->spec.user) ? r->spec.user : "git");
	has_failed = file_replace("config", config, strlen(config), 0600, e) < 0 ||
		     file_replace("signers", signers.data, signers.len, 0600, e) < 0 ||
		     file_replace("credential", credential.data, credential.len, 0600, e) < 0 ||
		     file_replace("ca", ca->data, ca->len, 0600, e) < 0 ||
		     file_replace("known_hosts", hosts.data, hosts.len, 0600, e) < 0 ||
		     file_replace("ssh_config", ssh.data, ssh.len, 0600, e) < 0 ||
		     import_keys(r->spec.gpg_keys, e) != 0;
	buf_free(&ssh);
	buf_free(&hosts);
	buf_free(&signers);
	buf_free(&credential);
	return has_failed ? -EIO : GIT(COMMAND_TIME, NULL, e, "init", "--quiet", "--bare", "--template=");
}

/* ---- the branch ---- */

/* git would follow a redirect to any server, so its trace is searched for the target instead. */
static bool follow_redirect(struct source_url *url, struct err *e)
{
	static const char header[] = "<= Recv header: Location:";
	struct buf trace = {0};
	bool is_followed;
	char *location;

	CHECK(setenv("GIT_TRACE_CURL", "1", 1) == 0);
	(void)GIT(COMMAND_TIME, &trace, NULL, "ls-remote", "--", url->plain);
	CHECK(unsetenv("GIT_TRACE_CURL") == 0);
	location = strcasestr((char *)trace.data, header);
	is_followed = location && source_url_redirect(url, text_line(strsep(&location, "\r\n") + strlen(header)));
	if (!is_followed)
		(void)err_set(e, -EIO, "the url redirects to another server or to a login page");
	buf_free(&trace);
	return is_followed;
}

static int list_refs(const struct source_spec *spec, struct source_url *url, struct remote *remote, struct buf *ret,
		     struct err *e)
{
	for (unsigned redirects = 0;; redirects++) {
		ret->len = 0;
		text_fit(remote->url, sizeof remote->url, url->is_ssh ? spec->url : url->plain);
		if (GIT(COMMAND_TIME, ret, e, "ls-remote", spec->tag[0] ? "--tags" : "--heads",
			"--sort=-version:refname", "--", remote->url) == 0)
			return 0;
		if (redirects == REDIRECTS_MAX || !strstr(e->text, "returned error: 30") || !follow_redirect(url, e))
			return err_wrap(e, -EIO, "cannot read the repository (check the network, url, secret and %s)",
					url->is_ssh ? "host-keys" : "ca");
	}
}

/* The first match is the highest version. An annotated tag has a second line, NAME^{}, with its commit. */
static int find_head(const struct source_spec *spec, struct source_url *url, struct remote *remote,
		     char ret[SOURCE_COMMIT_BYTES], struct err *e)
{
	const char *wanted = spec->tag[0] ? spec->tag : spec->branch;
	char pattern[sizeof remote->ref];
	struct buf refs = {0};
	int rc = list_refs(spec, url, remote, &refs, e);

	(void)snprintf(pattern, sizeof pattern, "refs/%s/%s", spec->tag[0] ? "tags" : "heads", wanted);
	for (char *rest = (char *)refs.data; rc == 0 && rest;) {
		char *line = strsep(&rest, "\n"), *id = strsep(&line, "\t"), *name = strsep(&line, "^");

		if (name &&
		    (remote->ref[0] ? line && strcmp(name, remote->ref) == 0 : fnmatch(pattern, name, 0) == 0)) {
			text_fit(remote->ref, sizeof remote->ref, name);
			(void)snprintf(ret, SOURCE_COMMIT_BYTES, "%.40s", id);
		}
	}
	buf_free(&refs);
	if (rc < 0 || remote->ref[0])
		return rc;
	return err_set(e, -ENOENT, "the repository has no %s '%s': push it, or correct the source",
		       spec->tag[0] ? "tag" : "branch", wanted);
}

/* The branch may have moved, so this sets the head again. */
static enum gitops_state download(const struct remote *remote, unsigned commits, struct gitops_response *ret)
{
	char refspec[PATH_BYTES_MAX], depth[32];
	struct buf output = {0};
	enum gitops_state state = GITOPS_UNREACHABLE;

	(void)snprintf(depth, sizeof depth, "--depth=%u", commits);
	(void)snprintf(refspec, sizeof refspec, "+%s:" FETCHED, remote->ref);
	if (GIT(DOWNLOAD_TIME, &output, &ret->error, "fetch", "--quiet", "--no-tags", depth, "--", remote->url,
		refspec) == 0) {
		output.len = 0;
		if (GIT(COMMAND_TIME, &output, &ret->error, "rev-parse", "--verify", (FETCHED "^{commit}")) == 0) {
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
static enum gitops_state verify(const struct source_spec *spec, struct gitops_response *ret)
{
	int rc = GIT(COMMAND_TIME, NULL, &ret->error, "verify-commit", ret->head);

	if (rc > 0 && spec->tag[0])
		rc = GIT(COMMAND_TIME, NULL, &ret->error, "verify-tag", FETCHED);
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
static enum gitops_state fetch_verified(const struct gitops_request *r, const struct remote *remote,
					struct gitops_response *ret)
{
	unsigned too_shallow = needs_history(r, ret->head) ? 1 : 0, too_large = 0;

	while (too_shallow < DEPTH_MAX) {
		unsigned depth = next_depth(too_shallow, too_large);
		enum gitops_state state = download(remote, depth, ret);
		int rc;

		if (state == GITOPS_INVALID && depth > too_shallow + 1) {
			too_large = depth;
			if (GIT(COMMAND_TIME, NULL, &ret->error, "prune") != 0) /* removes the partial pack */
				return GITOPS_UNREACHABLE;
			continue;
		}
		too_shallow = depth;
		if (state == GITOPS_SYNCED)
			state = verify(&r->spec, ret);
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

/* Count the commits of the branch that the cluster has missed, and replace the head by the requested one. */
static enum gitops_state step_back(const struct gitops_request *r, struct gitops_response *ret)
{
	struct buf lines = {0};
	size_t n = 0;

	if (needs_history(r, ret->head) && !r->spec.tag[0] &&
	    GIT(COMMAND_TIME, &lines, &ret->error, "rev-list", "--first-parent", "--ancestry-path", ret->head, "--not",
		r->applied) == 0)
		n = lines.len / SOURCE_COMMIT_BYTES;
	ret->missed = n > 0 ? (uint32_t)n - 1 : 0;
	if (r->back < n)
		(void)snprintf(ret->head, sizeof ret->head, "%.40s",
			       (char *)lines.data + (size_t)r->back * SOURCE_COMMIT_BYTES);
	buf_free(&lines);
	if (r->back == 0)
		return GITOPS_SYNCED;
	return r->back < n ? verify(&r->spec, ret) : GITOPS_REWRITTEN;
}

enum gitops_state git_examine(const struct gitops_request *r, const struct buf *ca, struct gitops_response *ret)
{
	struct remote remote = {0};
	enum gitops_state state;
	struct source_url url;

	if (!source_url_parse(r->spec.url, &url) || prepare(r, &url, ca, &ret->error) != 0 ||
	    find_head(&r->spec, &url, &remote, ret->head, &ret->error) != 0)
		return GITOPS_UNREACHABLE;
	if (strcmp(ret->head, r->known) == 0)
		return GITOPS_SYNCED;
	state = fetch_verified(r, &remote, ret);
	if (state == GITOPS_SYNCED)
		state = step_back(r, ret);
	if (state == GITOPS_SYNCED && git_bundle(ret->head, r->spec.directory, &ret->bundle, &ret->error) < 0)
		state = GITOPS_INVALID;
	if (state == GITOPS_SYNCED)
		ret->error = (struct err){0};
	else
		(void)err_wrap(&ret->error, -EINVAL, "commit %.12s", ret->head);
	return state;
}
