/* SPDX-License-Identifier: Apache-2.0
 * Performs requests on one copy of a built-in repository, either directly or over a link to the copy's node.
 *
 * The copy's node enforces two rules of B14. It stores the highest generation of any owner in the file `generation`,
 * and refuses changes by earlier owners. It also refuses data that would take space that its volumes may need. */
#include "features/backup/repository/copies/copies.h"
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define GENERATION_FILE "generation"
#define LOCK_BYTES_MAX  4096
#define HEADROOM_BYTES  (64u << 20) /* kept free for collections, which must write before they delete */

struct copy_answer {
	uint32_t error; /* 0 for success, or a positive Linux errno */
	char text[400];
};

#define F(kind, field) MESSAGE_FIELD(struct copy_call, kind, field)
static const struct message_field call_fields[] = {
	F(U32, verb),       F(STR, name),    F(U64, offset),           F(U64, length),
	F(U64, generation), F(BOOL, is_new), F(BOOL, may_use_headroom)};
static const struct message_type call_type = {1, "copy_call", sizeof(struct copy_call), ARRAY_LEN(call_fields),
					      call_fields};
static const struct message_field answer_fields[] = {MESSAGE_FIELD(struct copy_answer, U32, error),
						     MESSAGE_FIELD(struct copy_answer, STR, text)};
static const struct message_type answer_type = {2, "copy_answer", sizeof(struct copy_answer), ARRAY_LEN(answer_fields),
						answer_fields};

/* ---- performing requests on a local copy ---- */

int copy_check_room(const struct copy *c, uint64_t bytes, struct err *e)
{
	uint64_t kept, available;
	struct statvfs fs;

	if (pread(c->reserve, &kept, sizeof kept, 0) != sizeof kept || fstatvfs(c->directory.directory, &fs) < 0)
		return err_set(e, -EIO, "cannot determine the free space: %s", strerror(errno));
	kept += c->opening.may_use_headroom ? 0 : HEADROOM_BYTES;
	available = (uint64_t)fs.f_bavail * fs.f_frsize;
	if (available >= kept && available - kept >= bytes)
		return 0;
	return err_set(e, -ENOSPC,
		       "not enough space for snapshots, because %" PRIu64
		       " MiB must stay free for volumes; delete old snapshots, or use --target",
		       kept >> 20);
}

/* The content of the file `generation`, in little-endian. Earlier releases read and write only @value. */
struct generation {
	uint64_t value, complement;
};

/* Returns the generation in @content, or 0 if the file is damaged. A damaged value must not be used: if it were too
 * high, the copy would refuse every owner. */
static uint64_t decode_generation(const struct buf *content)
{
	struct generation g = {0};

	if (content->len != sizeof g && content->len != sizeof g.value)
		return 0;
	memcpy(&g, content->data, content->len);
	return content->len < sizeof g || g.complement == ~g.value ? le64toh(g.value) : 0;
}

/* Reads the copy's generation into @ret; a missing or damaged file counts as 0. -ENOMEDIUM: the copy is not new, and
 * lacks `config` too. Such a directory has lost its content, and must not pass for an empty repository. A copy that has
 * lost only its generation stays usable, because it may have the last intact version of another file. */
static int read_generation(struct copy *c, uint64_t *ret, struct err *e)
{
	struct buf content = {0};
	int rc = target_get(&c->directory, GENERATION_FILE, 0, 0, &content, e);

	*ret = rc == 0 ? decode_generation(&content) : 0;
	buf_free(&content);
	if (rc == -ENOENT && c->opening.is_new)
		return 0;
	if (*ret > 0 || rc == -EACCES)
		return rc;
	return faccessat(c->directory.directory, "config", F_OK, 0) == 0 ? 0 : err_set(e, -ENOMEDIUM, COPY_MISSING);
}

/* Overwrites the file `generation` in place, which works on a full disk, and returns true on success. The write is
 * atomic, because it stays within one sector. */
static bool overwrite_generation(const struct copy *c, struct generation stored)
{
	int fd = openat(c->directory.directory, GENERATION_FILE, O_WRONLY | O_DSYNC | O_NOFOLLOW | O_CLOEXEC);
	bool is_written = fd >= 0 && pwrite(fd, &stored, sizeof stored, 0) == sizeof stored;

	if (fd >= 0)
		(void)close(fd);
	return is_written;
}

/* Raises the copy's generation to the generation of this owner, which locks out earlier owners (B14, step 1). -ESTALE:
 * a later owner has already written its generation. */
