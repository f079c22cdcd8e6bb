/* SPDX-License-Identifier: Apache-2.0
 * Load balancers and VPNs in the commands for all kinds. */
#include "cli/feature.h"

#include "features/balancer/kinds/load_balancer.h"
#include "features/balancer/kinds/management.h"
#include "features/balancer/kinds/vpn.h"

#include <poll.h>

#define POLL_MS    500
#define WAIT_USUAL (120 * USEC_PER_SEC)
#define ERROR_LAG  (10 * USEC_PER_SEC) /* the error may predate the change, or its network may be starting */

/* Fails if no node can hold it. Backends and peers may be set up later, so they do not count. */
static int wait_until_held(const struct args *args, const char *kind, const char *name, struct err *e)
{
	usec_t end = wait_end(args, WAIT_USUAL), errors_count = clock_boottime() + ERROR_LAG;
	char node[NAME_BYTES_MAX], error[ANSWER_BYTES_MAX];

	do {
		struct rpc_answer answer = {0};
		struct buf params = {0};
		struct pack p;
		int rc;

		(void)poll(NULL, 0, POLL_MS);
		ask_begin(&p, &params);
		pack_kv_str(&p, "kind", kind);
		pack_kv_str(&p, "name", name);
		rc = ask_read(args, "resource.get", &p, &answer, e);
		(void)text_of(unpack_key(answer.result, "status"), "node", node, sizeof node);
		(void)text_of(unpack_key(answer.result, "status"), "error", error, sizeof error);
		rpc_free(&answer);
		if (rc < 0 || (node[0] && !error[0]))
			return rc;
	} while (clock_boottime() < end && (!error[0] || clock_boottime() < errors_count));
	if (error[0])
		return err_set(e, PROTO_E_CONFLICT, "%s %s: %s", kind, name, error);
	return err_set(e, PROTO_E_NOT_YET, "%s %s has no node yet (timed out; kedge %s show %s)", kind, name, kind,
		       name);
}

static int wait_for_balancer(const struct args *args, const char *name, struct err *e)
{
	return wait_until_held(args, BALANCER_KIND, name, e);
}

static int wait_for_vpn(const struct args *args, const char *name, struct err *e)
{
	return wait_until_held(args, VPN_KIND, name, e);
}

static const struct cli_section cli_sections[] = {{"Networks", " load-balancer vpn management-address "}, {0}};

static const struct cli_kind cli_kinds[] = {
	{&load_balancer_kind, .columns = {"state", "node", "up", "down"}, .wait = wait_for_balancer},
	{&vpn_kind, .columns = {"state", "node", "up", "down"}, .wait = wait_for_vpn},
	{&management_kind, .columns = {"state", "node", "url"}},
	{0},
};

const struct cli_feature balancer_cli[] = {{
	.sections = cli_sections,
	.kinds = cli_kinds,
}};
