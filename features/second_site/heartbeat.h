/* SPDX-License-Identifier: Apache-2.0
 * The content of a heartbeat: a header, and an entry for each member of the writing site's plans. Everything is
 * [any]. */
#ifndef KEDGE_BACKUP_SITE_HEARTBEAT_H
#define KEDGE_BACKUP_SITE_HEARTBEAT_H

#include "store/backups/site_report.h"

#define HEARTBEATS_PER_RPO   3
#define HEARTBEAT_PERIOD_MIN (USEC_PER_SEC / HEARTBEATS_PER_RPO)
#define HEARTBEAT_PERIOD_MAX (30 * USEC_PER_SEC)
/* The longest time between two checks for a change that needs an extra heartbeat (H5). */
#define HEARTBEAT_CHECK_MAX (4 * USEC_PER_SEC)

struct heartbeat_header {
	char from[NAME_BYTES_MAX], to[NAME_BYTES_MAX]; /* the cluster IDs of the writer and the reader */
	usec_t sent, period;
	bool has_active; /* the writer has active members; a peer without any then answers immediately */
	bool is_extra;   /* it was written between two regular ones (H5) */
	bool lists_all;  /* no plan has a selector, which may add a member that has no entry yet */
};

struct heartbeat_entry {
	char member[NAME_BYTES_MAX];
	char identity[UUID_BYTES]; /* the member's ID at both sites; "": its standby does not exist yet */
	struct site_report report;
	/* These fields are only for the jobs of the other site (S17), and are not stored. */
	char obstacle[BACKUP_TEXT_BYTES_MAX]; /* of a takeover; with @answered, the failover's refusal */
	char handover[NAME_BYTES_MAX];        /* the ID of the plan's active handover */
	char answered[NAME_BYTES_MAX];        /* the ID of the handover that the plan's failover has answered */
	bool is_taking, is_leaving;           /* a failover waits for a handover; the member is being handed over */
};

/* A decoded heartbeat. Zero-initialize it, and free @entries with buf_free(). */
struct heartbeat {
	struct heartbeat_header header;
	struct buf entries; /* an array of struct heartbeat_entry */
};

/* Appends the encoded header and entries of @h to @ret. */
void heartbeat_encode(const struct heartbeat *h, struct buf *ret);
/* Decodes the @n bytes at @p, and replaces the content of @ret. Returns -EBADMSG if they are malformed. */
[[nodiscard]] int heartbeat_parse(const uint8_t *p, size_t n, struct heartbeat *ret);
/* Returns the entry of @h for the member with @identity, or else the one with the name @member, or NULL. */
const struct heartbeat_entry *heartbeat_entry_of(const struct heartbeat *h, const char *member, const char *identity);
/* Returns the report in @h about the member with @identity. If only the name @member matches, the report's progress is
 * zeroed. If nothing matches, the report says that the member is in no plan. */
struct site_report heartbeat_find(const struct heartbeat *h, const char *member, const char *identity);

#endif
