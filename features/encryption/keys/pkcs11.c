/* SPDX-License-Identifier: Apache-2.0
 * Keys in a PKCS#11 token, through a module that the node has registered with p11-kit.
 *
 * The first byte of the ciphertext names its format: AES-GCM with the IV in front, or RSA-OAEP. OAEP uses SHA-1, the
 * only hash that all tokens support for it; it does not rely on collision resistance. */
#include "features/encryption/keys/internal.h"
#include "features/encryption/keys/pkcs11_login.h"

#include <errno.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>
#include <stdlib.h>
#include <string.h>

#define OBJECTS_MAX     64
#define IV_BYTES        12
#define TAG_BITS        128
#define BLOCK_BYTES_MAX 1024 /* RSA with 8192 bits */

enum format { FORMAT_AES_GCM = 1, FORMAT_RSA_OAEP };

struct token {
	CK_FUNCTION_LIST *module;
	P11KitUri *uri;
	CK_SESSION_HANDLE session;
	size_t n_keys;
	struct key {
		CK_OBJECT_HANDLE handle;
		enum format format;
	} keys[OBJECTS_MAX];
};

static CK_ULONG attribute(const struct token *k, CK_OBJECT_HANDLE object, CK_ATTRIBUTE_TYPE type, void *ret,
			  size_t size)
{
	CK_ATTRIBUTE a = {type, ret, size};

	return k->module->C_GetAttributeValue(k->session, object, &a, 1) == CKR_OK ? a.ulValueLen : 0;
}

static int find_keys(struct token *k, struct err *e)
{
	CK_OBJECT_HANDLE objects[OBJECTS_MAX];
	CK_ULONG n = 0;
	CK_ATTRIBUTE *pattern = p11_kit_uri_get_attributes(k->uri, &n);
	CK_RV rv = k->module->C_FindObjectsInit(k->session, pattern, n);

	if (rv == CKR_OK) {
		rv = k->module->C_FindObjects(k->session, objects, OBJECTS_MAX, &n);
		(void)k->module->C_FindObjectsFinal(k->session);
	}
	if (rv != CKR_OK)
		return pkcs11_failure("search for the key", rv, e);
	for (CK_ULONG i = 0; i < n; i++) {
		CK_OBJECT_CLASS class = CKO_DATA;
		CK_KEY_TYPE type = CKK_GENERIC_SECRET;

		(void)attribute(k, objects[i], CKA_CLASS, &class, sizeof class);
		(void)attribute(k, objects[i], CKA_KEY_TYPE, &type, sizeof type);
		if (class == CKO_SECRET_KEY && type == CKK_AES)
			k->keys[k->n_keys++] = (struct key){objects[i], FORMAT_AES_GCM};
		else if (class == CKO_PRIVATE_KEY && type == CKK_RSA)
			k->keys[k->n_keys++] = (struct key){objects[i], FORMAT_RSA_OAEP};
	}
	return k->n_keys ? 0 : err_set(e, -EINVAL, "the token has no AES key or private RSA key that matches key");
}

static int encrypt_aes(const struct token *k, const struct message_bin *share, struct buf *ret, struct err *e)
{
	uint8_t iv[IV_BYTES], block[BLOCK_BYTES_MAX];
	CK_GCM_PARAMS params = {iv, sizeof iv, 8 * sizeof iv, NULL, 0, TAG_BITS};
	CK_ULONG n = sizeof block;
	CK_RV rv;

	random_bytes(iv, sizeof iv);
	rv = k->module->C_EncryptInit(k->session, &(CK_MECHANISM){CKM_AES_GCM, &params, sizeof params},
				      k->keys[0].handle);
	if (rv == CKR_OK)
		rv = k->module->C_Encrypt(k->session, (CK_BYTE *)(uintptr_t)share->p, share->n, block, &n);
	if (rv != CKR_OK)
		return pkcs11_failure("encrypt with AES-GCM", rv, e);
	buf_append(ret, iv, sizeof iv);
	buf_append(ret, block, n);
	return 0;
}

static BIGNUM *number_of(const struct token *k, CK_ATTRIBUTE_TYPE type)
{
	uint8_t bytes[BLOCK_BYTES_MAX];
	CK_ULONG n = attribute(k, k->keys[0].handle, type, bytes, sizeof bytes);

	return n > 0 && n <= sizeof bytes ? BN_bin2bn(bytes, (int)n, NULL) : NULL;
}

static EVP_PKEY *public_key_of(const struct token *k)
{
	BIGNUM *modulus = number_of(k, CKA_MODULUS), *exponent = number_of(k, CKA_PUBLIC_EXPONENT);
	EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, "RSA", NULL);
	OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
	OSSL_PARAM *params = NULL;
	EVP_PKEY *key = NULL;

	if (modulus && exponent && context && builder &&
	    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus) &&
	    OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent) &&
	    (params = OSSL_PARAM_BLD_to_param(builder)) && EVP_PKEY_fromdata_init(context) > 0)
		(void)EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params);
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(builder);
	EVP_PKEY_CTX_free(context);
	BN_free(exponent);
	BN_free(modulus);
	return key;
}

