/* SPDX-License-Identifier: Apache-2.0
 * Finds what a restored VM cannot keep: labels that would send the original's clients to a copy, addresses that a
 * managed network can no longer give the VM, and NIC settings that only an admin may set. */
#include "features/backup/conflicts.h"

#include "agent/api/kinds.h"
#include "base/container_names.h"
#include "features/backup/internal.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CATCH_UP USEC_PER_SEC /* the wait for this node to apply what the leader has seen */

struct conflict_search {
	const struct msgpack_object *vm;
	struct definition_changes *changes;
};

static void drop_label(struct definition_changes *changes, const char *name)
{
	char word[NAME_BYTES_MAX + 2], *list = changes->dropped_labels;
	size_t end = list[0] ? strlen(list) - 1 : 0;

	(void)snprintf(word, sizeof word, " %s ", name);
	if (!strstr(list, word))
		text_fit(list + end, sizeof changes->dropped_labels - end, word);
}

/* If the VM's labels match all of @selector, drops the selector's labels from the copy. */
static void drop_matching_labels(const struct msgpack_object *selector, const struct conflict_search *q)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX], text[NAME_BYTES_MAX];

	for (size_t i = 0; unpack_pair(selector, i, &key, &value); i++)
		if (!unpack_str(key, name, sizeof name) || !unpack_str(value, text, sizeof text) ||
		    !definition_has_text(unpack_key(q->vm, "labels"), name, text))
			return;
	for (size_t i = 0; unpack_pair(selector, i, &key, &value); i++)
		if (unpack_str(key, name, sizeof name))
			drop_label(q->changes, name);
}

/* Drops the labels by which any object of the kind @ops would select the copy. Objects of other projects are
 * ignored. */
static void drop_labels_for_kind(struct task *t, const struct kind_ops *ops, const struct conflict_search *q)
{
	const char *kind = ops->kind->name;
	char after[NAME_BYTES_MAX] = "", next[1][NAME_BYTES_MAX], project[NAME_BYTES_MAX] = "", other[NAME_BYTES_MAX];
	struct store *store = t->backups->config.store;

	(void)store_project_of(store, "job", t->job.id, project);
	while (store_resource_names(store, kind, after, next, 1) > 0) {
		struct buf stored = {0};
		struct unpack u = {0};

		memcpy(after, next[0], sizeof after);
		if (project[0] && store_project_of(store, kind, after, other) && strcmp(project, other) != 0)
			continue;
		drop_matching_labels(kind_vm_selector(ops, definition_open_spec(store, kind, after, &stored, &u)), q);
		unpack_free(&u);
		buf_free(&stored);
	}
}

/* Drops the labels that would make the copy a member of its original's stack or recovery plan. */
static void drop_plan_labels(struct store *store, const struct conflict_search *q)
{
	char after[NAME_BYTES_MAX] = "", next[1][NAME_BYTES_MAX];

	if (unpack_key(unpack_key(q->vm, "labels"), STACK_LABEL))
		drop_label(q->changes, STACK_LABEL);
	while (store_resource_names(store, SITE_PLAN_KIND, after, next, 1) > 0) {
		struct buf stored = {0};
		struct unpack u = {0};

		memcpy(after, next[0], sizeof after);
		drop_matching_labels(
			unpack_key(definition_open_spec(store, SITE_PLAN_KIND, after, &stored, &u), "match-labels"), q);
		unpack_free(&u);
		buf_free(&stored);
	}
}

/* Drops all labels that would add the copy to its original's groups, and warns of that. */
static int labels_cb(struct task *t, void *arg)
{
	const struct conflict_search *q = arg;

	if (unpack_key(unpack_key(q->vm, "labels"), BACKUP_SET_KIND))
		drop_label(q->changes, BACKUP_SET_KIND);
	for (size_t i = 0; kind_ops_at(i); i++)
		if (kind_ops_at(i)->selects_vms)
			drop_labels_for_kind(t, kind_ops_at(i), q);
	drop_plan_labels(t->backups->config.store, q);
	if (q->changes->dropped_labels[0])
		task_warn(t, "the copy lacks the labels%sso that it gets no clients or patches of its original",
			  q->changes->dropped_labels);
	return 0;
}

bool conflicts_is_managed(struct store *store, const char *network, const char *address, bool *ret_is_outside)
{
	char subnet[NAME_BYTES_MAX] = "";
	struct buf stored = {0};
	struct in_addr parsed;
	struct unpack u = {0};
	bool managed = false;
	uint32_t first, last;

	(void)unpack_bool(unpack_key(definition_open_spec(store, "network", network, &stored, &u), "managed"),
			  &managed);
	(void)unpack_str(unpack_key(u.root, "subnet"), subnet, sizeof subnet);
	unpack_free(&u);
	buf_free(&stored);
	*ret_is_outside = managed && lan_subnet(subnet, &first, &last) && inet_pton(AF_INET, address, &parsed) == 1 &&
			  (ntohl(parsed.s_addr) < first || ntohl(parsed.s_addr) > last);
	return managed;
}

