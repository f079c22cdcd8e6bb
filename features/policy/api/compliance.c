/* SPDX-License-Identifier: Apache-2.0
 * Judges existing objects by the policies: on request, and periodically on the leader. Both work in short slices. */
#include "features/policy/api/policies.h"

#include "agent/api/objects/readiness.h"
#include "agent/api/vms/restart.h"
#include "agent/api/requests/scope.h"
#include "agent/api/alerts/troubles.h"
#include "features/backup/skipped.h"
#include "features/policy/api/feature.h"
#include "features/policy/kinds/range.h"

#include <stdlib.h>
#include <string.h>

#define SLICE       USEC_PER_MS
#define SLICE_EVERY (20 * USEC_PER_MS)
#define SCAN_EVERY  (10 * USEC_PER_SEC)
#define PAGE_TIME   (20 * USEC_PER_MS)
#define PAGE_BYTES  (128U << 10)

static const char *const result_names[] = {"passed", "violated", "exempted"};

const struct param params_compliance[] = {
	{"policy", PARAM_STRING, "the policy's name", .required = true},
	{"after", PARAM_STRING, .help = "the value of `next` in the previous response"},
	{0},
};

/* ---- one object ---- */

static void pack_age(struct pack *p, const char *key, usec_t time)
{
	if (time)
		pack_kv_u64(p, key, time < clock_cluster() ? (clock_cluster() - time) / USEC_PER_SEC : 0);
}

/* Do the rules together open all ports to the addresses @from? */
static bool opens_all_ports(const struct vm_spec *vm, const char *from)
{
	const char *ports[FIREWALL_RULES_MAX * FIREWALL_PORTS_MAX] = {0};
	size_t n = 0;

	for (const struct firewall_rule *rule = vm->firewall; rule < vm->firewall + vm->n_firewall; rule++) {
		if (!firewall_rule_opens_ports(rule) || !range_matches(from, RANGE_WITHIN, rule->from))
			continue;
		if (rule->n_ports == 0)
			return true;
		for (size_t i = 0; i < rule->n_ports; i++)
			ports[n++] = rule->ports[i].port;
	}
	return range_is_covered("1-65535", ports, n) || range_is_covered("1-65535/udp", ports, n);
}

static bool denies_all(const struct firewall_rule *rule)
{
	return rule->deny && strcmp(rule->from, RANGE_ANY) == 0 && rule->n_ports == 0 && !rule->protocol[0];
}

/* Narrower deny rules are disregarded, so they cannot make a VM compliant. */
static bool is_filtered(const struct vm_spec *vm)
{
	const char *unfiltered[FIREWALL_RULES_MAX] = {0};
	bool has_rule = false;
	size_t n = 0;

	for (const struct firewall_rule *rule = vm->firewall; rule < vm->firewall + vm->n_firewall; rule++) {
		has_rule |= rule->from[0] && (!rule->deny || denies_all(rule));
		if (rule->from[0] && opens_all_ports(vm, rule->from))
			unfiltered[n++] = rule->from;
	}
	return has_rule && !range_is_covered("0.0.0.0/0", unfiltered, n) && !range_is_covered("::/0", unfiltered, n);
}

/* A field is in effect if the whole definition is, or if a restart is needed only for others. */
static bool is_in_effect(struct api *api, const struct store_vm *vm, const struct readiness *r, enum peer_pending field)
{
	if (r->need == NEEDS_RESTART)
		return !(node_report_of(api->node, vm->owner, vm->spec.name).pending & field);
	return !vm->owner || r->in_effect == r->revision;
}

static void pack_protection(struct api *api, const struct store_vm *vm, const struct vm_spec *spec, struct pack *p)
{
	const struct readiness r = readiness_of(api, &vm_ops, vm->spec.name);
	size_t n;
	const struct store_volume *disks = node_guest_disks(api->node, vm, &n);

	pack_kv_bool(p, "inbound_filtered", is_filtered(spec) && is_in_effect(api, vm, &r, PENDING_NETWORKS));
	pack_kv_bool(p, "secure_boot_in_effect", spec->secure_boot && is_in_effect(api, vm, &r, PENDING_SECURE_BOOT));
	pack_key(p, "replicas_in_sync");
	pack_array(p);
	for (size_t i = 0; i < n; i++) {
		uint64_t in_sync = 0;

		for (size_t k = 0; k < disks[i].n_members; k++)
			in_sync += store_replica_is_good(&disks[i].members[k]);
		pack_u64(p, in_sync);
	}
	pack_end(p);
}

