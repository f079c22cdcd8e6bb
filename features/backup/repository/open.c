/* SPDX-License-Identifier: Apache-2.0
 * Creates, opens and loads a repository. Handles its key file and `config`, and the files that are named by their
 * hash. */
#include "features/backup/repository/copies/copies.h"
#include "features/backup/repository/lookup.h"
#include "features/backup/repository/transfer.h"

#include <errno.h>
#include <jansson.h>
#include <string.h>

#define FORMAT_VERSION 2
#define KEYS_MAX       20
#define SALT_BYTES     64
/* restic requires an irreducible polynomial for its own chunker, which Kedge does not use. */
#define CHUNKER_POLYNOMIAL "25b468838dcb75"

int repository_get(struct repository *r, const char *directory, const struct id *id, struct buf *ret, struct err *e)
{
	struct target_name name = target_name(directory, id);

	/* Download a second time after a hash mismatch, in case only the transfer was damaged. */
	for (int attempt = 0; attempt < 2; attempt++) {
		int rc = target_get(&r->target, name.text, 0, 0, ret, e);
		struct id hash;

		if (rc < 0)
			return rc;
		hash = id_of(ret->data, ret->len);
		if (id_equal(&hash, id))
			return 0;
	}
	return err_set(e, -EBADMSG, "%s is damaged", name.text);
}

int repository_read(struct repository *r, const char *directory, const struct id *id, json_t **ret, struct err *e)
{
	struct buf sealed = {0};
	int rc = repository_get(r, directory, id, &sealed, e);

	*ret = rc < 0 ? NULL : document_open(&r->key, &sealed);
	buf_free(&sealed);
	return rc < 0 || *ret ? rc : err_set(e, -EBADMSG, "%s is damaged", target_name(directory, id).text);
}

int repository_put(struct repository *r, const char *directory, const struct buf *content, struct err *e)
{
	struct id id = id_of(content->data, content->len);

	return target_put(&r->target, target_name(directory, &id).text, content, e);
}

int repository_write(struct repository *r, const char *directory, const struct buf *json, struct id *ret, struct err *e)
{
	struct buf sealed = {0};
	int rc;

	document_seal(&r->key, json, &sealed);
	*ret = id_of(sealed.data, sealed.len);
	rc = repository_put(r, directory, &sealed, e);
	buf_free(&sealed);
	return rc;
}

static json_t *base64_json(const void *p, size_t n)
{
	struct buf text = {0};
	json_t *json;

	base64_append(p, n, &text);
	json = json_string((char *)text.data);
	buf_free(&text);
	return json;
}

static void seal_json(const struct key *key, json_t *json, struct buf *ret)
{
	struct buf plain = {0};

	document_print(json, &plain);
	key_seal(key, plain.data, plain.len, ret);
	buf_free(&plain);
}

static json_t *unseal_json(const struct key *key, const struct buf *sealed)
{
	struct buf plain = {0};
	json_t *json = NULL;

	if (key_unseal(key, sealed->data, sealed->len, &plain) == 0)
		json = json_loadb((char *)plain.data, plain.len, 0, NULL);
	buf_free(&plain);
	return json;
}

/* Appends a key file to @ret, which gives the @master key to whoever has @password. */
static void print_key_file(const char *password, struct key master, struct buf *ret)
{
	struct buf salt = {0}, sealed = {0};
	struct key derived;
	char now[32];

	random_bytes(buf_reserve(&salt, SALT_BYTES), SALT_BYTES);
	salt.len = SALT_BYTES;
	CHECK(key_derive(password, &salt, SCRYPT_N, SCRYPT_R, SCRYPT_P, &derived) == 0);
	seal_json(&derived,
		  json_pack("{s{soso}so}", "mac", "k", base64_json(master.mac_k, sizeof master.mac_k), "r",
			    base64_json(master.mac_r, sizeof master.mac_r), "encrypt",
			    base64_json(master.encrypt, sizeof master.encrypt)),
		  &sealed);
	clock_format(clock_wall(), now, sizeof now);
	document_print(json_pack("{ss ss ss ss si si si so so}", "created", now, "username", "kedge", "hostname",
				 "kedge", "kdf", "scrypt", "N", SCRYPT_N, "r", SCRYPT_R, "p", SCRYPT_P, "salt",
				 base64_json(salt.data, salt.len), "data", base64_json(sealed.data, sealed.len)),
		       ret);
	buf_free(&salt);
	buf_free(&sealed);
}

