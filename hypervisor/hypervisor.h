/* SPDX-License-Identifier: Apache-2.0
 * Virtual machines through libvirt, as a module that kedged loads when the node runs VMs.
 *
 * Every call returns at once; the work is done by one lane (thread, queue) per VM, and its result comes as an event.
 * A lane is never asked about a frozen guest: libvirt hangs on it. The process, not libvirt, says whether a guest
 * lives: kedged watches pidfds and tells the module by forget() when one is gone.
 */
#ifndef KEDGE_HYPERVISOR_HYPERVISOR_H
#define KEDGE_HYPERVISOR_HYPERVISOR_H

#include "base/base.h"
#include "hypervisor/health/health.h"
#include "net/lan/lan.h"

#include <sched.h>

#define HYPERVISOR_MODULE         "kedge-hypervisor.so"
#define HYPERVISOR_SYMBOL         "kedge_hypervisor"
#define HYPERVISOR_VERSION        25
#define HYPERVISOR_STAMP_BYTES    304
#define HYPERVISOR_MACHINE        "pc-q35-7.2" /* of hardware versions 1 to 3 */
#define HYPERVISOR_MACHINE_LATEST "q35"        /* used once QEMU has removed a VM's machine type */

#define HYPERVISOR_FIRMWARE_PROGRAM "kedge-firmware"
#define HYPERVISOR_REHEARSAL        "_rehearsal-" /* begins the name of a scratch VM */
#define HYPERVISOR_BOOT_DEVICES     3
#define HYPERVISOR_SMBIOS_BYTES     840 /* six strings of 64 doubled commas, with their keys */

struct hypervisor;

/* The user IDs from which each QEMU gets its own, unless it runs as root. */
struct hypervisor_uids {
	uint32_t first, count; /* count 0: all share one user */
};

#define HYPERVISOR_RECONNECT_ALWAYS (30U * 24 * 3600) /* seconds */

struct hypervisor_config {
	char uri[PATH_BYTES_MAX];         /* qemu:///embed?root=DIR/libvirt, qemu:///system, test:///default */
	char root[PATH_BYTES_MAX];        /* DIR/libvirt; made and furnished with etc/qemu.conf for embed */
	char console_dir[PATH_BYTES_MAX]; /* DIR/console */
	char accel[8];                    /* auto | kvm | tcg */
	char listen[ADDRESS_BYTES_MAX];   /* the node's address: guests' cards are where it is */
	char nbd_socket[PATH_BYTES_MAX];  /* of the volume engine */
	uint32_t reconnect;               /* seconds that QEMU waits for it before it pauses the guest */
	char firmware_program[PATH_BYTES_MAX];
	struct hypervisor_uids uids;
	bool has_quick_start;      /* see quick_start.h */
	bool forbids_swap;         /* to guests, because the node is encrypted */
	struct lan_tables *tables; /* kedged's lan_tables() */
};

/* A disk over NBD: the export @volume at the engine's socket. */
struct hypervisor_disk {
	char volume[NAME_BYTES_MAX];
	char serial[21];          /* what the guest sees: its name within the VM, cut to what virtio carries */
	uint64_t size;            /* bytes that the engine serves now; comes back in events */
	uint32_t physical_sector; /* bytes; 0: QEMU's default */
	uint32_t is_fetched;      /* it is being restored (R6); a bool would leave padding */
};

/* A network card. */
struct hypervisor_card {
	struct lan_network network;
	char mac[18];
	uint32_t slot;        /* where the guest finds it, below VM_CARDS_MAX */
	uint32_t queues;      /* 0: one */
	uint32_t pci_slot;    /* after which the guest names it; 0: none */
	uint32_t legacy_slot; /* its place in a legacy machine */
	char model[8];        /* "": as the VM's devices imply */
	struct lan_options options;
	char address[LAN_ADDRESS_BYTES_MAX];
};

