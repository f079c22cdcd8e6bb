/* SPDX-License-Identifier: Apache-2.0
 * A certificate follows the user of the same name. It states its own role, so a change that takes that role from the
 * user revokes it. One that already exceeds its user is only reported: neither an upgrade nor a new user locks anyone
 * out. */
#include "features/identity/api/users.h"

#include "agent/api/apply/apply_volume.h"
#include "agent/api/objects/effects.h"
#include "agent/api/kinds.h"
#include "agent/api/alerts/troubles.h"
#include "features/identity/api/feature.h"
#include "store/cluster/pki.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SHOWN_MAX 16

/* The certificates of root belong to the nodes. */
static bool is_held_by(const struct store_certificate *row, const char *user)
{
	return !row->revoked && row->cert.expires >= clock_cluster() && strcmp(row->cert.name, user) == 0 &&
	       strcmp(user, "root") != 0;
}

static bool has_role(const struct user_spec *user, const struct store_certificate *row, enum net_role role)
{
	struct principal who = users_rights(user);

	return principal_has_role(&who, row->cert.project, role);
}

static bool exceeds(const struct store_certificate *row, const struct user_spec *user)
{
	return !has_role(user, row, users_role_named(row->cert.role));
}

static bool loses_role(const struct user_spec *old, const struct user_spec *user, const struct store_certificate *row)
{
	static const enum net_role roles[] = {NET_ROLE_ADMIN, NET_ROLE_OPERATOR, NET_ROLE_AUDITOR, NET_ROLE_VIEWER};

	for (size_t i = 0; i < ARRAY_LEN(roles); i++)
		if (has_role(old, row, roles[i]) && !has_role(user, row, roles[i]))
			return true;
	return false;
}

static void add_revocation(const struct command_cert_record *certificate, struct change *c)
{
	change_add(c, &command_cert_revoke_type, &(struct command_cert_revoke){*certificate});
}

static void add_effect(const struct store_certificate *row, struct buf *effects)
{
	effect_add(effects, EFFECT_REMOVE, user_kind.name, row->cert.name, "loses the %s certificate %.16s",
		   row->cert.role, row->cert.id);
}

void user_certificates_follow(const struct plan *plan, struct change *c)
{
	const struct user_spec *old = plan->old, *user = plan->spec;
	size_t n;
	struct store_certificate *rows = store_certificates(plan->api->store, &n);

	for (const struct store_certificate *row = rows; old && row < rows + n; row++) {
		if (!is_held_by(row, plan->name) || !exceeds(row, user))
			continue;
		if (loses_role(old, user, row) || (user->disabled && !old->disabled)) {
			add_revocation(&row->cert, c);
			add_effect(row, plan->places->effects);
		}
	}
	free(rows);
}

void user_certificates_effects(struct api *api, const char *name, struct buf *effects)
{
	size_t n;
	struct store_certificate *rows = store_certificates(api->store, &n);

	for (const struct store_certificate *row = rows; row < rows + n; row++)
		if (is_held_by(row, name))
			add_effect(row, effects);
	free(rows);
}

/* By name, which includes a certificate that is being issued. A user without one leaves no row in their list. */
void user_certificates_release(struct api *api, const char *name, struct change *c)
{
	struct command_cert_record all = {0};
	struct buf effects = {0};

	text_fit(all.name, sizeof all.name, name);
	user_certificates_effects(api, name, &effects);
	if (effects.len)
		add_revocation(&all, c);
	buf_free(&effects);
}

void user_certificates_find_alerts(struct trouble_list *l)
{
	size_t n, end = l->n + SHOWN_MAX;
	struct store_certificate *rows = store_certificates(l->api->store, &n);
	struct user_spec user;
	char id[17];

	for (const struct store_certificate *row = rows; row < rows + n && l->n < end; row++) {
		if (!is_held_by(row, row->cert.name) || !kind_load(l->api, &user_ops, row->cert.name, &user) ||
		    !exceeds(row, &user))
			continue;
		(void)snprintf(id, sizeof id, "%.16s", row->cert.id);
		(void)trouble_add(l, &identity_alerts[ALERT_CERTIFICATE_EXCEEDS_USER], id,
				  "certificate %s gives %s the role %s, although that user %s", id, user.name,
				  row->cert.role, user.disabled ? "is disabled" : "does not have it");
	}
	free(rows);
}
