/* SPDX-License-Identifier: Apache-2.0
 * Shows the silences of alerts to the caller of a request. [loop] */
#ifndef KEDGE_API_SILENCES_H
#define KEDGE_API_SILENCES_H

#include "agent/api/troubles.h"
#include "store/silences.h"

/* The severity that a silence must cover: the present one, or the recorded one if that is higher. */
uint32_t silence_severity(const struct trouble *t, const struct store_alert *known, size_t n_known);

/* Does the caller see it? @ret_project is that of its alert, or "". */
bool silence_is_shown(struct api *api, const struct silence *s, char ret_project[NAME_BYTES_MAX]);

void silence_pack(const struct silence *s, struct pack *p);

/* "silences": those in effect, inside a map, unless there are none. */
void silences_pack(struct api *api, const struct silences *all, struct pack *p);

#endif
