/* SPDX-License-Identifier: Apache-2.0
 * The template functions that depend on the deployment. */
#include "features/azure/arm/scope.h"

#include <stdckdint.h>
#include <string.h>

static json_t *string_of(struct arm *a, const char *text)
{
	return arm_string(a, text, strlen(text));
}

static bool is_allowed(struct arm *a, json_t *allowed, json_t *value)
{
	bool all = json_is_array(value);

	for (size_t i = 0; i < json_array_size(allowed) && !arm_weigh(a, value); i++)
		if (json_equal(json_array_get(allowed, i), value))
			return true;
	for (size_t i = 0; all && i < json_array_size(value); i++)
		all = is_allowed(a, allowed, json_array_get(value, i));
	return all;
}

/* NULL: it is not of that type. */
static json_t *as_type(struct arm *a, const char *type, json_t *value)
{
	json_int_t number;
	bool flag;

	if (strcasecmp(type, "int") == 0)
		return arm_integer(value, &number) ? arm_keep(a, json_integer(number)) : NULL;
	if (strcasecmp(type, "bool") == 0)
		return arm_boolean(value, &flag) ? json_boolean(flag) : NULL;
	return !type[0] || strcasestr(type, json_is_string(value)   ? "string"
					    : json_is_array(value)  ? "array"
					    : json_is_object(value) ? "object"
								    : "?")
		       ? value
		       : NULL;
}

/* Azure refuses such values. Here they would silently take the other branch of a condition. */
static json_t *check_parameter(struct arm *a, const char *name, json_t *declared, json_t *value)
{
	json_t *allowed = arm_at(declared, "allowedValues"),
	       *typed = as_type(a, arm_text(arm_at(declared, "type")), value);

	if (arm_why(value))
		return value;
	if (!typed || (allowed && !is_allowed(a, allowed, typed)))
		return arm_unknown(a, "the parameter %.60s does not fit its %s", name,
				   typed ? "allowedValues" : "type");
	return typed;
}

static json_t *find_parameter(const struct arm_scope *s, const char *name)
{
	json_t *declared = arm_member(arm_at(s->template, "parameters"), name), *given = arm_member(s->given, name);
	json_t *preset = arm_member(declared, "defaultValue");

	if (arm_at(given, "value"))
		return check_parameter(s->a, name, declared, arm_at(given, "value"));
	if (arm_at(given, "reference"))
		return arm_unknown(s->a, "the parameter %.60s is in a key vault: give its value in --parameters", name);
	if (json_is_string(preset) && !arm_text(preset)[0] && json_integer_value(arm_at(declared, "minLength")) > 0)
		preset = NULL;
	if (preset)
		return arm_evaluate(s, preset);
	if (json_is_true(arm_at(declared, "nullable")))
		return json_null();
	if (!declared)
		return arm_unknown(s->a, "the parameter %.60s is not defined", name);
	return arm_unknown(s->a, "the parameter %.60s has no value: give it in --parameters", name);
}

static json_t *find_variable(const struct arm_scope *s, const char *name)
{
	json_t *all = arm_at(s->template, "variables"), *loops = arm_at(all, "copy");

	if (arm_member(all, name))
		return arm_evaluate(s, arm_member(all, name));
	for (size_t i = 0; i < json_array_size(loops) && arm_spend(s->a, ARM_VALUE_BYTES); i++)
		if (arm_is(arm_at(json_array_get(loops, i), "name"), name))
			return arm_copies(s, json_array_get(loops, i));
	return arm_unknown(s->a, "the variable %.60s is not defined", name);
}

static json_t *named_value(const struct arm_call *c)
{
	const char *name = arm_text(c->v[0]), *key = arm_format(c->a, "%c%s", c->variant, name);
	struct arm_scope s = *c->scope;

	s.loop = NULL;
	if (!json_object_get(s.known, key)) {
		(void)arm_spend(c->a,
				json_object_size(arm_at(s.template, c->variant == 'p' ? "parameters" : "variables")));
		arm_put(s.known, key, arm_unknown(c->a, "%.60s depends on itself", name));
		arm_put(s.known, key, c->variant == 'p' ? find_parameter(&s, name) : find_variable(&s, name));
	}
	return json_object_get(s.known, key);
}

static json_t *copy_index(const struct arm_call *c)
{
	bool is_named = json_is_string(c->v[0]);
	const struct arm_loop *loop = c->scope->loop;
	json_int_t index;

	while (loop && !(is_named ? arm_is(c->v[0], loop->name) : loop->is_default))
		loop = loop->outer;
	if (!loop || loop->index < 0 || ckd_add(&index, loop->index, json_integer_value(c->v[is_named])))
		return NULL;
	return arm_keep(c->a, json_integer(index));
}

