/* SPDX-License-Identifier: Apache-2.0
 * The processes of this machine: its guests, the guard, the volume engine, and what they are told. */
#ifndef KEDGE_HOST_HOST_H
#define KEDGE_HOST_HOST_H

#include "agent/host/cards.h"
#include "agent/host/console.h"
#include "agent/host/disk_room.h"
#include "agent/host/guard_link.h"
#include "agent/host/guest_files.h"
#include "agent/host/guests.h"
#include "agent/host/logs.h"
#include "agent/host/marks.h"
#include "base/notify.h"
#include "agent/host/shadows.h"
#include "agent/host/spawn.h"
#include "agent/host/strays.h"
#include "agent/host/volumes.h"

#endif
