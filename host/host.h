/* SPDX-License-Identifier: Apache-2.0
 * The processes of this machine: its guests, the guard, the volume engine, and what they are told. */
#ifndef KEDGE_HOST_HOST_H
#define KEDGE_HOST_HOST_H

#include "host/cards.h"
#include "host/console.h"
#include "host/guard_link.h"
#include "host/guest_files.h"
#include "host/guests.h"
#include "host/logs.h"
#include "host/marks.h"
#include "host/notify.h"
#include "host/spawn.h"
#include "host/strays.h"
#include "host/submit.h"
#include "host/volumes.h"
#include "host/web_link.h"

#endif
