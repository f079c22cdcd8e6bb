/* SPDX-License-Identifier: Apache-2.0
 * What other programs use of the volume engine. */
#ifndef KEDGE_VOLUME_VOLUME_H
#define KEDGE_VOLUME_VOLUME_H

#include "volume/nbd.h"
#include "volume/blocks.h"
#include "volume/cipher.h"
#include "volume/record.h"
#include "volume/shadow.h"

#endif