/* All of a VM, and what is let through them. Compared byte by byte. */
struct hypervisor_cards {
	size_t n;
	struct hypervisor_card v[VM_CARDS_MAX];
	size_t n_rules;
	struct lan_rule rules[LAN_RULES_MAX];
	uint64_t bandwidth; /* as in struct lan_limits */
	bool filters_ping;
};

enum hypervisor_boot { HYPERVISOR_BOOT_DISK, HYPERVISOR_BOOT_CDROM, HYPERVISOR_BOOT_NETWORK };

/* The groups qos and scaling of a VM. All zero is no limit and a fixed size. */
struct hypervisor_qos {
	bool is_used; /* tune() has something to do */
	bool reports_free_pages, has_parallel_io, has_io_thread;
	bool is_node_full; /* for tune(): nothing may be added */
	uint32_t cpu_weight, cpu_limit, disk_iops;
	uint64_t disk_bandwidth;
	cpu_set_t pins;
	uint32_t min_vcpus, max_vcpus;
	uint64_t min_memory, max_memory;
	usec_t period; /* of automatic resizing; 0: it is off */
};

/* What a resizable guest has and uses. */
struct hypervisor_use {
	usec_t at, cpu_time;
	uint32_t vcpus;
	uint64_t memory_bytes, available_bytes;
	uint64_t usable_bytes; /* the most memory that its kernel can use; 0: its agent did not respond */
	bool has_available;
};

enum hypervisor_devices {
	HYPERVISOR_VIRTIO,
	HYPERVISOR_COMPATIBLE, /* SATA and e1000e */
	HYPERVISOR_SCSI,       /* virtio-scsi and virtio-net */
	HYPERVISOR_LEGACY,     /* i440FX with IDE, e1000 and USB 2 */
};

/* The hardware options. All zero is the hardware of earlier releases. */
struct hypervisor_platform {
	enum hypervisor_devices devices;
	bool has_nic_models, passes_com1;
	bool is_uefi, has_secure_boot, has_tpm, has_local_clock, has_hyperv, has_rng, finds_loader;
	int64_t clock_shift; /* seconds from the node's UTC to the hardware clock, if one of the next two is set */
	bool has_site_zone, has_cluster_time; /* the node's own zone or time is another */
	uint32_t sockets;                     /* 0: one */
	uint32_t volume_slots;
	char bios_uuid[40];                   /* "": the domain's */
	char smbios[HYPERVISOR_SMBIOS_BYTES]; /* the rest of QEMU's option: ",serial=A,product=B" */
	bool boots_once;                      /* from its first CD-ROM drive: QEMU exits when the guest reboots */
	bool is_version_3; /* of the hardware, or later: one socket, more CPU flags, the 2023 secure boot CAs */
	bool is_version_4; /* or later: a generation ID, the usual timers, a discard granularity */
	bool hides_nesting;
	bool has_large_sectors; /* on disks that began blank */
	bool stays_off;         /* on-shutdown: stop */
	size_t n_boot;          /* 0: the disk, then the CD-ROM */
	enum hypervisor_boot boot[HYPERVISOR_BOOT_DEVICES];
	size_t n_drives;
	char media[VM_CDROMS_MAX][PATH_BYTES_MAX]; /* "": the drive is empty */
	struct hypervisor_qos qos;
};

/* A USB, PCI or serial device of this node. */
struct hypervisor_hostdev {
	char name[NAME_BYTES_MAX];
	uint32_t is_pci, is_serial;             /* a bool would leave padding */
	uint32_t domain, bus, device, function; /* USB has only a bus and a device number */
	char path[48];                          /* that QEMU opens; "": it is not available */
};

/* Compared byte by byte. */
struct hypervisor_hostdevs {
	size_t n;
	struct hypervisor_hostdev v[VM_DEVICES_MAX];
};

