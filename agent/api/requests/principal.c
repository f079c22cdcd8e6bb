/* SPDX-License-Identifier: Apache-2.0
 * The roles of a principal: one for the whole cluster, and its grants in projects, and the consoles of single VMs. */
#include "agent/api/requests/authorize.h"

#include <stdio.h>
#include <string.h>

#define TEMPORARY  ":temporary" /* among the forwarded grants; not a valid project name */
#define AUDITOR    ":auditor"
#define CREDENTIAL ":credential"
#define HUB        ":hub"
#define IDENTITY   ":identity"
#define SECRETS    ":secrets"
#define CONSOLES   ":consoles"

static bool is_user_role(uint64_t role)
{
	return role >= NET_ROLE_ADMIN && role <= NET_ROLE_VIEWER;
}

static enum net_role stronger(enum net_role a, enum net_role b)
{
	return a < b ? a : b;
}

static enum net_role weaker(enum net_role a, enum net_role b)
{
	return a > b ? a : b;
}

static size_t find_grant(const struct principal *who, const char *project)
{
	size_t i = 0;

	while (i < who->n_grants && strcmp(who->grants[i].project, project) != 0)
		i++;
	return i;
}

struct principal principal_of(const struct net_identity *identity)
{
	struct principal who = {.role = identity->role};

	text_fit(who.name, sizeof who.name, identity->name);
	if (identity->role == NET_ROLE_AUDITOR)
		(void)principal_grant(&who, NULL, NET_ROLE_AUDITOR);
	(void)principal_grant(&who, identity->grant.project, identity->grant.role);
	if (identity->proof.key[0] && !identity->number)
		(void)snprintf(who.credential, sizeof who.credential, "certificate/%.16s", identity->proof.key);
	return who;
}

void principal_set_credential(struct principal *who, const char *type, const char *id)
{
	(void)snprintf(who->credential, sizeof who->credential, "%.15s/%.63s", type, id);
}

bool principal_grant(struct principal *who, const char *project, enum net_role role)
{
	size_t i;

	if (role == NET_ROLE_AUDITOR && !project) {
		who->is_auditor = true;
		role = NET_ROLE_VIEWER;
	}
	if (!is_user_role(role))
		return true;
	if (!project) {
		who->role = stronger(who->role, role);
		return true;
	}
	i = find_grant(who, project);
	if (i == GRANTS_MAX)
		return false;
	if (i == who->n_grants) {
		who->grants[who->n_grants++].role = role;
		text_fit(who->grants[i].project, sizeof who->grants[i].project, project);
	}
	who->grants[i].role = stronger(who->grants[i].role, role);
	return true;
}

bool principal_has_console(const struct principal *who, const char *uuid)
{
	for (size_t i = 0; i < who->n_consoles; i++)
		if (strcmp(who->consoles[i], uuid) == 0)
			return true;
	return false;
}

bool principal_grant_console(struct principal *who, const char *uuid)
{
	if (uuid[0] && who->n_consoles < CONSOLES_MAX && !principal_has_console(who, uuid))
		text_fit(who->consoles[who->n_consoles++], UUID_BYTES, uuid);
	return principal_has_console(who, uuid);
}

bool principal_has_rights(const struct principal *who)
{
	return who->role != NET_ROLE_MEMBER || who->n_grants > 0 || who->n_consoles > 0;
}

enum net_role principal_role_in(const struct principal *who, const char *project)
{
	size_t i = find_grant(who, project);

	return i < who->n_grants ? stronger(who->role, who->grants[i].role) : who->role;
}

bool principal_has_role(const struct principal *who, const char *project, enum net_role role)
{
	if (role == NET_ROLE_AUDITOR)
		return who->is_auditor || principal_has_role(who, "", NET_ROLE_ADMIN);
	return who->role != NET_ROLE_NONE && principal_role_in(who, project) <= role;
}

