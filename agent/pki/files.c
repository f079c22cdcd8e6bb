/* SPDX-License-Identifier: Apache-2.0
 * Reads and renews the files in DIR/pki. kedged accesses CA keys only through read_keys() and write_keys(). */
#include "agent/pki/internal.h"
#include "base/storage/storage.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define FILE_BYTES_MAX (32u << 10)
#define ADMIN_NAME     "admin:root"

/* ---- keys in memory ---- */

void pki_forget(struct buf *secret)
{
	if (secret->data)
		explicit_bzero(secret->data, secret->len);
	buf_free(secret);
}

const struct buf *pki_keyring_find(const struct pki_keyring *keys, const char *id)
{
	for (size_t i = 0; i < keys->n; i++)
		if (strcmp(keys->v[i].id, id) == 0)
			return &keys->v[i].pem;
	return NULL;
}

void pki_keyring_add(struct pki_keyring *keys, const char *id, const struct buf *pem)
{
	if (!pem || pki_keyring_find(keys, id) || keys->n == PKI_KEYS_MAX)
		return;
	memcpy(keys->v[keys->n].id, id, NET_KEY_ID_BYTES);
	buf_append(&keys->v[keys->n++].pem, pem->data, pem->len);
}

void pki_keyring_free(struct pki_keyring *keys)
{
	while (keys->n > 0)
		pki_forget(&keys->v[--keys->n].pem);
}

/* ---- single files ---- */

struct path {
	char text[PATH_BYTES_MAX + 32];
};

static struct path path_of(const struct pki_config *c, const char *file)
{
	struct path path;

	(void)snprintf(path.text, sizeof path.text, "%s/pki/%s", c->dir, file);
	return path;
}

static int read_optional(const struct pki_config *c, const char *file, struct buf *ret, struct err *e)
{
	struct err failure = {0};
	int rc = storage_file_read(c->dir, path_of(c, file).text, FILE_BYTES_MAX, ret, &failure);

	if (rc == -EBADMSG || rc == -ENOKEY) { /* as a damaged plaintext key, which the peers replace */
		log_warning("%s; ignoring it", failure.text);
		return 0;
	}
	return rc == 0 || rc == -ENOENT ? 0 : err_set(e, rc, "%s", failure.text);
}

/* The file holds PEM keys, separated by zero bytes. Their exact text matters, because other keys are derived from it.
 */
static int read_keys(const struct pki_config *c, const char *file, struct pki_keyring *ret, struct err *e)
{
	struct buf all = {0};
	int rc = read_optional(c, file, &all, e);

	for (size_t at = 0; rc == 0 && at < all.len;) {
		const struct buf pem = {.data = all.data + at, .len = strnlen((char *)all.data + at, all.len - at)};
		char id[NET_KEY_ID_BYTES];

		if (net_pki_key_id(&pem, id) == 0)
			pki_keyring_add(ret, id, &pem);
		at += pem.len + 1;
	}
	pki_forget(&all);
	return rc;
}

static int write_keys(const struct pki_config *c, const char *file, const struct pki_key *keys, size_t n, struct err *e)
{
	struct buf all = {0};
	int rc;

	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_append(&all, "", 1);
		buf_append(&all, keys[i].pem.data, keys[i].pem.len);
	}
	rc = storage_file_write(c->dir, path_of(c, file).text, all.data, all.len, e);
	pki_forget(&all);
	return rc;
}

/* kedge.conf may name one file for a certificate and its key. */
static int write_public(const char *path, const struct buf *content, struct err *e)
{
	static const char marker[] = "PRIVATE KEY-----";
	struct buf old = {0};
	bool has_key = storage_file_read(NULL, path, FILE_BYTES_MAX, &old, NULL) == 0 && old.len > 0 &&
		       memmem(old.data, old.len, marker, sizeof marker - 1);

	pki_forget(&old);
	if (has_key)
		return err_set(e, -EEXIST, "'%s' also contains a private key; move the key to a separate file", path);
	return file_replace_vital(path, content->data, content->len, 0644, e);
}

/* Ends the file `trust`. One wrong bit in a pin, or the pins of another cluster, would lock a member out. */
static uint32_t checksum_of(const struct pki_config *c, const uint8_t *record, size_t n)
{
	return htole32(crc32c(crc32c(0, c->cluster, strlen(c->cluster)), record, n));
}

/* ---- loading ---- */

static bool decode_record(const struct pki_config *c, const struct buf *bytes, struct store_pki *ret)
{
	uint32_t checksum;
	size_t n;

	if (bytes->len <= sizeof checksum)
		return false;
	n = bytes->len - sizeof checksum;
	memcpy(&checksum, bytes->data + n, sizeof checksum);
	return checksum == checksum_of(c, bytes->data, n) && store_pki_decode(bytes->data, n, ret);
}

