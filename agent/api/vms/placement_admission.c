/* SPDX-License-Identifier: Apache-2.0
 * N+1 admission: warns of or refuses a change that leaves too little capacity for the failure of one node. */
#include "agent/api/vms/placement.h"

#include "agent/api/apply/apply.h"
#include "agent/api/objects/effects.h"
#include "agent/api/cluster/members.h"
#include "agent/api/requests/scope.h"
#include "agent/node/profiles.h"
#include "proto/resource/resource.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool placement_is_enforced(struct api *api)
{
	return strcmp(node_policy(api->node)->admission, "enforce") == 0;
}

/* While a node is down, that is the failure for which the capacity was reserved. */
bool placement_enforces_reserve(struct api *api)
{
	struct store_node *nodes = xcalloc(NODES_MAX, sizeof *nodes);
	size_t n = store_hosts(api->store, nodes, NODES_MAX);
	bool enforces = placement_is_enforced(api);

	for (size_t i = 0; i < n; i++)
		enforces &= !method_node_is_down(api, nodes[i].node) || store_node_is_off(&nodes[i]);
	free(nodes);
	return enforces;
}

/* The amount includes the VMs of other projects, so members do not get it. */
static void describe(struct api *api, const struct admission *a, char ret[ANSWER_BYTES_MAX])
{
	char size[32];

	size_format(a->shortfall_bytes, size, sizeof size);
	if (scope_is_member(api->caller))
		text_fit(ret, ANSWER_BYTES_MAX,
			 "this change leaves too little capacity for the failure of a node; stop or shrink a VM, or "
			 "contact an administrator");
	else
		(void)snprintf(ret, ANSWER_BYTES_MAX,
			       "this change leaves no capacity for %s of VMs%s%s; stop or shrink a VM, make one "
			       "preemptible, or add a node (kedge capacity)",
			       size, a->failed ? " after a failure of node " : "",
			       a->failed ? node_profile(api->node, a->failed)->name : "");
}

static void warn_of_selectors(const struct node *node, const struct vm_proposal *proposals, size_t n,
			      struct buf *warning)
{
	size_t count = 0;

	for (size_t i = 0; i < n; i++)
		if (node_matches_none(node, &proposals[i].rules) && ++count == 1)
			buf_printf(warning, "no node matches the placement of vm '%s'", proposals[i].rules.name);
	if (count > 1)
		buf_printf(warning, " and %zu more", count - 1);
	if (count > 0)
		buf_printf(warning, "; check nodes, zones and node-labels, and cpu");
}

/* The VMs may belong to other projects, so they are not named. */
void placement_add_effect(struct api *api, const struct admission *a, struct buf *effects)
{
	if (a->stranding)
		effect_add(effects, EFFECT_NO_FAILOVER, "node", node_profile(api->node, a->stranding)->name,
			   "gets a VM that cannot fail over: check its replicas, its placement and the capacity");
}

static struct node *suppose_profiles(struct api *api, const struct msgpack_object *documents)
{
	struct node_profile_spec *profiles = NULL;
	const struct msgpack_object *doc;
	char kind[NAME_BYTES_MAX];
	struct node *supposed;
	size_t n = 0;

	for (size_t i = 0; (doc = unpack_at(documents, i)); i++) {
		if (!unpack_str(unpack_key(doc, "kind"), kind, sizeof kind) || kind_named(kind) != &node_profile_kind)
			continue;
		profiles = xrealloc(profiles, (n + 1) * sizeof *profiles);
		profiles[n] = (struct node_profile_spec){0};
		note_read(&node_profile_kind, doc, &profiles[n]);
		(void)unpack_str(unpack_key(doc, "name"), profiles[n++].name, NAME_BYTES_MAX);
	}
	supposed = n > 0 ? node_suppose_profiles(api->node, profiles, n) : NULL;
	free(profiles);
	return supposed;
}

static void resolve_again(const struct node *supposed, const struct msgpack_object *documents,
			  struct vm_proposal *proposals, size_t n)
{
	struct vm_spec *spec = xcalloc(1, sizeof *spec);

	for (size_t i = 0; i < n; i++) {
		note_read(&vm_kind, apply_find(documents, "vm", proposals[i].rules.name), spec);
		node_resolve_rules(supposed, &spec->placement, spec->cpu, &proposals[i].rules);
	}
	free(spec);
}

int placement_admit(struct api *api, struct vm_proposal *proposals, size_t n, const struct msgpack_object *documents,
		    struct buf *ret_warning, struct buf *effects, struct err *e)
{
	char text[ANSWER_BYTES_MAX];
	struct node *supposed;
	struct admission a;
	int rc = node_admit(api->node, proposals, n, &a, e);

	if (rc < 0)
		return rc;
	describe(api, &a, text);
	if (a.shortfall_bytes > 0 && (a.failed ? placement_enforces_reserve(api) : placement_is_enforced(api)))
		return err_set_in(e, PROTO_E_CONFLICT, documents && n == 1 ? "memory" : "",
				  "refused by the placement policy: %s", text);
	supposed = suppose_profiles(api, documents);
	if (supposed) {
		resolve_again(supposed, documents, proposals, n);
		a.stranding = node_supposed_stranding(api->node, supposed, proposals, n);
	}
	placement_add_effect(api, &a, effects);
	warn_of_selectors(supposed ? supposed : api->node, proposals, n, ret_warning);
	node_supposed_free(supposed);
	if (a.shortfall_bytes > 0)
		buf_printf(ret_warning, "%s%s", ret_warning->len ? ". Also, " : "", text);
	buf_append(ret_warning, "", 1);
	return 0;
}

struct started {
	const char *warning;
};

#define S struct started
static const struct result_key vm_started_keys[] = {
	{"warning", RESULT_STRING | OR_ABSENT, FROM(warning), .help = "from admission control"},
	{0},
};
#undef S
const struct result vm_started_result = {"VmStarted", vm_started_keys};

int placement_admit_start(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct buf warning = {0};
	char name[NAME_BYTES_MAX] = "";
	struct vm_proposal proposal;
	int rc;

	(void)unpack_str(unpack_key(params, "name"), name, sizeof name);
	if (!node_propose_start(api->node, name, &proposal))
		return 0;
	rc = placement_admit(api, &proposal, 1, NULL, &warning, NULL, e);
	result_encode(&vm_started_result, &(struct started){(const char *)warning.data}, &c->result);
	buf_free(&warning);
	return rc;
}
