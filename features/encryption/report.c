/* SPDX-License-Identifier: Apache-2.0
 * The format of the nodes' reports, and reading them from the store. */
#include "features/encryption/report.h"

#include "base/overwrite.h"
#include "store/store.h"

#include <string.h>

#define F(kind, field) MESSAGE_FIELD(T, kind, field)

#define T struct encryption_report
static const struct message_field head_fields[] = {F(U32, number),          F(U32, state),          F(STR, digest),
						   F(BOOL, follows_policy), F(BOOL, cannot_unlock), F(STR, recovery_id),
						   F(STR, problem)};
static const struct message_type head_type = {1, "encryption_report", sizeof(T), ARRAY_LEN(head_fields), head_fields};
#undef T

#define T struct provider_report
static const struct message_field provider_fields[] = {F(STR, name),      F(STR, digest), F(U32, state),
						       F(BOOL, has_slot), F(BOOL, opens), F(STR, error)};
static const struct message_type provider_type = {2, "provider_report", sizeof(T), ARRAY_LEN(provider_fields),
						  provider_fields};
#undef T

#define T struct retained_provider
static const struct message_field retained_fields[] = {F(STR, name)};
static const struct message_type retained_type = {3, "retained_provider", sizeof(T), ARRAY_LEN(retained_fields),
						  retained_fields};
#undef T

#define T struct readable
static const struct message_field readable_fields[] = {F(BOOL, is_known), F(U32, images), F(U32, audit_files),
						       F(STR, swap),      F(U32, reach),  F(U32, layers)};
static const struct message_type readable_type = {4, "readable", sizeof(T), ARRAY_LEN(readable_fields),
						  readable_fields};
#undef T

void encryption_report_encode(const struct encryption_report *report, struct buf *ret)
{
	message_encode(&head_type, report, ret);
	for (size_t i = 0; i < report->n_providers; i++)
		message_encode(&provider_type, &report->providers[i], ret);
	for (size_t i = 0; i < report->n_retained; i++)
		message_encode(&retained_type, &report->retained[i], ret);
	if (report->readable.is_known)
		message_encode(&readable_type, &report->readable, ret);
}

static bool decode_item(const uint8_t *p, size_t n, struct encryption_report *report, size_t *ret_used)
{
	struct retained_provider retained;
	struct provider_report provider;
	struct readable readable;

	if (message_decode(&readable_type, p, n, &readable, ret_used) >= 0) {
		report->readable = readable;
		return readable.reach < OVERWRITE_REACHES;
	}
	if (message_decode(&provider_type, p, n, &provider, ret_used) >= 0) {
		if (report->n_providers == ARRAY_LEN(report->providers) || provider.state >= PROVIDER_STATES)
			return false;
		report->providers[report->n_providers++] = provider;
		return true;
	}
	if (report->n_retained == ARRAY_LEN(report->retained) ||
	    message_decode(&retained_type, p, n, &retained, ret_used) < 0)
		return false;
	report->retained[report->n_retained++] = retained;
	return true;
}

bool encryption_report_decode(const uint8_t *p, size_t n, struct encryption_report *ret)
{
	size_t at, used;

	if (message_decode(&head_type, p, n, ret, &at) < 0 || ret->state >= ENCRYPTION_STATES)
		return false;
	for (; at < n; at += used)
		if (!decode_item(p + at, n - at, ret, &used))
			return false;
	return true;
}

const struct provider_report *encryption_report_find(const struct encryption_report *report, const char *provider)
{
	for (size_t i = 0; i < report->n_providers; i++)
		if (strcmp(report->providers[i].name, provider) == 0)
			return &report->providers[i];
	return NULL;
}

const char *encryption_report_dependency(const struct encryption_report *report, size_t i)
{
	if (report->state < ENCRYPTION_CONVERTING)
		return NULL;
	for (const struct provider_report *p = report->providers; p < report->providers + report->n_providers; p++)
		if (p->has_slot && i-- == 0)
			return p->name;
	return i < report->n_retained ? report->retained[i].name : NULL;
}

static void encode_without_texts(struct encryption_report report, struct buf *ret)
{
	text_fit(report.problem, sizeof report.problem, report.problem[0] ? "set" : "");
	for (size_t i = 0; i < report.n_providers; i++)
		report.providers[i].error[0] = '\0';
	encryption_report_encode(&report, ret);
}

bool encryption_report_differs(const struct encryption_report *a, const struct encryption_report *b)
{
	struct buf first = {0}, second = {0};
	bool differs;

	encode_without_texts(*a, &first);
	encode_without_texts(*b, &second);
	differs = first.len != second.len || memcmp(first.data, second.data, first.len) != 0;
	buf_free(&first);
	buf_free(&second);
	return differs;
}

void encryption_report_load(struct store *store, const struct store_node *node, struct encryption_report *ret)
{
	struct buf stored = {0};

	if (!store_resource_part(store, STORE_ENCRYPTED_NODE_KIND, node->name, RESOURCE_SPEC, &stored) ||
	    !encryption_report_decode(stored.data, stored.len, ret) || ret->number != node->number)
		*ret = (struct encryption_report){.number = node->number};
	buf_free(&stored);
}

bool encryption_is_complete(struct store *store, node_id_t except)
{
	struct store_node nodes[NODES_MAX];
	size_t n = store_hosts(store, nodes, NODES_MAX);
	struct encryption_report report;

	for (size_t i = 0; i < n; i++) {
		encryption_report_load(store, &nodes[i], &report);
		if (nodes[i].node != except && report.state != ENCRYPTION_ENCRYPTED)
			return false;
	}
	return true;
}