bool conflicts_find_user(struct store *store, const char *vm, const char *network, const char *key, const char *value,
			 char ret[NAME_BYTES_MAX])
{
	char (*names)[NAME_BYTES_MAX] = xcalloc(VMS_MAX, sizeof *names);
	size_t n = store_vms_saying(store, value, names, VMS_MAX);
	bool taken = false;

	for (size_t i = 0; i < n && !taken; i++) {
		struct buf stored = {0};
		struct unpack u = {0};
		const struct msgpack_object *nics =
			unpack_key(definition_open_spec(store, "vm", names[i], &stored, &u), "networks");

		for (size_t k = 0; k < unpack_count(nics) && strcmp(names[i], vm) != 0; k++)
			taken |= definition_has_text(unpack_at(nics, k), key, value) &&
				 (!network || definition_has_text(unpack_at(nics, k), "network", network));
		memcpy(ret, names[i], NAME_BYTES_MAX);
		unpack_free(&u);
		buf_free(&stored);
	}
	free(names);
	return taken;
}

/* Marks each NIC whose address is taken or outside its managed network's subnet, so that it gets a new address. */
static int addresses_cb(struct task *t, void *arg)
{
	struct store *store = t->backups->config.store;
	const struct conflict_search *q = arg;
	const struct msgpack_object *nics = unpack_key(q->vm, "networks");
	uint32_t bit = 1;

	for (size_t i = 0; bit && i < unpack_count(nics); i++, bit <<= 1) {
		char address[NAME_BYTES_MAX], network[NAME_BYTES_MAX], user[NAME_BYTES_MAX];
		bool is_outside;

		if (q->changes->taken_addresses & bit ||
		    !unpack_str(unpack_key(unpack_at(nics, i), "address"), address, sizeof address) ||
		    !unpack_str(unpack_key(unpack_at(nics, i), "network"), network, sizeof network) ||
		    !conflicts_is_managed(store, network, address, &is_outside))
			continue;
		if (is_outside)
			task_warn(t, "the VM has a new address, because %s is outside its network's subnet", address);
		else if (conflicts_find_user(store, t->spec.source.vm, network, "address", address, user))
			task_warn(t, "the VM has a new address, because another VM has %s", address);
		else
			continue;
		q->changes->taken_addresses |= bit;
	}
	return 0;
}

/* Drops the NIC settings that need an admin, if the job's caller is not one. An admin may have withdrawn those settings
 * since the point was taken. */
static void find_privileges(struct task *t, const struct conflict_search *q)
{
	const struct msgpack_object *nics = unpack_key(q->vm, "networks"), *nic;
	bool has_bridging = false, has_routing = false;

	for (size_t i = 0; t->spec.is_restricted && (nic = unpack_at(nics, i)); i++) {
		has_bridging |= unpack_count(unpack_key(nic, "trunk")) > 0 || unpack_key(nic, "any-mac");
		has_routing |= unpack_count(unpack_key(nic, "extra-addresses")) > 0 || unpack_key(nic, "forwards");
	}
	q->changes->drops_privileges |= has_bridging || has_routing;
	if (has_bridging)
		task_warn(t, "trunk and any-mac were left out, because only an admin can set them");
	if (has_routing)
		task_warn(t, "forwards and extra-addresses were left out, because only an admin can set them");
}

int conflicts_find(struct task *t, struct opened_point *point, struct definition_changes *changes)
{
	struct conflict_search q = {unpack_key(point->definition.root, "vm"), changes};
	int rc = hardware_find(t, point, changes);

	if (rc < 0)
		return rc;
	if (changes->name[0])
		return changes->is_drill ? 0 : task_call(t, labels_cb, &q);
	find_privileges(t, &q);
	return changes->network[0] ? 0 : task_call(t, addresses_cb, &q);
}

bool conflicts_find_more(struct task *t, const struct opened_point *point, struct definition_changes *changes)
{
	struct conflict_search q = {unpack_key(point->definition.root, "vm"), changes};
	uint32_t before = changes->taken_addresses;

	if (!strstr(t->error.keys.field, ".address") || task_sleep(t, CATCH_UP) < 0 ||
	    task_call(t, addresses_cb, &q) < 0 || changes->taken_addresses == before)
		return false;
	t->error = (struct err){0};
	return true;
}
