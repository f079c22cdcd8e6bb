/* SPDX-License-Identifier: Apache-2.0
 * Obtains a certificate with lego and a DNS challenge. lego needs files, so it gets a temporary directory. */
#include "agent/worker/task.h"

#include "features/web/worker/acme.h"

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE         (USEC_PER_SEC * 15 * 60)
#define SECRET_BYTES_MIN 6 /* shorter values, such as a timeout, are not masked in errors */
#define PATH_BYTES       (3 * ACME_TEXT_BYTES_MAX + 64)

/* lego finds the key under the server's host and port, and registers the account unless the server knows it. */
static int write_account_key(const struct worker_acme *spec, struct err *e)
{
	const char *start = spec->directory + strlen("https://");
	char host[ACME_TEXT_BYTES_MAX], path[PATH_BYTES];
	int rc;

	(void)snprintf(host, sizeof host, "%.*s", (int)strcspn(start, "/?#"), start);
	for (char *colon = host; (colon = strchr(colon, ':'));)
		*colon = '_';
	(void)snprintf(path, sizeof path, "accounts/%s/%s/keys", host, spec->email);
	rc = file_make_folder(path, 0700, e);
	(void)snprintf(path, sizeof path, "accounts/%s/%s/keys/%s.key", host, spec->email, spec->email);
	return rc < 0 ? rc : file_replace(path, spec->account_key.p, spec->account_key.n, 0600, e);
}

static void set_if(const char *name, const char *value)
{
	if (value[0])
		CHECK(setenv(name, value, 1) == 0);
}

static int set_environment(const struct worker *w, struct worker_acme *spec, struct err *e)
{
	char *save = NULL;

	for (char *line = strtok_r(spec->environment, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		char *value = strchr(line = text_line(line), '=');

		if (!line[0] || line[0] == '#')
			continue;
		if (!value || value == line)
			return err_set(e, -EINVAL, "the secret must consist of lines of NAME=VALUE");
		*value++ = '\0';
		set_if(line, value);
	}
	set_if("https_proxy", w->request.settings.proxy);
	set_if("http_proxy", w->request.settings.proxy);
	set_if("no_proxy", w->request.settings.no_proxy);
	if (w->ca.len == 0)
		return 0;
	set_if("LEGO_CA_CERTIFICATES", "ca.pem");
	CHECK(setenv("SSL_CERT_FILE", "ca.pem", 0) ==
	      0); /* for the DNS provider; Go also reads the system's directory */
	set_if("LEGO_CA_SYSTEM_CERT_POOL", "true");
	return file_replace("ca.pem", w->ca.data, w->ca.len, 0600, e);
}

/* Viewers can read the error, and some providers put a credential into their URLs. */
static void mask_secrets(char *text)
{
	for (char **entry = environ; *entry; entry++) {
		const char *value = strchr(*entry, '=') + 1;

		for (char *at = text; strlen(value) >= SECRET_BYTES_MIN && (at = strstr(at, value));
		     at += strlen(value))
			memset(at, '*', strlen(value));
	}
}

/* lego's last line has a timestamp, a chain of contexts, and then the cause. */
static int explain(int status, char *said, struct err *e)
{
	char *line = text_line(said);

	if (status == 127)
		return err_set(e, -ENOENT, "ACME requires the lego command: apt install lego");
	if (status == -ETIME)
		return err_set(e, -EAGAIN, "lego did not finish within 15 minutes");
	if (strstr(line, "unrecognized DNS provider"))
		return err_set(e, -EAGAIN,
			       "unrecognized DNS provider: Debian's lego omits some that lego dnshelp lists; use "
			       "rfc2136, httpreq or exec");
	mask_secrets(line);
	if (strrchr(line, '\n'))
		line = text_line(strrchr(line, '\n') + 1);
	line += strspn(line, "0123456789/: ");
	while (strlen(line) >= REASON_BYTES_MAX - strlen("lego: ") && strstr(line, ": "))
		line = strstr(line, ": ") + 2;
	return err_set(e, -EAGAIN, "lego: %s", text_mistake(line) ? "failed with an unprintable message" : line);
}

static void told_cb(void *, const char *, size_t)
{
	worker_progress(0, 0);
}

static int run_lego(struct worker_acme *spec, struct err *e)
{
	const char *argv[20 + 2 * ACME_NAMES_MAX] = {"lego",       "--accept-tos", "--path",   ".",
						     "--filename", "web",          "--server", spec->directory,
						     "--email",    spec->email,    "--dns",    spec->provider};
	struct buf said = {0};
	char *save = NULL;
	size_t n = 0;
	int rc;

	while (argv[n])
		n++;
	if (spec->resolver[0]) {
		argv[n++] = "--dns.disable-cp";
		argv[n++] = "--dns.resolvers";
		argv[n++] = spec->resolver;
	}
	for (char *name = strtok_r(spec->names, " ", &save); name && n + 4 <= ARRAY_LEN(argv);
	     name = strtok_r(NULL, " ", &save)) {
		argv[n++] = "--domains";
		argv[n++] = name;
	}
	argv[n] = "run";
	rc = child_run(&(struct child){.argv = argv, .patience = PATIENCE, .told = told_cb}, &said);
	buf_append(&said, "", 1);
	if (rc != 0)
		rc = explain(rc, (char *)said.data, e);
	buf_free(&said);
	return rc;
}

static int print_result(struct err *e)
{
	struct buf cert = {0}, key = {0};
	int rc = file_read("certificates/web.crt", ACME_PEM_BYTES_MAX, &cert, e);

	if (rc == 0)
		rc = file_read("certificates/web.key", ACME_PEM_BYTES_MAX, &key, e);
	buf_append(&cert, "", 1);
	buf_append(&cert, key.data, key.len);
	if (rc == 0 && (fwrite(cert.data, cert.len, 1, stdout) != 1 || fflush(stdout) != 0))
		rc = err_set(e, -EIO, "pass the certificate to kedged: %s", strerror(errno));
	buf_free(&cert);
	buf_free(&key);
	return rc;
}

static int remove_cb(const char *path, const struct stat *, int, struct FTW *)
{
	(void)remove(path);
	return 0;
}

static int acme_run(const struct worker *w, struct err *e)
{
	char directory[] = "/dev/shm/kedge-acme-XXXXXX"; /* private keys must not reach a disk */
	struct worker_acme spec;
	int rc;

	if (message_decode(&worker_acme_type, w->request.spec.p, w->request.spec.n, &spec, NULL) < 0 ||
	    strlen(spec.directory) <= strlen("https://"))
		return err_set(e, -EINVAL, "malformed job spec");
	if (!mkdtemp(directory) || chdir(directory) < 0)
		return err_set(e, -EIO, "create a directory in /dev/shm: %s", strerror(errno));
	rc = set_environment(w, &spec, e);
	if (rc == 0)
		rc = write_account_key(&spec, e);
	if (rc == 0)
		rc = run_lego(&spec, e);
	if (rc == 0)
		rc = print_result(e);
	(void)nftw(directory, remove_cb, 8, FTW_DEPTH | FTW_PHYS);
	return rc;
}

const struct worker_task web_tasks[] = {{WORKER_ACME, acme_run}, {0}};
