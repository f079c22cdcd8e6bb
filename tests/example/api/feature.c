/* SPDX-License-Identifier: Apache-2.0
 * The example feature in kedged: a kind, and a method, an alert and a metric for its unfinished objects. */
#include "agent/api/feature.h"

#include "tests/example/kinds/chore.h"

#define CHORES_MAX 8

static const struct kind_ops chore_ops = {.kind = &chore_kind, .access.read = NET_ROLE_VIEWER, .limit = CHORES_MAX};
static const struct kind_ops *const kinds[] = {&chore_ops, NULL};

static unsigned count_open(struct api *api)
{
	char names[CHORES_MAX][NAME_BYTES_MAX];
	struct chore_spec spec;
	unsigned count = 0;

	for (size_t i = 0, n = store_resource_names(api->store, chore_kind.name, "", names, CHORES_MAX); i < n; i++)
		count += kind_load(api, &chore_ops, names[i], &spec) && !spec.done;
	return count;
}

struct count_row {
	unsigned open;
};

#define S struct count_row
static const struct result_key count_keys[] = {
	{"open", RESULT_INTEGER, FROM(open), .help = "the unfinished chores"},
	{0},
};
#undef S
static const struct result count_result = {"ChoreCount", count_keys};

static int method_count(struct api *api, const struct msgpack_object *, struct pack *out, struct err *)
{
	result_pack(out, &count_result, &(struct count_row){count_open(api)});
	return 0;
}

static const struct method methods[] = {
	{"chore.count", METHOD_READ, VERB_READ, "chore", .is_strict = true, .read = method_count,
	 .route = "GET /v1/open-chores", .summary = "Count the unfinished chores", .result = &count_result},
	{0},
};

static const struct alert_type alerts[] = {
	{.code = "chores-open", .severity = ALERT_WARNING, .cause = "A chore is unfinished.", .remedy = "finish it"},
	{0},
};

static void find_alerts(struct trouble_list *l)
{
	if (count_open(l->api) > 0)
		(void)trouble_add(l, &alerts[0], "", "there are unfinished chores");
}

static const struct metric metrics[] = {{"kedge_chores_open", "gauge", .help = "Unfinished chores."}, {0}};

static void collect(struct api *api, struct buf *out)
{
	metric_put(out, &metrics[0], "", "", count_open(api));
}

const struct feature example_feature[] = {{
	.kinds = kinds,
	.methods = methods,
	.alerts = alerts,
	.find_alerts = find_alerts,
	.metrics = metrics,
	.collect = collect,
}};
