/* SPDX-License-Identifier: Apache-2.0
 * Decides where a Compose file may have the placeholders of a rollout. They work in the keys whose text is copied into
 * the documents. In all others, the conversion would misread or drop them, so they are refused. */
#include "features/compose/internal.h"

#include <string.h>

static bool is_in_text(const char *text)
{
	return strstr(text, "${values.") || strstr(text, "${site.");
}

bool compose_has_placeholder(const struct compose *c, json_t *value)
{
	const char *key;
	json_t *member;

	if (!c->is_for_rollout)
		return false;
	for (size_t i = 0; (member = json_array_get(value, i)); i++)
		if (compose_has_placeholder(c, member))
			return true;
	MEMBERS_FOREACH (value, key, member)
		if (is_in_text(key) || compose_has_placeholder(c, member))
			return true;
	return is_in_text(value_text(value));
}

/* The first part of an image's name decides whether it has a registry, and a digest is a field of its own. */
static bool fits_image(const char *image)
{
	const char *placeholder = strstr(image, "${");

	return !strchr(image, '@') && placeholder && strcspn(image, "/:") < (size_t)(placeholder - image);
}

/* The sizes of services that share a VM are added up. */
static bool has_usable_settings(const struct service *s, json_t *settings)
{
	return !compose_has_placeholder(s->c, value_at(settings, "root")) &&
	       (!s->lines || !compose_has_placeholder(s->c, settings));
}

static const char *advice_for(const char *key)
{
	if (is_one_of(key, " mem_limit mem_reservation cpus deploy "))
		return "use x-kedge.memory or x-kedge.vcpus";
	return strcmp(key, "image") == 0 ? "write the registry out, as in example.com/app:${values.tag}"
					 : "write the value itself";
}

void service_check_placeholders(const struct service *s)
{
	static const char copied[] = " command entrypoint environment working_dir user extra_hosts dns sysctls labels ";
	const char *key;
	json_t *value;

	MEMBERS_FOREACH (s->keys, key, value)
		if (compose_has_placeholder(s->c, value) && !is_one_of(key, copied) && strncmp(key, "x-", 2) != 0 &&
		    (strcmp(key, "image") != 0 || !fits_image(value_text(value))) && strcmp(key, "healthcheck") != 0)
			service_refuse(s, key, "a placeholder does not work here; %s", advice_for(key));
	MEMBERS_FOREACH (value_at(s->keys, "healthcheck"), key, value)
		if (strcmp(key, "test") != 0 && compose_has_placeholder(s->c, value))
			service_refuse(s, "healthcheck", "a placeholder works only in its test");
	if (!has_usable_settings(s, value_at(s->keys, "x-kedge")) ||
	    !has_usable_settings(s, value_at(s->c->model, "x-kedge")))
		service_refuse(s, "x-kedge", "a placeholder works neither in root, nor for services that share a VM");
}

void compose_check_placeholders(struct compose *c)
{
	static const char *const keys[] = {"name", "networks", "volumes"};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (compose_has_placeholder(c, value_at(c->model, keys[i])))
			compose_fail(c, "%s: a placeholder does not work here; write the value itself", keys[i]);
}
