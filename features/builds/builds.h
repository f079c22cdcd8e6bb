/* SPDX-License-Identifier: Apache-2.0
 * Jobs that build images on a node. The worker leaves files in a directory, and kedged adds them as images.
 * See docs/internals/builds.md. Everything is [any]. */
#ifndef KEDGE_FEATURES_BUILDS_BUILDS_H
#define KEDGE_FEATURES_BUILDS_BUILDS_H

#include "agent/worker/worker.h"

#define JOB_CATALOG "image-catalog"
#define JOB_PULL    "container-pull"
#define JOB_IMPORT  "import"
#define JOB_CONVERT "image-convert"

/* In the directory of a job. */
#define BUILD_UPLOAD  "upload"         /* the input of a job without a URL */
#define BUILD_OUTPUTS "out"            /* each file becomes an image */
#define BUILD_RESULT  "result"         /* one line of text */
#define BUILD_PLAN    "plan"           /* packed {documents, left_out} */
#define BUILD_CACHE   "../build-cache" /* shared by all jobs */

#define BUILD_PLAN_KIND     "import-plan" /* of the row that holds a plan */
#define BUILD_IMAGE_PREFIX  "job-"        /* then the job's ID, a hyphen and the output's name */
#define BUILD_ID_DIGITS     10
#define BUILD_URL_BYTES_MAX 2048

struct build_spec {
	char id[NAME_BYTES_MAX], name[NAME_BYTES_MAX]; /* of the job and its object */
	char url[BUILD_URL_BYTES_MAX];                 /* of a vendor's directory, a container image or an OVA */
	char digest[DIGEST_BYTES_MAX + 8];             /* of the latter two, or of an upload; an image may have none */
	uint32_t copies;
	/* JOB_PULL */
	bool is_trusted; /* an admin has named the registry */
	bool is_insecure;
	bool records_declaration; /* false in the stored jobs of releases before 0.9.2 */
	char user[256], password[4096 + 1];
	char nodes[2048]; /* their addresses, separated by spaces */
	struct worker_pace pace;
	/* JOB_IMPORT */
	char networks[VM_CARDS_MAX * NAME_BYTES_MAX], configuration[128];
	bool encrypts, runs;
};

extern const struct message_type build_spec_type;

/* protocol.c */
void build_image_name(const char *job, const char *output, char ret[NAME_BYTES_MAX]);

/* ---- catalog.c ---- */

struct catalog_entry {
	const char *name, *description, *directory, *file, *checksums;
};

/* NULL past the last, or if there is none. */
const struct catalog_entry *catalog_at(size_t i);
const struct catalog_entry *catalog_find(const char *name);
/* The SHA-256 or SHA-512 of @file in the output of sha256sum, or a bare one. It points into @text, which is modified.
 */
const char *catalog_checksum(char *text, const char *file);

/* ---- reference.c ---- */

struct image_reference {
	char host[256], repository[272], version[256]; /* the last is a tag or a digest */
};

/* Completes a short name as Docker does. False: @text is no docker://[HOST/]NAME[:TAG][@DIGEST]. */
bool image_reference_parse(const char *text, struct image_reference *ret);
/* The value of @key in a WWW-Authenticate header, or "". */
void challenge_parameter(const char *header, const char *key, char *ret, size_t size);

#endif
