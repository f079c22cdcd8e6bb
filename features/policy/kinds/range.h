/* SPDX-License-Identifier: Apache-2.0
 * Addresses and ports as ranges, so that policies compare their meaning. Everything is [any]. */
#ifndef KEDGE_POLICY_RANGE_H
#define KEDGE_POLICY_RANGE_H

#include <stdbool.h>
#include <stddef.h>

#define RANGE_ANY "any" /* every address, or every port */

enum range_relation { RANGE_EQUALS, RANGE_WITHIN, RANGE_OVERLAPS };

/* Is @value in that relation to @other? Anything but addresses, subnets and ports is compared as text.
 * Everything would overlap "any" or a subnet /0, so as @other these match only each other. */
bool range_matches(const char *value, enum range_relation relation, const char *other);
/* Do @values together contain all of the subnet or the ports @whole? */
bool range_is_covered(const char *whole, const char *const *values, size_t n);

#endif
