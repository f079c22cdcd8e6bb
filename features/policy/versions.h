/* SPDX-License-Identifier: Apache-2.0
 * Relates installed versions to those in a security feed.
 *
 * The feed lists a stable release's fixed versions one by one, and debsecan takes every other one for vulnerable. A
 * version that is newer than all that the feed has of its branch is therefore judged as the newest of those. */
#ifndef KEDGE_FEATURES_POLICY_VERSIONS_H
#define KEDGE_FEATURES_POLICY_VERSIONS_H

struct json_t;

/* In the order of dpkg. */
int versions_compare(const char *a, const char *b);

/* Indexes the feed's @rows up to an empty line, and overwrites them. Free the result with json_decref(). */
struct json_t *versions_index(char *rows);

/* The version as which @installed is judged. @index may be NULL. */
const char *versions_as_listed(const struct json_t *index, const char *source, const char *installed);

#endif
