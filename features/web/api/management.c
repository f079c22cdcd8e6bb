/* SPDX-License-Identifier: Apache-2.0
 * Keeps the certificate of the management address in a row whose secret part is {key, cert}. */
#include "features/web/api/management.h"

#include "agent/api/objects/controller.h"
#include "features/load_balancers/api/feature.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#define CHECK_EVERY (3600 * USEC_PER_SEC)
#define RETRY_AFTER (2 * USEC_PER_SEC)

/* Not a registered kind, so no request can read or write it. */
static const struct resource_key row_key = {"management-certificate", MANAGEMENT_NAME};

struct check {
	uv_work_t work;
	struct web_management *owner;
	const char *cluster;
	struct management_spec spec;
	struct buf ca_key, ca_cert, key, cert;
	struct err error;
	int rc;
};

static void read_pem(const struct msgpack_object *value, struct buf *ret)
{
	const uint8_t *bytes;
	size_t n;

	ret->len = 0;
	if (unpack_bin(value, &bytes, &n))
		buf_append(ret, bytes, n);
}

bool web_management_refresh(struct web_management *m, struct api *api)
{
	const struct msgpack_object *secret;
	struct store_resource spec, cert;
	struct buf stored = {0};
	struct unpack u;

	(void)store_resource(api->store, MANAGEMENT_KIND, MANAGEMENT_NAME, &spec);
	(void)store_resource(api->store, row_key.kind, row_key.name, &cert);
	if (spec.revision == m->spec_revision && cert.revision == m->cert_revision)
		return false;
	m->spec_revision = spec.revision;
	m->cert_revision = cert.revision;
	m->next_check = 0;
	change_free(&m->change);
	if (!kind_load(api, &management_ops, MANAGEMENT_NAME, &m->spec))
		m->spec = (struct management_spec){0};
	(void)store_resource_part(api->store, row_key.kind, row_key.name, RESOURCE_SECRET, &stored);
	secret = kind_open(&u, &stored);
	read_pem(unpack_key(secret, "key"), &m->key);
	read_pem(unpack_key(secret, "cert"), &m->cert);
	unpack_free(&u);
	buf_free(&stored);
	return true;
}

static void check_work(uv_work_t *work)
{
	struct check *c = work->data;
	const char *names[] = {c->spec.address, c->spec.dns_name[0] ? c->spec.dns_name : NULL, NULL};

	c->rc = net_pki_renew_web(&c->ca_key, &c->ca_cert, &(struct net_web_subject){0, c->cluster, names}, &c->key,
				  &c->cert, &c->error);
}

static void add_certificate(const struct check *c, struct change *change)
{
	struct command_resource_put put = {.key = row_key, .project = PROJECT_DEFAULT, .limit = 1};
	struct buf secret = {0};
	struct pack p = {.out = &secret};

	pack_map(&p);
	pack_key(&p, "key");
	pack_bin(&p, c->key.data, c->key.len);
	pack_key(&p, "cert");
	pack_bin(&p, c->cert.data, c->cert.len);
	pack_end(&p);
	put.secret = (struct message_bin){secret.data, secret.len};
	change_add(change, &command_resource_expect_type,
		   &(struct command_resource_expect){row_key, c->owner->cert_revision});
	change_add(change, &command_resource_put_type, &put);
	buf_free(&secret);
}

static void checked_cb(uv_work_t *work, int)
{
	struct check *c = work->data;

	c->owner->is_checking = false;
	if (c->rc < 0)
		log_error("management address: %s", c->error.text);
	else if (c->rc > 0 && c->owner->next_check) /* otherwise the state has changed meanwhile */
		add_certificate(c, &c->owner->change);
	explicit_bzero(c->ca_key.data, c->ca_key.len);
	buf_free(&c->ca_key);
	buf_free(&c->ca_cert);
	buf_free(&c->key);
	buf_free(&c->cert);
	free(c);
}

static void start_check(struct web_management *m, struct api *api)
{
	struct check *c = xcalloc(1, sizeof *c);

	*c = (struct check){.work.data = c, .owner = m, .cluster = api->cluster, .spec = m->spec};
	buf_append(&c->ca_key, api->ca_key->data, api->ca_key->len);
	buf_append(&c->ca_cert, api->ca_cert->data, api->ca_cert->len);
	if (m->cert.len > 0) {
		buf_append(&c->key, m->key.data, m->key.len);
		buf_append(&c->cert, m->cert.data, m->cert.len);
	}
	m->is_checking = true;
	CHECK(service_queue_work(api->loop, &c->work, check_work, checked_cb) == 0);
}

static void applied_cb(void *, int, const struct store_result *)
{
	/* The next check decides again. */
}

void web_management_step(struct web_management *m, struct api *api, usec_t now)
{
	if ((!m->spec_revision && !m->cert_revision) || m->is_checking || api->ca_key->len == 0 ||
	    !node_is_settled(api->node))
		return;
	if (m->change.n_bodies > 0) {
		m->next_check = now + RETRY_AFTER;
		(void)controller_propose(api, &(struct resource_key){"web-server", MANAGEMENT_NAME}, &m->change,
					 applied_cb, NULL);
	} else if (now >= m->next_check || strcmp(m->issuer, api->ca_fingerprint) != 0) {
		m->next_check = now + CHECK_EVERY;
		text_fit(m->issuer, sizeof m->issuer, api->ca_fingerprint);
		if (m->spec_revision)
			start_check(m, api);
		else
			change_add(&m->change, &command_resource_delete_type,
				   &(struct command_resource_delete){row_key});
	}
}

void web_management_check_soon(struct web_management *m, usec_t now)
{
	if (m->next_check)
		m->next_check = now;
}

void web_management_free(struct web_management *m)
{
	buf_free(&m->key);
	buf_free(&m->cert);
	change_free(&m->change);
}
