/* SPDX-License-Identifier: Apache-2.0
 * The file `started`: which generation of each VM this node has begun (L13). Written aside by a worker, one at a time.
 */
#include "agent/agent.h"
#include "agent/node/started.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define STARTED_BYTES_MAX (1u << 20)
#define HEAD_BYTES        12

/* The first line has the checksum of the others. */
static void format_head(const struct buf *text, char ret[HEAD_BYTES + 1])
{
	(void)snprintf(ret, HEAD_BYTES + 1, "#%08x 0\n", crc32c(0, text->data + HEAD_BYTES, text->len - HEAD_BYTES));
}

static void save_cb(uv_work_t *work)
{
	struct agent *agent = work->data;
	char path[PATH_BYTES_MAX + 32];

	folder_path(agent, "started", path);
	reserve_release_inodes(agent, 1);
	agent->started_rc =
		file_replace_vital(path, agent->started.data, agent->started.len, 0600, &agent->started_error);
}

static void saved_cb(uv_work_t *work, int status)
{
	struct agent *agent = work->data;

	(void)status;
	if (agent->started_rc < 0)
		agent_fatal(agent, agent->started_error.text);
	node_started_saved(agent->node, agent->started_seq);
}

void started_save(void *ctx, uint64_t seq)
{
	struct agent *agent = ctx;
	char head[HEAD_BYTES + 1] = "";
	const char *vm;
	uint64_t gen;

	agent->started.len = 0;
	buf_append(&agent->started, head, HEAD_BYTES);
	for (size_t i = 0; node_started(agent->node, i, &vm, &gen); i++)
		buf_printf(&agent->started, "%s %llu\n", vm, (unsigned long long)gen);
	format_head(&agent->started, head);
	memcpy(agent->started.data, head, HEAD_BYTES);
	agent->started_seq = seq;
	agent->saving.data = agent;
	CHECK(uv_queue_work(&agent->loop, &agent->saving, save_cb, saved_cb) == 0);
}

/* Earlier releases write no checksum. */
static bool is_intact(const struct buf *text)
{
	char head[HEAD_BYTES + 1];

	if (text->len == 0 || text->data[text->len - 1] != '\n')
		return false;
	if (text->data[0] != '#')
		return true;
	if (text->len < HEAD_BYTES)
		return false;
	format_head(text, head);
	return memcmp(text->data, head, HEAD_BYTES) == 0;
}

/* Without @node, the file is only checked. */
static int read_file(const struct agent *agent, struct node *node, struct err *e)
{
	char path[PATH_BYTES_MAX + 32], vm[NAME_BYTES_MAX], *line, *save = NULL;
	struct buf text = {0};
	unsigned long long gen;
	bool is_valid;
	int rc;

	folder_path(agent, "started", path);
	rc = file_read(path, STARTED_BYTES_MAX, &text, e);
	if (rc == -ENOENT)
		return 0;
	is_valid = rc == 0 && is_intact(&text);
	buf_append(&text, "", 1);
	for (line = strtok_r((char *)text.data, "\n", &save); is_valid && line; line = strtok_r(NULL, "\n", &save)) {
		is_valid = sscanf(line, "%63s %llu", vm, &gen) == 2;
		if (is_valid && node && gen > 0)
			node_started_load(node, vm, gen);
	}
	buf_free(&text);
	return rc < 0 || is_valid ? rc : err_set(e, -EUCLEAN, "%s is damaged", path);
}

int started_load(struct agent *agent, struct err *e)
{
	struct err damage = {0};
	int rc = read_file(agent, NULL, &damage);

	if (rc != -EUCLEAN && rc != -EIO)
		return read_file(agent, agent->node, e);
	log_warning("%s; rebuilding it from the cluster state; check this node's disk", damage.text);
	node_started_lost(agent->node);
	return 0;
}
