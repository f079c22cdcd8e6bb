/* SPDX-License-Identifier: Apache-2.0
 * How a feature joins kedged: features/NAME/api defines NAME_feature. See docs/internals/adding-a-feature.md. */
#ifndef KEDGE_AGENT_API_FEATURE_H
#define KEDGE_AGENT_API_FEATURE_H

#include "agent/api/kinds.h"
#include "agent/api/metric.h"
#include "agent/api/alerts/troubles.h"

struct silences;
struct standby_check;

/* A client whose ClientHello asks for a feature's protocol. It has proved nothing yet. */
struct feature_client {
	enum { CLIENT_HTTP, CLIENT_FLEET, CLIENT_SNAPSHOT } protocol;
	int fd; /* borrowed */
	const char *host;
	struct message_bin hello;
};

/* What the core has done, as struct node_env and struct consensus_callbacks describe it. */
struct feature_event {
	enum { EVENT_COMMITTED, EVENT_VM_RESUMES } type;
	usec_t duration; /* of the commit */
};

enum login_admission {
	LOGIN_REFUSED,     /* the client was told why, and the connection is closing */
	LOGIN_LOGOUT_ONLY, /* the login gives no rights now, and the principal is only for this login.end request */
	LOGIN_ADMITTED,
};

/* Will a node get at its files after a reboot? */
struct node_lock {
	bool may_be_locked, cannot_unlock;
};

/* Everything is optional, and runs on the service loop unless it is in @core. Each table ends with an empty row. */
struct feature {
	size_t state_bytes; /* for feature_state() */
	const struct kind_ops *const *kinds;
	const struct method *methods;
	const struct alert_type *alerts;
	const struct metric *metrics;
	const struct job_kind *const *jobs;
	const struct standby_check *standby_checks; /* agent/api/standby/checks.h */
	void (*find_alerts)(struct trouble_list *l);
	/* Add a silence for each of the @n recorded alerts whose messages it withholds (agent/api/alerts/silences.h).
	 */
	void (*withhold)(struct api *api, const struct store_alert *alerts, size_t n, struct silences *all);
	/* Returns the one of the @n alerts in @all that reports the fault of which @alert is a symptom, or NULL. It has
	 * the same object, and at least the same severity. */
	const struct store_alert *(*find_cause)(struct api *api, const struct store_alert *alert,
						const struct store_alert *all, size_t n);
	void (*collect)(struct api *api, struct buf *out); /* with metric_put() */

	/* The controller. Features open in the order of their list, and close in reverse. */
	void (*open)(struct api *api);
	/* In each loop iteration, before and after the requests. True: there is more to do immediately. */
	bool (*prepare)(struct api *api);
	bool (*step)(struct api *api);
	void (*close)(struct api *api); /* cancel all work */
	void (*free)(struct api *api);  /* after the loop has ended */

	struct {
		void (*frame)(struct api *api, node_id_t from, const uint8_t *p,
			      size_t n); /* any that the core ignores */
		void (*link_down)(struct api *api, node_id_t node);
		bool (*client)(struct api *api, const struct feature_client *client); /* true: it is dealt with */
		void (*refusal)(struct api *api, const char *host, const char *why);  /* of a connection */
		void (*response)(const struct request *r);
		void (*event)(struct api *api, const struct feature_event *event);
	} on;