static void pack_status(struct api *api, const struct kind_ops *ops, const char *name, const void *spec, struct pack *p)
{
	const struct store_vm *vm = ops == &vm_ops ? node_find_vm(api->node, name) : NULL;
	const struct msgpack_object *shown, *key, *value;
	usec_t backup = 0, drill = 0;
	struct skipped_disks skipped;
	struct buf packed = {0};
	struct unpack u;

	resource_pack_status(api, ops, name, &(struct pack){.out = &packed});
	shown = kind_open(&u, &packed);
	pack_map(p);
	for (size_t i = 0; unpack_pair(shown, i, &key, &value); i++) {
		pack_copy(p, key);
		pack_copy(p, value);
	}
	readiness_pack(api, ops, name, p);
	if (vm) {
		pack_protection(api, vm, spec, p);
		store_last_backup(api->store, vm->spec.uuid, &backup, &drill);
	}
	skipped_find_unprotected(api->store, api->node, vm, &skipped);
	skipped_pack(&skipped, p);
	pack_age(p, "backup_age_sec", backup);
	pack_age(p, "drill_age_sec", drill);
	pack_end(p);
	unpack_free(&u);
	buf_free(&packed);
}

struct verdict_row {
	const char *kind, *name, *result, *evidence;
	const struct policy_object *object; /* NULL: it is about the whole kind */
	const struct policy_exemption *exemption;
	const struct skipped_disks *skipped;
};

static void put_skipped(const void *row, struct result_out *out)
{
	skipped_pack(((const struct verdict_row *)row)->skipped, result_put_value(out));
}

static const struct result_key skipped_keys[] = {
	{"skipped_disks", RESULT_STRING | AS_STREAM | OR_ABSENT, .help = "that backups leave out"},
	{0},
};
static const struct result skipped_result = {"ComplianceSkippedDisks", skipped_keys};

#define S struct verdict_row
static const struct result_key verdict_keys[] = {
	{"kind", RESULT_STRING, FROM(kind)},
	{"name", RESULT_STRING, FROM(name), .help = "`(none)` or `(all)` if it is about the whole kind"},
	{"project", RESULT_STRING, VIA(object, project), KNOWN(object)},
	{"result", RESULT_STRING, FROM(result), .values = "passed|violated|exempted|unchecked"},
	{"evidence", RESULT_STRING, FROM(evidence)},
	{"", RESULT_KEYS, .put = put_skipped, WHEN(skipped), .of = &skipped_result},
	{"exempt_until", RESULT_STRING, VIA(exemption, expires), KNOWN(exemption)},
	{"exemption_reason", RESULT_STRING, VIA(exemption, reason), KNOWN(exemption)},
	{0},
};
#undef S
static const struct result verdict_result = {"ComplianceResult", verdict_keys};

#define S struct compliance_scan
static const struct result_key compliance_results_keys[] = {
	{"results", RESULT_OBJECT | AS_STREAM, .of = &verdict_result},
	{"next", RESULT_STRING | OR_NULL, FROM(after), .help = "repeat the request with it as `after`"},
	{0},
};
#undef S
const struct result compliance_results_result = {"ComplianceResultList", compliance_results_keys};

static void pack_result(const struct policy_object *o, enum compliance_result result, const struct policy_exemption *x,
			const struct buf *evidence, const struct skipped_disks *skipped, struct pack *p)
{
	char text[CONDITION_EVIDENCE_BYTES];

	text_fit(text, sizeof text, (const char *)evidence->data);
	result_pack(p, &verdict_result,
		    &(struct verdict_row){o->kind->name, o->name, result_names[result], text, o, x, skipped});
}

static bool tests_backups(const struct policy_spec *p)
{
	for (const struct condition *c = p->conditions; c < p->conditions + p->n_conditions; c++)
		if (strcmp(c->field, "status.backup_age_sec") == 0 || strcmp(c->field, "status.drill_age_sec") == 0)
			return true;
	return false;
}

/* @out may be NULL. */
static enum compliance_result judge(struct api *api, const struct policy_spec *p, struct policy_object o,
				    struct pack *out)
{
	const struct policy_exemption *exemption = policy_exemption_of(p, &o, clock_cluster());
	enum compliance_result result = exemption ? COMPLIANCE_EXEMPTED : COMPLIANCE_VIOLATED;
	struct buf status = {0}, evidence = {0};
	struct vm_spec *attached = policies_load_attached(api, &o);
	struct skipped_disks skipped = {0};
	struct unpack u;

