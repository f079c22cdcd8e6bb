/* SPDX-License-Identifier: Apache-2.0
 * The methods that add, replace and empty nodes, and that recover from a lost majority. Everything is [loop]. */
#ifndef KEDGE_API_MEMBERS_H
#define KEDGE_API_MEMBERS_H

#include "agent/api/requests/methods.h"

/* methods_join.c */
int method_node_add(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_added(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* The last step of token.create: add @token to @c, with the node that it replaces. */
int method_token_add(struct api *api, const struct msgpack_object *params, const struct command_token_add *token,
		     struct change *c, struct err *e);

/* methods_node.c: the checks of node.remove that are not the store's, for a node that must be down. */
int method_check_dead_node(struct api *api, const struct store_node *node, struct err *e);

/* methods_leave.c */
extern const struct param params_evacuate[];
int method_node_evacuate(struct api *api, const struct msgpack_object *params, struct change *c, struct err *e);
int method_node_removal(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
/* The same checks for a leaving node that is up. */
int method_check_emptied_node(struct api *api, const struct store_node *node, struct err *e);
/* Leader only: the request that the removal of @node needs now. */
enum removal_request { REMOVAL_WAITS, REMOVAL_DRAINS, REMOVAL_REMOVES };
enum removal_request method_node_removal_request(struct api *api, const struct store_node *node);
/* Warn of the replicas and the votes that the cluster will lack without the running @node. */
void method_node_warn_of_removal(struct api *api, const struct store_node *node, struct buf *effects);
/* Do the other nodes have enough copies of its volumes, files and snapshots? */
bool method_node_is_copied(struct api *api, const struct store_node *node, char ret_progress[ANSWER_BYTES_MAX]);
/* The node in the parameter `name`. */
int method_node_named(struct api *api, const struct msgpack_object *params, struct store_node *ret, struct err *e);
bool method_node_is_up(struct api *api, node_id_t node);
bool method_node_is_down(struct api *api, node_id_t node);

/* node_references.c */
struct kind;
/* Does the stored object @name name @node? */
bool method_names_node(struct api *api, const struct kind *k, const char *name, const char *node);
/* @text follows the object's name, and says what the node's removal means for it. */
typedef void (*node_reference_cb)(void *ctx, const char *kind, const char *name, const char *text);
void method_node_references(struct api *api, const struct store_node *node, node_reference_cb found, void *ctx);

/* methods_recover.c */
extern const struct param params_recover[], params_skip[];
int method_recovery_skip(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_recovery_plan(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);
int method_recovery_run(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e);

extern const struct result node_drain_result, node_removal_result, node_added_result, token_result,
	recovery_plan_result, recovery_run_result, recovery_skip_result;

/* clang-format off */
#define MEMBERS_METHODS \
	{"node.removal", METHOD_READ, VERB_READ, "node", params_name, .is_strict = true, .read = method_node_removal, \
	 .result = &node_removal_result, \
	 .summary = "Read what remains to be done before the running node can be removed"}, \
	{"node.evacuate", METHOD_DERIVED, VERB_DELETE, "node", params_evacuate, .is_strict = true, \
	 .change = method_node_evacuate, .summary = "Move the node's data to other nodes, and optionally remove it"}, \
	{"recovery.plan", METHOD_NODE, VERB_ADMINISTER, "cluster", .is_strict = true, .read = method_recovery_plan, \
	 .on_core = true, .result = &recovery_plan_result, \
	 .summary = "Read what a recovery from a lost majority would lose"}, \
	{"recovery.skip", METHOD_NODE, VERB_ADMINISTER, "cluster", params_skip, .is_strict = true, \
	 .read = method_recovery_skip, .on_core = true, .result = &recovery_skip_result, \
	 .summary = "Discard a change on which kedged crashes"}, \
	{"recovery.run", METHOD_NODE, VERB_ADMINISTER, "cluster", params_recover, .is_strict = true, \
	 .read = method_recovery_run, .on_core = true, .result = &recovery_run_result, \
	 .summary = "Recover from a lost majority (may lose data)"}
/* clang-format on */

#endif
