/* SPDX-License-Identifier: Apache-2.0
 * Passes an established control session from mbedTLS to the faster record layer. */
#include "net/records.h"

#include "base/helper.h"
#include "net/tls.h"
#include "proto/proto.h"

#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

static const int suite[] = {MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, 0};
static const struct net_records *_Atomic provider;

struct tls_records {
	const struct net_records *ops;
	struct record *session;
	struct buf plain;
	size_t plain_used;
	long failure; /* reported after the authentic bytes that precede it */
};

void net_records_use(const struct net_records *records)
{
	provider = records;
}

int net_records_load(struct err *e)
{
	char path[PATH_BYTES_MAX];
	int rc = helper_path(NET_RECORDS_MODULE, path, e);
	void *module;

	if (rc < 0)
		return rc;
	module = dlopen(path, RTLD_NOW);
	provider = module ? dlsym(module, "kedge_records") : NULL;
	return provider ? 0 : err_set(e, -ENOENT, "%s", dlerror());
}

void tls_records_request(struct tls *t)
{
	if (provider)
		mbedtls_ssl_conf_ciphersuites(&t->conf, suite);
}

void tls_records_begin(struct tls *t)
{
	const struct net_records *ops = provider;
	struct bulk_handover *keys;
	struct record *session;

	if (!ops || t->records || mbedtls_ssl_get_ciphersuite_id(mbedtls_ssl_get_ciphersuite(&t->ssl)) != suite[0])
		return;
	keys = xcalloc(1, sizeof *keys);
	/* The record layer wants a valid node, but does not use it. */
	if (tls_export_keys(t, 1, keys, NULL) == 0 && ops->create(keys, &session, NULL) == 0) {
		t->records = xcalloc(1, sizeof *t->records);
		*t->records = (struct tls_records){.ops = ops, .session = session};
	}
	explicit_bzero(keys, sizeof *keys);
	free(keys);
}

long tls_records_read(struct tls *t, uint8_t *p, size_t n)
{
	struct tls_records *r = t->records;

	if (r->plain_used == r->plain.len && t->in.len > 0) {
		r->plain.len = r->plain_used = 0;
		r->failure = r->ops->open(r->session, t->in.data, t->in.len, &r->plain);
		t->in.len = 0;
	}
	if (r->plain_used == r->plain.len)
		return r->failure >= 0 ? -EAGAIN : r->failure == -ESHUTDOWN ? 0 : -EPROTO;
	if (n > r->plain.len - r->plain_used)
		n = r->plain.len - r->plain_used;
	memcpy(p, r->plain.data + r->plain_used, n);
	r->plain_used += n;
	return (long)n;
}

int tls_records_write(struct tls *t, const void *p, size_t n)
{
	return t->records->ops->seal(t->records->session, &(struct iovec){(void *)p, n}, 1, &t->out) < 0 ? -EPROTO : 0;
}

void tls_records_close_notify(struct tls *t)
{
	(void)t->records->ops->close_notify(t->records->session, &t->out);
}

void tls_records_free(struct tls *t)
{
	if (!t->records)
		return;
	(void)t->records->ops->destroy(t->records->session);
	buf_free(&t->records->plain);
	free(t->records);
	t->records = NULL;
}