	o.attached = attached;
	for (size_t i = 0; i < p->n_conditions && status.len == 0; i++)
		if (!condition_spec_path(&p->conditions[i]))
			pack_status(api, kind_ops_named(o.kind->name), o.name, o.spec, &(struct pack){.out = &status});
	o.status = kind_open(&u, &status);
	if (out && o.kind == &vm_kind && tests_backups(p))
		skipped_find_unprotected(api->store, api->node, node_find_vm(api->node, o.name), &skipped);
	if (skipped.set) /* first, because long evidence is cut */
		buf_printf(&evidence, "backups leave out %s; ", skipped_describe(&skipped).text);
	if (attached && tests_backups(p))
		buf_printf(&evidence, "its attached volumes have backups of their own, or none; ");
	if (policy_is_met(p, &o, out ? &evidence : NULL))
		result = COMPLIANCE_PASSED;
	if (out)
		pack_result(&o, result, exemption, &evidence, &skipped, out);
	unpack_free(&u);
	buf_free(&status);
	buf_free(&evidence);
	free(attached);
	return result;
}

bool compliance_judges(struct api *api, const struct kind_ops *ops, const char *name)
{
	if (ops == &vm_ops)
		return store_site_role(api->store, name) < SITE_STANDBY;
	return !ops->is_embedded || !ops->is_embedded(api, name);
}

/* A result for the kind @k as a whole. The parentheses in @name keep it apart from the names of objects. */
static void pack_kind_result(const struct kind *k, const char *name, const char *result, const char *evidence,
			     struct pack *p)
{
	result_pack(p, &verdict_result, &(struct verdict_row){k->name, name, result, .evidence = evidence});
}

static bool lacks_object(const struct policy_spec *p, const struct compliance_scan *scan)
{
	return p->must_exist && !scan->has_selected;
}

/* A client returns only the name at which a page has ended, so no page ends while the required object is lacking. */
static bool is_slice_over(const struct policy_spec *p, const struct compliance_scan *scan, usec_t until,
			  const struct pack *out)
{
	if (!out)
		return clock_boottime() >= until;
	return !lacks_object(p, scan) && (clock_boottime() >= until || out->out->len >= PAGE_BYTES);
}

/* Judge the objects after scan->after, for one slice. False: more remain. */
static bool advance(struct api *api, const struct policy_spec *p, struct compliance_scan *scan, struct pack *out)
{
	const struct kind_ops *ops = kind_ops_named(p->applies_to);
	usec_t until = clock_boottime() + (out ? PAGE_TIME : SLICE);
	char name[1][NAME_BYTES_MAX];

	if (!ops || strcmp(p->effect, "default") == 0)
		return true;
	while (store_resource_names(api->store, ops->kind->name, scan->after, name, 1)) {
		void *spec = xrealloc(NULL, ops->kind->size); /* loading clears it */
		struct store_resource row;
		struct policy_object o = policies_load(api, ops, name[0], &row, spec);
		bool is_selected = policy_selects(p, &o) && compliance_judges(api, ops, o.name);

		if (is_selected && (!out || scope_shows(api, api->caller, ops->kind->name, o.name)))
			scan->counts[judge(api, p, o, out)]++;
		scan->has_selected |= is_selected;
		free(spec);
		memcpy(scan->after, name[0], sizeof scan->after);
		if (is_slice_over(p, scan, until, out))
			return false;
	}
	scan->counts[COMPLIANCE_VIOLATED] += lacks_object(p, scan);
	if (lacks_object(p, scan) && out)
		pack_kind_result(ops->kind, "(none)", result_names[COMPLIANCE_VIOLATED],
				 "the policy selects no object (must-exist)", out);
	return true;
}

/* One row stands for all objects of a kind that the caller may not read. No rows would look like compliance. */
static bool pack_unreadable(struct api *api, const struct kind *k, struct pack *p)
{
	struct err e = {0};

	if (scope_check_in(api->caller, VERB_READ, k->name, NULL, &e) == 0)
		return false;
	pack_kind_result(k, "(all)", "unchecked", e.text, p);
	return true;
}

int method_compliance_results(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct compliance_scan scan = {0};
	char name[NAME_BYTES_MAX] = "";
	const struct policy *p;
	unsigned position = 0;

	(void)unpack_str(unpack_key(params, "policy"), name, sizeof name);
	(void)unpack_str(unpack_key(params, "after"), scan.after, sizeof scan.after);
	scan.has_selected = scan.after[0] != '\0';
	p = policies_find(api, name);
	if (!p || !kind_named(p->spec.applies_to) || !scope_shows(api, api->caller, policy_kind.name, name))
		return err_set(e, PROTO_E_NOT_FOUND, "policy '%s' not found (kedge policy ls)", name);
	(void)result_pack_until(out, &compliance_results_result, &scan, &position);
	if (pack_unreadable(api, kind_named(p->spec.applies_to), out) || advance(api, &p->spec, &scan, out))
		scan.after[0] = '\0';
	(void)result_pack_until(out, &compliance_results_result, &scan, &position);
	return 0;
}

