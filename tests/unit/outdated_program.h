/* SPDX-License-Identifier: Apache-2.0
 * A copy of a program that reports a release below RELEASE_LOWEST. */
#ifndef KEDGE_TESTS_UNIT_OUTDATED_PROGRAM_H
#define KEDGE_TESTS_UNIT_OUTDATED_PROGRAM_H

#include "base/buf.h"
#include "base/check.h"
#include "base/file.h"
#include "base/helper.h"
#include "base/version.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

/* Starts a copy of the helper program @name for the data directory @dir, as a child that ends with the test. */
static inline pid_t outdated_program_start(const char *name, const char *dir)
{
	size_t n = strlen(version_own()) + 2;
	char path[PATH_BYTES_MAX], delimited[64] = "";
	struct buf content = {0};
	pid_t child;

	memcpy(delimited + 1, version_own(), n - 1);
	CHECK(helper_path(name, path, nullptr) == 0);
	CHECK(file_read(path, 1U << 30, &content, nullptr) == 0);
	for (char *at; (at = memmem(content.data, content.len, delimited, n));)
		memcpy(at + 1, "0.9.8", sizeof "0.9.8");
	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	CHECK(file_replace(path, content.data, content.len, 0700, nullptr) == 0);
	buf_free(&content);
	child = fork();
	CHECK(child >= 0);
	if (child == 0) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0)
			(void)execl(path, name, "--dir", dir, (char *)nullptr);
		_exit(127);
	}
	return child;
}

#endif
