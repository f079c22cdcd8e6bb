/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge import share. [worker] */
#ifndef KEDGE_CLI_IMPORT_H
#define KEDGE_CLI_IMPORT_H

#include "cli/command.h"
#include "cli/convert/convert.h"
#include "cli/client/disk_stream.h"

#include <stdio.h>

struct import_disk {
	char volume[NAME_BYTES_MAX];
	size_t number;             /* N of diskN */
	char pool[NAME_BYTES_MAX]; /* "": the default one */
	struct disk disk;
	bool is_format_stated; /* by the user */
	bool is_created;
	bool is_stale; /* an earlier import has left the volume */
};

/* All volumes of a VM get the nodes of its first one, so that the VM can start without moving a replica. */
struct import_placement {
	char nodes[REPLICAS_MAX * (NAME_BYTES_MAX + 4)]; /* the items of a YAML list */
	char writer[NAME_BYTES_MAX];                     /* exports them */
	char contacted[NAME_BYTES_MAX];
};

/* A connection to the engine that serves a volume. */
struct import_link {
	int fd;
	bool is_local; /* private, like the rest */
	struct disk_stream stream;
};

/* A replica that lacks the data. */
struct import_missing {
	const char *volume;
	char node[NAME_BYTES_MAX]; /* "": it has none yet */
	bool is_reachable;
};

struct import {
	struct args args;
	struct package *package;
	struct appliance appliance;
	const char *omissions[ARGS_MAX]; /* the words "diskN=none", which @args then lacks */
	size_t n_omissions;
	struct buf omitted_files;                                  /* of those disks, each with a NUL */
	char networks[MACHINES_MAX][VM_CARDS_MAX][NAME_BYTES_MAX]; /* of each VM's NICs */
	struct import_disk disks[MACHINES_MAX][VM_DISKS_MAX];
	struct import_placement places[MACHINES_MAX];
	uint64_t replicas;  /* 0: the default */
	bool keeps_sectors; /* the cluster would give the disks larger physical sectors than they had */
	bool is_on_node;    /* in a job: the volumes exist, and the cluster cannot be asked */
	/* of a QEMU host, with a single VM */
	struct vma *backup;
	struct part backup_file;
	bool has_variables;   /* those of UEFI are imported */
	struct buf variables; /* empty until a backup is extracted */
	struct import_disk firmware;
	int n_verified;     /* files in the manifest */
	char mark[64];      /* the description of its unfinished volumes; "": it has created none */
	struct buf missing; /* of struct import_missing */
	pid_t guard;
	int guard_fd;
	/* of esxi:// */
	char host[PATH_BYTES_MAX], vm[PATH_BYTES_MAX], user[PATH_BYTES_MAX], password[PATH_BYTES_MAX];
};

/* import.c: check that the cluster can take the VMs, and choose their hardware for it. */
int import_check_cluster(struct import *im, struct err *e);
/* Verify the manifest, and open the disks that are local. */
int import_check_files(struct import *im, struct err *e);
/* Show the plan, and prompt. */
int import_confirm(const struct import *im, struct err *e);
/* Create the VMs, which are stopped, from their finished volumes. */
int import_create_machines(struct import *im, struct err *e);
void import_free(struct import *im);

/* import_source.c: open the package that the command's words name, and read its descriptor. */
int import_read(struct import *im, struct err *e);

/* Is @source the URL of a running VM? If so, import_read_host() reads it. */
bool import_is_warm(const char *source);
struct qemu_host;
int import_read_host(struct import *im, struct qemu_host *ret, struct err *e);

/* import_warm.c: read, adapt and move the VM at that URL, and start it. */
int import_warm(struct import *im, struct err *e);

/* import_disks.c: open and check the disk's file, if that has not happened yet, and correct the disk's size. */
int import_open_disk(struct import *im, size_t machine, size_t disk, struct err *e);
/* Find and open the files that the definition of a QEMU host names. */
int import_find_disks(struct import *im, struct err *e);
/* Make up a VM for the disks in @list, which has one name per line and is modified. */
int import_describe_disks(struct import *im, char *list, struct err *e);

/* import_choices.c: move the words "diskN=none" from the arguments to im->omissions. */
void import_take_omissions(struct import *im);
/* Is the disk @number of the definition of @m among them? */
bool import_omits(const struct import *im, const struct machine *m, size_t number);
/* A package_skip_fn: has only a disk that was left out needed the file @name? */
bool import_omits_file(const void *import, const char *name);
/* Remove those disks from the VMs, and those that a backup lacks. The others keep their numbers. */
int import_select_disks(struct import *im, struct err *e);
/* Apply --pool and --replicas, and --network. */
int import_choose_storage(struct import *im, struct err *e);
int import_choose_networks(struct import *im, struct err *e);

