/* SPDX-License-Identifier: Apache-2.0
 * The agent's end of kedge-guard: the shared page, who is watched, and a new guard when one is gone (L17, L18). */
#ifndef KEDGE_HOST_GUARD_LINK_H
#define KEDGE_HOST_GUARD_LINK_H

#include "base/base.h"

struct guard_link;

/* [loop] Find the guard of @dir, or start one, and share a page with it. Blocks up to @patience and half a second; call
 * before the loop runs. @ret_page is the page: an old one with its slots when there was one. -ETIMEDOUT: no guard
 * starts. */
[[nodiscard]] int guard_link_open(const char *dir, usec_t patience, struct guard_link **ret,
				  struct guard_page **ret_page, struct err *e);

/* [loop] Once per turn: replaces a guard that is gone or shows no beat, and gives the new one what it watches. */
void guard_link_step(struct guard_link *g);

/* [loop] Once per turn while the node may continue guests (L12): replaces a guard that is older than this agent, since
 * that keeps less of the promises. Its guests stand for some 20 ms. */
void guard_link_renew(struct guard_link *g);

/* [loop] The effects of struct node_env. @pidfd is duplicated. */
void guard_link_watch(struct guard_link *g, size_t slot, int pidfd);
void guard_link_drop(struct guard_link *g, size_t slot);
void guard_link_kick(struct guard_link *g);

/* [loop] A slot that was found in the page: its process' descriptor, for a later guard, and for this one when it does
 * not watch the slot, because the agent before died between naming it and saying so. */
void guard_link_keep(struct guard_link *g, size_t slot, int pidfd);

/* [loop] The page's descriptor, which stays the link's: the engine reads the same page. */
int guard_link_memfd(const struct guard_link *g);

/* [loop] Did this process have to start a guard? */
bool guard_link_has_spawned(const struct guard_link *g);

/* [loop] Does the kernel run the guard before everything else? */
bool guard_link_is_realtime(const struct guard_link *g);

/* Of the guard that is connected, as text; "": not known. It may be older than the file beside this program. */
void guard_link_version(const struct guard_link *g, char *ret, size_t size);

/* [loop] The guard goes on; NULL is allowed. Returns NULL. */
struct guard_link *guard_link_close(struct guard_link *g);

#endif
