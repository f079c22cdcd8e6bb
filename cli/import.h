/* SPDX-License-Identifier: Apache-2.0
 * What the files of kedge import share. [worker] */
#ifndef KEDGE_CLI_IMPORT_H
#define KEDGE_CLI_IMPORT_H

#include "cli/command.h"
#include "cli/convert/convert.h"

#include <stdio.h>

struct import_disk {
	char volume[NAME_BYTES_MAX];
	struct disk disk;
	bool is_encrypted, is_created;
};

struct import {
	struct args args;
	struct package *package;
	struct appliance appliance;
	char networks[VM_CARDS_MAX][NAME_BYTES_MAX]; /* of each VM's NICs, in order; "": none */
	struct import_disk disks[MACHINES_MAX][VM_DISKS_MAX];
	bool is_for_old_level; /* the cluster lacks FEATURE_APPLIANCES */
	int n_verified;        /* files in the manifest */
	/* of esxi:// */
	char host[PATH_BYTES_MAX], vm[PATH_BYTES_MAX], user[PATH_BYTES_MAX], password[PATH_BYTES_MAX];
};

/* import_source.c: open the package and read its descriptor. */
int import_read(struct import *im, const char *source, struct err *e);

/* import_plan.c: apply the options to the appliance. */
int import_adapt(struct import *im, struct err *e);
/* The VM documents. With @unpin, they remove the node lists that import_write_disks() has set. */
void import_documents(const struct import *im, bool unpin, struct buf *ret);
void import_print_plan(const struct import *im, FILE *to);
void import_print_left_out(const struct import *im, const char *prefix, FILE *to);
void import_print_json(const struct import *im, bool is_imported);

/* import_volume.c: create the resources in @text, which must not exist. */
int import_apply(const struct import *im, const struct buf *text, bool dry_run, struct err *e);
/* PROTO_E_EXISTS if the "vm" or "volume" @name exists. */
int import_check_absent(const struct import *im, const char *kind, const char *name, struct err *e);
/* A valid size for a volume that holds @bytes. */
uint64_t import_volume_size(uint64_t bytes);
/* Open and check the disk's file, if that has not happened yet, and correct the disk's size. */
int import_open_disk(struct import *im, size_t machine, size_t disk, struct err *e);
/* Create and fill the volumes of one VM. */
int import_write_disks(struct import *im, size_t machine, struct err *e);
/* Delete all volumes that were created, and warn about those that remain. */
void import_undo(struct import *im);

/* import_files.c: write the disks and vms.yaml, which comes last, into the directory of --to. */
int import_write_files(struct import *im, struct err *e);

#endif
