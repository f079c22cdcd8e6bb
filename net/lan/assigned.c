/* SPDX-License-Identifier: Apache-2.0
 * The IP addresses that belong to a VM or a node. */
#include "net/lan/lan_internal.h"

#include "net/lan/filter.h"
#include "net/lan/links.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A guest that says it is another node, or the router, must not get what this node sends them. */
bool lan_is_protected(struct lan *lan, const struct card *card, const char *address)
{
	bool found = false;

	(void)card;
	lan_lock(lan);
	for (size_t i = 0; i < PROTECTED_MAX; i++)
		found |= strcmp(lan->protected[i], address) == 0;
	lan_unlock(lan);
	return found || links_is_gateway(address);
}

/* A change that comes meanwhile is done in the next turn. */
void lan_keep_given(struct lan *lan, struct card *card)
{
	struct lan_given *given;
	const char **foreign;
	struct err e = {0};
	uint64_t givens;
	size_t n;

	lan_lock(lan);
	givens = lan->givens;
	n = lan->n_given;
	given = givens == card->givens ? NULL : xcalloc(n + 1, sizeof *given);
	if (given && n > 0)
		memcpy(given, lan->given, n * sizeof *given);
	lan_unlock(lan);
	if (!given)
		return;
	card->givens = givens;
	foreign = xcalloc(n + 1, sizeof *foreign);
	for (size_t i = 0, k = 0; i < n; i++)
		if (strcmp(given[i].vm, card->vm) != 0)
			foreign[k++] = given[i].address;
	if (filter_foreign(card->device, card->is_port, foreign, false, &e) < 0)
		log_warning("vm %s: IP spoofing protection is not active: %s", card->vm, e.text);
	free(foreign);
	free(given);
}

void lan_protect(struct lan *lan, size_t i, const char *address)
{
	CHECK(i < PROTECTED_MAX);
	lan_lock(lan);
	lan->look_now |= strcmp(lan->protected[i], address) != 0;
	(void)snprintf(lan->protected[i], sizeof lan->protected[i], "%s", address);
	lan_unlock(lan);
}

void lan_set_given(struct lan *lan, const struct lan_given *given, size_t n)
{
	lan_lock(lan);
	if (n != lan->n_given || (n > 0 && memcmp(given, lan->given, n * sizeof *given) != 0)) {
		free(lan->given);
		lan->given = xcalloc(n + 1, sizeof *given);
		if (n > 0)
			memcpy(lan->given, given, n * sizeof *given);
		lan->n_given = n;
		lan->givens++;
		lan->look_now = true;
		lan_wake(lan);
	}
	lan_unlock(lan);
}
