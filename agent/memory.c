/* SPDX-License-Identifier: Apache-2.0
 * Returns freed memory to the kernel. libvirt's QEMU probe and libnftables allocate megabytes on threads of their own,
 * and glibc keeps what they free in those threads' arenas. */
#include "agent/memory.h"

#include "agent/agent.h"
#include "proto/resource/resource.h"

#include <malloc.h>
#include <stdlib.h>

#define TRIM_EVERY        (10 * USEC_PER_SEC)
#define ARENA_SLACK_BYTES (256 << 10)
#define MMAP_FROM_BYTES   (1 << 20)
#define GAP_BLOCK_BYTES   (MMAP_FROM_BYTES / 2)
#define GAP_BLOCKS        24 /* a password hash needs 19 MiB, and must not fit: it would stay until the next trim */

static_assert(sizeof(struct vm_spec) < MMAP_FROM_BYTES, "a definition is not mapped and unmapped for each use");

/* glibc raises both thresholds after a large block is freed, and malloc_trim() leaves the end of a thread's arena
 * alone. A single arena would avoid that too, but the core loop would share its lock with all other threads. */
void memory_limit_arenas(void)
{
	(void)mallopt(M_TRIM_THRESHOLD, ARENA_SLACK_BYTES);
	(void)mallopt(M_MMAP_THRESHOLD, MMAP_FROM_BYTES);
}

/* The gap is renewed because long-lived blocks fill it. Its pages use no memory until they are written. */
void memory_keep_gap(struct memory_gap *gap, usec_t now)
{
	void *blocks[GAP_BLOCKS];

	if (now < gap->next_renewal)
		return;
	gap->next_renewal = now + TRIM_EVERY;
	free(gap->end);
	for (size_t i = 0; i < GAP_BLOCKS; i++)
		blocks[i] = xrealloc(NULL, GAP_BLOCK_BYTES);
	gap->end = xrealloc(NULL, GAP_BLOCK_BYTES);
	for (size_t i = 0; i < GAP_BLOCKS; i++)
		free(blocks[i]);
}

static void trim_cb(uv_work_t *work)
{
	(void)work;
	(void)malloc_trim(0);
}

static void trimmed_cb(uv_work_t *work, int status)
{
	(void)status;
	CONTAINER_OF(work, struct agent, trimming)->is_trimming = false;
}

void memory_step(struct agent *agent, usec_t now)
{
	if (agent->is_trimming || now < agent->next_trim)
		return;
	agent->is_trimming = true;
	agent->next_trim = now + TRIM_EVERY;
	CHECK(uv_queue_work(&agent->loop, &agent->trimming, trim_cb, trimmed_cb) == 0);
}
