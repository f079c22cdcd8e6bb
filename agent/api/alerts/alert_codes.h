/* SPDX-License-Identifier: Apache-2.0
 * The table of alert codes, from which docs/reference/alerts.md is generated. [any] */
#ifndef KEDGE_API_ALERT_CODES_H
#define KEDGE_API_ALERT_CODES_H

#include "store/store.h"

#define ALERT_REMEDY_BYTES_MAX 300

/* Indexes into core_alerts. */
enum {
	ALERT_NO_QUORUM,
	ALERT_LEADER_UNRESPONSIVE,
	ALERT_REQUESTS_STALLED,
	ALERT_NODE_REJECTED,
	ALERT_NODE_DOWN,
	ALERT_NODE_SHUT_DOWN,
	ALERT_NODE_OUTDATED,
	ALERT_NODE_QUARANTINED,
	ALERT_NODE_DRAINED,
	ALERT_NODE_LEAVING,
	ALERT_NODE_ADDRESS_LEASED,
	ALERT_NODE_NAME_MISMATCH,
	ALERT_NODE_CLOCK_WRONG,
	ALERT_NODE_CLOCK_UNSYNCHRONIZED,
	ALERT_STATE_DIVERGED,
	ALERT_STATE_UNREADABLE,
	ALERT_AGENT_CRASHING,
	ALERT_HYPERVISOR_NOT_READY,
	ALERT_KVM_UNAVAILABLE,
	ALERT_MEMORY_OVERCOMMITTED,
	ALERT_LINK_SLOW,
	ALERT_SITE_SHUTDOWN,
	ALERT_REBOOT_FAILED,

	ALERT_LAN_UNAVAILABLE,
	ALERT_NETWORK_UNAVAILABLE,
	ALERT_NETWORK_UNENCRYPTED,

	ALERT_VM_NOT_RUNNING,
	ALERT_VM_RESTARTING,
	ALERT_VM_NO_FAILOVER,
	ALERT_PLACEMENT_VIOLATED,
	ALERT_FAILOVER_CAPACITY_LOW,
	ALERT_NODE_FLAPPING,
	ALERT_NODE_FAILS_VMS,
	ALERT_QOS_NOT_APPLIED,
	ALERT_VM_ADDRESS_MISMATCH,
	ALERT_NIC_NOT_APPLIED,
	ALERT_DISK_NOT_RELEASED,
	ALERT_DEVICE_UNAVAILABLE,

	ALERT_DISK_SPACE_LOW,
	ALERT_DISK_SLOW,
	ALERT_DISK_UNRESPONSIVE,
	ALERT_ENGINE_UNHEALTHY,
	ALERT_VOLUME_DEGRADED,
	ALERT_REPLICA_KEPT,
	ALERT_REPLICAS_DIFFER,
	ALERT_VOLUME_UNREADABLE,
	ALERT_VOLUME_UNVERIFIED,
	ALERT_STATE_NEARLY_FULL,
	ALERT_EXPORT_UNAVAILABLE,
	ALERT_JOB_FAILED,
	ALERT_CERTIFICATE_EXPIRES,
	ALERT_CA_ROTATION_INCOMPLETE,

	ALERT_CODES
};

struct alert_type {
	const char *code;             /* public and stable: monitoring matches on it */
	const char *legacy_key;       /* the key prefix under which it is stored; NULL: the code */
	enum alert_severity severity; /* the usual one; @cause names the exceptions */
	const char *cause;            /* Markdown sentences, for the reference page */
	const char *remedy;           /* shown with the alert; NAME stands for its object */
	const char *resolved;         /* event text when it clears; NULL: "resolved: " and the alert's text */
	const char *object_kind;      /* members of a project see it for their objects of this kind; NULL: never */
	/* It describes the site or a deliberate choice. Any other new alert fails the fleet rollout whose object it
	 * names. */
	bool is_advisory;
};

extern const struct alert_type core_alerts[];

/* Of the core and all features. NULL past the last. */
const struct alert_type *alert_type_at(size_t i);

/* The key that identifies the alert @code about @instance in the replicated state. */
void alert_key(const struct alert_type *code, const char *instance, char ret[ALERT_KEY_BYTES_MAX]);

/* The same for an alert with an object_kind. @id tells objects of the same name apart. */
void alert_key_of_object(const struct alert_type *code, const char *object, uint64_t id, const char *project,
			 char ret[ALERT_KEY_BYTES_MAX]);

/* [loop] The project of a stored alert, or "". If its key has only a name, that of the object with this name. */
void alert_project(struct store *store, const char *key, const char *object, char ret[NAME_BYTES_MAX]);

/* The code of a stored key; NULL if this release does not recognize it. */
const struct alert_type *alert_code_of_key(const char *key);

/* The remedy of @code, with @object in place of NAME. */
void alert_remedy(const struct alert_type *code, const char *object, char ret[ALERT_REMEDY_BYTES_MAX]);

#endif
