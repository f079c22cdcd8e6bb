/* SPDX-License-Identifier: Apache-2.0
 * Remembers rejected slots in the node's private tmpfs directory, which outlives kedged. */
#include "encryption/slot.h"

#include "encryption/seal.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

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

int slot_ask(const char *dir, const struct unlock_slot *slot, const struct keys_options *o,
	     uint8_t ret[UNLOCK_KEY_BYTES], struct err *e)
{
	char marker[PATH_BYTES_MAX + 32];
	bool has_marker = marker_of(dir, slot, marker);
	int rc;

	if (has_marker && access(marker, F_OK) == 0)
		return err_set(e, -EKEYREJECTED,
			       "key provider %s: rejected the credential earlier, so it is not tried again",
			       slot->provider);
	rc = keys_unwrap(slot->blob.data, slot->blob.len, o, ret, e);
	if (rc == -EKEYREJECTED && has_marker)
		(void)!file_replace(marker, "", 0, 0600, NULL);
	return rc;
}
