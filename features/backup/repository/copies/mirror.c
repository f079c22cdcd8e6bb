/* SPDX-License-Identifier: Apache-2.0
 * Presents the copies of a built-in repository as one target (B14).
 *
 * The owner first gives each copy the files that another copy has. Its writes, deletions and listings then fail unless
 * they succeed on every copy. A reader needs only one copy. A read tries the copies in turn until a version of the file
 * matches the hash in its name, and the owner overwrites the damaged versions that it has met. If two versions are
 * damaged in different places, the file is rebuilt from their intact parts. */
#include "features/backup/repository/copies/copies.h"
#include "features/backup/repository/shadows/shadows.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The most places in which two damaged versions of a file may differ and still be merged. Each doubles the work. */
#define DIFFERENCES_MAX 6

/* The directories in the order in which they are copied: a file arrives after the files that it refers to. */
static const char *const directories[] = {"keys", "data", "index", DELETION_LISTS, "snapshots"};

static struct {
	struct copy copies[REPOSITORY_COPIES_MAX];
	size_t n;
	bool is_owner, is_verifying;
	const struct key *key; /* the repository's key; NULL until copies_read_config() */
	_Atomic bool has_damage;
} mirror;

size_t copies_count(void)
{
	return mirror.n;
}

struct copy *copies_at(size_t i)
{
	return &mirror.copies[i];
}

void copies_note_damage(void)
{
	mirror.has_damage = true;
}

bool copies_have_damage(void)
{
	return mirror.has_damage;
}

static struct copy_call call_of(enum copy_verb verb, const char *name)
{
	struct copy_call call = {.verb = verb};

	text_fit(call.name, sizeof call.name, name);
	return call;
}

/* Sends @call to every copy. For the owner, all copies must succeed (B14, step 4); for a reader, one is enough. */
static int call_each(const struct copy_call *call, const struct buf *in, struct err *e)
{
	bool has_any = false;
	int rc = 0;

	for (size_t i = 0; i < mirror.n && (rc == 0 || !mirror.is_owner); i++) {
		rc = copy_call(&mirror.copies[i], call, in, NULL, e);
		has_any |= rc == 0;
	}
	return has_any && !mirror.is_owner ? 0 : rc;
}

/* Returns true if the content of the file @name is committed to the store before the file is written (B10). Such a file
 * may be written again under the same name. */
static bool is_committed(const char *name)
{
	return strcmp(name, "config") == 0 || strncmp(name, "keys/", strlen("keys/")) == 0 ||
	       strncmp(name, "snapshots/", strlen("snapshots/")) == 0;
}

/* Writes a file to all copies. If one node has no space for a new file, removes the file from the other nodes.
 * Otherwise the copies could never be made equal again. */
static int put_file(struct target *, const char *name, const struct buf *content, struct err *e)
{
	struct copy_call call = call_of(COPY_PUT, name);
	int rc = call_each(&call, content, e);
	struct err ignored;

	call.verb = COPY_REMOVE;
	if (rc == -ENOSPC && !is_committed(name) && call_each(&call, NULL, &ignored) < 0)
		log_debug("%s stays on some nodes: %s", name, ignored.text);
	return rc;
}

static int remove_file(struct target *, const char *name, struct err *e)
{
	struct copy_call call = call_of(COPY_REMOVE, name);

	return call_each(&call, NULL, e);
}

/* ---- reading ---- */

/* Returns true if @sealed passes authentication with the repository's key. */
static bool is_authentic(const struct buf *sealed)
{
	struct buf plain = {0};
	int rc = key_unseal(mirror.key, sealed->data, sealed->len, &plain);

	buf_free(&plain);
	return rc == 0;
}

/* Returns true if @content, the response to @call, does not match the hash in the file's name. `config` is checked with
 * the key instead. Part of a file cannot be checked, and counts as intact. */
static bool is_damaged(const struct copy_call *call, const struct buf *content)
{
	const char *slash = strrchr(call->name, '/');
	struct id name, hash;

	if (mirror.key && strcmp(call->name, "config") == 0)
		return !is_authentic(content);
	if (call->length || !slash || !id_parse(slash + 1, &name))
		return false;
	hash = id_of(content->data, content->len);
	return !id_equal(&name, &hash);
}

/* Stores @e in @kept, unless @kept already has a more informative error. Any error says more than -ENOENT. */
static void keep_error(struct err *kept, const struct err *e)
{
	if (kept->code == 0 || kept->code == -ENOENT)
		*kept = *e;
}

static void swap_buffers(struct buf *to, struct buf *from)
{
	struct buf old = *to;

	*to = *from;
	*from = old;
}

