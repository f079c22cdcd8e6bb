/* SPDX-License-Identifier: Apache-2.0
 * Registers the builds with kedge-worker, and downloads the images of the catalog. */
#include "features/builds/worker/build.h"

#include "base/storage/data_file.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECKSUMS_BYTES_MAX (1u << 20)

static int collect_cb(void *text, const void *p, size_t n, struct err *e)
{
	buf_append(text, p, n);
	return ((struct buf *)text)->len > CHECKSUMS_BYTES_MAX ? err_set(e, -EINVAL, "the file exceeds 1 MiB") : 0;
}

static int download(const struct worker *w, const char *url, const char *checksum, struct err *e)
{
	struct output file;
	int rc = output_open(BUILD_OUTPUTS "/image",
			     strlen(checksum) > DIGEST_BYTES_MAX ? CRYPTO_SHA512 : CRYPTO_SHA256, 0, &file, e);

	return output_close(&file, rc < 0 ? rc : http_get(w, url, output_write, &file, e), checksum, e);
}

static int catalog_run(const struct worker *w, const struct build_spec *spec, struct err *e)
{
	const struct catalog_entry *entry = catalog_find(spec->name);
	char url[BUILD_URL_BYTES_MAX + 128];
	struct buf text = {0};
	const char *checksum;
	int rc;

	if (!entry)
		return err_set(e, -ENOTSUP, "this node's catalog lacks the image: upgrade it");
	(void)snprintf(url, sizeof url, "%s/%s", spec->url, entry->checksums);
	rc = http_get_trusted(w, url, collect_cb, &text, NULL, e);
	buf_append(&text, "", 1);
	checksum = catalog_checksum((char *)text.data, entry->file);
	(void)snprintf(url, sizeof url, "%s/%s", spec->url, entry->file);
	if (rc < 0)
		(void)err_wrap(e, rc, "%s", entry->checksums);
	else
		rc = checksum ? download(w, url, checksum, e)
			      : err_set(e, -EINVAL, "%s does not list %s", entry->checksums, entry->file);
	buf_free(&text);
	return rc;
}

static int enter_directory(struct err *e)
{
	char here[PATH_MAX], cache[PATH_MAX];

	if (fchdir(WORKER_INPUT_FD) < 0 || mkdir(BUILD_OUTPUTS, 0700) < 0 || !getcwd(here, sizeof here) ||
	    !realpath(BUILD_CACHE, cache))
		return err_set(e, -EIO,
			       "enter the job's directory: %s; let other users pass through the parents of the data "
			       "directory (chmod o+x)",
			       strerror(errno));
	CHECK(clearenv() == 0 && setenv("PATH", "/usr/bin:/usr/sbin", 1) == 0 && setenv("HOME", here, 1) == 0 &&
	      setenv("TMPDIR", here, 1) == 0 && setenv("XDG_CACHE_HOME", cache, 1) == 0);
	return 0;
}

static int run(const struct worker *w, struct err *e)
{
	struct build_spec spec;
	bool has_grant;
	size_t used;

	if (message_decode(&build_spec_type, w->request.spec.p, w->request.spec.n, &spec, &used) < 0)
		return err_set(e, -EINVAL, "malformed job spec");
	if (enter_directory(e) < 0)
		return -EIO;
	has_grant = w->request.spec.n - used == sizeof(struct data_grant);
	if (strcmp(w->request.kind, JOB_PULL) == 0)
		return pull_run(w, &spec, has_grant, e);
	if (has_grant)
		data_grant_use((const struct data_grant *)(w->request.spec.p + used));
	if (strcmp(w->request.kind, JOB_CATALOG) == 0)
		return catalog_run(w, &spec, e);
	if (strcmp(w->request.kind, JOB_CONVERT) == 0)
		return convert_run(e);
	return import_run(w, &spec, e);
}

const struct worker_task builds_tasks[] = {
	{JOB_CATALOG, run}, {JOB_PULL, run}, {JOB_IMPORT, run}, {JOB_CONVERT, run}, {0}};