/* The store has the record too, so a bad file does not stop the member (P7). */
static void load_record(const struct pki_config *c, struct store_pki *ret)
{
	const struct path path = path_of(c, "trust");
	struct buf bytes = {0};
	int rc = file_read(path.text, FILE_BYTES_MAX, &bytes, NULL);

	if (rc != -ENOENT && (rc < 0 || !decode_record(c, &bytes, ret)))
		log_warning("%s: %s; ignoring it until the cluster replaces it", path.text,
			    rc < 0 ? strerror(-rc) : "damaged, or from another cluster");
	buf_free(&bytes);
}

/* An admin.crt that Kedge did not create is left alone. */
static void load_admin(const struct pki_config *c, struct store_pki_member *self)
{
	struct net_identity id;
	struct buf cert = {0};
	usec_t expires;

	if (read_optional(c, "admin.crt", &cert, NULL) == 0 && net_pki_describe(&cert, &id, &expires) == 0 &&
	    id.role == NET_ROLE_ADMIN && strcmp(id.name, "root") == 0 && strcmp(id.cluster, c->cluster) == 0) {
		memcpy(self->admin_key, id.proof.key, NET_KEY_ID_BYTES);
		self->admin_expires = expires;
	}
	buf_free(&cert);
}

static int load_certificate(const char *path, struct buf *ret, struct net_identity *ret_id, usec_t *ret_expires,
			    struct err *e)
{
	int rc = storage_file_read(NULL, path, FILE_BYTES_MAX, ret, e);

	if (rc == 0 && net_pki_describe(ret, ret_id, ret_expires) < 0)
		return err_set(e, -EINVAL, "read the certificate '%s': it is not a PEM certificate", path);
	return rc;
}

/* C7. Without the cross-certificate, @cert would be refused after the next rotation. */
static bool is_current(const struct pki_files *f, const struct buf *cert)
{
	return net_pki_is_issuer(&f->ca_cert, cert) &&
	       memmem(cert->data, cert->len, f->record.cross, strlen(f->record.cross));
}

int pki_files_load(const struct pki_config *c, struct pki_files *ret, struct err *e)
{
	struct net_identity ca = {0}, own = {0};
	usec_t ignored;
	int rc = load_certificate(c->ca_path, &ret->ca_cert, &ca, &ignored, e);

	if (rc == 0)
		rc = load_certificate(c->cert_path, &ret->cert, &own, &ret->self.expires, e);
	if (rc == 0)
		rc = read_keys(c, "keyring", &ret->keys, e);
	if (rc == 0)
		rc = read_keys(c, "ca.key", &ret->keys, e);
	if (rc < 0)
		return rc;
	load_record(c, &ret->record);
	memcpy(ret->ca_id, ca.proof.key, NET_KEY_ID_BYTES);
	ret->self.number = own.number;
	ret->self.is_witness = own.role == NET_ROLE_WITNESS;
	memcpy(ret->self.key, own.proof.key, NET_KEY_ID_BYTES);
	if (is_current(ret, &ret->cert))
		memcpy(ret->self.issuer, ret->ca_id, NET_KEY_ID_BYTES);
	load_admin(c, &ret->self);
	return 0;
}

void pki_files_free(struct pki_files *f)
{
	buf_free(&f->ca_cert);
	buf_free(&f->cert);
	pki_keyring_free(&f->keys);
	*f = (struct pki_files){0};
}

/* ---- updating ---- */

static int update_record(const struct pki_config *c, struct pki_files *f, const struct store_pki *record, struct err *e)
{
	const struct buf ca = {.data = (uint8_t *)record->ca, .len = strlen(record->ca)};
	struct net_identity id;
	struct buf bytes = {0};
	uint32_t checksum;
	usec_t ignored;
	int rc = 0;

	store_pki_encode(record, &bytes);
	checksum = checksum_of(c, bytes.data, bytes.len);
	buf_append(&bytes, &checksum, sizeof checksum);
	if (record->revision && record->revision != f->record.revision)
		rc = file_replace_vital(path_of(c, "trust").text, bytes.data, bytes.len, 0600, e);
	buf_free(&bytes);
	f->record = *record;
	if (rc < 0 || net_pki_describe(&ca, &id, &ignored) < 0 || strcmp(id.proof.key, f->ca_id) == 0)
		return rc;
	f->ca_cert.len = 0;
	buf_append(&f->ca_cert, ca.data, ca.len);
	memcpy(f->ca_id, id.proof.key, NET_KEY_ID_BYTES);
	return write_public(c->ca_path, &f->ca_cert, e);
}

