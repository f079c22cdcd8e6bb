/* SPDX-License-Identifier: Apache-2.0
 * What the files about guests share. Everything is [loop]. */
#ifndef KEDGE_HOST_GUESTS_INTERNAL_H
#define KEDGE_HOST_GUESTS_INTERNAL_H

#include "agent/host/guests.h"
#include "hypervisor/hypervisor.h"

#include <uv.h>

struct guest_health {
	struct health_state state;
	struct health_check check;
	bool is_loaded;
	uint64_t changes;     /* of the store, when the check was loaded */
	bool can_run;         /* at the last tick */
	bool is_busy;         /* an examination is in progress */
	bool is_checking;     /* and includes the check */
	uint32_t unavailable; /* consecutive results */
	usec_t next_examine, next_check, next_report, stopping_until;
	char address[LAN_ADDRESS_BYTES_MAX]; /* that passed last */
	char verdict[REASON_BYTES_MAX];      /* why it was killed, or "" */
	bool has_crashed;                    /* the verdict is not about a failed check */
};

/* The CD-ROM drives of a guest. */
struct guest_media {
	enum { DRIVES_UNKNOWN, DRIVES_NONE, DRIVES_SOME } drives;
	bool is_busy;  /* a change is in progress */
	bool is_known; /* QEMU has these paths */
	bool has_warned;
	uint64_t changes; /* of the store, when they were loaded */
	usec_t next;
	char paths[VM_CDROMS_MAX][PATH_BYTES_MAX];
};

/* The volumes of a VM, by ID. */
struct disk_set {
	uint32_t n_wanted, n_attached, n_detaching; /* the attached ones are the last of those that are wanted */
	char wanted[VM_PLUGGED_MAX][VOLUME_NAME_ID], detaching[VM_PLUGGED_MAX][VOLUME_NAME_ID];
	uint32_t ready;                    /* a bit for each wanted one that this node serves */
	uint64_t versions[VM_PLUGGED_MAX]; /* of the detaching ones */
};

struct guest_disks {
	struct disk_set set; /* of the last request */
	bool is_busy;
	bool has_moved;     /* that request changed the wanted ones */
	bool is_unplugging; /* the guest was asked to release a disk */
	bool may_eject;     /* such a disk was added again, but the request cannot be withdrawn */
	bool has_warned;
	bool is_refused;                             /* one of them cannot be plugged in before the next start */
	uint32_t plugged;                            /* a bit for each wanted one that QEMU had afterwards */
	char absent[VM_PLUGGED_MAX][VOLUME_NAME_ID]; /* the wanted ones that QEMU was last seen without */
	usec_t next_look, next_retry;
	usec_t delay;                   /* before the request is repeated; 0: it is not */
	char missing[REASON_BYTES_MAX]; /* see guests_missing_disks() */
};

struct guest_usb {
	bool is_busy;
	bool is_known; /* QEMU has these devices */
	struct hypervisor_hostdevs hostdevs;
	usec_t next;
	char problem[REASON_BYTES_MAX];
};

struct guest_qos {
	struct hypervisor_qos wanted;
	uint64_t changes, revision; /* of the store and of the VM, when that was loaded */
	bool has_booted_here;       /* so it has no limits from a previous kedged or another node */
	bool is_due, is_busy;
	usec_t next_look, next_tune, next_measure;
	struct hypervisor_use use, period_start;
	struct sizing_quiet quiet;
	char problem[REASON_BYTES_MAX];
	uint32_t refusals; /* of automatic resizes, in consecutive periods */
	char refusal[REASON_BYTES_MAX];
};

struct guest_container {
	bool is_one;
	uint64_t log_start; /* what its console log has before this offset is from earlier runs */
};

struct guest_observer {
	const struct guard_slot *slot; /* NULL: not looked up yet */
	bool is_adopted, has_had_disks;
	bool is_booting, awaits_network;
	usec_t booted, up_since; /* 0: before this kedged knew it */
	usec_t arrived;          /* by a live migration, or 0 */
	usec_t last_good;        /* examination */
	usec_t awaited_check;    /* when it last lacked a first pass of its check; 0: it has passed, or has no check */
	uint32_t stall_cause;    /* enum interruption_cause; 0: it does not stand still */
	usec_t stalled, respond_by;
	bool has_powered_off;
	bool is_stall_reported;
	usec_t next_look;
	uint64_t changes; /* of the store, when its record agreed */
};

