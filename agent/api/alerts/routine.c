/* SPDX-License-Identifier: Apache-2.0
 * Routine transitions. Grace periods are bounded, so a transition that stalls still raises its alert. */
#include "agent/api/alerts/routine.h"

#include "agent/api/alerts/alert_codes.h"

#include <string.h>

#define GRACE               (60 * USEC_PER_SEC)
#define GRACE_BLOCKED       (10 * USEC_PER_SEC) /* for a starting VM that reports what it is waiting for */
#define IMAGE_BYTES_PER_SEC (10ULL << 20)       /* the slowest initialization that is considered normal */

/* Also bounded if a wrong clock has put @wall in the future. */
static bool is_within(uint64_t wall, usec_t period)
{
	uint64_t now = clock_cluster();

	return (now > wall ? now - wall : wall - now) < period;
}

bool routine_node_is_new(const struct store_node *node)
{
	return is_within(node->joined, GRACE);
}

bool routine_node_is_joining(const struct store_node *node, const struct node_peer_status *status)
{
	return routine_node_is_new(node) && is_within(node->joined, status->silent);
}

static bool is_recorded(struct api *api, const struct alert_type *code, const char *object)
{
	char key[ALERT_KEY_BYTES_MAX];

	alert_key(code, object, key);
	return store_has_alert(api->store, key);
}

bool routine_node_was_shut_down(struct api *api, const struct store_node *node)
{
	struct node_peer_status status;

	node_peer_status(api->node, node->node, &status);
	/* A new leader clears info.wall, so this is a report from the current term. */
	if (node_leads(api->node) && status.heard && status.info.wall)
		return status.info.draining;
	return is_recorded(api, &core_alerts[ALERT_NODE_DRAINED], node->name) ||
	       is_recorded(api, &core_alerts[ALERT_NODE_SHUT_DOWN], node->name);
}

bool routine_drain_is_unrecorded(struct api *api)
{
	struct store_node self;

	if (store_node(api->store, api->self, &self) && store_node_is_off(&self))
		return false;
	return node_is_draining(api->node) && !is_recorded(api, &core_alerts[ALERT_NODE_DRAINED], api->name);
}

static bool replica_is_healthy(struct api *api, const struct store_volume *volume, const struct store_replica *replica)
{
	struct node_peer_status node;
	struct engine_status engine;

	node_peer_status(api->node, replica->node, &node);
	if (!node.lease || !node.info.has_engine || replica->lost || replica->leaving ||
	    store_replica_lost_power(replica))
		return false;
	return !node_replica_status(api->node, volume, replica->node, &engine) || !engine.broken;
}

static bool is_provisioning(struct api *api, const struct store_volume *volume)
{
	bool never_synced = volume->degraded == volume->created;
	struct store_image image;
	usec_t allowed = GRACE;

	if (!(volume->filling || never_synced) || volume->deleting)
		return false;
	for (size_t i = 0; i < volume->n_members; i++)
		if (!replica_is_healthy(api, volume, &volume->members[i]))
			return false;
	if (store_volume_is_restoring(volume))
		return store_volume_has_restore(api->store, volume->id);
	if (volume->image[0] && store_image(api->store, volume->image, &image))
		allowed += image.size / IMAGE_BYTES_PER_SEC * USEC_PER_SEC;
	return is_within(volume->created, allowed);
}

bool routine_volume_is_provisioning(struct api *api, const struct store_volume *volume)
{
	return volume->n_members >= volume->replicas && is_provisioning(api, volume);
}

/* A VM does not wait for replicas that its volumes begin without. */
bool routine_vm_is_provisioning(struct api *api, const struct store_vm *vm)
{
	size_t n;
	const struct store_volume *volumes = node_volumes(api->node, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(volumes[i].vm, vm->spec.name) == 0 &&
		    (volumes[i].filling || volumes[i].n_members >= volumes[i].replicas) &&
		    is_provisioning(api, &volumes[i]))
			return true;
	return false;
}

bool routine_vm_is_starting(struct api *api, const struct store_vm *vm, const char *state, const char *waits)
{
	if (vm->fails > 0)
		return false;
	if (strcmp(state, "running") != 0 && node_awaits_turn(api->node, vm->spec.name))
		return true;
	if (vm->owner == 0)
		return routine_vm_is_provisioning(api, vm) || (!waits[0] && is_within(vm->since, GRACE));
	return strcmp(state, "starting") == 0 && is_within(vm->since, waits[0] ? GRACE_BLOCKED : GRACE);
}

bool routine_vm_is_settled(const struct store_vm *vm, const char *state, const char *waits)
{
	bool crashed_recently = vm->fails > 0 && is_within(vm->since, STORE_STABLE);

	return strcmp(state, "running") == 0 && !waits[0] && !vm->deleting && !crashed_recently;
}