static void keep_key(const struct pki_files *f, const struct pki_update *u, const char *id, struct pki_keyring *ret)
{
	pki_keyring_add(ret, id, pki_keyring_find(&f->keys, id));
	pki_keyring_add(ret, id, pki_keyring_find(&u->keys, id));
}

/* The keyring has every key that the record names, and is written before ca.key loses the old one. */
static int update_keys(const struct pki_config *c, struct pki_files *f, const struct pki_update *u, struct err *e)
{
	struct pki_keyring keys = {0}, in_ring = {0}, in_ca_key = {0};
	bool has_current, is_stored = true;
	int rc = read_keys(c, "keyring", &in_ring, e);

	keep_key(f, u, f->ca_id, &keys);
	has_current = keys.n > 0;
	for (size_t i = 0; i < u->record.n_secrets; i++)
		keep_key(f, u, u->record.secrets[i], &keys);
	for (size_t i = 0; i < keys.n; i++)
		is_stored &= pki_keyring_find(&in_ring, keys.v[i].id) != NULL;
	if (rc == 0 && !is_stored)
		rc = write_keys(c, "keyring", keys.v, keys.n, e);
	if (rc == 0)
		rc = read_keys(c, "ca.key", &in_ca_key, e);
	if (rc == 0 && has_current && !pki_keyring_find(&in_ca_key, f->ca_id))
		rc = write_keys(c, "ca.key", keys.v, 1, e);
	pki_keyring_free(&in_ring);
	pki_keyring_free(&in_ca_key);
	pki_keyring_free(&f->keys);
	f->keys = keys;
	return rc;
}

bool pki_is_due(const struct store_pki_member *member, const char *ca_id)
{
	return strcmp(member->issuer, ca_id) != 0 || member->expires < clock_wall() + PKI_RENEW_BEFORE;
}

/* The key stays, so one rename completes a renewal. */
static int renew(const struct pki_config *c, const struct pki_files *f, const char *path, const char *name,
		 struct err *e)
{
	struct buf old = {0}, cert = {0};
	struct net_identity id = {0};
	usec_t expires = 0;
	int rc = load_certificate(path, &old, &id, &expires, e);

	if (rc == 0 && (expires < clock_wall() + PKI_RENEW_BEFORE ||
			!(id.number ? is_current(f, &old) : net_pki_is_issuer(&f->ca_cert, &old)))) {
		rc = net_pki_reissue(pki_keyring_find(&f->keys, f->ca_id), &old, name, c->cluster, PKI_CERT_DAYS, &cert,
				     e);
		if (id.number)
			buf_append(&cert, f->record.cross, strlen(f->record.cross));
		if (rc == 0)
			rc = write_public(path, &cert, e);
		if (rc == 0)
			log_info("renewed the certificate %s", path);
	}
	buf_free(&old);
	buf_free(&cert);
	return rc < 0 ? err_wrap(e, rc, "renew %s", path) : 0;
}

static int accept_offer(const struct pki_config *c, const struct pki_files *f, const struct buf *cert, struct err *e)
{
	struct net_identity id;
	usec_t expires;

	if (net_pki_describe(cert, &id, &expires) < 0 || id.number != f->self.number ||
	    (id.role == NET_ROLE_WITNESS) != f->self.is_witness || strcmp(id.proof.key, f->self.key) != 0 ||
	    !is_current(f, cert))
		return 0;
	log_info("the leader renewed the certificate %s", c->cert_path);
	return write_public(c->cert_path, cert, e);
}

/* C7. A renewal takes the cross-certificate from the record, so it must wait for a record that was lost. */
static bool would_lose_cross(const struct pki_files *f)
{
	static const char begin[] = "-----BEGIN CERTIFICATE";
	const uint8_t *end = f->cert.data + f->cert.len;
	const uint8_t *first = memmem(f->cert.data, f->cert.len, begin, sizeof begin - 1);

	return f->record.revision == 0 && first &&
	       memmem(first + 1, (size_t)(end - first - 1), begin, sizeof begin - 1);
}

int pki_files_update(const struct pki_config *c, struct pki_files *f, const struct pki_update *u, struct err *e)
{
	int rc = update_record(c, f, &u->record, e);
	char name[32];

	if (rc == 0 && u->record.rotations && !c->is_witness)
		rc = update_keys(c, f, u, e);
	if (rc < 0 || (u->record.rotations && !u->record.ca[0]))
		return rc;
	if (!pki_keyring_find(&f->keys, f->ca_id))
		return accept_offer(c, f, &u->offered, e);
	if (f->self.admin_key[0])
		rc = renew(c, f, path_of(c, "admin.crt").text, ADMIN_NAME, e);
	if (would_lose_cross(f))
		return rc;
	(void)snprintf(name, sizeof name, "node:%u", f->self.number);
	return renew(c, f, c->cert_path, name, e) < 0 ? e->code : rc;
}