/* What a guest sees; the same after every failover. */
struct hypervisor_vm {
	char name[NAME_BYTES_MAX];
	char uuid[40];
	char project[NAME_BYTES_MAX]; /* for start() and receive() */
	char machine[32];
	bool has_fixed_layout; /* every NIC slot is reserved; otherwise libvirt assigns free ones to disks */
	bool is_prepared;      /* for start(): its disks are not served yet, so QEMU must not read them (V38) */
	bool is_rehearsal;     /* for start(): a scratch VM, which is removed again at once -> REHEARSED */
	uint32_t vcpus;
	uint32_t cpu_level;                 /* of x86-64; 0: the node's own CPU */
	char generation[40];                /* the VM generation ID, or "" */
	char stamp[HYPERVISOR_STAMP_BYTES]; /* an alias for libvirt that appears in QEMU's arguments; or "" */
	uint64_t memory_bytes;
	char kernel[PATH_BYTES_MAX]; /* absolute */
	char initrd[PATH_BYTES_MAX]; /* absolute, or "" */
	bool own_files;              /* both are the node's, which QEMU may read, and not write */
	char cmdline[CMDLINE_BYTES_MAX];
	size_t n_disks; /* in their order: vda, vdb, ... Without a kernel it boots from the first */
	struct hypervisor_disk disks[VM_PLUGGED_MAX];
	size_t n_attached;    /* the last of them, which are not in its definition */
	bool announces_sizes; /* resize() notifies the guest even of sizes that QEMU already has */
	size_t n_detaching;   /* for disks(): the volumes to unplug */
	char detaching[VM_PLUGGED_MAX][NAME_BYTES_MAX];
	struct hypervisor_platform platform;
	struct hypervisor_hostdevs hostdevs;
	char firmware_volume[NAME_BYTES_MAX]; /* required with UEFI */
	struct hypervisor_cards cards;
	struct health_check check;                                    /* for examine() */
	char addresses[REASON_BYTES_MAX + LAN_ADDRESS_BYTES_MAX + 2]; /* likewise: that the guest claims, with commas */
	char seed[PATH_BYTES_MAX]; /* a file with a disk for cloud-init, the last one, read-only; or "". start() removes
				    * it as soon as QEMU has it open, unless QEMU is root: other guests' QEMUs may have
				    * the same user */
};

enum hypervisor_step {
	HYPERVISOR_DESCRIBE, /* source: the event's answer is what the target's receive() needs */
	HYPERVISOR_RECEIVE,  /* target: read the guest from fd */
	HYPERVISOR_SEND,     /* source: write it to fd */
	HYPERVISOR_QUERY,    /* the event has the progress, or the failure */
	HYPERVISOR_RECLAIM,  /* source: cancel, and let the guest run even if it was handed over -> RESUMED */
};

struct hypervisor_migration {
	enum hypervisor_step step;
	uint64_t id;       /* comes back in the event */
	int fd;            /* is taken; -1: none */
	uint32_t pause_ms; /* SEND, QUERY: the pause that QEMU aims for; 0: unchanged */
};

struct hypervisor_progress {
	bool is_complete;
	uint32_t percent, passes;
	uint64_t total, remaining, sent; /* bytes; a page of zeroes takes almost none to send */
	usec_t pause;                    /* source: from the guest's stop to the completion */
};

