/* SPDX-License-Identifier: Apache-2.0
 * How the diagnosis of lost traffic joins kedged. */
#include "features/reach/api/reach.h"

#include "agent/api/vms/firewall.h"
#include "agent/service/service.h"

#include <stdlib.h>

#define RUNNING_MAX 8 /* threads on a node */

static void pack_steps(const struct reach_report *r, struct pack *p)
{
	static const char *const results[] = {"passed", "unverified", "failed"};

	pack_key(p, "steps");
	pack_array(p);
	for (const struct reach_step *step = r->steps; step < r->steps + r->n; step++) {
		pack_map(p);
		pack_kv_str(p, "step", step->name);
		pack_kv_str(p, "result", results[step->result]);
		pack_kv_str(p, "text", step->text);
		pack_end(p);
	}
	pack_end(p);
}

static void diagnose(struct inquiry *i, struct pack *p)
{
	static const char *const verdicts[] = {"yes", "unverified", "no"};
	const struct reach_question *q = &i->question;
	const struct reach_step *decisive;
	struct reach_report r;

	reach_diagnose(q, &r);
	for (decisive = r.steps; decisive->result != r.result;)
		decisive++;
	pack_map(p);
	pack_kv_str(p, "name", q->vm);
	pack_kv_str(p, "direction", q->in ? "inbound" : "outbound");
	pack_kv_str(p, "address", r.address[0] ? r.address : NULL);
	pack_kv_str(p, "protocol", firewall_protocol_name(q->protocol));
	pack_kv_str(p, "network", r.nic ? r.nic->network : NULL);
	pack_kv_str(p, "reachable", verdicts[r.result]);
	pack_kv_str(p, "step", r.result == REACH_PASSED ? NULL : decisive->name);
	pack_steps(&r, p);
	pack_end(p);
}

static void run_cb(uv_work_t *work)
{
	struct inquiry *i = work->data;

	i->run(i, &(struct pack){.out = &i->result});
}

static void done_cb(uv_work_t *work, int)
{
	struct inquiry *i = work->data;

	--*(unsigned *)feature_state(i->api, reach_feature);
	ctl_answer(i->request, 0, NULL, &i->result);
	buf_free(&i->result);
	free(i);
}

static void begin(struct api *api, struct request *r, void (*run)(struct inquiry *i, struct pack *out))
{
	unsigned *running = feature_state(api, reach_feature);
	struct inquiry *i = xcalloc(1, sizeof *i);
	struct err e = {0};
	int rc;

	i->work.data = i;
	i->api = api;
	i->request = r;
	i->run = run;
	rc = *running < RUNNING_MAX
		     ? inquiry_read_vm(i, &e)
		     : err_set(&e, PROTO_E_TOO_MANY, "the VM's node is busy with other diagnoses; try again");
	if (rc == 0 && run == diagnose)
		rc = inquiry_read_target(i, &e);
	if (rc < 0) {
		ctl_answer(r, rc, e.text, NULL);
		free(i);
		return;
	}
	++*running;
	CHECK(service_queue_work(api->loop, &i->work, run_cb, done_cb) == 0);
}

static void method_reach(struct api *api, struct request *r)
{
	begin(api, r, diagnose);
}

static void method_drops(struct api *api, struct request *r)
{
	begin(api, r, inquiry_list_drops);
}

#define VM_NAME {"name", PARAM_STRING, "the VM", .required = true}

static const struct param params_reach[] = {
	VM_NAME,
	{"host", PARAM_STRING, "an IP address, a VM or a DNS name", .required = true},
	{"port", PARAM_INTEGER, .help = "the port that is connected to; a ping if absent"},
	{"protocol", PARAM_STRING, .help = "tcp or udp; tcp if absent"},
	{"inbound", PARAM_BOOLEAN, .help = "the host connects to the VM"},
	{"nic", PARAM_INTEGER, .help = "the index of the only NIC to try"},
	{0},
};
static const struct param params_drops[] = {VM_NAME, {0}};

static const struct method methods[] = {
	{"vm.reach", METHOD_GUEST, VERB_OPERATE, "vm", params_reach, .is_strict = true, .scope = SCOPE_NAMED,
	 .local = method_reach, .summary = "Find the first step at which the VM's connection to or from a host fails"},
	{"vm.drops", METHOD_GUEST, VERB_READ, "vm", params_drops, .is_strict = true, .scope = SCOPE_NAMED,
	 .local = method_drops, .summary = "List the last packets that the VM's NICs have dropped"},
	{0},
};

const struct feature reach_feature[] = {{.state_bytes = sizeof(unsigned), .methods = methods}};