static void take_segment(const char **path, struct buf *id)
{
	size_t n = strcspn(*path, "/");

	if (n > 0)
		buf_printf(id, "/%.*s", (int)n, *path);
	*path += n + strspn(*path + n, "/");
}

static const char *id_below(struct arm *a, const char *scope, const char *type, const char *name)
{
	struct buf id = {0};
	const char *text;

	buf_printf(&id, "%s/providers", scope);
	type += strspn(type, "/");
	take_segment(&type, &id);
	while (*type || *name) {
		take_segment(&type, &id);
		take_segment(&name, &id);
	}
	text = arm_text(arm_string(a, (const char *)id.data, id.len));
	buf_free(&id);
	return text;
}

const char *arm_id(const struct arm_scope *s, const char *type, const char *name)
{
	return id_below(s->a, arm_format(s->a, "/subscriptions/%s/resourceGroups/%s", s->subscription, s->group), type,
			name);
}

static const char *name_from(const struct arm_call *c, size_t first)
{
	const char *name = "";

	for (size_t i = first; i < c->n; i++)
		name = arm_format(c->a, "%s%s/", name, arm_text(c->v[i]));
	return name;
}

static json_t *extension_id(const struct arm_call *c)
{
	return string_of(c->a, id_below(c->a, arm_text(c->v[0]), arm_text(c->v[1]), name_from(c, 2)));
}

static json_t *resource_id(const struct arm_call *c)
{
	struct arm_scope s = *c->scope;
	size_t type = 0;

	while (type < c->n && !strchr(arm_text(c->v[type]), '/'))
		type++;
	if (type > 2 || type == c->n)
		return NULL;
	if (type > 0)
		s.group = arm_text(c->v[type - 1]);
	if (type > 1)
		s.subscription = arm_text(c->v[0]);
	return string_of(c->a, arm_id(&s, arm_text(c->v[type]), name_from(c, type + 1)));
}

const char *arm_alias(const struct arm_scope *s, const char *name)
{
	return arm_lower(s->a, arm_format(s->a, "%s %s", s->path, name));
}

/* It sees what the template declares, as of the previous pass. */
static json_t *reference(const struct arm_call *c)
{
	const char *name = arm_text(c->v[0]);
	json_t *found =
		json_object_get(c->a->earlier, name[0] == '/' ? arm_lower(c->a, name) : arm_alias(c->scope, name));

	c->a->has_references = true;
	if (!found)
		return arm_unknown(c->a, "reference() to %.100s is known only in Azure", basename(name));
	return arm_is(c->v[2], "full") ? found : arm_at(found, "properties");
}

static json_t *surroundings(const struct arm_call *c)
{
	const struct arm_scope *s = c->scope;
	json_t *value;

	if (c->variant == 'd')
		value = json_pack("{ss ss s{s{ss}}}", "name", s->deployment, "location", "local", "properties",
				  "templateLink", "uri", s->uri);
	else if (c->variant == 's')
		value = json_pack("{ss ss+}", "subscriptionId", s->subscription, "id", "/subscriptions/",
				  s->subscription);
	else
		value = json_pack("{ss ss ss+++}", "name", s->group, "location", "local", "id", "/subscriptions/",
				  s->subscription, "/resourceGroups/", s->group);
	return value ? arm_keep(c->a, value) : NULL;
}

const char *arm_uri(struct arm *a, const char *base, const char *relative)
{
	const char *host = strstr(base, "://");

	if (host && !strchr(host + strlen("://"), '/'))
		base = arm_format(a, "%s/", base);
	return arm_format(a, "%.*s%s", (int)(basename(base) - base), base, relative + (relative[0] == '/'));
}

static json_t *uri(const struct arm_call *c)
{
	return string_of(c->a, arm_uri(c->a, arm_text(c->v[0]), arm_text(c->v[1])));
}

const struct arm_function arm_scope_functions[] = {
	{"parameters", "s", named_value, 'p'},
	{"variables", "s", named_value, 'v'},
	{"copyIndex", "|vi", copy_index, 0},
	{"resourceId", "s*", resource_id, 0},
	{"extensionResourceId", "sss*", extension_id, 0},
	{"reference", "s|?s", reference, 0},
	{"deployment", "", surroundings, 'd'},
	{"subscription", "", surroundings, 's'},
	{"resourceGroup", "", surroundings, 'g'},
	{"uri", "ss", uri, 0},
	{0},
};