/* ---- the leader's counts ---- */

/* Would another scan give the same counts? Without conditions on a status, and without exemptions, which expire, they
 * depend only on the state. */
static bool is_current(struct api *api, const struct policy *p)
{
	for (size_t i = 0; i < p->spec.n_conditions; i++)
		if (!condition_spec_path(&p->spec.conditions[i]))
			return false;
	return p->is_counted && p->counted_changes == store_changes(api->store) && p->spec.n_exemptions == 0 &&
	       kind_named(p->spec.applies_to) == &vm_kind;
}

void compliance_step(struct api *api, usec_t now)
{
	static const struct principal self = {.role = NET_ROLE_ADMIN};
	struct policies *all;
	struct policy *p;

	if (policy_state(api)->policies && now < policy_state(api)->policies->next_step)
		return;
	all = policies_of(api);
	while (all->scan.policy < all->n && !all->scan.after[0] && is_current(api, all->v[all->scan.policy]))
		all->scan.policy++;
	if (all->scan.policy >= all->n || !node_leads(api->node)) {
		for (size_t i = 0; i < all->n; i++)
			all->v[i]->is_counted &= node_leads(api->node);
		all->scan = (struct compliance_scan){0};
		all->next_step = now + SCAN_EVERY;
		return;
	}
	all->next_step = now + SLICE_EVERY;
	p = all->v[all->scan.policy];
	if (!all->scan.after[0])
		all->scan.changes = node_changes(api->node);
	api->caller = &self;
	if (advance(api, &p->spec, &all->scan, NULL)) {
		memcpy(p->counts, all->scan.counts, sizeof p->counts);
		p->is_counted = true;
		p->counted_changes = all->scan.changes;
		all->scan = (struct compliance_scan){.policy = all->scan.policy + 1};
	}
	api->caller = NULL;
}

#define S struct policy
static const struct result_key policy_status_keys[] = {
	{"passed", RESULT_INTEGER, FROM(counts[COMPLIANCE_PASSED]), WHEN(is_counted)},
	{"violated", RESULT_INTEGER, FROM(counts[COMPLIANCE_VIOLATED]), WHEN(is_counted)},
	{"exempted", RESULT_INTEGER, FROM(counts[COMPLIANCE_EXEMPTED]), WHEN(is_counted)},
	{0},
};
#undef S
const struct result policy_status_result = {"PolicyStatus", policy_status_keys};

void compliance_pack_status(struct api *api, const char *name, struct pack *p)
{
	static const struct policy uncounted;
	const struct policy *policy = policies_find(api, name);

	result_pack(p, &policy_status_result,
		    policy && policy->is_counted && !scope_is_member(api->caller) ? policy : &uncounted);
}

struct summary_row {
	uint64_t policies, violations, exempted;
};

#define S struct summary_row
static const struct result_key compliance_summary_keys[] = {
	{"policies", RESULT_INTEGER, FROM(policies), .help = "that the leader has checked"},
	{"violations", RESULT_INTEGER, FROM(violations)},
	{"exempted", RESULT_INTEGER, FROM(exempted)},
	{0},
};
#undef S
const struct result compliance_summary_result = {"ComplianceSummary", compliance_summary_keys};

int method_compliance_summary(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	const struct policies *all = policies_of(api);
	struct summary_row sum = {0};

	for (size_t i = 0; i < all->n; i++) {
		if (!all->v[i]->is_counted)
			continue;
		sum.policies++;
		sum.violations += all->v[i]->counts[COMPLIANCE_VIOLATED];
		sum.exempted += all->v[i]->counts[COMPLIANCE_EXEMPTED];
	}
	result_pack(out, &compliance_summary_result, &sum);
	return 0;
}

/* The alert of a previous leader stays until this one has counted. */
void compliance_find_alerts(struct trouble_list *l)
{
	const struct policies *all = policies_of(l->api);

	for (size_t i = 0; i < all->n; i++) {
		const struct policy *p = all->v[i];
		char key[ALERT_KEY_BYTES_MAX];

		alert_key(&policy_alerts[ALERT_POLICY_VIOLATED], p->spec.name, key);
		if (p->is_counted ? p->counts[COMPLIANCE_VIOLATED] > 0 : store_has_alert(l->api->store, key))
			(void)trouble_add(l, &policy_alerts[ALERT_POLICY_VIOLATED], p->spec.name,
					  "policy %s is violated", p->spec.name);
	}
}
