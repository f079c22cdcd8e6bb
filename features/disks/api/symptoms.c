/* SPDX-License-Identifier: Apache-2.0
 * Several checks watch each disk, so one fault can trip more than one. This finds the alert that stands for the fault.
 *
 * A warning about wear or a few errors can last for months, so it never stands for a disk that has become slow. */
#include "features/disks/api/symptoms.h"

#include "agent/api/alerts/alert_codes.h"
#include "features/disks/api/disks.h"

#include <stdio.h>
#include <string.h>

#define SLOW_VOLUMES "volumes-disk-slow node-disk-slow "

/* What an alert is about. A set of disks has a bit for each device of the report, and one for each file system. */
enum place { STATE, VOLUMES, ANY_POOL, DEVICE };
#define BIT_OF(place) (1ULL << (DISK_DEVICES_MAX + (place)))

/* A row explains only later ones. Of the alerts about slowness, that which is raised first explains the others. */
static const struct rule {
	const char *code;
	enum place place;
	const char *explains;
} rules[] = {
	{"disk-unresponsive", STATE, " disk-slow " SLOW_VOLUMES},
	{"disk-failing", VOLUMES, " disk-unhealthy disk-warning disk-slow " SLOW_VOLUMES},
	{"disk-unhealthy", DEVICE, " raid-degraded disk-errors "},
	{"raid-degraded", DEVICE, ""},
	{"disk-errors", VOLUMES, " disk-warning "},
	{"disk-warning", DEVICE, ""},
	{"disk-slow", STATE, " " SLOW_VOLUMES},
	{"volumes-disk-slow", VOLUMES, " node-disk-slow "},
	{"node-disk-slow", ANY_POOL, ""},
};

/* Returns NULL if @alert is not about a disk. */
static const struct rule *rule_of(const struct store_alert *alert)
{
	const struct alert_type *type = alert_code_of_key(alert->key);

	for (size_t i = 0; type && i < ARRAY_LEN(rules); i++)
		if (strcmp(rules[i].code, type->code) == 0)
			return &rules[i];
	return NULL;
}

/* Whether the string @key of @device names the device in the key of @alert. */
static bool names_device_of(const struct node_disks *disks, const struct msgpack_object *device, const char *key,
			    const struct store_alert *alert)
{
	char name[NAME_BYTES_MAX], own[ALERT_KEY_BYTES_MAX];

	if (!unpack_str(unpack_key(device, key), name, sizeof name))
		return false;
	disks_key_of_device(alert_code_of_key(alert->key), disks->node, name, own);
	return strcmp(own, alert->key) == 0;
}

/* Returns the set of disks that @alert is about. That of an md array includes its faulty members. */
static uint64_t disks_in(const struct node_disks *disks, const struct store_alert *alert, enum place place)
{
	const struct msgpack_object *device;
	uint64_t set;

	if (place == ANY_POOL && disks->has_slow_named_pool)
		return 0;
	place = place == ANY_POOL ? VOLUMES : place;
	set = place == DEVICE ? 0 : BIT_OF(place);
	for (size_t i = 0; i < DISK_DEVICES_MAX && (device = unpack_at(unpack_key(disks->report, "devices"), i)); i++) {
		bool is_in = false;

		if (place == DEVICE)
			is_in = names_device_of(disks, device, "name", alert) ||
				names_device_of(disks, device, "failed_in", alert);
		else
			(void)unpack_bool(unpack_key(device, place == STATE ? "has_state" : "has_volumes"), &is_in);
		set |= (uint64_t)is_in << i;
	}
	return set;
}

/* Returns the alert with the earliest rule among those that explain @alert, or NULL. */
static const struct store_alert *find_direct_cause(const struct node_disks *disks, const struct store_alert *alert,
						   const struct store_alert *all, size_t n)
{
	const struct rule *own = rule_of(alert), *best = own;
	const struct store_alert *cause = NULL;
	char word[NAME_BYTES_MAX];

	if (!own)
		return NULL;
	(void)snprintf(word, sizeof word, " %s ", own->code);
	for (const struct store_alert *other = all; other < all + n; other++) {
		const struct rule *rule = strcmp(other->object, alert->object) == 0 ? rule_of(other) : NULL;

		if (rule && rule < best && strstr(rule->explains, word) &&
		    disks_in(disks, other, rule->place) & disks_in(disks, alert, own->place)) {
			best = rule;
			cause = other;
		}
	}
	return cause;
}

const struct store_alert *symptoms_find_cause(const struct node_disks *disks, const struct store_alert *alert,
					      const struct store_alert *all, size_t n)
{
	const struct store_alert *root = NULL;

	while ((alert = find_direct_cause(disks, alert, all, n)))
		root = alert;
	return root;
}

static bool has_slow_named_pool(struct api *api, node_id_t node)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);
	struct engine_status s;

	for (size_t i = 0; i < n; i++)
		if (store_volume_on(&volumes[i], node) && node_replica_status(api->node, &volumes[i], node, &s) &&
		    s.pool[0] && s.usual_flush_us && s.slow_flush_us)
			return true;
	return false;
}

const struct store_alert *disks_find_cause(struct api *api, const struct store_alert *alert,
					   const struct store_alert *all, size_t n)
{
	const struct rule *rule = rule_of(alert);
	struct node_disks disks = {.node = rule ? method_find_node(api, alert->object) : 0};

	if (!disks.node)
		return NULL;
	disks.report = disks_report(api, disks.node);
	disks.has_slow_named_pool = rule->place == ANY_POOL && has_slow_named_pool(api, disks.node);
	return symptoms_find_cause(&disks, alert, all, n);
}
