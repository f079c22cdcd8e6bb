/* SPDX-License-Identifier: Apache-2.0
 * Chooses the addresses of a guest that are recorded.
 *
 * The record has a fixed size. IPv4 is served first, and IPv6 gets the rest. Within a family, the NICs take turns, each
 * with its oldest address first, so neither a family nor a NIC with many addresses displaces another's. */
#include "agent/host/address_list.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SEPARATOR ", "

void address_list_add(struct address_list *l, const char *address, uint32_t slots)
{
	size_t i = 0;

	if (slots == 0)
		return;
	while (i < l->n && strcmp(l->v[i].text, address) != 0)
		i++;
	if (i == l->n) {
		l->v = xrealloc(l->v, ++l->n * sizeof *l->v);
		l->v[i] = (struct listed_address){0};
		text_fit(l->v[i].text, sizeof l->v[i].text, address);
	}
	l->v[i].slots |= slots;
}

void address_list_remove(struct address_list *l, const char *address, uint32_t slots)
{
	size_t kept = 0;

	for (size_t i = 0; i < l->n; i++) {
		if (!address || strcmp(l->v[i].text, address) == 0)
			l->v[i].slots &= ~slots;
		if (l->v[i].slots)
			l->v[kept++] = l->v[i];
	}
	l->n = kept;
}

static bool is_v6(const struct listed_address *a)
{
	return strchr(a->text, ':') != NULL;
}

/* The number of older addresses that its NIC has in its family. */
static size_t turn_of(const struct address_list *l, const struct listed_address *a)
{
	size_t turn = 0;

	CHECK(a->slots != 0);
	for (const struct listed_address *older = l->v; older < a; older++)
		turn += is_v6(older) == is_v6(a) && older->slots == a->slots;
	return turn;
}

static void append_family(const struct address_list *l, bool v6, char ret[REASON_BYTES_MAX])
{
	bool *is_chosen = xcalloc(l->n + 1, sizeof *is_chosen);
	size_t length = strlen(ret);

	for (size_t turn = 0; turn < ADDRESSES_PER_FAMILY; turn++)
		for (size_t i = 0; i < l->n; i++) {
			size_t longer = length + (length ? strlen(SEPARATOR) : 0) + strlen(l->v[i].text);

			if (is_v6(&l->v[i]) == v6 && longer < REASON_BYTES_MAX && turn_of(l, &l->v[i]) == turn) {
				is_chosen[i] = true;
				length = longer;
			}
		}
	for (size_t i = 0, at = strlen(ret); i < l->n; i++)
		if (is_chosen[i])
			at += (size_t)snprintf(ret + at, REASON_BYTES_MAX - at, "%s%s", at ? SEPARATOR : "",
					       l->v[i].text);
	CHECK(strlen(ret) == length);
	free(is_chosen);
}

void address_list_format(const struct address_list *l, char ret[REASON_BYTES_MAX])
{
	ret[0] = '\0';
	append_family(l, false, ret);
	append_family(l, true, ret);
}

void address_list_format_nic(const struct address_list *l, uint32_t slot, char ret[REASON_BYTES_MAX])
{
	struct address_list own = {0};

	for (size_t i = 0; i < l->n; i++)
		if (l->v[i].slots & slot)
			address_list_add(&own, l->v[i].text, slot);
	address_list_format(&own, ret);
	free(own.v);
}
