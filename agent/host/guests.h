/* SPDX-License-Identifier: Apache-2.0
 * The guests of this node as processes: the hypervisor module makes them, a pidfd tells when one is gone. */
#ifndef KEDGE_HOST_GUESTS_H
#define KEDGE_HOST_GUESTS_H

#include "hypervisor/health/health.h"
#include "agent/host/guard_link.h"
#include "hypervisor/hypervisor.h"
#include "agent/node/node.h"
#include "proto/call.h"

struct uv_loop_s;
struct cards;
struct guests;
struct volumes;

/* How a request is answered, once: 0 with one packed value, or a PROTO_E_* with a text. */
struct request;
typedef void (*guests_answer)(struct request *r, int code, const char *text, const struct buf *result);

/* What health checks require. The pointers must outlive the guests. */
struct guests_health_config {
	const char *node; /* this node's name */
	struct store *store;
	void (*check_of)(struct store *store, const char *vm, struct health_check *ret);
	struct caller caller;
};

struct guests_config {
	struct uv_loop_s *loop;
	const char *dir;       /* the node's folder */
	const char *guest_dir; /* see agent/host/guest_files.h */
	const char *uri;       /* of libvirt; "none": this node runs no VMs */
	const char *accel;     /* as struct hypervisor_config has it */
	uint32_t reconnect;    /* likewise */
	const char *listen;    /* likewise */
	bool has_quick_start;  /* likewise */
	struct hypervisor_uids uids;
	struct cards *cards;
	struct guard_page *page;
	struct guard_link *guard;
	guests_answer answer;
	struct guests_health_config health;
	void (*platform_of)(void *ctx, const char *vm, struct hypervisor_platform *ret);
	bool (*hostdevs_of)(void *ctx, const char *vm, struct hypervisor_hostdevs *ret); /* false: not known yet */
	void *ctx;
};

/* [loop] Load the module and connect; with uri "none" nothing is loaded and nothing can be started. Blocks for a
 * moment: call before the loop runs. */
[[nodiscard]] int guests_open(const struct guests_config *config, struct guests **ret, struct err *e);

/* [loop] L17: take over what runs and has a slot, end what runs without one, give back slots without a process. */
void guests_adopt(struct guests *g, struct node *node);

/* [loop] What the node has, for node_set_info(). */
void guests_info(const struct guests *g, struct peer_node_info *ret);
/* [loop] Would a guest that starts now use KVM? */
bool guests_use_kvm(const struct guests *g);

/* [loop] Once per turn: guests that were paused by a lost disk go on when it is served again, and learn what grew. */
void guests_step(struct guests *g, const struct volumes *volumes);

/* [loop] In words, why the guest lacks disks of its VM; "" if it has all. NULL if it has those that it started with. */
const char *guests_missing_disks(struct guests *g, const char *vm, uint64_t gen);
/* [loop] Add to @ret which attachments the guest of @row has, and whether other disks are on their way. */
void guests_report_disks(struct guests *g, const struct store_vm *row, struct peer_wait *ret);
/* [loop] Why a USB device that is plugged in cannot be reconnected; "" or NULL if there is none. */
const char *guests_missing_usb(struct guests *g, const char *vm, uint64_t gen);
/* [loop] Likewise, why a size or a limit is not in effect. The text begins with GUEST_QOS_FAILED. */
#define GUEST_QOS_FAILED "cannot apply "
const char *guests_qos_problem(struct guests *g, const char *vm, uint64_t gen);
/* [loop] What a resizable guest has now; zero for other guests. */
struct vm_size guests_live_size(struct guests *g, const char *vm, uint64_t gen);

/* What a start needs besides the VM's row. */
struct guests_start {
	const char *seed; /* the path of its disk for cloud-init, or ""; NULL: missing, so nothing is prepared */
	char stamp[HYPERVISOR_STAMP_BYTES];
	char generation[40];
	uint32_t cpu_level;
	bool has_fixed_layout;
	const char *incoming; /* the description of the running guest that it receives; NULL: it boots */
};