struct guests_reports {
	struct buf queue; /* struct command_vm_observed each */
	size_t n_sent;    /* in @session */
	uint64_t session;
	bool is_busy;
	usec_t not_before, next_compare;
	usec_t deadline; /* of the lease, in the previous turn */
};

/* Of a prepared QEMU (L69). */
struct guest_verification {
	uint64_t gen; /* in which it was requested; 0: not yet */
	int result;   /* -EAGAIN: none yet */
};

#define OUTGOING_UNKNOWN UINT64_MAX /* a previous kedged began it */

/* One QEMU that this agent knows: made by it, or adopted. */
struct guest {
	struct guests *all;
	struct guest *next;
	char vm[NAME_BYTES_MAX];
	uint64_t gen;
	int32_t pid;
	int pidfd;
	uv_poll_t poll;
	bool gone;
	struct guest_health health;
	struct guest_observer observer;
	struct guest_media media;
	struct guest_disks disks;
	struct guest_usb usb;
	struct guest_verification verification;
	bool is_new; /* this kedged has created it, and has not resumed it yet */
	struct guest_qos qos;
	struct guest_container container;
	/* QEMU paused it, since its disk was not served: it is resumed until this time, again and again, because
	 * libvirt can take a resume for done that the next error has undone. 0: it was not paused */
	usec_t resume_until;
	usec_t next_resume;
	usec_t resume_by;               /* for the first time (L65) */
	bool resumed;                   /* it ran: logged once */
	uint64_t sizes[VM_PLUGGED_MAX]; /* of its disks, as its QEMU knows them; 0: not known (adopted) */
	bool resizing;
	bool must_announce_sizes; /* it has migrated, and the source may not have told it of a growth */
	bool is_pinned;           /* its file systems may be frozen, and only this node knows it */
	usec_t pinned_at;
	usec_t next_resize;
	usec_t next_agent_shutdown;
	usec_t next_look;  /* it was killed: when it is looked at again; 0: it was not */
	bool lingers;      /* it can execute nothing any more, but is there */
	bool has_cards;    /* they are watched */
	uint64_t outgoing; /* the migration that may have handed it over; 0: none */
};

struct guests {
	uv_loop_t *loop;
	struct node *node;
	struct guard_page *page;
	struct guard_link *guard;
	struct cards *cards;
	const struct hypervisor_ops *ops; /* NULL: this node runs no VMs */
	void *module;
	struct hypervisor *hypervisor;
	uv_async_t wake;
	uv_fs_poll_t software;
	struct guest *list;
	char root[PATH_BYTES_MAX + 16]; /* what every guest's command line holds; "": not known */
	char console_dir[PATH_BYTES_MAX];
	const char *dir, *guest_dir; /* as in struct guests_config */
	struct peer_node_info info;
	guests_answer answer;
	struct guests_health_config health;
	void (*platform_of)(void *ctx, const char *vm, struct hypervisor_platform *ret);
	bool (*hostdevs_of)(void *ctx, const char *vm, struct hypervisor_hostdevs *ret);
	void *platform_ctx;
	struct question *questions; /* to agents inside guests */
	struct screen *screens;
	struct cancelled_start *cancelled;
	struct guests_reports reports;
	uint64_t tickets;
	guests_migration_cb migration_cb;
	void *migration_ctx;
	struct buf unprepared; /* names of VMs whose failure to be prepared is not reported yet */
};

/* Know the process; NULL: there is none any more. Takes @pidfd. */
struct guest *guest_add(struct guests *g, const char *vm, uint64_t gen, int32_t pid, int pidfd);

struct guest *guest_find(struct guests *g, const char *vm, uint64_t gen);

/* What every guest's command line holds; NULL: not known. */
const char *guests_root(const struct guests *g);

/* Is it there, and neither held nor frozen by the guard? */
bool guests_is_running(struct guests *g, const char *vm, uint64_t gen);
bool guest_is_running(const struct guests *g, const struct guest *guest);

/* Whether it is running, is not migrating, and all its disks are served. */
bool guest_can_run(struct guests *g, const struct guest *guest, const struct volumes *volumes);

/* guest_migration.c */
bool guest_is_incoming(const struct guests *g, const struct guest *guest);
/* Takes the event's answer. */
void guest_migration_event(struct guests *g, const struct hypervisor_event *ev);
void guest_migration_step(struct guests *g, struct guest *guest);