	struct {
		/* May @admit refuse an object of @k in this change? */
		bool (*judges)(struct api *api, const struct change *c, const struct kind *k);
		/* @project: NULL for the one that the object has. */
		int (*admit)(struct api *api, const struct change *c, const struct kind_ops *ops, void *spec,
			     const char *project, struct err *e);
		/* Judge all that an apply or a deletion has planned. It may add conditions to @c. */
		int (*check_change)(struct api *api, const struct msgpack_object *params, struct change *c,
				    struct err *e);
		/* Leave @ret empty to keep @doc. */
		void (*fill_defaults)(struct api *api, const struct change *c, const struct kind_ops *ops,
				      const struct msgpack_object *doc, const char *name, struct buf *ret);
		/* Fit the flat @doc to what exists before its project is found, or leave @ret empty. */
		int (*amend)(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
			     struct err *e);
		/* Add to an apply whose documents are all planned, with these @changes. */
		int (*finish_apply)(struct api *api, struct change *c, const struct msgpack_object *changes,
				    struct err *e);
		/* Add what the VM @doc needs from a job, or leave @ret empty. PROTO_E_NOT_YET: the job is not done. */
		int (*complete_vm)(struct api *api, struct change *c, const struct msgpack_object *doc, struct buf *ret,
				   struct err *e);
		/* Add the command that frees the name of @v, a disk of a deleted VM. */
		int (*set_aside)(struct api *api, const struct store_volume *v, struct change *c, struct err *e);
		/* True: it has set the delegate of @a, which plans this dry run of a directory. */
		bool (*preview_directory)(struct api *api, const struct msgpack_object *params, struct applying *a);
		/* What has this IP address in @network, in the store or in the request, such as "a load balancer"; or
		 * NULL. */
		const char *(*address_user)(struct api *api, const struct apply_places *places, const char *network,
					    const char *address);
		/* Append a struct used_subnet (agent/api/vms/subnets.h) for each that a managed network could hide. */
		void (*list_subnets)(struct api *api, struct buf *ret);
		/* For a secret whose value is fetched from outside. */
		int (*check_secret)(struct plan *plan, struct mistake *m);
		void (*pack_secret_status)(struct api *api, const char *name, struct pack *p);
	} objects;

	/* For certificates with net_identity_is_login(). */
	struct {
		enum login_admission (*admit)(struct api *api, struct net_conn *conn, const uint8_t *request, size_t n,
					      struct principal *ret);
		bool (*has_ended)(struct api *api, const struct net_identity *certificate);
	} logins;

	struct {
		void (*admit)(struct api *api, const struct command_node_add *add, struct change *c);
		void (*pack_welcome)(struct api *api, struct pack *p);
		/* A VM whose data keeps @node from leaving @others, or NULL. */
		const char *(*needed_by)(struct api *api, node_id_t node, uint64_t others);
	} nodes;

	/* These run beside Raft and the leases, with a state of their own. Use them only for what must fail over, and
	 * bound their work. */
	struct {
		/* Before the node's files are opened. It may block. */
		void (*before_start)(const struct config *config, struct guard_link *guard);
		void (*step)(struct api *api);
		/* Add to this node's report to the leader (agent/api/objects/controller.h). False: there is nothing. */
		bool (*report)(struct api *api, struct pack *p);
		void (*close)(struct api *api);
		void (*find_lock)(struct store *store, const struct store_node *node,
				  struct node_lock *ret); /* on both */
	} core;
};

/* Generated from the list in features/CMakeLists.txt. It ends with NULL. */
extern const struct feature *const registered_feature[];

/* Run the next statement with *f pointing to each feature that has @hook. */
#define FEATURES_WITH(hook)                                                \
	for (const struct feature *const *f = registered_feature; *f; f++) \
		if ((*f)->hook)

/* The state of @feature, which is zero at first. */
void *feature_state(struct api *api, const struct feature *feature);

/* NULL: there is none. */
const struct job_kind *features_job_kind(const char *name);

void features_close(struct api *api);
void features_free(struct api *api);

bool features_judge(struct api *api, const struct change *c, const struct kind *k);
[[nodiscard]] int features_admit(struct api *api, const struct change *c, const struct kind_ops *ops, void *spec,
				 const char *project, struct err *e);
[[nodiscard]] int features_check_change(struct api *api, const struct msgpack_object *params, struct change *c,
					struct err *e);
const char *features_address_user(struct api *api, const struct apply_places *places, const char *network,
				  const char *address);
enum login_admission features_admit_login(struct api *api, struct net_conn *conn, const uint8_t *request, size_t n,
					  struct principal *ret);
bool features_login_has_ended(struct api *api, const struct net_identity *certificate);
const char *features_need_node(struct api *api, node_id_t node, uint64_t others);
struct node_lock features_lock_of(struct store *store, const struct store_node *node);

#endif
