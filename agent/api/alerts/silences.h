/* SPDX-License-Identifier: Apache-2.0
 * Which alerts are silenced, and how the caller of a request sees that. [loop] */
#ifndef KEDGE_API_SILENCES_H
#define KEDGE_API_SILENCES_H

#include "agent/api/alerts/troubles.h"
#include "store/history/silences.h"
#include "proto/result.h"

/* Is @alert a warning that the absence of @node explains, such as a degraded volume? */
bool alert_follows_from(struct api *api, const struct store_alert *alert, node_id_t node);
/* The node that @alert reports as absent, or 0. */
node_id_t alert_absent_node(struct api *api, const struct store_alert *alert);

/* Returns the one of the @n alerts in @all of which @alert is only a consequence, or NULL. The result is at least as
 * severe, and no consequence itself. A consequence stays an alert with its own code for programs. People see it as a
 * line below its cause, whose silence also covers it. Nothing of this is stored, so it ends with the cause. */
const struct store_alert *alert_find_cause(struct api *api, const struct store_alert *alert,
					   const struct store_alert *all, size_t n);

/* The stored silences without those whose outage is over, and those that follow from the silence of a node or from a
 * feature, for the @n recorded @alerts. The caller free()s v. */
struct silences silences_in_effect(struct api *api, const struct store_alert *alerts, size_t n);
/* Add one for @alert with the terms of @like, unless it has one. */
void silences_derive(struct silences *all, const struct store_alert *alert, struct silence like);

/* The severity that a silence must cover: the present one, or the recorded one if that is higher. */
uint32_t silence_severity(const struct trouble *t, const struct store_alert *known, size_t n_known);

/* Does the caller see it? @ret_project is that of its alert, or "". */
bool silence_is_shown(struct api *api, const struct silence *s, char ret_project[NAME_BYTES_MAX]);

/* The row is a struct silence. */
extern const struct result listed_silence_result, silence_result;

/* Put the stored silences that are in effect. */
void silences_put(struct api *api, const struct silences *all, struct result_out *out);

#endif
