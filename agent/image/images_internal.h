/* SPDX-License-Identifier: Apache-2.0
 * What the files about images share. */
#ifndef KEDGE_IMAGE_IMAGES_INTERNAL_H
#define KEDGE_IMAGE_IMAGES_INTERNAL_H

#include "agent/image/image_file.h"
#include "agent/image/images.h"

#include <uv.h>

/* A file that has its name, on this node. */
struct image {
	char digest[DIGEST_BYTES_MAX];
	usec_t used;      /* something referred to it then, or it came */
	bool right;       /* found right since the start: when it came, or when it was read */
	usec_t checked;   /* read from the disk and found right then; 0: not since the start */
	uint64_t changed; /* the file, before it was read */
	usec_t arrived;   /* hashed while it came; 0: not since the start */
	uint64_t written; /* the file, then */
	bool verifying;
	bool asking; /* that it is here, or shall go, is being logged */
	bool is_encrypted;
	struct image_conversion *conversion; /* to the other form; NULL: none is running */
	usec_t convert_after;
};

/* A file that could not be had: with whom to go on, and when. */
struct image_trouble {
	char digest[DIGEST_BYTES_MAX];
	unsigned tries;
	usec_t not_before;
	uint64_t lacking; /* it takes more disk space than this, which the last try did not find; 0: another cause */
};

/* Something for a worker: @run there, @done here afterwards. First in the caller's struct. */
struct image_job {
	uv_work_t work;
	struct images *im;
	void (*run)(struct image_job *j);
	void (*done)(struct image_job *j); /* frees it */
};

/* When shadows are swept again, and what the last sweep was based on. */
struct image_sweep {
	usec_t due;
	uint64_t bad_blocks;
	uint32_t used; /* a checksum of the digests */
};

struct image_encryption {
	bool is_busy;     /* a file is being encrypted, or retired ones are being overwritten */
	bool is_settled;  /* every file had the right form at @changes */
	uint64_t changes; /* of the store */
	usec_t sweep_due;
};

struct image_upload;
struct image_fetch;
struct image_fill;

struct images {
	struct images_config config;
	char folder[PATH_BYTES_MAX];
	struct image_space space;
	struct image *files;
	size_t n_files;
	struct image_trouble *troubles;
	size_t n_troubles;
	struct image_upload *uploads;
	size_t n_uploads;
	struct image_fetch *fetch;        /* one at a time */
	struct image_fill *fill;          /* likewise */
	uint64_t unfilled_stamp;          /* of the volumes, when none was being filled */
	char filled_last[VOLUME_NAME_ID]; /* so that one that cannot be filled does not keep others from it */
	size_t serving;                   /* pieces that are being read for others */
	usec_t next_look;
	struct image_sweep sweep;
	struct image_encryption encryption;
	usec_t progress; /* a piece of any file came then, or the agent began */
	_Atomic bool closing;
};

/* images.c */
void image_job_begin(struct images *im, struct image_job *j);
struct image *image_find(struct images *im, const char *digest);
/* It is here, and right. */
struct image *image_arrived(struct images *im, const char *digest);
/* Whether it was hashed while it came, a moment ago, and has not been changed since. */
bool image_is_fresh(struct images *im, const char *digest);
/* Update what volumes may still take. */
void image_reserve(struct images *im);
/* Read it again; what is damaged is dropped, and had anew where it is wanted. */
void image_check(struct images *im, struct image *i);

/* image_upload.c: those that wait for an answer that does not come any more. */
void image_uploads_free(struct images *im);

/* image_encrypt.c: encrypt and decrypt files as the applied state requires, which must be current. */
void image_encryption_step(struct images *im);
/* End the conversion of @i, if one is running. */
void image_encryption_cancel(struct image *i);
/* Whether QEMU can open the file. If not, that is seen to. */
bool image_is_for_qemu(struct images *im, struct image *i);

/* image_fill.c */
void image_fill_step(struct images *im);
void image_fill_close(struct images *im);
/* What each volume waits for that is to be filled here: struct peer_wait. */
void image_fill_describe(struct images *im, struct buf *ret);

/* image_shadows.c: delete the shadows that have expired, may be damaged, or are not of the files @used. */
void image_shadows_step(struct images *im, const struct store_file *used, size_t n);

/* image_fetch.c */
void image_fetch_step(struct images *im);
/* Get it from another node, unless one is being got. */
void image_fetch_begin(struct images *im, const char *digest);
void image_fetch_close(struct images *im);
/* Is there a reachable copy, and has no attempt with every such copy failed? If not, @ret_obstacle says why. */
bool image_fetch_has_prospect(struct images *im, const char *digest, char ret_obstacle[REASON_BYTES_MAX]);
/* "fetched from n2: 12 %", or why it is not. */
void image_fetch_describe(const struct images *im, const char *digest, char ret[REASON_BYTES_MAX]);

#endif
