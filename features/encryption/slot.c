/* SPDX-License-Identifier: Apache-2.0
 * Remembers rejected slots in the node's private tmpfs directory, which outlives kedged. */
#include "features/encryption/slot.h"

#include "features/encryption/seal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAUSE (USEC_PER_SEC * 20 * 60) /* Vault forgets failed logins after 15 minutes */

static bool marker_of(const char *dir, const struct unlock_slot *slot, char ret[PATH_BYTES_MAX + 32])
{
	char private_dir[PATH_BYTES_MAX];
	uint8_t hash[SEAL_KEY_BYTES];

	if (storage_private_dir(dir, private_dir, NULL) < 0)
		return false;
	seal_derive((const uint8_t[SEAL_KEY_BYTES]){0}, "marker", slot->blob.data, slot->blob.len, hash);
	(void)snprintf(ret, PATH_BYTES_MAX + 32, "%s/rejected-%08x", private_dir,
		       (unsigned)crc32c(0, hash, sizeof hash));
	return true;
}

/* Only a PIN or an AppRole can be locked by failed attempts. */
static usec_t next_attempt(const struct unlock_slot *slot, usec_t now)
{
	struct keys_provider *p = xcalloc(1, sizeof *p);
	usec_t ret = now + PAUSE;

	if (keys_blob_provider(slot->blob.data, slot->blob.len, p) == 0 && !p->role_id[0])
		ret = strcmp(p->type, KEY_PROVIDER_PKCS11) == 0 ? USEC_INFINITY : now;
	explicit_bzero(p, sizeof *p);
	free(p);
	return ret;
}

/* The marker holds the boot time until which the slot is not tried. */
static usec_t read_marker(const char *path)
{
	struct buf content = {0};
	usec_t until = 0;

	if (file_read(path, sizeof until, &content, NULL) == 0 && content.len == sizeof until)
		memcpy(&until, content.data, sizeof until);
	buf_free(&content);
	return until;
}

int slot_ask(const char *dir, const struct unlock_slot *slot, const struct keys_options *o,
	     uint8_t ret[UNLOCK_KEY_BYTES], struct err *e)
{
	char marker[PATH_BYTES_MAX + 32];
	bool has_marker = marker_of(dir, slot, marker);
	usec_t now = clock_boottime(), until = has_marker ? read_marker(marker) : 0;

	if (now >= until) {
		int rc = keys_unwrap(slot->blob.data, slot->blob.len, o, ret, e);

		until = rc == -EKEYREJECTED ? next_attempt(slot, now) : now;
		if (until == now)
			return rc;
		if (has_marker)
			(void)file_replace(marker, &until, sizeof until, 0600, NULL);
	}
	if (until == USEC_INFINITY)
		return err_set(e, -EKEYREJECTED, "key provider %s: rejected the PIN; next attempt after a reboot",
			       slot->provider);
	return err_set(e, -EKEYREJECTED, "key provider %s: rejected the credential; it is tried every %u minutes",
		       slot->provider, (unsigned)(PAUSE / 60 / USEC_PER_SEC));
}
