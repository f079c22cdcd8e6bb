/* SPDX-License-Identifier: Apache-2.0
 * Drives QEMU's blockdev-mirror into a receiver on this machine.
 *
 * The job only reads the source's disk, and is never completed, so the guest keeps using that disk. It first copies in
 * the background, where a slow link cannot delay the guest. For the cutover it becomes synchronous: once it has caught
 * up, QEMU completes a write only after both sides have. So when QEMU exits with its guest, nothing is left to copy,
 * whatever the disk's size. A QEMU before 8.2 cannot change the mode, and is synchronous from the start. */
#include "cli/convert/mirror.h"

#include "base/codec.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define PERIPHERAL "/machine/peripheral/"

static const char *text_in(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

/* A virtio disk is listed by the path of its backend. */
static bool is_device(const char *qdev, const char *id)
{
	if (strncmp(qdev, PERIPHERAL, strlen(PERIPHERAL)) == 0)
		qdev += strlen(PERIPHERAL);
	return id[0] && strcspn(qdev, "/") == strlen(id) && strncmp(qdev, id, strlen(id)) == 0;
}

/* Before 7.2, QEMU can crash when the guest writes while a synchronous job starts. */
int mirror_check_host(const struct qemu_host *h, struct err *e)
{
	json_t *version = NULL;
	int major = 0, minor = 0, rc = qemu_host_qmp(h, "query-version", NULL, &version, e);

	(void)json_unpack(version, "{s{si si}}", "qemu", "major", &major, "minor", &minor);
	json_decref(version);
	if (rc == 0 && (major < 7 || (major == 7 && minor < 2)))
		return err_set(e, PROTO_E_INVALID,
			       "the VM runs in QEMU %d.%d, and a warm move needs 7.2; stop it, and import its files",
			       major, minor);
	return rc;
}

int mirror_find(struct mirror *m, const json_t *blocks, const char *id, size_t i, struct err *e)
{
	const json_t *block, *inserted = NULL;
	json_int_t size;

	for (size_t k = 0; (block = json_array_get(blocks, k)); k++)
		if (is_device(text_in(block, "qdev"), id))
			inserted = json_object_get(block, "inserted");
	size = json_integer_value(json_object_get(json_object_get(inserted, "image"), "virtual-size"));
	(void)snprintf(m->name, sizeof m->name, "kedge-move%zu", i % 100);
	text_fit(m->source, sizeof m->source, text_in(inserted, "node-name"));
	if (size <= 0 || !m->source[0])
		return err_set(e, PROTO_E_INVALID, "the source's QEMU has no disk '%.40s'; restart the VM there", id);
	m->size = (uint64_t)size;
	return 0;
}

/* The job ends asynchronously, and holds the node until then. */
static void remove_from_qemu(const struct mirror *m, const struct qemu_host *h)
{
	struct err ignored = {0};
	bool is_ending = qemu_host_qmp(h, "block-job-cancel", json_pack("{ss sb}", "device", m->name, "force", 1), NULL,
				       &ignored) == 0;

	for (int tries = is_ending ? 50 : 1; tries > 0; tries--) {
		if (qemu_host_qmp(h, "blockdev-del", json_pack("{ss}", "node-name", m->name), NULL, &ignored) == 0)
			return;
		(void)usleep(is_ending ? 100000 : 0);
	}
}

void mirror_end(struct mirror *m, const struct qemu_host *h)
{
	m->receiver = receiver_free(m->receiver); /* first, so that no write of the guest waits for it */
	if (h && m->name[0])
		remove_from_qemu(m, h);
}

static bool can_change_mode(const struct qemu_host *h)
{
	json_t *commands = NULL, *command;
	bool found = false;

	(void)qemu_host_qmp(h, "query-commands", NULL, &commands, &(struct err){0});
	for (size_t i = 0; (command = json_array_get(commands, i)); i++)
		found |= strcmp(text_in(command, "name"), "block-job-change") == 0;
	json_decref(commands);
	return found;
}

/* Returns the port on the host. */
static int listen_for(struct mirror *m, const struct qemu_host *h, struct receiver_setup *setup, struct err *e)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	uint8_t secret[RECEIVER_SECRET_BYTES / 2];

	random_bytes(secret, sizeof secret);
	hex_encode(secret, sizeof secret, setup->secret);
	(void)snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", h->directory, m->name);
	setup->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (bind(setup->listener, (struct sockaddr *)&address, sizeof address) < 0 || listen(setup->listener, 4) < 0) {
		(void)err_set(e, PROTO_E_INVALID, "listen at %s: %s", address.sun_path, strerror(errno));
		(void)close(setup->listener);
		return PROTO_E_INVALID;
	}
	m->receiver = receiver_start(setup);
	return qemu_host_forward(h, address.sun_path, e);
}

int mirror_start(struct mirror *m, const struct qemu_host *h, struct target *target, struct err *e)
{
	struct receiver_setup setup = {.target = target, .size = m->size, .is_blank = true};
	char port[12];
	int rc;

	CHECK(m->name[0] && !m->receiver);
	rc = listen_for(m, h, &setup, e);
	if (rc < 0)
		return rc;
	(void)snprintf(port, sizeof port, "%d", rc);
	m->is_synchronous = m->was_synchronous_at_start = !can_change_mode(h);
	rc = qemu_host_qmp(h, "blockdev-add",
			   json_pack("{ss ss ss ss ss s{ss ss ss}}", "driver", "nbd", "node-name", m->name, "export",
				     setup.secret, "discard", "unmap", "detect-zeroes", "unmap", "server", "type",
				     "inet", "host", "127.0.0.1", "port", port),
			   NULL, e);
	return rc < 0 ? rc
		      : qemu_host_qmp(h, "blockdev-mirror",
				      json_pack("{ss ss ss ss ss}", "job-id", m->name, "device", m->source, "target",
						m->name, "sync", "full", "copy-mode",
						m->is_synchronous ? "write-blocking" : "background"),
				      NULL, e);
}

int mirror_make_synchronous(struct mirror *m, const struct qemu_host *h, struct err *e)
{
	int rc = 0;

	if (!m->is_synchronous)
		rc = qemu_host_qmp(
			h, "block-job-change",
			json_pack("{ss ss ss}", "id", m->name, "type", "mirror", "copy-mode", "write-blocking"), NULL,
			e);
	m->is_synchronous = rc == 0;
	return rc;
}

int mirror_follow(struct mirror *m, const json_t *jobs, struct err *e)
{
	const json_t *job;
	json_int_t offset;
	bool is_ready;
	size_t i = 0;

	if (receiver_result(m->receiver, e) < 0)
		return PROTO_E_INVALID;
	while ((job = json_array_get(jobs, i++)) && strcmp(text_in(job, "device"), m->name) != 0)
		;
	if (!job)
		return err_set(e, PROTO_E_INVALID, "the source's QEMU has ended the copy; see its log on that host");
	offset = json_integer_value(json_object_get(job, "offset"));
	is_ready = json_is_true(json_object_get(job, "ready"));
	m->is_copied |= is_ready || (uint64_t)offset >= m->size;
	m->copied = m->is_copied ? m->size : (uint64_t)offset;
	m->is_in_step =
		is_ready && (m->was_synchronous_at_start || json_is_true(json_object_get(job, "actively-synced")));
	CHECK(m->copied <= m->size);
	return 0;
}
