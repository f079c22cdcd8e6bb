/* SPDX-License-Identifier: Apache-2.0
 * The documents of a fleet rollout. [any] */
#ifndef KEDGE_RESOURCE_ROLLOUT_H
#define KEDGE_RESOURCE_ROLLOUT_H

#include "base/calendar.h"
#include "proto/proto.h"

#define FLEET_DETAIL_VALUE "missing-value"
/* Part of that error's text, by which a hub recognizes it in an old record of a site. */
#define FLEET_VALUE_MISSING "} is not set for this site"

/* Among the values: $$ before a placeholder is one dollar sign. A hub of an earlier release does not send it. */
#define FLEET_ESCAPES_KEY "escapes"

/* Returns the number of dollar signs with which @text begins, if a placeholder or a misspelled one follows them, and
 * otherwise 0. Each pair stands for one sign, so only an odd number leaves a placeholder. */
size_t fleet_count_dollars(const char *text);

/* Pack `documents` and `files` for resource.apply into an open map. Placeholders are replaced in the parsed strings,
 * once, so a value cannot change the structure. @values can be NULL, as in fleet_check_documents(). */
int fleet_render(struct message_bin yaml, const struct msgpack_object *values, struct pack *p, struct err *e);

/* Check what does not depend on a site: the syntax, the kinds and the names of fields. @ret, which may be NULL, gets
 * the same map with the placeholders. */
int fleet_check_documents(const char *yaml, struct buf *ret, struct err *e);

/* The cluster feature level that a site needs for @parsed. */
uint32_t fleet_level_needed(const struct buf *parsed);

/* Returns the `schedule` of a host update or a patch plan, or NULL. */
const struct msgpack_object *fleet_schedule_of(const struct msgpack_object *doc);
/* Copy the schedule that those documents of @parsed share to @ret, or "". -EINVAL: a hub cannot follow theirs. @e may
 * be NULL. */
int fleet_find_schedule(const struct buf *parsed, char ret[CALENDAR_BYTES_MAX], struct err *e);

/* Refuse what every site would: invalid values, and files that the rollout does not contain. */
int fleet_check_values(const struct buf *parsed, struct err *e);

/* Pack the field `secrets` of a site as a map. No error quotes it. */
int fleet_read_site_secrets(const char *text, struct buf *ret, struct err *e);

/* Refuse a rollout that puts one of its secrets into a field that is not write-only. Such a field is shown to viewers,
 * and quoted in errors, events and alerts. @parsed is from fleet_check_documents(). */
struct fleet_rollout_spec;
int fleet_check_secrets(const struct fleet_rollout_spec *r, const struct buf *parsed, struct err *e);

#endif
