/* SPDX-License-Identifier: Apache-2.0
 * The frames on a link between two nodes: leases (docs/internals/leases.md, section 2), what a node tells the leader,
 * forwarded requests. raft's own frames are those of consensus/, with ids from PEER_RAFT_FIRST on.
 * docs/internals/wire.md lists them all.
 */
#ifndef KEDGE_PROTO_PEER_H
#define KEDGE_PROTO_PEER_H

#include "proto/engine.h"

enum peer_id {
	PEER_LEASE_REQ = 1,
	PEER_LEASE_PING,
	PEER_LEASE_PONG,
	PEER_LEASE_GRANT,
	PEER_LEASE_AGES,
	PEER_LEASE_AGE,
	PEER_STOPPED,
	PEER_NODE_INFO,
	PEER_VM_STATE, /* only inside PEER_NODE_INFO */
	PEER_FORWARD,
	PEER_ANSWER,
	PEER_ASK,
	PEER_VOLUME_VERIFY, /* leader to primary: struct engine_verify */
	PEER_HELLO,         /* only inside a link's greeting */
	PEER_PREPARE,
	PEER_OUTAGE, /* defined in agent/node/node_outages.c */
	PEER_MIGRATION_OFFER = 20,
	PEER_MIGRATION_ACCEPT,
	PEER_MIGRATION_REPORT,
	PEER_PKI_REPORT = 30, /* these are defined in agent/pki/exchange.c */
	PEER_PKI_KEY,
	PEER_PKI_RECORD,
	PEER_PKI_CERTIFICATE,
	PEER_FILE_ASK = 40,
	PEER_FILE_DATA,
	PEER_FILE_BAD, /* struct peer_file_ask: what you sent is not what its name says */
	PEER_WAIT,     /* only inside PEER_NODE_INFO */
	PEER_LINK,     /* only inside PEER_NODE_INFO; defined in agent/node/node_links.c */
	PEER_NOTICE,   /* these are defined in features/notification/api/relay.c */
	PEER_NOTICE_OUTCOME,
	PEER_REHEARSAL,          /* only inside PEER_NODE_INFO; defined in agent/node/node_evidence.c */
	PEER_CRASHES = 49,       /* defined in agent/crashes.c */
	PEER_SOFTWARE = 50,      /* defined in features/updates/api/reports.c */
	PEER_DISKS = 51,         /* defined in features/disks/api/feature.c */
	PEER_READINESS = 52,     /* defined in agent/api/objects/controller.c */
	PEER_USAGE_REQUEST = 53, /* these are defined in features/planning/ledger.c */
	PEER_USAGE_DAY,
	PEER_USAGE_ROW,      /* only inside PEER_USAGE_DAY */
	PEER_METRICS = 56,   /* these are defined in features/metrics/messages.h */
	PEER_METRICS_VM,     /* only inside PEER_METRICS */
	PEER_METRICS_VOLUME, /* likewise */
	PEER_HISTORY_QUERY,
	PEER_HISTORY_VALUES,
	PEER_FAILOVERS,
	PEER_FAILOVER,     /* only inside PEER_FAILOVERS */
	PEER_GUEST_SAMPLE, /* defined in features/guest_metrics/api/samples.c */
	PEER_RAFT_FIRST = 64,
	PEER_RAFT_LAST = 80,
};

/* [any] May this frame go to a witness, or come from one? Raft's frames, and those that keep its lease
 * or its certificate, may (L46). */
bool peer_frame_suits_witness(const void *p, size_t n, bool is_from_witness);

/* Both ways, before anything else on a link: who is there, and what it remembers (docs/internals/members.md). */
struct peer_hello {
	uint64_t server; /* of raft: proto/server.h */
	uint64_t start;  /* the name of this start */
	uint32_t state;  /* enum self_state */
	bool runs;       /* guests run there */
	bool renews;     /* it leads, and can give a new server */
	uint64_t yours;  /* the receiver's server, as the state has it */
	char address[ADDRESS_BYTES_MAX];
	struct message_bin starts;      /* the names of all starts of this server, 8 bytes each, low bytes first */
	uint64_t machine;               /* names the hardware, or its boot where it has no name */
	uint64_t log_term, log_index;   /* of the last entry in the log of a server that is over */
	bool damaged;                   /* only its log is affected (M15) */
	bool log_lost;                  /* the log that ended there cannot be used (M16) */
	bool blocks;                    /* and no other node has as much */
	uint64_t your_start;            /* the receiver's last start that the sender knows */
	uint64_t survivors;             /* of the recovery that the sender takes part in (M19); 0: none */
	bool invites;                   /* the receiver to that recovery */
	char requester[NAME_BYTES_MAX]; /* of that recovery */
};

