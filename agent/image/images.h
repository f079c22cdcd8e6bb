/* SPDX-License-Identifier: Apache-2.0
 * The files of images, kernels and initrds on this node: what administrators send, what other nodes have, what is
 * wanted here by the applied state, and what nobody uses any more. Everything is [loop]. */
#ifndef KEDGE_IMAGE_IMAGES_H
#define KEDGE_IMAGE_IMAGES_H

#include "agent/host/host.h"
#include "net/net.h"
#include "agent/node/node.h"

struct uv_loop_s;
struct image_space;
struct images;
struct msgpack_object;
struct request; /* whoever calls images_request() knows what is in it */

struct images_config {
	struct uv_loop_s *loop;
	const char *dir; /* the node's folder; this and the name must stay */
	node_id_t self;
	const char *name;
	usec_t keep_files; /* that nothing refers to; 0: for ever */
	struct store *store;
	struct consensus *consensus;
	struct node *node;
	struct net *net;
	struct volumes *volumes;

	void *ctx;
	struct caller caller;
	struct caller (*caller_for)(struct request *r); /* in the name of who sent @r */
	/* The answer to @r, once, also from inside images_request(): 0 with one packed value (NULL: {}), or a
	 * PROTO_E_*. */
	void (*answer)(struct request *r, int code, const char *text, const struct buf *result);
	/* What else than its files @vm waits for, which is placed here; "": nothing. */
	void (*vm_waits)(void *ctx, const struct store_vm *vm, struct peer_wait *ret);
};

/* Look what is there; what was cut off is removed. Blocks for a moment. */
struct images *images_open(const struct images_config *config);

/* Once per turn, after node_step(). */
void images_step(struct images *im);

/* upload.begin, upload.data or upload.end came on @conn, which only identifies the sender. answer() follows; until then
 * @params must stay. */
void images_request(struct images *im, struct request *r, const void *conn, const char *method,
		    const struct msgpack_object *params);
/* What was being sent on it is dropped. */
void images_conn_closed(struct images *im, const void *conn);

/* [any] The directory of the files, and the same for image_writer_open(). */
const char *images_folder(const struct images *im);
const struct image_space *images_space(const struct images *im);
/* Take over a file that image_writer_keep() has stored there. */
void images_adopt(struct images *im, const char *digest);
/* Remove the file without waiting for keep_files, unless something uses it. */
void images_expire(struct images *im, const char *digest);

/* A frame of another node about files; true when it was one. */
bool images_frame(struct images *im, node_id_t from, const uint8_t *p, size_t n);
void images_link_down(struct images *im, node_id_t node);

/* Are the files of @vm here, and were they read and found right just now? If not, that is seen to. */
bool images_ready(struct images *im, const struct store_vm *vm);
/* Whether this node lacks the kernel or initrd of @vm, and cannot get it. */
bool images_are_lost(struct images *im, const struct store_vm *vm, char ret_cause[REASON_BYTES_MAX]);
/* When something last came towards the files of @vm; 0: they are here, whether they were read or not. USEC_INFINITY is
 * never returned: before anything came it is the agent's start. */
usec_t images_progress(const struct images *im, const struct store_vm *vm);
/* Where the file is, for one start, once images_ready(): before the next one it is read again. */
void images_path(struct images *im, const char *digest, char ret[PATH_BYTES_MAX]);

/* cdrom.c: the file of the image @name, or "" unless it is on this node. */
void images_cdrom_path(struct images *im, const char *name, char ret[PATH_BYTES_MAX]);
/* Whether @vm may start as far as its CD-ROMs are concerned. A medium that arrives later is inserted then. */
bool images_cdroms_ready(struct images *im, const struct store_vm *vm);
/* Which medium @vm lacks; leaves @ret alone if it has all. */
void images_cdroms_describe(struct images *im, const struct store_vm *vm, char ret[REASON_BYTES_MAX]);

/* Stop what is going on; the memory goes by images_free() after the loop has ended. */
void images_close(struct images *im);
/* NULL is allowed; returns NULL. */
struct images *images_free(struct images *im);

extern const struct result upload_begun_result, upload_ended_result;

#endif