/* Generates a master key and a repository ID, and puts the key file and `config` of a new repository into @s. */
static void generate_key_and_config(const char *password, struct state *s)
{
	struct key master;
	struct id id;

	random_bytes(&master, sizeof master);
	random_bytes(&id, sizeof id);
	print_key_file(password, master, &s->key);
	memcpy(s->repository, id_format(&id).text, sizeof s->repository);
	seal_json(&master,
		  json_pack("{si ss ss}", "version", FORMAT_VERSION, "id", s->repository, "chunker_polynomial",
			    CHUNKER_POLYNOMIAL),
		  &s->config);
}

/* Uploads the committed key file and `config`, and then commits the state without them. */
static int write_first_files(struct repository *r, struct err *e)
{
	int rc = repository_put(r, "keys", &r->state.key, e);

	if (rc == 0)
		rc = target_put(&r->target, "config", &r->state.config, e);
	if (rc < 0)
		return rc;
	buf_free(&r->state.key);
	buf_free(&r->state.config);
	return state_commit(r, NULL, e);
}

/* Creates the repository. The key file and `config` are committed before they are uploaded, so a former owner's late
 * upload has the same content (B10). */
static int create(struct repository *r, struct err *e)
{
	struct buf keys = {0};
	int rc = target_list(&r->target, "keys", &keys, e);

	if (rc == 0 && keys.len > 0)
		rc = err_set(e, -EBADMSG, "the repository %s/%s has lost its file 'config'; use another path",
			     r->location.url, r->location.path);
	buf_free(&keys);
	if (rc < 0)
		return rc;
	if (strlen(r->location.password) < REPOSITORY_PASSWORD_BYTES_MIN)
		return err_set(e, -EINVAL, "a repository's key needs at least %d random characters",
			       REPOSITORY_PASSWORD_BYTES_MIN);
	generate_key_and_config(r->location.password, &r->state);
	rc = rotation_adopt_points(r, e);
	if (rc == 0)
		rc = state_commit(r, NULL, e);
	return rc < 0 ? rc : write_first_files(r, e);
}

static bool decode_field(const json_t *object, const char *name, struct buf *ret)
{
	return base64_parse(json_string_value(json_object_get(object, name)), ret);
}

static uint64_t integer_field(const json_t *object, const char *name)
{
	return (uint64_t)json_integer_value(json_object_get(object, name));
}

/* Decrypts the master key in the key file @content with @password. Returns false if that fails. */
static bool open_key_file(const struct buf *content, const char *password, struct key *ret)
{
	json_t *file = json_loadb((char *)content->data, content->len, 0, NULL), *master = NULL;
	struct buf salt = {0}, sealed = {0}, bytes = {0};
	struct key derived;
	bool is_open;

	if (decode_field(file, "salt", &salt) && decode_field(file, "data", &sealed) &&
	    key_derive(password, &salt, integer_field(file, "N"), integer_field(file, "r"), integer_field(file, "p"),
		       &derived) == 0)
		master = unseal_json(&derived, &sealed);
	is_open = decode_field(master, "encrypt", &bytes) &&
		  decode_field(json_object_get(master, "mac"), "k", &bytes) &&
		  decode_field(json_object_get(master, "mac"), "r", &bytes) && bytes.len == sizeof *ret;
	if (is_open)
		memcpy(ret, bytes.data, sizeof *ret);
	json_decref(file);
	json_decref(master);
	buf_free(&salt);
	buf_free(&sealed);
	buf_free(&bytes);
	return is_open;
}

/* Returns whether the key file @content opens with the location's password or, for a built-in repository, with the VM's
 * UUID. Sets r->key and r->is_unprotected. */
