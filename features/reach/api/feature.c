/* SPDX-License-Identifier: Apache-2.0
 * How the diagnosis of lost traffic joins kedged. */
#include "features/reach/api/reach.h"

#include "agent/api/vms/firewall.h"
#include "agent/service/service.h"

#include <stdlib.h>

#define RUNNING_MAX 8 /* threads on a node */

static void put_step_result(const void *row, struct result_out *out)
{
	static const char *const results[] = {"passed", "unverified", "failed"};

	result_put_text(out, results[((const struct reach_step *)row)->result]);
}

#define S struct reach_step
static const struct result_key step_keys[] = {
	{"step", RESULT_STRING, FROM(name), COLUMN(1, "STEP")},
	{"result", RESULT_STRING, .put = put_step_result, .values = "passed|unverified|failed", COLUMN(2, "RESULT")},
	{"text", RESULT_STRING, FROM(text), COLUMN(3, "DETAIL")},
	{0},
};
#undef S
static const struct result step_result = {"ReachStep", step_keys};

struct diagnosis_row {
	const char *vm, *direction, *protocol, *verdict, *decisive;
	struct reach_report report;
};

#define S struct diagnosis_row
static const struct result_key diagnosis_keys[] = {
	{"name", RESULT_STRING, FROM(vm)},
	{"direction", RESULT_STRING, FROM(direction), .values = "inbound|outbound"},
	{"address", RESULT_STRING | OR_NULL, FROM(report.address)},
	{"protocol", RESULT_STRING, FROM(protocol)},
	{"network", RESULT_STRING | OR_NULL, VIA(report.nic, network)},
	{"reachable", RESULT_STRING, FROM(verdict), .values = "yes|unverified|no"},
	{"step", RESULT_STRING | OR_NULL, FROM(decisive), .help = "the first that decides `reachable`"},
	{"steps", RESULT_OBJECT | AS_LIST, EACH(report.steps, report.n), .of = &step_result},
	{0},
};
#undef S
static const struct result diagnosis_result = {"ReachDiagnosis", diagnosis_keys};

static void diagnose(struct inquiry *i, struct pack *p)
{
	static const char *const verdicts[] = {"yes", "unverified", "no"};
	const struct reach_question *q = &i->question;
	struct diagnosis_row row = {q->vm, q->in ? "inbound" : "outbound",
				    .protocol = firewall_protocol_name(q->protocol)};
	const struct reach_step *decisive = row.report.steps;

	reach_diagnose(q, &row.report);
	while (decisive->result != row.report.result)
		decisive++;
	row.verdict = verdicts[row.report.result];
	row.decisive = row.report.result == REACH_PASSED ? nullptr : decisive->name;
	result_pack(p, &diagnosis_result, &row);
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
		ctl_fail_with(r, rc, e.text, &e.keys);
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
	 .local = method_reach, .summary = "Find the first step at which the VM's connection to or from a host fails",
	 .result = &diagnosis_result},
	{"vm.drops", METHOD_GUEST, VERB_READ, "vm", params_drops, .is_strict = true, .scope = SCOPE_NAMED,
	 .local = method_drops, .summary = "List the last packets that the VM's NICs have dropped",
	 .result = &drop_list_result},
	{0},
};

const struct feature reach_feature[] = {{.state_bytes = sizeof(unsigned), .methods = methods}};