/* Node to leader: renew my lease. @session: 64 random bits of this process; @num counts up within it (L2). */
struct peer_lease_req {
	uint64_t session;
	uint64_t num;
};

/* Leader to voters, and back: are you still in @term? (L4) */
struct peer_lease_round {
	uint64_t term;
	uint64_t round;
};

/* Leader to node: granted; @index is the leader's last log index (L6). */
struct peer_lease_grant {
	uint64_t term;
	uint64_t session;
	uint64_t num;
	uint64_t index;
	uint64_t lease; /* microseconds (L40); 0 from releases that only have the profile lan */
	uint64_t wall;  /* the cluster's time; 0: the voters have not agreed on it, or the grant is for a witness */
};

/* New leader to voters (age unused), and back: how long ago did you last confirm a leader? (L9) */
struct peer_lease_age {
	uint64_t term;
	uint64_t age;
};

/* Owner to leader: generation @gen of @vm has no process and will never have one again (L16). */
struct peer_stopped {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	bool failed; /* it ended by itself, or never came up: restart it with back-off */
	char reason[REASON_BYTES_MAX];
	bool elsewhere;                       /* it cannot be started here: rather on another node */
	bool stays_off;                       /* the guest powered itself off, and has on-shutdown: stop */
	bool was_forced;                      /* it was to shut down, but had to be killed */
	bool is_outage;                       /* it was lost with its node, and so is no evidence against it (L66) */
	uint32_t cause;                       /* enum interruption_cause; this and the rest are only for the record */
	usec_t wall, ended_wall, uncertainty; /* by the sender's clock */
	uint32_t failure;                     /* enum failure_code */
};

/* Owner to leader: the guard watches @vm, make it movable at @mver (L20). */
struct peer_ask {
	char vm[NAME_BYTES_MAX];
	uint64_t mver;
};

/* Leader to the likely target, repeatedly: the owner of generation @gen of @vm is suspect (L60). */
struct peer_prepare {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
};

extern const struct message_type peer_prepare_type;

/* Source to target, until it is accepted; the acceptance is the same without @description. */
struct peer_migration_offer {
	char vm[NAME_BYTES_MAX];
	uint64_t id;
	uint64_t token;                 /* random; the stream begins with it */
	struct message_bin description; /* of the running guest, for the hypervisor */
};

enum peer_migration_phase {
	PEER_MIGRATION_COPYING = 1,
	PEER_MIGRATION_HANDED,  /* source: its QEMU has sent everything, and stays paused (L27) */
	PEER_MIGRATION_READY,   /* target: its QEMU has loaded everything */
	PEER_MIGRATION_RESUMED, /* target: the guest runs */
	PEER_MIGRATION_FAILED,
};

/* Source or target to leader, repeatedly. */
struct peer_migration_report {
	char vm[NAME_BYTES_MAX];
	uint64_t id;
	uint32_t phase;
	uint32_t percent;
	uint64_t pause; /* the sender's share of it, in microseconds */
	char reason[REASON_BYTES_MAX];
};

extern const struct message_type peer_migration_offer_type, peer_migration_accept_type, peer_migration_report_type;

enum peer_clock_sync { CLOCK_SYNC_UNKNOWN, CLOCK_SYNC_YES, CLOCK_SYNC_NO };

enum peer_file_system { FILE_SYSTEM_HOME = 1 << 0, FILE_SYSTEM_VOLUMES = 1 << 1 };

#define PEER_MACS_BYTES (16 * 13 + 1)

