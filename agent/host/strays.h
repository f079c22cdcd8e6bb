/* SPDX-License-Identifier: Apache-2.0
 * Guests that nobody watches, since agent and guard died: they are stopped before anything that can fail. And what is
 * left of guests that are gone: nothing of that may name a process. */
#ifndef KEDGE_HOST_STRAYS_H
#define KEDGE_HOST_STRAYS_H

#include "agent/host/guard_link.h"

/* [any] Does a slot of @page name this process? */
bool strays_has_slot(struct guard_page *page, int32_t pid);

/* [loop] Can there be guests of the node with the folder @dir? */
bool strays_are_possible(const char *dir);

/* [loop] L18: stop every guest of the node if it has neither guard nor spare. Asks /proc alone, so that no disk can
 * make it wait. True: there were some. */
bool strays_stop(const char *dir);

/* [loop] Find the guard of @dir or start one, which lets go on what the page allows, and stop what it does not watch.
 * @stopped: what strays_stop() said. Blocks up to some seconds. *@ret is NULL when no guard can be had: then every
 * guest stands still. */
void strays_watch(const char *dir, bool stopped, struct guard_link **ret, struct guard_page **ret_page);

/* [loop] Before libvirt opens @root, the folder of its embedded driver: remove its notes of guests that are gone. It
 * would end whatever process has their numbers now, be it of another boot. */
void strays_forget(const char *root);

/* [any] Kill every guest of the node with the folder @dir, which shall have no agent any more. Returns how many there
 * were, once they execute nothing; those that the kernel still has after some seconds are logged. */
size_t strays_end(const char *dir);

#endif