/* import_plan.c: apply the options to the appliance. */
int import_adapt(struct import *im, struct err *e);
/* Once, before any documents are made. */
void import_choose_hardware(struct import *im);
/* The VM documents. With @unpin, they remove the node lists and marks that import_create_volume() has set. */
void import_documents(const struct import *im, bool unpin, struct buf *ret);
/* The first VM as a running one, for a dry run. Exported volumes cannot be attached, so a tiny disk may stand in. */
void import_trial_document(const struct import *im, bool has_stand_in, struct buf *ret);
/* Append the pool, the replicas and the encryption of the disk @d of @m, each after ", ", where they were chosen. */
void import_storage_fields(const struct import *im, const struct machine *m, const struct import_disk *d,
			   struct buf *ret);
void import_print_plan(const struct import *im, FILE *to);
/* As comments. */
void import_print_sources(const struct import *im, FILE *to);
void import_print_left_out(const struct import *im, const char *prefix, FILE *to);
void import_print_json(const struct import *im, bool is_imported);

/* import_settings.c: append @text as a YAML string. */
void import_quote(const char *text, struct buf *ret);
/* Append the fields of @m that identify it to its guest, or its other settings, each on a line. */
void import_write_identity(const struct machine *m, struct buf *ret);
void import_write_settings(const struct machine *m, struct buf *ret);
/* Append the static address of @nic, if it has one, to its open flow mapping. */
void import_write_address(const struct machine *m, const struct machine_nic *nic, struct buf *ret);
/* Drop or lower what the cluster, which has the feature @level, cannot provide, and list it. */
int import_fit_to_cluster(struct import *im, int level, struct err *e);
/* Leave out the trunks of @machine that no cluster would accept. */
void import_fit_trunks(struct import *im, size_t machine);

/* import_volume.c: create the resources in @text, which must not exist. */
int import_apply(const struct import *im, const struct buf *text, bool dry_run, struct err *e);
/* PROTO_E_EXISTS if the "vm" or "volume" @name exists. */
int import_check_absent(const struct import *im, const char *kind, const char *name, struct err *e);
/* A valid size for a volume that holds @bytes. */
uint64_t import_volume_size(uint64_t bytes);
/* Create all volumes of a VM but that of its firmware. */
int import_create_volumes(struct import *im, size_t machine, struct err *e);
/* The steps of writing one volume of a VM. The export may be repeated after a failure. */
int import_create_volume(struct import *im, size_t machine, struct import_disk *d, uint64_t size, struct err *e);
int import_export(struct import *im, size_t machine, const struct import_disk *d, struct err *e);
int import_connect(const struct import *im, size_t machine, const struct import_disk *d, struct import_link *ret,
		   struct err *e);
/* After a successful import_connect(). Returns @rc, the result of the session, or the cause of its failure. */
int import_disconnect(struct import_link *link, int rc, struct err *e);
int import_unexport(const struct import *im, const char *volume, struct err *e);
/* The steps after the creation, for the open disk of @d; without one, the volume stays empty. Closes the disk. */
int import_write_disk(struct import *im, size_t machine, struct import_disk *d, struct err *e);
/* Create and fill the volumes of one VM. */
int import_write_disks(struct import *im, size_t machine, struct err *e);
int import_remove_volume(const struct import *im, const char *name, struct err *e);

/* import_replicas.c: before a write, wait for the reachable replicas of a volume, while they make progress. */
int import_await_replicas(const struct import *im, const char *volume, struct err *e);
/* The same for all volumes. Sets im->missing, and warns of each. */
int import_survey_replicas(struct import *im, struct err *e);
/* The survey after the VMs are created. It fails if a reachable replica lacks data, or if that is unknown. */
int import_check_replicas(struct import *im, struct err *e);

/* import_cleanup.c: like import_check_absent(), but --force accepts the volume of an unfinished import. */
int import_check_free(const struct import *im, struct import_disk *d, struct err *e);
/* Before the first volume is created: delete those, choose the mark, and start the guard. */
int import_begin(struct import *im, struct err *e);
void import_guard_stop(struct import *im);
/* Fails if another import has replaced the volume. */
int import_check_owned(const struct import *im, const struct import_disk *d, struct err *e);
/* Delete all volumes that were created, and warn about those that remain. */
void import_undo(struct import *im);

/* import_backup.c: read the configuration in the VMA archive @path. PROTO_E_NOT_FOUND: it is another kind of file. */
int import_read_backup(struct import *im, const char *path, struct err *e);
/* Create the volumes, and extract the archive into them. */
int import_write_backup(struct import *im, struct err *e);
/* Read only the UEFI variables. */
int import_scan_backup(struct import *im, struct err *e);
/* Extract the archive into temporary files, which become the open disks. */
int import_unpack_backup(struct import *im, struct err *e);

/* import_firmware.c: use the content of im->variables if Kedge's firmware can; this sets has_variables. */
void import_take_variables(struct import *im);
/* Create the firmware volume with them, if there are any. */
int import_write_variables(struct import *im, struct err *e);

/* import_files.c: write the disks and vms.yaml, which comes last, into the directory of --output. */
int import_write_files(struct import *im, struct err *e);
/* Only vms.yaml; without --output, into the current directory. */
int import_write_documents(const struct import *im, struct err *e);

/* import_node.c: run a step of base/node_import.h. */
int import_on_node(struct import *im, const char *step, struct err *e);
int import_connect_on_node(size_t machine, const struct import_disk *d, struct import_link *ret, struct err *e);

#endif
