/* SPDX-License-Identifier: Apache-2.0
 * Server operations for web servers. */
#include "features/web/api/web.h"

#include "agent/api/alerts/troubles.h"
#include "features/web/api/feature.h"
#include "features/web/kinds/web_server.h"
#include "net/validity.h"

#include <stdlib.h>
#include <string.h>

#define WARN_BEFORE (USEC_PER_SEC * 21 * 24 * 3600)

void web_server_key(const struct buf *stored, struct buf *ret)
{
	char *text = (char *)buf_reserve(ret, FIELD_LINES_BYTES_MAX);
	struct unpack u;

	if (unpack_str(unpack_key(kind_open(&u, stored), "private-key"), text, FIELD_LINES_BYTES_MAX))
		ret->len += strlen(text);
	unpack_free(&u);
}

static int validate(struct plan *plan, struct mistake *m)
{
	struct web_server_spec *spec = plan->spec;
	struct buf cert = {.data = (uint8_t *)spec->certificate, .len = strlen(spec->certificate)}, key = {0};
	struct err e = {0};
	usec_t expires;
	int rc = 0;

	web_server_key(&plan->secret, &key);
	if (cert.len > 0 && net_pki_inspect(&cert, &key, &expires, &e) < 0)
		rc = mistake_in(m, NULL, "certificate", "%.200s", e.text);
	buf_free(&key);
	return rc;
}

void web_server_find_alerts(struct trouble_list *l)
{
	char names[NODES_MAX + 1][NAME_BYTES_MAX], time[32];
	size_t n = store_resource_names(l->api->store, web_server_kind.name, "", names, ARRAY_LEN(names));
	struct web_server_spec *spec = n > 0 ? xcalloc(1, sizeof *spec) : NULL;

	for (size_t i = 0; i < n; i++) {
		usec_t expires;

		if (!kind_load(l->api, &web_server_ops, names[i], spec) || !spec->enabled)
			continue;
		if (spec->acme.directory[0])
			acme_find_alert(l, names[i]);
		expires = net_validity_of(spec->certificate).first_end;
		if (expires == 0 || expires > clock_cluster() + WARN_BEFORE)
			continue;
		clock_format(expires, time, sizeof time);
		(void)trouble_add(l, &web_alerts[ALERT_WEB_CERTIFICATE_EXPIRES], names[i],
				  "web-server %s: the certificate chain is only valid until %.10s", names[i], time);
	}
	free(spec);
}

const struct kind_ops web_server_ops = {
	.kind = &web_server_kind,
	.access = {.read = NET_ROLE_VIEWER, .write = NET_ROLE_ADMIN, .use = NET_ROLE_ADMIN},
	.limit = NODES_MAX + 1,
	.validate = validate,
	.status = acme_pack_status,
	.status_result = &acme_status_result,
};