enum hypervisor_event_kind {
	HYPERVISOR_READY,        /* capabilities are known: accel; code negative: no guest can run, text says why */
	HYPERVISOR_STARTED,      /* created, paused: pid is the QEMU process */
	HYPERVISOR_START_FAILED, /* nothing runs; text says why */
	HYPERVISOR_RESUMED,  /* `cont` was given; code 0 or negative. 0 with a text: it runs, but without its network */
	HYPERVISOR_SHUTDOWN, /* the power button was pressed; code 0 or negative */
	HYPERVISOR_PAUSED,   /* QEMU paused it, since a disk failed: resume() tries again. Also when it is created */
	HYPERVISOR_RESIZED,  /* it knows the sizes of its disks; code 0 or negative: not all of them yet */
	HYPERVISOR_CARDS,    /* it has these network cards; code 0 or negative: not all of them, text says why */
	HYPERVISOR_AGENT, /* what the guest's agent answered: gen is the ticket, answer is to be freed; or code and text
			   */
	HYPERVISOR_FORGOTTEN,         /* libvirt knows nothing of it any more; the name is free */
	HYPERVISOR_EXAMINED,          /* see health; text is the reason, or the address that passed */
	HYPERVISOR_REBOOTED,          /* inside the same QEMU; without gen */
	HYPERVISOR_WATCHDOG,          /* it expired, and QEMU resets the guest; without gen */
	HYPERVISOR_SCREEN,            /* gen is the ticket; with code 0, the receiver owns fd */
	HYPERVISOR_MIGRATION,         /* the answer to migrate(); answer is to be freed */
	HYPERVISOR_MIGRATION_CHANGED, /* QEMU's migration has another status; without gen */
	HYPERVISOR_MEDIA,             /* its CD-ROM drives have the media; or code and text */
	HYPERVISOR_DISKS, /* see plugged and released; code and text if a change failed. -ENOTSUP: it would fail again
			   */
	HYPERVISOR_USB,   /* it has the available USB devices; or code and text. -EAGAIN: repeat the request */
	HYPERVISOR_POWERED_OFF, /* by the guest, not by a signal; without gen */
	HYPERVISOR_SUSPENDED,   /* to RAM, by the guest: resume() wakes it; without gen */
	HYPERVISOR_TUNED,       /* code and text for the first field that could not be applied */
	HYPERVISOR_ONLINE,      /* see use */
	HYPERVISOR_NIC_EJECTED, /* by the guest, on request or not; without gen */
	HYPERVISOR_VERIFIED,    /* code 0; or negative, and text says why the QEMU must not run */
	HYPERVISOR_REHEARSED,   /* code 0; or negative, and text says why the VM would not start. Nothing is left */
};

struct hypervisor_event {
	enum hypervisor_event_kind kind;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	int code;
	enum health_result health;
	bool was_suspended; /* RESUMED */
	int32_t pid;
	char accel[8];
	uint32_t cpu_level; /* READY: the highest x86-64 level that guests can have */
	char version[64];   /* READY: "QEMU 10.0.2, libvirt 11.3.0" */
	char text[256];
	uint64_t sizes[VM_PLUGGED_MAX]; /* STARTED, RESIZED: of its disks, as they were told with the request */
	struct hypervisor_cards cards;  /* STARTED, CARDS: likewise */
	char *answer;                   /* AGENT; NULL: none came */
	uint32_t slots;                 /* CARDS: a bit for each slot where something changed */
	int fd;                         /* SCREEN */
	uint32_t plugged,
		released; /* DISKS: a bit for each disk that it has, and for each detaching one that it has not */
	enum hypervisor_step step; /* MIGRATION */
	uint64_t migration;
	struct hypervisor_progress progress;
	struct hypervisor_use use; /* ONLINE */
};

/* A QEMU that libvirt lists at opening; its pid may be gone already. */
struct hypervisor_found {
	char vm[NAME_BYTES_MAX];
	char uuid[40];
	int32_t pid;
};

#define HYPERVISOR_LAST_TICKET UINT64_MAX /* of an agent command that is sent even after close() has begun */