static int fence(struct copy *c, struct err *e)
{
	const struct generation own = {htole64(c->opening.generation), ~htole64(c->opening.generation)};
	uint64_t found;
	struct buf content = {0};
	int rc = read_generation(c, &found, e);

	if (rc < 0 || found == c->opening.generation)
		return rc;
	if (found > c->opening.generation)
		return err_set(e, -ESTALE, "another node has taken over the snapshots");
	buf_append(&content, &own, sizeof own);
	rc = target_put(&c->directory, GENERATION_FILE, &content, e);
	buf_free(&content);
	return rc == -ENOSPC && overwrite_generation(c, own) ? 0 : rc;
}

/* Performs a request that changes the copy. The caller has checked that the request is permitted. */
static int apply_change(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e)
{
	int rc = 0;

	if (call->verb == COPY_LINK || call->verb == COPY_RESUME)
		return reuse_change(c, call, in, e);
	if (call->verb >= COPY_SHADOW_PREPARE)
		return holder_change(c, call, in, e);
	if (call->verb == COPY_REMOVE)
		return target_remove(&c->directory, call->name, e);
	if (strncmp(call->name, "data/", strlen("data/")) == 0)
		rc = copy_check_room(c, in->len, e);
	return rc < 0 ? rc : target_put(&c->directory, call->name, in, e);
}

/* Performs a request that only the current owner may send. The directory stays locked from the check of the generation
 * until the change is done, so no later owner can take over in between. */
static int perform_as_owner(struct copy *c, const struct copy_call *call, const struct buf *in, struct err *e)
{
	int rc;

	if (!c->opening.generation)
		return err_set(e, -EACCES, "only the owner may change the repository");
	if (flock(c->directory.directory, LOCK_EX) < 0)
		return err_set(e, -ENOMEDIUM, COPY_MISSING);
	rc = fence(c, e);
	if (rc == 0 && call->verb != COPY_OPEN)
		rc = apply_change(c, call, in, e);
	(void)flock(c->directory.directory, LOCK_UN);
	return rc;
}

/* Performs COPY_LIST: stores the files of @directory in @ret, with little-endian sizes. */
static int list_files(struct copy *c, const char *directory, struct buf *ret, struct err *e)
{
	int rc = target_list(&c->directory, directory, ret, e);

	for (size_t i = 0; i < COUNT(struct target_file, ret); i++)
		ITEMS(struct target_file, ret)[i].bytes = htole64(ITEMS(struct target_file, ret)[i].bytes);
	return rc;
}

/* Performs COPY_HASH: replaces @ret by the SHA-256 of the file @name. */
static int hash_file(struct copy *c, const char *name, struct buf *ret, struct err *e)
{
	int rc = target_get(&c->directory, name, 0, 0, ret, e);
	struct id id;

	if (rc < 0)
		return rc;
	id = id_of(ret->data, ret->len);
	ret->len = 0;
	buf_append(ret, &id, sizeof id);
	return 0;
}

static bool reads_shadows(uint32_t verb)
{
	return verb < COPY_SHADOW_PREPARE || verb == COPY_SHADOW_DIGEST || verb == COPY_SHADOW_HASH ||
	       verb == COPY_SHADOW_COMPARE;
}

/* Performs any request on the local copy @c. Readers may write and remove small lock files, but change nothing else. */
static int perform(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret, struct err *e)
{
	bool is_lock = strncmp(call->name, "locks/", strlen("locks/")) == 0;
	uint64_t generation;

	ret->len = 0;
	if (!target_path_is_valid(call->name))
		return err_set(e, -EINVAL, "invalid file name");
	switch (call->verb) {
	case COPY_OPEN:
		return c->opening.generation ? perform_as_owner(c, call, in, e) : read_generation(c, &generation, e);
	case COPY_PUT:
	case COPY_REMOVE:
		return is_lock && in->len <= LOCK_BYTES_MAX ? apply_change(c, call, in, e)
							    : perform_as_owner(c, call, in, e);
	case COPY_GET:
		if (call->length > TARGET_FILE_BYTES_MAX)
			return err_set(e, -EINVAL, "invalid range");
		return target_get(&c->directory, call->name, call->offset, call->length, ret, e);
	case COPY_LIST:
		return list_files(c, call->name, ret, e);
	case COPY_HASH:
		return hash_file(c, call->name, ret, e);
	case COPY_ROOM:
		return copy_check_room(c, call->length, e);
	case COPY_LIST_LINKED:
		return reuse_list_linked(c, call, ret, e);
	default:
		return reads_shadows(call->verb) ? holder_read(c, call, in, ret, e) : perform_as_owner(c, call, in, e);
	}
}