/* Node to leader, about once a second: what it is and has. */
struct peer_node_info {
	uint64_t memory_bytes;
	uint32_t cpus;
	char accel[8];
	char version[64];
	uint64_t applied; /* and @state_hash: the state's hash at that index, 0 when not known */
	uint64_t hash;    /* unused: always 0 */
	bool guard_realtime;
	bool runs_vms;              /* the hypervisor module is ready */
	struct message_bin vms;     /* struct peer_vm_state, one after the other */
	bool has_engine;            /* the volume engine is there */
	uint64_t disk_free;         /* bytes for volumes */
	struct message_bin volumes; /* struct engine_status, one after the other */
	struct message_bin waits;   /* struct peer_wait, one after the other */
	bool engine_unsound;        /* it died again and again, or does not come: VMs with disks shall be elsewhere */
	char engine_version[64]; /* of the processes that run, "": not known. They outlive an upgrade of their files */
	char guard_version[64];
	char agent_version[64];
	uint64_t state_hash;
	uint32_t hash_version;         /* only hashes of one version are compared */
	char no_lan[REASON_BYTES_MAX]; /* why guests have no network there; "": they have */
	struct message_bin networks;   /* struct peer_wait, one after the other: those that guests cannot use there */
	bool draining;                 /* it ends its guests, so that others run them; then runs_vms is false */
	uint64_t wall;                 /* its clock, when this was sent; 0: not told */
	struct message_bin doubts; /* as networks: where guests would not be heard. They run there if nowhere else */
	uint64_t disk_room;        /* bytes that volumes may take up in all; 0: not told */
	uint32_t overcommit;       /* percent of these that they may be promised */
	uint64_t home_free;        /* bytes, for log and state: volumes may have a disk of their own */
	uint32_t slow_node;        /* the link with it is too slow, and the slowest there; 0: none is */
	uint32_t slow_us;          /* a round trip */
	char other_name[NAME_BYTES_MAX]; /* that its kedge.conf gives it; "": that of the cluster */
	bool disk_hangs;
	char no_kvm[REASON_BYTES_MAX]; /* why the probe of KVM or QEMU failed; "": it did not */
	uint64_t cpu_model;            /* its CPU's vendor in the high half; family and model in the low half */
	uint64_t boot;                 /* identifies the host's boot; 0: not reported */
	bool can_power;                /* it can power off and reboot its host */
	struct message_bin
		devices; /* struct peer_wait for each passthrough device that is mapped there; no text: usable */
	char unthawed[4 * NAME_BYTES_MAX]; /* VMs whose thaw is failing, as many as fit, each followed by a space */
	uint32_t slow_sync_ms;             /* see consensus_slow_sync_ms() */
	bool is_stalled;                   /* its service loop is */
	bool disk_fails;                   /* the one with its replicas, again and again */
	bool is_last_resort;               /* it is draining, but takes VMs that have no other node */
	bool disk_is_dead;                 /* the one with its replicas is unreadable or read-only */
	bool has_leased_address;
	uint32_t cpu_level;            /* the highest x86-64 level that its guests can have; 0: not reported */
	struct message_bin links;      /* PEER_LINK for each other member */
	char port[NAME_BYTES_MAX];     /* the physical interfaces below its address; "": unknown */
	uint32_t port_mbit;            /* their lowest negotiated speed; 0: unknown */
	struct message_bin rehearsals; /* PEER_REHEARSAL for each object that it might take over */
	uint32_t clock_sync;           /* enum peer_clock_sync */
	uint32_t lacks_inodes;         /* enum peer_file_system: those that have almost no free inodes */
	uint64_t foreign_bytes;        /* memory that other programs have used for a long time */
	uint32_t upstream;             /* enum peer_upstream: what it is known to have */
	char time_zone[48];            /* its name in tzdata; "": unknown */
	char macs[PEER_MACS_BYTES];    /* of its interfaces that have an address: 12 hex digits and a space each */
	uint64_t voters;               /* only from a member without a leader, as of the index @applied (M32) */
};

/* What the owner sees of an instance. */
struct peer_vm_state {
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	char state[16]; /* starting | running | frozen | stopping | stopped */
};