/* [loop] The effects of struct node_env. */
void guests_start(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		  const struct volumes *volumes);
/* Like vm_describe() of struct node_env, without the content of the seed. */
bool guests_describe(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		     const struct volumes *volumes, struct buf *ret);
int guests_verify(struct guests *g, const struct store_vm *vm, const struct volumes *volumes);
void guests_promote(struct guests *g, const struct store_vm *vm, const struct volumes *volumes);
/* Like vm_rehearse(). With @has_seed, the scratch VM gets a blank cloud-init disk. */
void guests_rehearse(struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		     const struct volumes *volumes, bool has_seed);
void guests_cancel_rehearsal(struct guests *g);
void guests_resume(struct guests *g, const char *vm, uint64_t gen);
void guests_shutdown(struct guests *g, const char *vm, uint64_t gen);
void guests_kill(struct guests *g, const char *vm, uint64_t gen);
/* Is there a process of @vm that was killed, can execute nothing any more, and does not end? */
bool guests_lingers(const struct guests *g, const char *vm);
void guests_forget(struct guests *g, const char *vm, uint64_t gen);
void guests_watch(struct guests *g, size_t slot);
void guests_freeze(struct guests *g, size_t slot);

/* [loop] @cb gets the events MIGRATION, MIGRATION_CHANGED and, of an outgoing guest, PAUSED. */
typedef void (*guests_migration_cb)(void *ctx, const struct hypervisor_event *ev);
void guests_on_migration(struct guests *g, guests_migration_cb cb, void *ctx);
/* [loop] Returns false, and does not take the request's descriptor, if the guest is frozen or gone. From
 * HYPERVISOR_DESCRIBE on, the guest is left alone until the log has ended that migration. */
bool guests_migrate(struct guests *g, const char *vm, uint64_t gen, const struct hypervisor_migration *request);
bool guests_has_resumed(struct guests *g, const char *vm, uint64_t gen);

/* [loop] vm.agent of a guest that runs here: @params as docs/internals/wire.md has them. The answer follows after some
 * seconds at the latest. */
struct msgpack_object;
void guests_ask_agent(struct guests *g, struct request *r, const struct store_vm *vm,
		      const struct msgpack_object *params);
/* [loop] The same for a command that kedged has composed for @r. Nothing of the order is kept. */
struct guests_order {
	const char *command;
	const struct buf *result; /* of @r, if the agent succeeds */
	const char *remedy;       /* ends the error if the guest has no agent */
};
void guests_order_agent(struct guests *g, struct request *r, const struct store_vm *vm,
			const struct guests_order *order);
/* [loop] The same for kedged's own commands to generation @gen of @vm. @cb gets the JSON response, or NULL and the
 * reason with its code: -ENOTCONN if the guest has no agent, and -EOPNOTSUPP if the agent has refused the command. It
 * is not called after guests_close(). Without @cb, guests_close() still sends the command if the agent is idle. False:
 * the guest cannot run now, and nothing was sent. */
typedef void (*guests_agent_cb)(void *ctx, const char *response, int code, const char *reason);
bool guests_call_agent(struct guests *g, const char *vm, uint64_t gen, const char *command, guests_agent_cb cb,
		       void *ctx);
/* [loop] Drop the callbacks that have @ctx. */
void guests_cancel_calls(struct guests *g, const void *ctx);
/* [loop] The generation of the process that @vm has on this node, or 0. */
uint64_t guests_generation(const struct guests *g, const char *vm);
/* [loop] A pinned guest does not begin to migrate. Returns false if the guest is gone, or is migrating already. */
bool guests_pin(struct guests *g, const char *vm, uint64_t gen, bool is_pinned);
bool guests_is_pinned(struct guests *g, const char *vm, uint64_t gen);
/* [loop] Whether the guest is a container, whose agent is kedge-init. */
bool guests_is_container(struct guests *g, const char *vm, uint64_t gen);
/* The results of guests_ask_agent() and guests_ask_screen(). */
extern const struct result guests_agent_result, guests_screen_result;
/* vm.screen of a guest that runs here; docs/internals/wire.md has @params. */
void guests_ask_screen(struct guests *g, struct request *r, const struct store_vm *vm,
		       const struct msgpack_object *params);

/* [loop] Leave the guests as they are and close every handle; the memory goes with the loop's last turn.
 * False: a thread is still inside libvirt. */
bool guests_close(struct guests *g);
/* [loop] After the loop has ended. NULL is allowed; returns NULL. */
struct guests *guests_free(struct guests *g);

/* [loop] Pack a map from each guest that can run to its generation and its enum health_result. Without ha.check, a
 * guest passes. */
void guests_pack_health(struct guests *g, struct pack *p);

/* [loop] The same result for one guest. */
enum health_result guests_health(struct guests *g, const char *vm, uint64_t gen);

#endif