/* Opens the local directory c->opening.name below @root, and creates it if the copy is new. */
static int open_directory(struct copy *c, const char *root, int reserve, struct err *e)
{
	c->reserve = reserve;
	c->location.target = REPOSITORY_DIRECTORY;
	text_fit(c->location.url, sizeof c->location.url, root);
	text_fit(c->location.path, sizeof c->location.path, c->opening.name);
	if (!name_is_valid(c->opening.name))
		return err_set(e, -EINVAL, "invalid directory name");
	if (c->opening.generation)
		reuse_open(c, root);
	return target_open(&c->directory, &c->location, 0, c->opening.is_new, e);
}

/* ---- serving a local copy to another node ---- */

static struct copy served;

int copy_accept(const struct repository_copy *given, int fd, const char *root, int reserve, struct err *e)
{
	struct buf ignored = {0};
	int rc = link_open(&served.link, fd, &given->keys, e);

	if (rc == 0)
		rc = link_receive(&served.link, false, &call_type, &served.opening, &ignored, e);
	buf_free(&ignored);
	if (rc < 0)
		return rc;
	if (served.opening.verb != COPY_OPEN)
		return err_set(e, -EINVAL, "the link does not begin with the name of a directory");
	if (open_directory(&served, root, reserve, &served.failure) == 0)
		served.failure.code = 0;
	return 0;
}

int serve_run(struct repository *r, struct err *e)
{
	struct copy_call call = served.opening;
	struct buf in = {0}, out = {0};
	int rc = 0;

	if (r->location.target != REPOSITORY_COPIES)
		return err_set(e, -EINVAL, "only copies can be served");
	while (rc == 0) {
		struct err problem = served.failure;
		struct copy_answer answer = {
			.error = (uint32_t)-(problem.code ? problem.code
							  : perform(&served, &call, &in, &out, &problem))};

		if (answer.error)
			text_fit(answer.text, sizeof answer.text, problem.text);
		rc = link_send(&served.link, &answer_type, &answer, answer.error ? NULL : &out, e);
		supervisor_set_idle(true);
		if (rc == 0)
			rc = link_receive(&served.link, true, &call_type, &call, &in, e);
		supervisor_set_idle(false);
	}
	buf_free(&in);
	buf_free(&out);
	return 0; /* a broken link is not an error here; the requesting node reports it */
}

/* ---- using a local or remote copy from this process ---- */

int copy_open(struct copy *c, const struct repository_copy *given, int fd, const char *root, int reserve, struct err *e)
{
	CHECK(pthread_mutex_init(&c->mutex, NULL) == 0);
	memcpy(c->node, given->node, sizeof c->node);
	text_fit(c->opening.name, sizeof c->opening.name, given->directory);
	c->opening.verb = COPY_OPEN;
	c->opening.is_new = given->is_new;
	c->former = given->former;
	if (fd >= 0)
		return link_open(&c->link, fd, &given->keys, e);
	if (open_directory(c, root, reserve, &c->failure) == 0)
		c->failure.code = 0;
	return 0;
}

/* Sends a request to the remote copy @c, and waits for the response. A broken link makes the copy unusable. */
static int call_remote(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret,
		       struct err *e)
{
	struct copy_answer answer = {0};
	int rc = link_send(&c->link, &call_type, call, in, &c->failure);

	if (rc == 0)
		rc = link_receive(&c->link, false, &answer_type, &answer, ret, &c->failure);
	if (rc < 0)
		return err_set(e, rc, "%s", c->failure.text);
	return answer.error ? err_set(e, answer.error < 4096 ? -(int)answer.error : -EIO, "%s", answer.text) : 0;
}

int copy_call(struct copy *c, const struct copy_call *call, const struct buf *in, struct buf *ret, struct err *e)
{
	struct buf unused = {0};
	struct err problem;
	int rc;

	(void)pthread_mutex_lock(&c->mutex);
	problem = c->failure;
	if (problem.code)
		rc = -EIO;
	else
		rc = (c->link.record ? call_remote : perform)(c, call, in ? in : &unused, ret ? ret : &unused,
							      &problem);
	if (rc < 0 && call->verb == COPY_OPEN)
		(void)err_set(&c->failure, rc, "%s", problem.text);
	(void)pthread_mutex_unlock(&c->mutex);
	buf_free(&unused);
	return rc < 0 ? err_set(e, rc, "node %s: %s", c->node, problem.text) : 0;
}
