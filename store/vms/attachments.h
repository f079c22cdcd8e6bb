/* SPDX-License-Identifier: Apache-2.0
 * Volumes that an owner attaches to a VM, outside its document (FEATURE_OWNED_DISKS). Such a volume has the number
 * VM_ATTACHED_DISK, and neither it nor the VM gets a new revision. See docs/decisions/0062-disk-hot-plug.md. */
#ifndef KEDGE_STORE_ATTACHMENTS_H
#define KEDGE_STORE_ATTACHMENTS_H

#include "store/store.h"

/* A guest may depend on any other attachment as on its own disks, so only these owners' are claims. */
#define CLAIM_OWNER_PREFIX "kubernetes-"

enum { COMMAND_ATTACHMENT = 221 };

struct command_attachment {
	char volume[NAME_BYTES_MAX];
	char vm[NAME_BYTES_MAX];
	char owner[NAME_BYTES_MAX]; /* "": detach it from @vm */
};

extern const struct message_type command_attachment_type;

/* It is stored as the status of the volume. */
struct attachment {
	char owner[NAME_BYTES_MAX];
	uint64_t entry; /* that made it */
};

/* [loop] False unless an owner has attached @v. It may be detaching. */
bool store_attachment(struct store *s, const struct store_volume *v, struct attachment *ret);

/* [loop] Is @v attached as a claim (L31, L32), or detaching from that? It is then @is_claim in its row. */
bool store_is_claim(struct store *s, const struct store_volume *v);

/* [any] The serial number that the guest sees. Guests depend on this rule. */
void attachment_serial(const char *volume, char ret[DISK_SERIAL_BYTES]);

/* [any] How a node's report names the attachment. A later one of the same volume has another tag. */
void attachment_tag(const struct store_volume *v, const struct attachment *a, char ret[ATTACHMENT_TAG_BYTES + 1]);

/* For store_apply() only. */
void store_apply_attachment(struct store *s, const struct command_attachment *c, struct store_result *r);
void store_forget_attachment(struct store *s, const char *volume);

#endif
