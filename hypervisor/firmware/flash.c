/* SPDX-License-Identifier: Apache-2.0
 * The part of the NBD protocol that QEMU needs for a flash device: fixed newstyle negotiation and simple replies. */
#include "hypervisor/firmware/firmware.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define OPTION_MAGIC       0x49484156454f5054ULL
#define OPTION_REPLY_MAGIC 0x0003e889045565a9ULL
#define REQUEST_MAGIC      0x25609513U
#define REPLY_MAGIC        0x67446698U
#define OPTION_BYTES_MAX   8192
#define OPT_GO             7
#define REP_ACK            1
#define REP_INFO           3
#define REP_ERR_UNSUP      0x80000001U
#define FLAGS_WITH_FLUSH   5

enum { CMD_READ, CMD_WRITE, CMD_DISC, CMD_FLUSH };

/* All big endian. */
struct option {
	uint64_t magic;
	uint32_t option, length;
};

struct __attribute__((packed)) option_reply {
	uint64_t magic;
	uint32_t option, type, length;
};

struct __attribute__((packed)) export_info {
	uint16_t type;
	uint64_t size;
	uint16_t flags;
};

struct __attribute__((packed)) request {
	uint32_t magic;
	uint16_t flags, type;
	uint64_t cookie, offset;
	uint32_t length;
};

struct reply {
	uint32_t magic, error;
	uint64_t cookie;
};

static int reply_to_option(int fd, const struct option *o, uint32_t type, const void *data, uint32_t n)
{
	const struct option_reply reply = {htobe64(OPTION_REPLY_MAGIC), o->option, htobe32(type), htobe32(n)};
	int rc = stream_write(fd, &reply, sizeof reply);

	return rc < 0 ? rc : stream_write(fd, data, n);
}

static int read_option(int fd, struct option *ret)
{
	uint8_t ignored[OPTION_BYTES_MAX];
	int rc = stream_read(fd, ret, sizeof *ret);

	if (rc < 0 || be64toh(ret->magic) != OPTION_MAGIC || be32toh(ret->length) > sizeof ignored)
		return -EPROTO;
	return stream_read(fd, ignored, be32toh(ret->length));
}

int flash_negotiate(int fd, size_t bytes)
{
	static const char greeting[] = "NBDMAGICIHAVEOPT\0\1";
	const struct export_info info = {.size = htobe64(bytes), .flags = htobe16(FLAGS_WITH_FLUSH)};
	struct option o = {0};
	uint32_t client_flags;
	int rc = stream_write(fd, greeting, sizeof greeting - 1);

	if (rc == 0)
		rc = stream_read(fd, &client_flags, sizeof client_flags);
	while (rc == 0 && (rc = read_option(fd, &o)) == 0 && be32toh(o.option) != OPT_GO)
		rc = reply_to_option(fd, &o, REP_ERR_UNSUP, NULL, 0);
	if (rc == 0)
		rc = reply_to_option(fd, &o, REP_INFO, &info, sizeof info);
	return rc < 0 ? rc : reply_to_option(fd, &o, REP_ACK, NULL, 0);
}

/* An incoming guest brings the content with it, and QEMU writes nothing before the guest runs here (V38). */
static int perform(int fd, const struct request *r, uint8_t *data, struct state *s)
{
	size_t offset = be64toh(r->offset), n = be32toh(r->length);
	int rc;

	switch (be16toh(r->type)) {
	case CMD_READ:
		if (s->is_loaded && offset + n <= s->variables.len)
			memcpy(data, s->variables.data + offset, n);
		return 0;
	case CMD_WRITE:
		rc = stream_read(fd, data, n);
		if (rc == 0 && !s->is_loaded)
			rc = state_load(s, NULL, NULL);
		if (rc < 0 || offset + n > s->variables.len)
			return -EIO;
		return state_write_variables(s, offset, data, n, NULL);
	case CMD_FLUSH:
		return state_flush(s, NULL);
	default:
		return -ECONNRESET;
	}
}

int flash_serve(int fd, size_t bytes, struct state *s)
{
	struct request r = {0};
	int rc = stream_read(fd, &r, sizeof r);
	const struct reply reply = {.magic = htobe32(REPLY_MAGIC), .cookie = r.cookie};
	size_t n = be32toh(r.length);
	uint8_t *data;

	if (rc < 0 || be32toh(r.magic) != REQUEST_MAGIC || n > bytes || be64toh(r.offset) > bytes - n)
		return -EPROTO;
	data = xcalloc(1, n + 1);
	rc = perform(fd, &r, data, s);
	if (rc == 0)
		rc = stream_write(fd, &reply, sizeof reply);
	if (rc == 0 && be16toh(r.type) == CMD_READ)
		rc = stream_write(fd, data, n);
	free(data);
	return rc;
}