static bool try_passwords(struct repository *r, const struct buf *content)
{
	const struct repository_location *l = &r->location;
	bool is_builtin = l->target == REPOSITORY_COPIES;

	if (open_key_file(content, l->password, &r->key)) {
		r->is_unprotected = is_builtin && strcmp(l->password, l->path) == 0;
		return true;
	}
	r->is_unprotected = is_builtin && open_key_file(content, l->path, &r->key);
	return r->is_unprotected;
}

/* Tries the repository's key files until one of them opens. -EKEYREJECTED: the password opens none. */
static int find_key(struct repository *r, struct err *e)
{
	struct buf keys = {0}, content = {0};
	int rc = target_list(&r->target, "keys", &keys, e);
	size_t n = COUNT(struct target_file, &keys), intact = 0;
	bool is_open = false;

	for (size_t i = 0; (rc == 0 || rc == -EBADMSG) && !is_open && i < n && i < KEYS_MAX; i++) {
		rc = repository_get(r, "keys", &ITEMS(struct target_file, &keys)[i].id, &content, e);
		intact += rc == 0;
		is_open = rc == 0 && try_passwords(r, &content);
	}
	buf_free(&keys);
	buf_free(&content);
	if (is_open || rc < 0)
		return rc;
	if (!intact)
		return err_set(e, -EBADMSG, "the repository %s/%s has no key file", r->location.url, r->location.path);
	return err_set(e, -EKEYREJECTED,
		       "wrong key for the repository %s/%s; use the key that was exported for its target",
		       r->location.url, r->location.path);
}

int repository_install(struct repository *r, const struct key *key, const struct buf *config, struct err *e)
{
	struct buf found = {0}, keys = {0};
	int rc = target_get(&r->target, "config", 0, 0, &found, e);
	bool has_config = rc == 0;
	bool is_other = has_config && (found.len != config->len || memcmp(found.data, config->data, found.len) != 0);

	if (rc == 0 || rc == -ENOENT)
		rc = target_list(&r->target, "keys", &keys, e);
	if (rc == 0 && !is_other && keys.len > 0) {
		rc = find_key(r, e);
		is_other = rc == 0 && memcmp(&r->key, key, sizeof *key) != 0;
	} else if (rc == 0 && !is_other) {
		print_key_file(r->location.password, *key, &keys);
		rc = repository_put(r, "keys", &keys, e);
	}
	buf_free(&found);
	buf_free(&keys);
	if (rc == 0 && is_other)
		return err_set(e, -EINVAL, "%s/%s holds another repository", r->location.url, r->location.path);
	return rc < 0 || has_config ? rc : target_put(&r->target, "config", config, e);
}

/* Decrypts `config`, checks its version, and checks its ID against the state. An empty state adopts the ID. */
static int check_config(struct repository *r, const struct buf *sealed, struct err *e)
{
	json_t *config = unseal_json(&r->key, sealed);
	uint64_t version = integer_field(config, "version");
	struct id id;
	bool is_valid = id_parse(json_string_value(json_object_get(config, "id")), &id);

	json_decref(config);
	if (!is_valid)
		return err_set(e, -EBADMSG, "%s/%s/config is damaged", r->location.url, r->location.path);
	if (version != FORMAT_VERSION)
		return err_set(e, -EINVAL, "the repository has format version %u, not %d", (unsigned)version,
			       FORMAT_VERSION);
	if (r->state.repository[0] && strcmp(r->state.repository, id_format(&id).text) != 0 && !rotation_forget_disk(r))
		return err_set(
			e, -ENOENT,
			"%s holds another repository than before; check what is mounted, and then set rotated=true "
			"or run `kedge backup-target reset %s`",
			r->location.url, r->location.name);
	memcpy(r->state.repository, id_format(&id).text, sizeof r->state.repository);
	return 0;
}

/* Finishes an interrupted creation by uploading the committed key file and `config`. If the target meanwhile has
 * another repository, discards those files and uses that repository. @found is scratch space. */
static int resume_creation(struct repository *r, struct buf *found, struct err *e)
{
	struct state *s = &r->state;
	int rc = target_get(&r->target, "config", 0, 0, found, e);

	if (rc < 0 && rc != -ENOENT)
		return rc;
	if (rc < 0 || (found->len == s->config.len && memcmp(found->data, s->config.data, found->len) == 0))
		return write_first_files(r, e);
	buf_free(&s->key);
	buf_free(&s->config);
	s->repository[0] = '\0';
	(void)rotation_forget_disk(r);
	return 0;
}