/* Builds a mix of two versions of a file in @ret, and returns the number of runs of sectors in which they differ. Run
 * number N is taken from @b if bit N of @choice is set; everything else is from @a, which must not be shorter. */
static unsigned splice_runs(const struct buf *a, const struct buf *b, unsigned choice, struct buf *ret)
{
	unsigned runs = 0;
	bool differed = false;

	ret->len = 0;
	buf_append(ret, a->data, a->len);
	for (size_t at = 0; at < b->len && runs <= DIFFERENCES_MAX; at += VOLUME_SECTOR_BYTES) {
		size_t n = b->len - at < VOLUME_SECTOR_BYTES ? b->len - at : VOLUME_SECTOR_BYTES;
		bool differs = memcmp(a->data + at, b->data + at, n) != 0;

		if (differs && choice >> runs & 1)
			memcpy(ret->data + at, b->data + at, n);
		runs += differed && !differs;
		differed = differs;
	}
	return runs + differed;
}

/* Tries to rebuild a file from two damaged versions, @content and @other, by testing the combinations of their
 * differing parts. Returns true on success; @content is then the intact file. */
static bool merge_versions(const struct copy_call *call, struct buf *content, const struct buf *other)
{
	const struct buf *longer = content->len < other->len ? other : content;
	const struct buf *shorter = longer == other ? content : other;
	struct buf joined = {0};
	unsigned runs = splice_runs(longer, shorter, 0, &joined);
	bool is_intact = false;

	for (unsigned choice = 1; !is_intact && runs <= DIFFERENCES_MAX && choice < 1u << runs; choice++) {
		(void)splice_runs(longer, shorter, choice, &joined);
		is_intact = !is_damaged(call, &joined);
	}
	if (is_intact)
		swap_buffers(content, &joined);
	buf_free(&joined);
	return is_intact;
}

/* Writes the file @name to the copies whose bits are set in @copies. */
static int put_into(unsigned copies, const char *name, const struct buf *content, struct err *e)
{
	struct copy_call call = call_of(COPY_PUT, name);
	int rc = 0;

	CHECK(mirror.is_owner); /* B14: only the owner repairs and equalizes copies */
	for (size_t i = 0; rc == 0 && i < mirror.n; i++)
		if (copies & 1u << i)
			rc = copy_call(&mirror.copies[i], &call, content, NULL, e);
	return rc;
}

/* The results of reading one file from several copies. @broken is the last damaged version that was read. */
struct read_results {
	struct buf content, broken;
	bool is_found;
	unsigned damaged, unreadable, missing; /* bitmaps of copies, by the result of reading the file */
	struct err error, outage;
};

/* Reads a file from copy number @i, and records the result in @r. The first intact version is stored in @ret. */
static void read_copy(size_t i, const struct copy_call *call, struct read_results *r, struct buf *ret)
{
	struct buf *content = r->is_found ? &r->content : ret;
	struct err problem;

	if (copy_call(&mirror.copies[i], call, NULL, content, &problem) < 0) {
		keep_error(&r->error, &problem);
		if (mirror.copies[i].failure.code)
			r->outage = problem;
		else if (problem.code == -ENOENT)
			r->missing |= 1u << i;
		else
			r->unreadable |= 1u << i;
	} else if (is_damaged(call, content)) {
		r->is_found = r->is_found || (r->damaged && merge_versions(call, content, &r->broken));
		if (!r->is_found)
			swap_buffers(&r->broken, content);
		r->damaged |= 1u << i;
	} else {
		r->is_found = true;
	}
}

static bool is_lock(const char *name)
{
	return strncmp(name, "locks/", strlen("locks/")) == 0;
}

/* Sets and returns the error for a file that no copy could read. A bad sector outlasts any retry, so a verification
 * reports a read error as damage (-EBADMSG), as does any read of a lock file. Other operations report an outage,
 * because an owner would delete data that counts as damaged (B13). */
static int read_failure(const char *name, const struct read_results *r, struct err *e)
{
	bool is_damage = r->error.code == -EIO && !r->outage.code && (mirror.is_verifying || is_lock(name));

	return err_set(e, is_damage ? -EBADMSG : r->error.code, "%s", r->error.text);
}

/* Reads a file from the first copy that has it intact; the owner also repairs the damaged versions that it has met. If
 * all versions are damaged, returns one of them, so that the caller can salvage its intact parts. */