/* What a running guest lacks of its definition. The text names more, but may be truncated. */
enum peer_pending {
	PENDING_REPORTED = 1 << 0, /* not by an earlier release, which has only the text */
	PENDING_NETWORKS = 1 << 1,
	PENDING_SECURE_BOOT = 1 << 2,
	PENDING_DISK = 1 << 3,    /* a disk of its definition is on its way, and needs no restart */
	PENDING_NO_SLOT = 1 << 4, /* a disk or an attached volume cannot be plugged in */
	PENDING_HARDWARE = 1 << 5,
};

/* What a node offers as the gateway of managed networks. */
enum peer_upstream {
	UPSTREAM_ROUTE = 1,    /* a default route */
	UPSTREAM_DNS = 2,      /* a DNS server that responds */
	UPSTREAM_RESOLVER = 4, /* one that is configured, and does not refuse; reported only as a lack */
};

/* What a VM or a volume waits for on this node, or what is wrong with a network there, in words. */
struct peer_wait {
	char object[NAME_BYTES_MAX]; /* a VM's or a network's name, or a volume's id */
	char text[REASON_BYTES_MAX];
	bool no_carrier;    /* the network's uplink is down or has no carrier */
	bool is_unanswered; /* no other node answers a guest's MAC address in the network */
	/* Of a guest; otherwise 0. */
	uint64_t gen;
	uint64_t compared; /* the revision of the VM that @text is about */
	uint64_t started;  /* the one that the guest was started with; 0: unknown */
	uint32_t check;    /* enum health_result */
	uint32_t pending;  /* enum peer_pending */
	char nic_failure[REASON_BYTES_MAX], qos_failure[REASON_BYTES_MAX];
	uint64_t plugged_gen; /* of the guest that @plugged is about; @gen is 0 while its NICs change */
	char plugged[VM_ATTACHED_MAX * ATTACHMENT_TAG_BYTES + 1]; /* attachment_tag() of each that its QEMU has */
	/* Of a doubt about a network, whose @text may then be empty (agent/node/network_faults.h). */
	bool is_dhcp;                /* @text concerns only guests without an address */
	bool is_everywhere;          /* no other node is better off */
	uint32_t lacks;              /* enum peer_upstream */
	uint32_t port;               /* UDP, of the overlay */
	uint64_t unreached, unheard; /* node sets: overlay traffic is lost with these, and from these */
	/* Set by the leader. */
	uint64_t cut_from; /* those of @unreached that confirm it */
	bool is_cut;       /* that is what @text says */
	/* Set by the node. */
	bool is_untried; /* nothing has shown that guests would be heard in the network */
	bool is_lossy;   /* @text is about lost frames, which the port of the other node may have caused */
};

/* Send what the file @digest has at @offset: one piece, then it is asked for the next. */
struct peer_file_ask {
	char digest[DIGEST_BYTES_MAX];
	uint64_t offset;
};

struct peer_file_data {
	char digest[DIGEST_BYTES_MAX];
	uint64_t offset;
	uint64_t total;          /* bytes of the whole file */
	uint32_t error;          /* a positive errno: it cannot be read, nothing follows */
	struct message_bin data; /* at most FETCH_CHUNK_BYTES */
};

/* A request of an administrator that another node took: the leader answers with the same @id. */
struct peer_forward {
	uint64_t id;
	uint32_t role;
	char actor[NAME_BYTES_MAX];
	struct message_bin request; /* msgpack-rpc request */
	bool parts;                 /* a long answer may come in parts */
	char principal[PRINCIPAL_BYTES_MAX];
	bool is_relayed;       /* then @role is the node role, which 0.12 requires for internal methods, */
	uint32_t relayed_role; /* and this is the principal's */
	char source[ADDRESS_BYTES_MAX]; /* of the principal */
	struct message_bin grants;      /* a packed map from projects to roles, or empty */
};

struct peer_answer {
	uint64_t id;
	struct message_bin response;
	bool more; /* this is a part, and another follows */
};

extern const struct message_type peer_lease_req_type, peer_lease_ping_type, peer_lease_pong_type, peer_lease_grant_type,
	peer_lease_ages_type, peer_lease_age_type, peer_stopped_type, peer_node_info_type, peer_vm_state_type,
	peer_forward_type, peer_answer_type, peer_volume_verify_type, peer_ask_type, peer_wait_type, peer_file_ask_type,
	peer_file_data_type, peer_file_bad_type, peer_hello_type;

#endif
