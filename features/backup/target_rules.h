/* SPDX-License-Identifier: Apache-2.0
 * Judges and words what a test has found out about a bucket or container. Functions are [any]. The texts have no
 * figures that change by themselves, so that an alert is logged only once. */
#ifndef KEDGE_BACKUP_TARGET_RULES_H
#define KEDGE_BACKUP_TARGET_RULES_H

#include "features/backup/repository/repository.h"
#include "proto/result.h"
#include "store/backups/backup.h"

/* The row is a struct bucket_rules. */
extern const struct result bucket_rules_result;

/* Each returns whether the bucket has that fault, and then writes it to @ret with its remedy. */

/* A lifecycle rule deletes or archives files that points need. */
bool bucket_describe_loss(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX]);
/* Deleted files remain as versions for ever. */
bool bucket_describe_waste(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX]);
/* The credentials expire soon, or a protection that is turned on does not hold. */
bool bucket_describe_risk(const struct bucket_rules *rules, char ret[BACKUP_TEXT_BYTES_MAX]);

#endif