static int get_file(struct target *, const char *name, uint64_t offset, size_t length, struct buf *ret, struct err *e)
{
	struct copy_call call = call_of(COPY_GET, name);
	struct read_results r = {0};
	struct err problem = {0};

	call.offset = offset;
	call.length = length;
	for (size_t i = 0; i < mirror.n && !r.is_found; i++)
		read_copy(i, &call, &r, ret);
	if (r.damaged && !is_lock(name))
		copies_note_damage();
	if (r.is_found && mirror.is_owner && put_into(r.damaged, name, ret, &problem) < 0)
		log_warning("%s stays damaged: %s", name, problem.text);
	if (r.damaged && !r.is_found)
		swap_buffers(ret, &r.broken);
	buf_free(&r.content);
	buf_free(&r.broken);
	return r.is_found || r.damaged ? 0 : read_failure(name, &r, e);
}

int copies_read_config(const struct key *key, struct buf *config, struct err *e)
{
	mirror.key = key;
	return is_authentic(config) ? 0 : get_file(NULL, "config", 0, 0, config, e);
}

int copies_check_file(const char *name, struct err *e)
{
	struct copy_call call = call_of(COPY_GET, name);
	struct buf intact = {0};
	struct read_results r = {0};
	int rc = 0;

	for (size_t i = 0; i < mirror.n; i++)
		read_copy(i, &call, &r, &intact);
	if (r.outage.code && (mirror.is_owner || !r.is_found))
		rc = err_set(e, -EIO, "%s", r.outage.text);
	else if (r.is_found && mirror.is_owner)
		rc = put_into(r.damaged | r.unreadable | r.missing, name, &intact, e);
	buf_free(&intact);
	buf_free(&r.content);
	buf_free(&r.broken);
	if (rc < 0)
		return rc;
	if (r.damaged || r.unreadable)
		return r.is_found ? FILE_DAMAGED : FILE_LOST;
	return r.is_found && r.missing ? FILE_UNEVEN : FILE_INTACT;
}

/* ---- listing ---- */

/* The files of one directory in each copy, and their union. The union has the largest size of each file, because
 * smaller versions are truncated. */
struct listing {
	struct buf of[REPOSITORY_COPIES_MAX], all;
};

/* Orders files by ID, and versions of the same file by descending size. */
static int compare_files(const void *a, const void *b)
{
	const struct target_file *x = a, *y = b;
	int order = memcmp(&x->id, &y->id, sizeof x->id);

	return order ? order : (x->bytes < y->bytes) - (x->bytes > y->bytes);
}

/* Sorts the array of struct target_file in @all, and keeps only the largest version of each file. */
static void remove_duplicates(struct buf *all)
{
	struct target_file *files = ITEMS(struct target_file, all);
	size_t n = COUNT(struct target_file, all), kept = 0;

	if (n > 0)
		qsort(files, n, sizeof *files, compare_files);
	for (size_t i = 0; i < n; i++)
		if (kept == 0 || !id_equal(&files[kept - 1].id, &files[i].id))
			files[kept++] = files[i];
	all->len = kept * sizeof *files;
}

/* Lists @directory in every copy. For the owner, all copies must respond; for a reader, one is enough. */
static int listing_read(const char *directory, struct listing *ret, struct err *e)
{
	struct copy_call call = call_of(COPY_LIST, directory);
	bool has_any = false;
	int rc = 0;

	for (size_t i = 0; i < mirror.n && (rc == 0 || !mirror.is_owner); i++) {
		struct buf *files = &ret->of[i];

		rc = copy_call(&mirror.copies[i], &call, NULL, files, e);
		files->len = rc < 0 ? 0 : files->len - files->len % sizeof(struct target_file);
		for (size_t k = 0; k < COUNT(struct target_file, files); k++)
			ITEMS(struct target_file, files)[k].bytes = le64toh(ITEMS(struct target_file, files)[k].bytes);
		buf_append(&ret->all, files->data, files->len);
		has_any |= rc == 0;
	}
	remove_duplicates(&ret->all);
	return has_any && !mirror.is_owner ? 0 : rc;
}

static void listing_free(struct listing *l)
{
	for (size_t i = 0; i < mirror.n; i++)
		buf_free(&l->of[i]);
	buf_free(&l->all);
}

static int list_files(struct target *, const char *directory, target_found found, void *ctx, struct err *e)
{
	struct listing l = {0};
	int rc = directory ? listing_read(directory, &l, e) : 0;

	for (size_t i = 0; rc == 0 && directory && i < COUNT(struct target_file, &l.all); i++) {
		const struct target_file *file = ITEMS(struct target_file, &l.all) + i;

		found(ctx, target_name(directory, &file->id).text + strlen(directory) + 1, file->bytes);
	}
	listing_free(&l);
	return rc;
}

