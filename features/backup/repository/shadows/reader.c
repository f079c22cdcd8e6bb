/* SPDX-License-Identifier: Apache-2.0
 * Reads a shadow from whichever copy has it intact. */
#include "features/backup/repository/shadows/shadows.h"

#include <errno.h>
#include <string.h>

struct copy_call shadow_call(enum copy_verb verb, const struct disk *d, uint64_t offset, uint64_t length)
{
	struct copy_call call = {.verb = verb, .offset = offset, .length = length};

	text_fit(call.name, sizeof call.name, target_name(REPOSITORY_SHADOWS, &d->shadow).text);
	return call;
}

/* It is damaged only if every copy says so. */
static int ask_any(const struct copy_call *call, size_t expected, struct buf *ret, struct err *e)
{
	int rc = -EBADMSG;

	for (size_t i = 0; i < copies_count(); i++) {
		struct err problem;
		int own = copy_call(copies_at(i), call, NULL, ret, &problem);

		if (own == 0 && ret->len == expected)
			return 0;
		if (own < 0 && own != -EBADMSG)
			rc = err_set(e, own, "%s", problem.text);
	}
	if (rc != -EBADMSG)
		return rc;
	return err_set(e, rc,
		       "%.20s is missing or damaged on every available node; use another snapshot, and run `kedge "
		       "backup verify`",
		       call->name);
}

int shadow_fetch(const struct disk *d, uint64_t offset, uint64_t length, uint8_t *ret, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_READ, d, offset, length);
	uint64_t half = length / VOLUME_SECTOR_BYTES / 2 * VOLUME_SECTOR_BYTES;
	struct buf content = {0};
	int rc = ask_any(&call, length, &content, e);

	if (rc == 0 && content.data)
		memcpy(ret, content.data, length);
	buf_free(&content);
	if (rc != -EBADMSG || half == 0)
		return rc;
	rc = shadow_fetch(d, offset, half, ret, e);
	return rc < 0 ? rc : shadow_fetch(d, offset + half, length - half, ret + half, e);
}

int shadow_reader_open(struct shadow_reader *s, const struct disk *d, struct err *e)
{
	struct copy_call call = shadow_call(COPY_SHADOW_MAP, d, 0, 0);

	s->disk = d;
	s->cipher = d->is_encrypted ? cipher_new(d->key) : NULL;
	if (d->is_encrypted && !s->cipher)
		return err_set(e, -EBADMSG, "disk %s of the point has an invalid key", d->name);
	return ask_any(&call, volume_extents(d->bytes) / 8 + 1, &s->map, e);
}

void shadow_reader_close(struct shadow_reader *s)
{
	s->cipher = cipher_free(s->cipher);
	buf_free(&s->map);
}

bool shadow_reader_has_data(const struct shadow_reader *s, uint64_t offset)
{
	return offset < s->disk->bytes && volume_bit(s->map.data, (uint32_t)(offset / VOLUME_EXTENT_BYTES));
}

int shadow_reader_read(struct shadow_reader *s, uint64_t offset, uint64_t length, uint8_t *ret, struct err *e)
{
	int rc = 0;

	for (uint64_t done = 0, n; rc == 0 && done < length; done += n) {
		n = SHADOW_PIECE_BYTES - (offset + done) % SHADOW_PIECE_BYTES;
		if (n > length - done)
			n = length - done;
		if (shadow_reader_has_data(s, offset + done))
			rc = shadow_fetch(s->disk, offset + done, n, ret + done, e);
		else
			memset(ret + done, 0, n);
	}
	if (rc == 0 && s->cipher)
		cipher_decrypt(s->cipher, offset, ret, length);
	return rc;
}
