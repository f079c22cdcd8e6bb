/* SPDX-License-Identifier: Apache-2.0
 * Downloads files through a sliding window of threads, one thread for each file. */
#include "features/backup/repository/prefetch.h"

#include <stdlib.h>

#define REQUESTS_FEW 4

struct download {
	struct task task;
	struct repository *r;
	const char *directory;
	const struct id *id;
	struct buf content;
};

/* A few requests are enough for the built-in target, whose nodes have low latency. Under a bandwidth limit, many
 * parallel transfers would each be slow enough to look stalled. */
size_t prefetch_width(const struct repository *r)
{
	return r->location.target == REPOSITORY_COPIES || r->request.bytes_per_sec || r->request.shares_link
		       ? REQUESTS_FEW
		       : TARGET_REQUESTS_MAX;
}

static int download(struct task *t)
{
	struct download *d = CONTAINER_OF(t, struct download, task);

	return repository_get(d->r, d->directory, d->id, &d->content, &t->e);
}

int prefetch_each(struct repository *r, const char *directory, const struct buf *ids, prefetch_done done, struct err *e)
{
	const size_t n = COUNT(struct id, ids), width = prefetch_width(r);
	struct download *window = xcalloc(width, sizeof *window);
	int rc = 0;

	for (size_t i = 0; i < n + width; i++) {
		struct download *d = &window[i % width];
		int outcome = task_wait(&d->task, rc == 0 ? e : NULL);

		if (rc == 0 && d->id)
			rc = done(r, d->id, &d->content, outcome, e);
		buf_free(&d->content);
		if (rc < 0 || i >= n)
			continue;
		*d = (struct download){.r = r, .directory = directory, .id = ITEMS(struct id, ids) + i};
		task_start(&d->task, download);
	}
	free(window);
	return rc;
}