/* ---- making the copies equal ---- */

/* Returns true if the listing @files lacks @file, or has it with another size. */
static bool lacks(const struct buf *files, const struct target_file *file)
{
	const struct target_file *own = target_find(files, &file->id);

	return !own || own->bytes != file->bytes;
}

/* Copies the file @name to the copies whose bits are set in @lacking. */
static int distribute_file(const char *name, unsigned lacking, struct err *e)
{
	struct buf content = {0};
	int rc = lacking ? get_file(NULL, name, 0, 0, &content, e) : 0;

	if (rc == 0)
		rc = put_into(lacking, name, &content, e);
	progress.done += rc == 0 ? content.len : 0;
	buf_free(&content);
	return rc;
}

/* Copies the file `config` to the copies that lack it. Does nothing if no copy has it. */
static int distribute_config(struct err *e)
{
	struct copy_call call = call_of(COPY_GET, "config");
	unsigned lacking = 0;

	for (size_t i = 0; i < mirror.n; i++) {
		int rc = copy_call(&mirror.copies[i], &call, NULL, NULL, e);

		if (rc < 0 && rc != -ENOENT)
			return rc;
		lacking |= (unsigned)(rc < 0) << i;
	}
	return lacking == (1u << mirror.n) - 1 ? 0 : distribute_file(call.name, lacking, e);
}

/* Gives each copy the files of @directory that it lacks according to the listing @l. */
static int distribute_directory(const char *directory, const struct listing *l, struct err *e)
{
	int rc = 0;

	for (size_t k = 0; rc == 0 && k < COUNT(struct target_file, &l->all); k++) {
		const struct target_file *file = ITEMS(struct target_file, &l->all) + k;
		unsigned lacking = 0;

		for (size_t i = 0; i < mirror.n; i++)
			lacking |= (unsigned)lacks(&l->of[i], file) << i;
		rc = distribute_file(target_name(directory, &file->id).text, lacking, e);
	}
	return rc;
}

/* Returns the total size of the files that copy number @copy lacks. @listings has an entry for each of
 * `directories`. */
static uint64_t bytes_lacking(const struct listing *listings, size_t copy)
{
	uint64_t bytes = 0;

	for (const struct listing *l = listings; l < listings + ARRAY_LEN(directories); l++)
		for (size_t k = 0; k < COUNT(struct target_file, &l->all); k++)
			if (lacks(&l->of[copy], ITEMS(struct target_file, &l->all) + k))
				bytes += ITEMS(struct target_file, &l->all)[k].bytes;
	return bytes;
}

/* Returns true if the request asks whether its only copy could grow by `quota_bytes`. Otherwise, only new copies are
 * checked for space. */
static bool is_space_query(const struct repository *r)
{
	return r->request.operation == REPOSITORY_MIRROR && r->location.copies == 1 && r->request.quota_bytes > 0;
}

/* Has the new copies, if there are any, take what their nodes have from earlier (B25). */
static int reuse_older_copies(struct repository *r, struct err *e)
{
	bool has_new = false;
	int rc;

	for (size_t i = 0; i < mirror.n; i++)
		has_new |= mirror.copies[i].opening.is_new;
	if (!has_new)
		return 0;
	rc = catch_up_link(r, REPOSITORY_SHADOWS, e);
	for (size_t d = 0; rc == 0 && d < ARRAY_LEN(directories); d++)
		rc = catch_up_link(r, directories[d], e);
	return rc < 0 ? rc : catch_up_resume(e);
}

/* Gives each copy the files that another copy has, except shadows (B14, step 2). Fails before copying anything if a new
 * copy lacks the space for all of its files plus the request's `quota_bytes`. */
static int equalize(struct repository *r, struct err *e)
{
	uint64_t growth = r->request.quota_bytes;
	struct listing listings[ARRAY_LEN(directories)] = {0};
	int rc = reuse_older_copies(r, e);

	for (size_t d = 0; rc == 0 && d < ARRAY_LEN(directories); d++)
		rc = listing_read(directories[d], &listings[d], e);
	for (size_t i = 0; rc == 0 && i < mirror.n; i++) {
		struct copy_call room = {.verb = COPY_ROOM, .length = bytes_lacking(listings, i) + growth};

		progress.total += room.length - growth;
		if (mirror.copies[i].opening.is_new || is_space_query(r))
			rc = copy_call(&mirror.copies[i], &room, NULL, NULL, e);
	}
	for (size_t d = 0; d < ARRAY_LEN(directories); d++) {
		if (rc == 0)
			rc = distribute_directory(directories[d], &listings[d], e);
		listing_free(&listings[d]);
	}
	return rc < 0 ? rc : distribute_config(e);
}

