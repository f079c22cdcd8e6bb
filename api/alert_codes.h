/* SPDX-License-Identifier: Apache-2.0
 * The table of alert codes, from which docs/reference/alerts.md is generated. [any] */
#ifndef KEDGE_API_ALERT_CODES_H
#define KEDGE_API_ALERT_CODES_H

#include "store/store.h"

#define ALERT_REMEDY_BYTES_MAX 300

enum alert_code {
	ALERT_NO_QUORUM,
	ALERT_NODE_REJECTED,
	ALERT_NODE_DOWN,
	ALERT_NODE_SHUT_DOWN,
	ALERT_NODE_OUTDATED,
	ALERT_NODE_QUARANTINED,
	ALERT_NODE_DRAINED,
	ALERT_NODE_LEAVING,
	ALERT_NODE_NAME_MISMATCH,
	ALERT_STATE_DIVERGED,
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
	ALERT_NODE_OVERHEATING,
	ALERT_BUDGET_WARNING,
	ALERT_BUDGET_EXCEEDED,
	ALERT_POLICY_VIOLATED,
	ALERT_QOS_NOT_APPLIED,
	ALERT_VM_ADDRESS_MISMATCH,
	ALERT_DISK_NOT_RELEASED,
	ALERT_DEVICE_UNAVAILABLE,

	ALERT_DISK_SPACE_LOW,
	ALERT_DISK_UNRESPONSIVE,
	ALERT_ENGINE_UNHEALTHY,
	ALERT_VOLUME_DEGRADED,
	ALERT_REPLICA_KEPT,
	ALERT_EXPORT_UNAVAILABLE,
	ALERT_METRICS_PUSH_FAILING,
	ALERT_NOTIFICATION_FAILING,
	ALERT_VM_SET_REFUSED,
	ALERT_VM_SET_HALTED,
	ALERT_VM_SET_DEGRADED,
	ALERT_BALANCER_DOWN,
	ALERT_BALANCER_DEGRADED,
	ALERT_VPN_DOWN,
	ALERT_SECRET_FETCH_FAILING,
	ALERT_SOURCE_FAILING,
	ALERT_SOURCE_DRIFT,
	ALERT_FLEET_ROLLOUT_STOPPED,
	ALERT_FLEET_SITES_OFFLINE,
	ALERT_FLEET_SITES_CRITICAL,
	ALERT_FLEET_HUB_UNREACHABLE,
	ALERT_LOGIN_FAILURES,
	ALERT_IDENTITY_PROVIDER_FAILING,
	ALERT_AUDIT_WRITE_FAILING,
	ALERT_AUDIT_FORWARD_FAILING,
	ALERT_JOB_FAILED,
	ALERT_SNAPSHOTS_DEGRADED,
	ALERT_SNAPSHOTS_ORPHANED,
	ALERT_BACKUP_OVERDUE,
	ALERT_BACKUP_DAMAGED,
	ALERT_BACKUP_PRUNE_FAILING,
	ALERT_BACKUP_THAW_FAILING,
	ALERT_BACKUP_KEY_NOT_EXPORTED,
	ALERT_SITE_CONFLICT,
	ALERT_SITE_NOT_READY,
	ALERT_WEB_CERTIFICATE_EXPIRES,
	ALERT_ACME_FAILING,
	ALERT_CERTIFICATE_EXPIRES,
	ALERT_CA_ROTATION_INCOMPLETE,
	ALERT_ENCRYPTION_PENDING,
	ALERT_KEY_PROVIDER_FAILING,
	ALERT_UNLOCK_FAILING,

	ALERT_CODES
};

struct alert_type {
	const char *code;             /* public and stable: monitoring matches on it */
	const char *legacy_key;       /* the key prefix that earlier releases store for it; NULL: the code */
	enum alert_severity severity; /* the usual one; @cause names the exceptions */
	const char *cause;            /* Markdown sentences, for the reference page */
	const char *remedy;           /* shown with the alert; NAME stands for its object */
	const char *resolved;         /* event text when it clears; NULL: "resolved: " and the alert's text */
};

extern const struct alert_type alert_types[ALERT_CODES];

/* The key that identifies the alert @code about @instance in the replicated state. */
void alert_key(enum alert_code code, const char *instance, char ret[ALERT_KEY_BYTES_MAX]);

/* The code of a stored key; ALERT_CODES if this release does not recognize it. */
enum alert_code alert_code_of_key(const char *key);

/* The remedy of @code, with @object in place of NAME. */
void alert_remedy(enum alert_code code, const char *object, char ret[ALERT_REMEDY_BYTES_MAX]);

#endif
