/* SPDX-License-Identifier: Apache-2.0
 * Backup repositories in restic's format. Only kedge-backup opens them; other programs supervise it. */
#ifndef KEDGE_REPOSITORY_REPOSITORY_H
#define KEDGE_REPOSITORY_REPOSITORY_H

#include "features/backup/repository/protocol.h"

#endif
