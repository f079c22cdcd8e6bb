/* SPDX-License-Identifier: Apache-2.0
 * Damaged blocks of volumes (V42): the primaries' reports, and the alerts. */
#include "agent/api/alerts/findings.h"

#include <stdio.h>

int method_volume_findings(struct api *, const struct msgpack_object *params, struct change *c, struct err *e)
{
	struct command_volume_findings body;
	struct message_bin command;

	if (!unpack_bin(unpack_key(params, "command"), &command.p, &command.n) ||
	    message_decode(&command_volume_findings_type, command.p, command.n, &body, NULL) < 0)
		return err_set(e, PROTO_E_INVALID, "malformed findings");
	change_add(c, &command_volume_findings_type, &body);
	return 0;
}

struct store_findings findings_of(struct api *api, const struct store_volume *v)
{
	struct store_findings f = v->findings;
	struct engine_status s = {0};

	if (node_volume_status(api->node, v, &s) && s.epoch == v->epoch)
		(void)store_findings_merge(&f, &s.findings);
	return f;
}

void findings_describe(const struct engine_damage *damage, char ret[REASON_BYTES_MAX])
{
	unsigned long long n = damage->unreadable ? damage->unreadable : damage->undecided;

	if (n > 0)
		(void)snprintf(ret, REASON_BYTES_MAX, "%llu %s %s", n, n == 1 ? "block is" : "blocks are",
			       damage->unreadable ? "unreadable and could not be repaired"
						  : "not the same on all replicas");
}

void findings_find_alerts(struct trouble_list *l, const struct store_volume *v)
{
	const struct engine_damage damage = findings_of(l->api, v).damage;
	char text[REASON_BYTES_MAX];

	if (v->deleting)
		return;
	if (damage.unreadable) {
		findings_describe(&damage, text);
		trouble_add(l, &core_alerts[ALERT_VOLUME_UNREADABLE], v->name, "volume %s: %s", v->name, text);
	}
	if (damage.undecided) {
		findings_describe(&(struct engine_damage){.undecided = damage.undecided}, text);
		trouble_add(l, &core_alerts[ALERT_REPLICAS_DIFFER], v->name, "volume %s: %s", v->name, text);
	}
}
