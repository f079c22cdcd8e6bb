/* SPDX-License-Identifier: Apache-2.0
 * Rate limits by the generic cell rate algorithm: each key has the time at which its past attempts stop counting. */
#include "net/throttle.h"

static size_t slot_of(const struct throttle *t, const char *key)
{
	uint64_t hash = t->seed;

	for (; *key; key++) {
		hash = (hash ^ (uint8_t)*key) * 0x9e3779b97f4a7c15ULL;
		hash ^= hash >> 32;
	}
	return hash % THROTTLE_SLOTS;
}

usec_t throttle_delay(const struct throttle *t, struct throttle_rate rate, const char *key, usec_t now)
{
	usec_t clear_at = t->clear_at[slot_of(t, key)], allowed = now + (rate.burst - 1) * rate.interval;

	return clear_at > allowed ? clear_at - allowed : 0;
}

void throttle_charge(struct throttle *t, struct throttle_rate rate, const char *key, usec_t now)
{
	usec_t *clear_at = &t->clear_at[slot_of(t, key)];

	*clear_at = (*clear_at > now ? *clear_at : now) + rate.interval;
}

void throttle_refund(struct throttle *t, struct throttle_rate rate, const char *key)
{
	usec_t *clear_at = &t->clear_at[slot_of(t, key)];

	*clear_at -= *clear_at > rate.interval ? rate.interval : *clear_at;
}