/* Smart cards do not offer operations with a public key. */
static int encrypt_rsa(const struct token *k, const struct message_bin *share, struct buf *ret, struct err *e)
{
	EVP_PKEY *key = public_key_of(k);
	EVP_PKEY_CTX *context = key && EVP_PKEY_get_bits(key) >= 2048 ? EVP_PKEY_CTX_new(key, NULL) : NULL;
	size_t n = BLOCK_BYTES_MAX;
	bool is_done = context && EVP_PKEY_encrypt_init(context) > 0 &&
		       EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING) > 0 &&
		       EVP_PKEY_encrypt(context, buf_reserve(ret, BLOCK_BYTES_MAX), &n, share->p, share->n) > 0;

	EVP_PKEY_CTX_free(context);
	EVP_PKEY_free(key);
	if (!is_done)
		return err_set(e, -EINVAL, "the RSA key must have at least 2048 bits and a readable public part");
	ret->len += n;
	return 0;
}

static CK_RV decrypt_with(const struct token *k, const struct key *key, const struct message_bin *in, struct buf *ret)
{
	CK_BYTE *bytes = (CK_BYTE *)(uintptr_t)in->p + 1;
	CK_GCM_PARAMS gcm = {bytes, IV_BYTES, 8 * IV_BYTES, NULL, 0, TAG_BITS};
	CK_RSA_PKCS_OAEP_PARAMS oaep = {CKM_SHA_1, CKG_MGF1_SHA1, CKZ_DATA_SPECIFIED, NULL, 0};
	CK_MECHANISM mechanism = {CKM_RSA_PKCS_OAEP, &oaep, sizeof oaep};
	CK_ULONG skipped = 0, n = BLOCK_BYTES_MAX;
	CK_RV rv;

	if (key->format == FORMAT_AES_GCM) {
		mechanism = (CK_MECHANISM){CKM_AES_GCM, &gcm, sizeof gcm};
		skipped = IV_BYTES;
	}
	rv = k->module->C_DecryptInit(k->session, &mechanism, key->handle);
	if (rv == CKR_OK)
		rv = k->module->C_Decrypt(k->session, bytes + skipped, in->n - 1 - skipped,
					  buf_reserve(ret, BLOCK_BYTES_MAX), &n);
	if (rv == CKR_OK)
		ret->len += n;
	return rv;
}

/* A key that was created later may match the URI too. */
static int unwrap(const struct token *k, const struct message_bin *in, struct buf *ret, struct err *e)
{
	CK_RV rv = CKR_KEY_TYPE_INCONSISTENT;

	if (in->n <= 1 + IV_BYTES || in->n > 1 + BLOCK_BYTES_MAX)
		return err_set(e, -EINVAL, "the wrapped key is damaged");
	for (size_t i = 0; i < k->n_keys && rv != CKR_OK; i++)
		if (k->keys[i].format == in->p[0])
			rv = decrypt_with(k, &k->keys[i], in, ret);
	return rv == CKR_OK ? 0 : pkcs11_failure("decrypt with the token's key", rv, e);
}

/* A token may permit encryption only. */
static int wrap(const struct token *k, const struct message_bin *share, struct buf *ret, struct err *e)
{
	uint8_t format = (uint8_t)k->keys[0].format;
	struct buf check = {0};
	int rc;

	if (k->n_keys > 1)
		return err_set(e, -EINVAL, "several keys match key: add object= or id= to it");
	buf_append(ret, &format, 1);
	rc = format == FORMAT_AES_GCM ? encrypt_aes(k, share, ret, e) : encrypt_rsa(k, share, ret, e);
	if (rc == 0)
		rc = unwrap(k, &(struct message_bin){ret->data, ret->len}, &check, e);
	if (rc == 0 && (!check.data || check.len != share->n || memcmp(check.data, share->p, share->n) != 0))
		rc = err_set(e, -EINVAL, "the token does not decrypt what its key has encrypted");
	buf_free(&check);
	return rc;
}

static int use_module(struct task *t, struct token *k, struct err *e)
{
	CK_RV rv = p11_kit_module_initialize(k->module);
	int rc;

	if (rv != CKR_OK)
		return err_set(e, -EAGAIN, "initialize the module: %s (can the user " KEYS_PROGRAM " read its files?)",
			       p11_kit_strerror(rv));
	rc = pkcs11_log_in(k->module, k->uri, t->provider.credential, &k->session, e);
	if (rc == 0)
		rc = find_keys(k, e);
	if (rc == 0)
		rc = (t->request.operation == KEYS_WRAP ? wrap : unwrap)(k, &t->request.input, &t->output, e);
	(void)p11_kit_module_finalize(k->module);
	return rc;
}

int pkcs11_run(struct task *t, struct err *e)
{
	struct token k = {.uri = p11_kit_uri_new()};
	CK_FUNCTION_LIST **modules;
	int rc;

	CHECK(k.uri && setenv("P11_KIT_NO_USER_CONFIG", "1", 1) == 0);
	p11_kit_be_quiet();
	modules = p11_kit_modules_load(NULL, 0);
	k.module = modules ? p11_kit_module_for_name(modules, t->provider.module) : NULL;
	if (p11_kit_uri_parse(t->provider.key, P11_KIT_URI_FOR_ANY, k.uri) != P11_KIT_URI_OK ||
	    p11_kit_uri_any_unrecognized(k.uri))
		rc = err_set(e, -EINVAL, "key is not a valid PKCS#11 URI: see `p11tool --list-all`");
	else if (!k.module)
		rc = err_set(e, -EINVAL,
			     "the module %s is missing: install its package, such as opensc-pkcs11, or register it in "
			     "/etc/pkcs11/modules",
			     t->provider.module);
	else
		rc = use_module(t, &k, e);
	if (modules)
		p11_kit_modules_release(modules);
	p11_kit_uri_free(k.uri);
	return rc;
}
