/* SPDX-License-Identifier: Apache-2.0
 * Notices that the node's disk hangs. An idle agent writes nothing, so it would go on as if all were well while its
 * guests wait. The probe writes nothing either: it must not wear an SD card. */
#include "agent/agent.h"

#include <fcntl.h>
#include <unistd.h>

#define PROBE_EVERY (5 * USEC_PER_SEC)
#define HUNG_AFTER  (20 * USEC_PER_SEC)
#define BLOCK_BYTES 4096

/* [worker] Only the time counts. To remove a file that is not there waits for a frozen file system; a direct read waits
 * for the device. */
static void probe_cb(uv_work_t *work)
{
	static const char *const absent[] = {".probe", "volumes/.probe"};
	_Alignas(BLOCK_BYTES) uint8_t block[BLOCK_BYTES];
	char path[PATH_BYTES_MAX + 32];
	ssize_t got KEDGE_UNUSED;
	int fd;

	for (size_t i = 0; i < ARRAY_LEN(absent); i++) {
		folder_path(work->data, absent[i], path);
		(void)unlink(path);
	}
	folder_path(work->data, "self", path);
	fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
	if (fd < 0)
		return;
	got = read(fd, block, sizeof block);
	(void)close(fd);
}

static void probed_cb(uv_work_t *work, int status)
{
	(void)status;
	((struct agent *)work->data)->hung.is_probing = false;
}

bool hung_step(struct agent *agent, usec_t now)
{
	struct hung *h = &agent->hung;

	if (!h->is_probing && now >= h->since + PROBE_EVERY) {
		*h = (struct hung){.work.data = agent, .since = now, .is_probing = true};
		CHECK(uv_queue_work(&agent->loop, &h->work, probe_cb, probed_cb) == 0);
	}
	return now >= h->since + HUNG_AFTER;
}