struct hypervisor_ops {
	int version;
	/* [loop] Connect (blocking, up to some seconds at the first time) and start the threads. @notify(ctx) is called
	 * from any thread when an event waits; it must only wake the loop. READY follows when the probes are done. */
	int (*open)(const struct hypervisor_config *config, void (*notify)(void *ctx), void *ctx,
		    struct hypervisor **ret, struct err *e);
	/* [loop] Take the next event. Returns false when there is none. */
	bool (*poll)(struct hypervisor *h, struct hypervisor_event *ret);
	/* [loop] What runs already, at most @max. Returns the number. Call once, right after open(). */
	size_t (*found)(struct hypervisor *h, struct hypervisor_found *ret, size_t max);
	/* [loop] Create @vm paused -> STARTED or START_FAILED. @gen comes back in the event and is opaque. */
	void (*start)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] The same for a QEMU that waits for the guest which HYPERVISOR_DESCRIBE gave @description of. */
	void (*receive)(struct hypervisor *h, const struct hypervisor_vm *vm, const char *description, uint64_t gen);
	/* [loop] Kill what start() or receive() is creating; its event still follows. False: that event is already
	 * queued, or there is no such start. May be NULL: starts never hang. */
	bool (*cancel)(struct hypervisor *h, const char *vm, uint64_t gen);
	/* [loop] One step of a live migration -> MIGRATION. */
	void (*migrate)(struct hypervisor *h, const char *vm, const struct hypervisor_migration *request, uint64_t gen);
	/* [loop] Let it run -> RESUMED. Harmless when it runs already. -EBUSY: it may be migrating, and was left alone.
	 */
	void (*resume)(struct hypervisor *h, const char *vm, uint64_t gen);
	/* [loop] The same without asking QEMU first, for one that has never run its guest. May be NULL. */
	void (*unpause)(struct hypervisor *h, const char *vm, uint64_t gen);
	/* [loop] Check its prepared QEMU, which may be frozen, against the volumes that are now served (L69) ->
	 * VERIFIED. May be NULL: nothing depends on their content. */
	void (*verify)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Press its power button -> SHUTDOWN. The guest may take its time or ignore it. */
	void (*shutdown)(struct hypervisor *h, const char *vm, uint64_t gen);
	/* [loop] Tell its QEMU, which has connected to the engine since they have them, what sizes its disks have by
	 * now
	 * -> RESIZED. Of @vm only the name and the disks count. Harmless when it knows. */
	void (*resize)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Give it the network cards of @vm instead of those that it has -> CARDS. Of @vm only the name and the
	 * cards count. Harmless when it has them. */
	void (*cards)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Put the media of @vm into the CD-ROM drives that it has -> MEDIA. Harmless when they are there. */
	void (*media)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Plug in those disks of @vm that it lacks and that have a size, and ask the guest to release the
	 * detaching ones -> DISKS. Does not wait for the guest. */
	void (*disks)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Replace its USB devices by those of @vm -> USB. Harmless when it has them. */
	void (*usb)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Give it the size and the limits of @vm -> TUNED. Harmless when it has them. */
	void (*tune)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Have its agent, if any, use the vCPUs and the memory of @vm -> ONLINE. */
	void (*online)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Hand @command (JSON) to the agent inside the guest -> AGENT, with @ticket. It has some seconds. */
	void (*agent)(struct hypervisor *h, const char *vm, const char *command, uint64_t ticket);
	/* [loop] Connect a socket to the VNC server of its QEMU -> SCREEN, with @ticket. */
	void (*screen)(struct hypervisor *h, const char *vm, uint64_t ticket);
	/* [loop] Look for a crash and perform the check of @vm, if any -> EXAMINED. Delays no other operation. */
	void (*examine)(struct hypervisor *h, const struct hypervisor_vm *vm, uint64_t gen);
	/* [loop] Its process is gone: clean up -> FORGOTTEN. Nobody needs to wait for it, but a new start of the same
	 * name queues behind it. */
	void (*forget)(struct hypervisor *h, const char *vm, uint64_t gen);
	/* [loop] Stop the threads without touching the guests. False: one is still inside libvirt after @timeout. */
	bool (*close)(struct hypervisor *h, usec_t timeout);
};

/* The module exports: const struct hypervisor_ops kedge_hypervisor; */

#endif
