/* SPDX-License-Identifier: Apache-2.0
 * Recognizes a backup that looks like the work of ransomware. Any thread may call these functions.
 *
 * A disk's change rate is the compressed size of its new data, divided by all its data, times 10000. The disk's usual
 * rate is the highest of its earlier rates, each of which decays with every backup. An unusual backup puts the earlier
 * points on hold, so that retention does not delete them. */
#ifndef KEDGE_FEATURES_BACKUP_ANOMALY_H
#define KEDGE_FEATURES_BACKUP_ANOMALY_H

#include "features/backup/repository/protocol.h"
#include "store/backups/backup_watch.h"

/* Updates @w with the changes on the @n @disks of the point @number, which was taken at @wall. An unusual point starts
 * or extends a hold. Returns true if the caller must store @w. */
bool anomaly_observe(struct store_watch *w, uint64_t number, usec_t wall, const struct repository_change *disks,
		     size_t n);

/* Ends the hold in @w. With @is_expected, the unusual change rates count as usual from now on. */
void anomaly_release(struct store_watch *w, bool is_expected);

#endif