/* guest_platform.c */
void guest_media_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now);
void guest_platform_event(struct guests *g, const struct hypervisor_event *ev);
/* Call after node_vm_ended(). */
void guest_platform_exited(struct guests *g, const struct guest *guest);

/* guest_prepared.c */
/* False: it must not be created. */
bool guest_mark_prepared(struct guests *g, const char vm[NAME_BYTES_MAX]);
void guest_unmark_prepared(const struct guests *g, const char *vm);
bool guest_may_be_prepared(const struct guests *g, const char *vm);
void guests_report_unprepared(struct guests *g);
void guest_verified(struct guests *g, const struct hypervisor_event *ev);

/* guest_rehearsal.c */
/* Tell the node about each change of the installed packages, until @g->software is closed. */
void guests_watch_software(struct guests *g);
void guest_rehearsed(struct guests *g, const struct hypervisor_event *ev);

/* guest_start.c */
void guest_define(const struct guests *g, const struct store_vm *vm, const struct guests_start *how,
		  const struct volumes *volumes, struct hypervisor_vm *ret);
void guest_add_disk(const struct store_volume *volume, uint64_t size, struct hypervisor_vm *vm);
/* Set the serials and sectors of the disks of @row that were added to @vm. */
void guest_describe_disks(const struct guests *g, const struct store_vm *row, struct hypervisor_vm *vm);

/* guest_disks.c */
void guest_disks_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now);
void guest_disks_event(struct guests *g, const struct hypervisor_event *ev);
/* Was QEMU last seen without the volume @id? */
bool guest_disk_is_absent(const struct guest *guest, const char *id);
/* Would the disks that are plugged into @guest be served to its QEMU now? */
bool guest_disks_are_served(const struct guests *g, const struct guest *guest, const struct volumes *volumes);

/* guest_container.c */
void guest_container_added(struct guest *guest);
/* Replace @reason if the exited @guest is a container whose program has ended. The new one begins "the program ".
 * False: it was not replaced. */
bool guest_container_explain_exit(const struct guest *guest, char reason[REASON_BYTES_MAX]);
/* Whether its restart policy leaves it stopped after its program has ended for that @reason. */
bool guest_container_is_finished(const struct guest *guest, const char *reason);

/* guest_observer.c */
void guest_observe_resume(struct guests *g, struct guest *guest); /* the first one */
void guest_observe_reset(struct guests *g, struct guest *guest);
void guest_observe_exit(struct guests *g, const struct guest *guest); /* before node_vm_ended() */
void guest_observe_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now);
void guests_observe_step(struct guests *g, usec_t now); /* after that of each guest */

/* guest_usb.c */
void guest_usb_step(struct guests *g, struct guest *guest, usec_t now);
void guest_usb_event(struct guests *g, const struct hypervisor_event *ev);

/* guest_qos.c */
void guest_qos_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now);
void guest_qos_event(struct guests *g, const struct hypervisor_event *ev);

/* guest_health.c */
void guest_health_step(struct guests *g, struct guest *guest, const struct volumes *volumes, usec_t now);
void guest_health_event(struct guests *g, const struct hypervisor_event *ev);
/* The guest was asked to shut down; its check is expected to fail. */
void guest_health_stopping(struct guest *guest);

/* guest_agent.c: HYPERVISOR_AGENT came. Takes what it answered. */
void guests_agent_answered(struct guests *g, const struct hypervisor_event *ev);
/* Send the clients' commands that have waited for a thaw. */
void guests_agent_step(struct guests *g, usec_t now);
/* Whether a freeze of the file systems of @guest, which may be NULL, is in progress and not yet overdue. */
bool guest_is_quiesced(const struct guest *guest);
/* Answer all that wait. */
void guests_agent_close(struct guests *g);

/* screen.c */
void guests_screen_opened(struct guests *g, const struct hypervisor_event *ev);
void guests_screens_step(struct guests *g, usec_t now);
void guests_screens_close(struct guests *g);

/* Events of the module wait. */
void guests_wake_cb(uv_async_t *wake);

/* guest_cancel.c */
void guest_cancel_start(struct guests *g, const char *vm, uint64_t gen);
/* With the result of every start. True: it was cancelled, and has been dealt with. */
bool guest_cancel_event(struct guests *g, const struct hypervisor_event *ev);
void guests_cancel_step(struct guests *g, usec_t now);
bool guest_is_abandoned(const struct guests *g, const char *vm);
void guests_cancel_close(struct guests *g);

#endif
