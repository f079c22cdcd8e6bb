/* SPDX-License-Identifier: Apache-2.0
 * Shared limits, by name. What a user or a peer can exceed is refused with an error that names the limit. */
#ifndef KEDGE_BASE_LIMITS_H
#define KEDGE_BASE_LIMITS_H

#define NAME_BYTES_MAX    64   /* names of nodes, VMs, tenants, with the terminating zero */
#define ADDRESS_BYTES_MAX 72   /* "host:port" */
#define PATH_BYTES_MAX    1024 /* kernel and initrd paths */
#define CMDLINE_BYTES_MAX 2048 /* kernel command line */
#define REASON_BYTES_MAX  160  /* reason of a placement, text of an alert */
#define ANSWER_BYTES_MAX  400  /* why a change was refused, and what to do */
#define DIGEST_BYTES_MAX  65   /* SHA-256 as hexadecimal digits, with its zero */

#define ALERT_KEY_BYTES_MAX 96

#define NODES_MAX 64
#define VMS_MAX   1024 /* in the cluster */
#define SLOTS_MAX 256  /* VM instances on one node: slots of the guard's page */

#define EXPORTS_MAX              64   /* volumes served without a VM, on one node */
#define VOLUMES_MAX              2048 /* in the cluster */
#define VOLUME_BYTES_MAX         (64ULL << 40)
#define VM_DISKS_MAX             16
#define VM_FIRMWARE_DISK         8 /* the stored disk number of the firmware volume, which counts as one of them */
#define VM_DETACHING_DISK        (VM_FIRMWARE_DISK + 1) /* that of a removed disk which the running guest may still use */
#define VM_DISK_NUMBER(position) ((position) < VM_FIRMWARE_DISK ? (position) : (position) + 2) /* skips those two */
#define VM_ATTACHED_DISK         32 /* that of every volume which an owner has attached */
#define VM_ATTACHED_MAX          16
#define VM_PLUGGED_MAX           (VM_DISKS_MAX + VM_ATTACHED_MAX)
#define ATTACHMENT_TAG_BYTES     9
#define VM_CDROMS_MAX            2
#define VM_SATA_PORTS            6 /* of one controller */
#define VM_IDE_PORTS             4
#define VM_CARDS_MAX             10 /* NICs */
#define VM_CARDS_MAX_20          8  /* up to cluster feature level 20 */
#define VM_CARDS_RESERVED        4 /* every guest has PCI buses for these, before those of its disks and cloud-init data */
#define VM_CARD_BUS(slot)        ((slot) <= VM_CARDS_RESERVED ? (slot) : (slot) + VM_DISKS_MAX + 1) /* both from 1 */
#define VM_DEVICES_MAX           4   /* passthrough devices */
#define DEVICES_MAX              64  /* in a cluster */
#define NETWORKS_MAX             127 /* in the cluster, besides lan */
#define REPLICAS_MAX             3
#define VM_AFTER_MAX             4  /* VMs that one VM starts after */
#define GROUP_VMS_MAX            64 /* in one affinity or anti-affinity group */

#define BALANCERS_MAX      64
#define BALANCER_PORTS_MAX 16
#define BACKENDS_MAX       64 /* of one load balancer */
#define VPNS_MAX           8
#define VPN_PEERS_MAX      16
#define VPN_SUBNETS_MAX    8 /* of one peer */
#define SERVICES_MAX       (BALANCERS_MAX + VPNS_MAX)

#define IMAGES_MAX         256         /* in the cluster */
#define FILES_MAX          4096        /* contents of images, kernels, initrds in the cluster, times their copies */
#define SEED_BYTES_MAX     (64u << 10) /* user-data and meta-data of one VM */
#define SPEC_BYTES_MAX     (64u << 10) /* the stored definition of one VM or volume */
#define SEED_BYTES_TOTAL   (4u << 20)  /* of all VMs: nodes compare their states once a second */
#define UPLOAD_CHUNK_BYTES (256u << 10)
#define FETCH_CHUNK_BYTES  (128u << 10) /* on the links that carry leases: small, and one at a time */
#define UPLOADS_MAX        16

#define PROJECTS_MAX                  64
#define GRANTS_MAX                    16          /* projects in which one user has a role */
#define PRINCIPAL_BYTES_MAX           256         /* fits an OpenID Connect subject */
#define RESOURCE_BYTES_MAX            (64u << 10) /* spec and secret fields of one object */
#define RESOURCE_STATUS_BYTES_MAX     1024u
#define RESOURCE_KIND_BYTES_MAX       (2u << 20) /* all objects of one kind: the state is hashed and sent as a whole */
#define RESOURCE_LARGE_BYTES_MAX      (384u << 10) /* the same two for the large kinds (store/objects/apply_resource.c) */
#define RESOURCE_LARGE_KIND_BYTES_MAX (16u << 20)

#define VCPUS_MAX         255 /* more would require an IOMMU in the guest */
#define MEMORY_BYTES_MIN  (32ULL << 20)
#define MEMORY_BYTES_MAX  (4ULL << 40)
#define MEMORY_STEP_BYTES (128ULL << 20) /* of live resizing: a memory block of Linux */

#define FRAME_BYTES_MAX       (1u << 20)   /* a message on a peer link or the control port */
#define REQUEST_VALUES_MAX    (104u << 10) /* numbers, texts, lists and maps in a request: each takes its time */
#define ENTRY_BYTES_MAX       (576u << 10)
#define SNAPSHOT_BYTES_MAX    (600u << 20) /* holds every table at its limit (store/database/bounds.c) */
#define SNAPSHOT_CHUNK_BYTES  (128u << 10)
#define PEER_QUEUE_BYTES_MAX  (8u << 20) /* waiting to be sent on one peer link */
#define CTL_CLIENTS_MAX       512        /* connections of administrators to one node */
#define CTL_QUEUE_BYTES_MAX   (4u << 20)
#define APPLY_IN_FLIGHT_BYTES (8u << 20) /* proposed, not yet applied */

#define SESSIONS_MAX        10000
#define SESSION_ANSWERS_MAX 256
#define SESSION_IDLE_SEC    3600
#define SESSIONS_MAX_2      100000 /* from level 2 on */
#define SESSION_RETRY_SEC   120
#define EVENTS_MAX          30000
#define ALERTS_MAX          1000

#define ENGINE_MEMORY_MIN_MIB 33 /* of a volume engine, for requests: one fits */

#define CONF_BYTES_MAX (64u << 10)
#define YAML_BYTES_MAX (1u << 20)

#define APPLY_DOCUMENTS_MAX 3072
#define APPLY_BYTES_MAX     (512u << 10) /* the commands of one apply */
#define EVENT_BYTES_MAX     200          /* the text of an event */
#define SPEC_BYTES_TOTAL    (8u << 20)   /* all specs that exceed SPEC_BYTES_MAX_5 */

/* Of logs and VMs from before level 11. */
#define SPEC_BYTES_MAX_10 (32u << 10)
#define VM_DISKS_MAX_10   8

/* Of logs from before level 6. */
#define EVENTS_MAX_5      10000
#define NETWORKS_MAX_5    32
#define SPEC_BYTES_MAX_5  (8u << 10)

#endif