/* Returns the error for a missing `config`, normally -ENOENT. Callers of LIST skip such paths, so LIST returns -EBADMSG
 * instead if the path still has snapshot files. */
static int explain_absence(struct repository *r, struct err *e)
{
	struct buf points = {0};
	int rc = r->request.operation == REPOSITORY_LIST ? target_list(&r->target, "snapshots", &points, e) : 0;
	bool has_points = points.len > 0;

	buf_free(&points);
	if (rc < 0 && rc != -ENOENT)
		return rc;
	if (has_points)
		return err_set(e, -EBADMSG, "the repository %s/%s has lost its file 'config'", r->location.url,
			       r->location.path);
	if (r->request.operation == REPOSITORY_BACKUP && r->location.name[0])
		return err_set(e, -ENOENT, "%s lacks these backups; " REPOSITORY_RESET_REMEDY, r->location.url,
			       r->location.name);
	return err_set(e, -ENOENT, "there is no repository at %s/%s; is its storage mounted?", r->location.url,
		       r->location.path);
}

/* Downloads the encrypted `config`. A first backup creates the repository if that file is missing. */
static int read_config(struct repository *r, struct buf *ret, struct err *e)
{
	int rc = r->is_owner && r->state.config.len > 0 ? resume_creation(r, ret, e) : 0;

	if (rc == 0)
		rc = target_get(&r->target, "config", 0, 0, ret, e);
	if (rc == -ENOENT && r->request.operation == REPOSITORY_BACKUP &&
	    (!r->state.repository[0] || (r->location.is_prepared && rotation_forget_disk(r)))) {
		rc = create(r, e);
		if (rc == 0)
			rc = target_get(&r->target, "config", 0, 0, ret, e);
	}
	return rc == -ENOENT ? explain_absence(r, e) : rc;
}

int repository_open(struct repository *r, struct err *e)
{
	struct buf config = {0};
	int rc;

	if (r->state.is_destroyed)
		return err_set(e, -ENOENT, "the repository %s/%s was deleted", r->location.url, r->location.path);
	rc = read_config(r, &config, e);
	if (rc == 0)
		rc = find_key(r, e);
	if (rc == 0 && copies_count() > 0)
		rc = copies_read_config(&r->key, &config, e);
	if (rc == 0)
		rc = check_config(r, &config, e);
	if (rc == 0)
		rc = rotation_check_newest(r, e);
	buf_free(&config);
	/* DELTAS runs indefinitely, so it opens no cache, which it would keep locked. */
	if (rc < 0 || r->request.operation == REPOSITORY_DELTAS)
		return rc;
	return cache_open(r->state.repository, &r->cache, e);
}

/* Publishes the point that an earlier run has committed. If the target is too full for that, a prune drops the point,
 * which has never counted, because it could otherwise free no space. */
static int finish_point(struct repository *r, struct err *e)
{
	int rc = points_publish(r, e);

	if (rc != -ENOSPC || r->request.operation != REPOSITORY_COLLECT || r->location.target == REPOSITORY_COPIES)
		return rc;
	state_drop_newest(&r->state);
	buf_free(&r->state.snapshot);
	return state_commit(r, nullptr, e);
}

/* Loads the points before the index. A point is written after its index files, so the index then covers every loaded
 * point. */
int repository_load(struct repository *r, bool is_exclusive, struct err *e)
{
	int rc = lock_acquire(r, is_exclusive, e);

	if (rc == 0)
		rc = points_load(r, e);
	if (rc == 0)
		rc = rotation_adopt_points(r, e);
	if (rc == 0 && !lookup_open(r))
		rc = index_open(r, e);
	if (rc == 0 && r->is_owner && r->state.deletions[0])
		rc = deletions_resume(r, e);
	if (rc == 0 && r->is_owner && index_needs_recovery(r))
		rc = index_write(r, 0, e);
	return rc == 0 && r->is_owner && r->state.snapshot.len > 0 ? finish_point(r, e) : rc;
}