/* ---- opening the copies, and the operation REPOSITORY_MIRROR ---- */

static const struct target_driver driver = {put_file, get_file, remove_file, .list = list_files};

/* Receives the next copy and its socket from the supervisor, and opens the copy. */
static int receive_copy(const struct repository *r, int reserve, struct err *e)
{
	struct copy *c = &mirror.copies[mirror.n++];
	struct repository_copy given;
	struct buf message = {0};
	int fd, rc;

	(void)supervisor_receive(&message, &fd);
	c->opening.generation = r->is_owner ? r->request.generation : 0;
	if (message_decode(&repository_copy_type, message.data, message.len, &given, NULL) < 0)
		rc = err_set(e, -EINVAL, "invalid copy");
	else if (r->request.operation == REPOSITORY_SERVE)
		rc = copy_accept(&given, fd, r->location.url, reserve, e);
	else
		rc = copy_open(c, &given, fd, r->location.url, reserve, e);
	c->opening.may_use_headroom =
		r->request.operation != REPOSITORY_BACKUP && !c->opening.is_new && !is_space_query(r);
	explicit_bzero(message.data, message.len);
	buf_free(&message);
	return rc;
}

int copies_open(struct repository *r, struct err *e)
{
	struct buf message = {0};
	int reserve, rc = 0;

	if (supervisor_receive(&message, &reserve) != REPOSITORY_FILE || reserve < 0 || r->location.copies == 0 ||
	    r->location.copies > REPOSITORY_COPIES_MAX)
		rc = err_set(e, -EINVAL, "invalid copies");
	buf_free(&message);
	while (rc == 0 && mirror.n < r->location.copies)
		rc = receive_copy(r, reserve, e);
	mirror.is_owner = r->is_owner;
	mirror.is_verifying = r->request.operation == REPOSITORY_VERIFY || r->request.operation == REPOSITORY_SCRUB;
	r->target.driver = &driver;
	r->target.location = &r->location;
	deletions_spare_nothing();
	return rc;
}

int copies_prepare(struct repository *r, struct err *e)
{
	bool has_any = false;
	int rc = 0;

	if (r->location.target != REPOSITORY_COPIES || r->request.operation == REPOSITORY_SERVE)
		return 0;
	for (size_t i = 0; i < mirror.n && (rc == 0 || !mirror.is_owner); i++) {
		rc = copy_call(&mirror.copies[i], &mirror.copies[i].opening, NULL, NULL, e);
		has_any |= rc == 0;
	}
	if (!mirror.is_owner)
		return has_any ? 0 : rc;
	if (rc == 0 && r->request.operation == REPOSITORY_MIRROR && r->request.wants_shadows)
		rc = shadows_prepare(e);
	if (rc == 0)
		rc = equalize(r, e);
	if (rc == -ENOSPC)
		catch_up_abandon();
	if (r->request.operation != REPOSITORY_MIRROR)
		progress.done = progress.total = 0;
	return rc;
}

/* Checks that the copies have the files of all restore points, so that copies that have lost files never replace an
 * unreachable copy. If the request accepts a loss, only fails for copies without any snapshot file. */
static int check_complete(struct repository *r, struct err *e)
{
	struct buf files = {0};
	int rc;

	if (state_count(&r->state) <= (r->state.snapshot.len > 0))
		return 0;
	rc = target_list(&r->target, "snapshots", &files, e);
	if (rc == 0 && files.len == 0)
		rc = err_set(e, -ENOMEDIUM, "a node has no files: " COPY_MISSING);
	buf_free(&files);
	return rc < 0 || r->request.accept_loss ? rc : repository_check_points(r, e);
}

/* Verifies and repairs the files in all copies. -EBADMSG: a file is intact in no copy, and the request does not accept
 * the loss. */
static int repair_copies(struct repository *r, struct err *e)
{
	struct copy_damage damage = {0};
	int rc = shadows_load_points(r, e);

	if (rc == 0)
		rc = copies_check_all(r, &damage, e);
	if (rc < 0 || damage.lost == 0)
		return rc;
	copies_note_damage();
	return r->request.accept_loss ? 0 : err_set(e, -EBADMSG, "the snapshots are damaged on every available node");
}

int mirror_run(struct repository *r, struct err *e)
{
	int rc = check_complete(r, e);

	if (rc == 0)
		rc = shadows_equalize(r, e);
	if (rc == -ENOSPC)
		catch_up_abandon();
	return rc == 0 && r->request.read_percent ? repair_copies(r, e) : rc;
}