enum net_role principal_shown_role(const struct principal *who)
{
	return who->is_auditor && who->role == NET_ROLE_VIEWER ? NET_ROLE_AUDITOR : who->role;
}

const char *principal_role_name(const struct principal *who)
{
	return role_name(principal_shown_role(who));
}

void principal_restrict(struct principal *who, const char *project, enum net_role role)
{
	if (project[0] || role > NET_ROLE_OPERATOR)
		who->n_consoles = 0;
	if (role == NET_ROLE_AUDITOR) {
		who->is_auditor = !project[0] && principal_has_role(who, "", NET_ROLE_AUDITOR);
		role = NET_ROLE_VIEWER;
	} else if (project[0] || role != NET_ROLE_ADMIN) {
		who->is_auditor = false;
	}
	if (project[0]) {
		enum net_role there = principal_role_in(who, project);

		who->role = NET_ROLE_MEMBER;
		who->n_grants = 0;
		(void)principal_grant(who, project, there);
	}
	who->role = weaker(who->role, role);
	for (size_t i = 0; i < who->n_grants; i++)
		who->grants[i].role = weaker(who->grants[i].role, role);
}

void principal_pack_grants(const struct principal *who, struct buf *ret)
{
	struct pack p = {.out = ret};

	if (who->n_grants + who->n_consoles == 0 && !who->is_temporary && !who->is_auditor && !who->credential[0])
		return;
	pack_map(&p);
	if (who->is_temporary)
		pack_kv_bool(&p, TEMPORARY, true);
	if (who->is_auditor)
		pack_kv_bool(&p, AUDITOR, true);
	if (who->credential[0])
		pack_kv_str(&p, CREDENTIAL, who->credential);
	if (who->delegation.is_hub) { /* a source acts only on the leader */
		pack_kv_bool(&p, HUB, true);
		pack_kv_bool(&p, IDENTITY, who->delegation.identity);
		pack_kv_bool(&p, SECRETS, who->delegation.secrets);
	}
	for (size_t i = 0; i < who->n_grants; i++)
		pack_kv_u64(&p, who->grants[i].project, who->grants[i].role);
	if (who->n_consoles > 0) {
		pack_key(&p, CONSOLES);
		pack_array(&p);
		for (size_t i = 0; i < who->n_consoles; i++)
			pack_str(&p, who->consoles[i]);
		pack_end(&p);
	}
	pack_end(&p);
}

void principal_read_grants(struct principal *who, const struct message_bin *packed)
{
	const struct msgpack_object *key, *value;
	char uuid[UUID_BYTES];
	struct unpack u = {0};

	if (packed->n == 0 || unpack_open(&u, packed->p, packed->n) < 0)
		return;
	(void)unpack_bool(unpack_key(u.root, TEMPORARY), &who->is_temporary);
	(void)unpack_bool(unpack_key(u.root, AUDITOR), &who->is_auditor);
	(void)unpack_str(unpack_key(u.root, CREDENTIAL), who->credential, sizeof who->credential);
	(void)unpack_bool(unpack_key(u.root, HUB), &who->delegation.is_hub);
	(void)unpack_bool(unpack_key(u.root, IDENTITY), &who->delegation.identity);
	(void)unpack_bool(unpack_key(u.root, SECRETS), &who->delegation.secrets);
	for (size_t i = 0; unpack_pair(u.root, i, &key, &value); i++) {
		char project[NAME_BYTES_MAX];
		uint64_t role;

		if (unpack_str(key, project, sizeof project) && unpack_u64(value, &role) && is_user_role(role))
			(void)principal_grant(who, project, (enum net_role)role);
	}
	for (size_t i = 0; unpack_str(unpack_at(unpack_key(u.root, CONSOLES), i), uuid, sizeof uuid); i++)
		(void)principal_grant_console(who, uuid);
	unpack_free(&u);
}

bool identity_is_provider_user(const struct principal *who)
{
	return strchr(who->name, IDENTITY_SEPARATOR) != NULL;
}
