/* SPDX-License-Identifier: Apache-2.0
 * Expands a template and its nested ones into a flat table of resources. reference() may name a resource that comes
 * later, so the expansion is repeated until its result is stable. */
#include "features/azure/arm/scope.h"

#include <string.h>

#define DEPLOYMENT    "Microsoft.Resources/deployments"
#define PASSES_MAX    8
#define NESTING_DEPTH 10 /* what a nested template counts towards ARM_DEPTH_MAX */

/* These can be defined within their parent, or as resources of their own. */
static const char *const inline_children[] = {
	"subnets", "securityRules", "backendAddressPools", "frontendIPConfigurations", "loadBalancingRules", "probes"};

/* Where resources are created, which differs from the scope of their expressions in some nested templates. */
struct place {
	const struct arm_scope *target;
	json_t *parent;
	const char *symbol;
};

static void put_text(struct arm *a, json_t *object, const char *key, const char *text)
{
	arm_put(object, key, arm_string(a, text, strlen(text)));
}

static const char *explain(struct arm *a, const char *what, const char *type, const char *name, const json_t *value)
{
	return arm_format(a, "the %s of %.60s%s%.60s: %s", what, basename(type), name[0] ? " " : "", name,
			  arm_why(value) ? arm_why(value) : "it is empty or invalid");
}

static void skip(struct arm *a, const char *type, const char *name, const char *why)
{
	json_t *entry = arm_keep(a, json_object());

	put_text(a, entry, "type", type);
	put_text(a, entry, "name", name);
	put_text(a, entry, "why", why);
	(void)json_array_append(a->skipped, entry);
}

/* Further definitions of a resource are listed in `others` of the first. */
static void enter(struct arm *a, json_t *resource)
{
	const char *key = arm_lower(a, arm_text(arm_at(resource, "id")));
	json_t *first = json_object_get(a->resources, key);

	arm_put(resource, "others", arm_keep(a, json_array()));
	if (first) {
		(void)json_array_append(json_object_get(first, "others"), resource);
	} else if (json_object_size(a->resources) == ARM_RESOURCES_MAX) {
		arm_fail(a, "the template has more than %d resources: split it", ARM_RESOURCES_MAX);
	} else {
		arm_put(a->resources, key, resource);
		arm_put(a->names, key, resource);
	}
}

static void identify(const struct arm_scope *target, json_t *resource, const char *type, const char *name)
{
	put_text(target->a, resource, "type", type);
	put_text(target->a, resource, "name", name);
	put_text(target->a, resource, "id", arm_id(target, type, name));
}

static const char *below(struct arm *a, json_t *parent, const char *key, const char *own)
{
	return arm_format(a, "%s/%s", arm_text(arm_at(parent, key)), own);
}

static void enter_inline(const struct arm_scope *target, json_t *parent, const char *key)
{
	struct arm *a = target->a;
	json_t *items = arm_at(arm_at(parent, "properties"), key), *item;
	const char *type = below(a, parent, "type", key), *owner = arm_text(arm_at(parent, "name"));

	if (!a->is_needed(type))
		return;
	if (items && !json_is_array(items))
		skip(a, type, owner, explain(a, "list", type, owner, items));
	for (size_t i = 0; (item = json_array_get(items, i)); i++) {
		json_t *name = arm_at(item, "name"), *child;

		if (!arm_text(name)[0] || strchr(arm_text(name), '/')) {
			skip(a, type, owner, explain(a, "name", type, "", name));
			continue;
		}
		child = arm_keep(a, json_copy(item));
		identify(target, child, type, below(a, parent, "name", arm_text(name)));
		arm_put(item, "id", arm_at(child, "id"));
		enter(a, child);
	}
}

/* ---- nested templates ---- */

static void expand_list(const struct arm_scope *s, json_t *list, struct place place);

/* A misspelled parameter would leave its default in force, such as a source address of "*". */
static void check_given(const struct arm_scope *s)
{
	json_t *declared = arm_at(s->template, "parameters");

	for (void *at = json_object_iter(s->given);
	     at && !arm_why(s->given) && arm_spend(s->a, json_object_size(declared));
	     at = json_object_iter_next(s->given, at)) {
		const char *name = json_object_iter_key(at);
		json_t *given = json_object_iter_value(at);

		if (!arm_member(declared, name))
			arm_fail(s->a, "the template has no parameter %s: correct or remove it", name);
		else if (!arm_member(given, "value") && !arm_at(given, "reference"))
			arm_fail(s->a, "the parameter %s must have the form {\"value\": ...}", name);
	}
}

static json_t *read_file(struct arm *a, const char *path, struct err *e)
{
	struct buf text = {0};
	json_t *template = a->read(a->directory, path, &text, e) < 0 ? NULL : arm_parse(a, text.data, text.len);

	buf_free(&text);
	return template;
}

/* A repository's templates link each other by URL. The longest end of its path that is another file stands for it. */
static json_t *read_copy(struct arm_scope *inner)
{
	const char *wanted = inner->uri;
	struct arm *a = inner->a;

	for (const char *path = inner->uri;
	     (path = strchr(path, '/')) && arm_spend(a, PATH_BYTES_MAX + strlen(path));) {
		json_t *template = read_file(a, ++path, &(struct err){0});

		if (template && !json_equal(template, inner->template)) {
			const char *other = arm_text(json_object_get(a->copies, path));

			if (other[0] && strcmp(strchr(other, '/'), strchr(inner->uri, '/')) != 0)
				return arm_unknown(a,
						   "it is not a local file: save it as %.100s in the template's "
						   "directory, because %.60s stands for another URL",
						   wanted, path);
			arm_put(a->copies, path, arm_string(a, inner->uri, strlen(inner->uri)));
			arm_note(a, "%.150s; the local file %.100s is used instead", inner->uri, path);
			return template;
		}
		wanted = strchr(path, '/') ? path : wanted;
	}
	return arm_unknown(a, "it is not a local file: save it as %.100s in the template's directory", wanted);
}

static json_t *read_link(struct arm_scope *inner, json_t *link)
{
	json_t *relative = arm_at(link, "relativePath"), *uri = relative ? relative : arm_at(link, "uri"), *template;
	struct arm *a = inner->a;
	struct err e = {0};
	const char *path;

	if (arm_why(uri))
		return uri;
	path = relative ? arm_uri(a, inner->uri, arm_text(uri)) : arm_text(uri);
	inner->uri = arm_format(a, "%.*s", (int)strcspn(path, "?"), path);
	if (!a->read || !strchr(inner->uri, '/') || strstr(inner->uri, "/../"))
		return arm_unknown(
			a, "it is not a local file: save it beside the template, and link it with relativePath");
	if (strncmp(inner->uri, ARM_LOCAL_URI, strlen(ARM_LOCAL_URI)) != 0)
		return read_copy(inner);
	template = read_file(a, inner->uri + strlen(ARM_LOCAL_URI), &e);
	return template ? template : arm_unknown(a, "%s", e.text);
}

static json_t *evaluate_outputs(const struct arm_scope *s, json_t *declared)
{
	json_t *outputs = arm_keep(s->a, json_object());

	for (void *at = json_object_iter(declared); at && arm_spend(s->a, 0);
	     at = json_object_iter_next(declared, at)) {
		json_t *output = json_object_iter_value(at), *copy = arm_at(output, "copy");
		json_t *result = arm_keep(s->a, json_object());

		arm_put(result, "value", copy ? arm_copies(s, copy) : arm_evaluate(s, arm_member(output, "value")));
		arm_put(outputs, json_object_iter_key(at), result);
	}
	return outputs;
}

/* Returns the deployment's properties, as reference() sees them. */
static json_t *deploy_nested(const struct arm_scope *outer, struct arm_scope inner, json_t *properties)
{
	struct arm *a = outer->a;
	json_t *link = arm_evaluate(outer, arm_at(properties, "templateLink")), *result = arm_keep(a, json_object());
	bool is_inner = link || arm_is(arm_at(properties, "expressionEvaluationOptions.scope"), "inner");
	const struct arm_scope *s = is_inner ? &inner : outer;

	inner.template = link ? read_link(&inner, link) : arm_at(properties, "template");
	inner.given = arm_evaluate(outer, arm_at(properties, "parameters"));
	if (arm_at(properties, "parametersLink"))
		inner.given = arm_unknown(a, "parametersLink is not supported");
	inner.known = arm_keep(a, json_object());
	inner.loop = NULL;
	if (!json_is_object(inner.template) || arm_why(inner.template)) {
		arm_fail(a, "%s", explain(a, "template", DEPLOYMENT, inner.deployment, inner.template));
		return result;
	}
	expand_list(s, arm_at(inner.template, "resources"), (struct place){.target = &inner});
	arm_put(result, "outputs", evaluate_outputs(s, arm_at(inner.template, "outputs")));
	return result;
}

/* ---- resources ---- */

/* Returns the doubt, or NULL. */
static const char *retarget(const struct arm_scope *s, json_t *source, const char *type, const char *name,
			    struct arm_scope *target)
{
	static const char *const keys[] = {"subscriptionId", "resourceGroup"};
	const char **texts[] = {&target->subscription, &target->group};

	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		json_t *value = arm_evaluate(s, arm_at(source, keys[i]));

		if (arm_why(value))
			return explain(s->a, keys[i], type, name, value);
		if (arm_text(value)[0])
			*texts[i] = arm_text(value);
	}
	return target->doubt;
}

static void create(const struct arm_scope *s, json_t *source, json_t *resource, struct arm_scope target)
{
	static const char *const keys[] = {"properties", "sku", "tags", "zones", "identity", "plan"};

	target.deployment = arm_text(arm_at(resource, "name"));
	if (arm_is(arm_at(resource, "type"), DEPLOYMENT)) {
		json_t *result = deploy_nested(s, target, arm_at(source, "properties"));

		arm_put(resource, "properties", target.doubt ? arm_unknown(s->a, "%s", target.doubt) : result);
		arm_put(s->a->names, arm_lower(s->a, arm_text(arm_at(resource, "id"))), resource);
		return;
	}
	if (target.doubt) {
		skip(s->a, arm_text(arm_at(resource, "type")), target.deployment, target.doubt);
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		json_t *value = arm_evaluate(s, arm_at(source, keys[i]));

		if (value && arm_spend(s->a, 0))
			arm_put(resource, keys[i], arm_keep(s->a, json_deep_copy(value)));
	}
	enter(s->a, resource);
	for (size_t i = 0; i < ARRAY_LEN(inline_children); i++)
		enter_inline(&target, resource, inline_children[i]);
}

/* A child may give its type and name relative to those of its parent. */
static bool is_relative(const struct place *place, const char *type)
{
	return place->parent && !strchr(type, '.');
}

static void add_alias(const struct arm_scope *s, const char *name, json_t *resource)
{
	json_t *other = json_object_get(s->a->names, arm_alias(s, name));

	if (arm_why(other) || (json_equal(arm_at(other, "type"), arm_at(resource, "type")) &&
			       !json_equal(arm_at(other, "id"), arm_at(resource, "id"))))
		resource = arm_unknown(s->a, "several resources are named %.60s: refer to one with resourceId()", name);
	arm_put(s->a->names, arm_alias(s, name), resource);
}

/* A condition does not apply to the children. The content of a module does not depend on its name being known. */
static void expand_one(const struct arm_scope *s, json_t *source, const char *type, struct place place)
{
	json_t *name = arm_evaluate(s, arm_at(source, "name")), *resource = arm_keep(s->a, json_object());
	json_t *condition = arm_evaluate(s, arm_at(source, "condition"));
	struct arm_scope target = *place.target;
	const char *full_name = arm_text(name);
	bool is_wanted = true;

	if (is_relative(&place, type)) {
		type = below(s->a, place.parent, "type", type);
		full_name = below(s->a, place.parent, "name", full_name);
	}
	target.doubt = retarget(s, source, type, full_name, &target);
	if (condition && !arm_boolean(condition, &is_wanted)) {
		target.doubt = explain(s->a, "condition", type, full_name, condition);
		is_wanted = true;
	}
	if (!full_name[0] && strcasecmp(type, DEPLOYMENT) == 0)
		full_name = arm_format(s->a, "module-%zu", json_object_size(s->a->names));
	else if (!target.doubt && (!arm_text(name)[0] || full_name[0] == '/'))
		target.doubt = explain(s->a, "name", type, "", name);
	identify(&target, resource, type, full_name);
	target.path = arm_alias(&target, place.symbol ? place.symbol : arm_text(arm_at(resource, "id")));
	if (is_wanted && !json_is_true(arm_at(source, "existing"))) {
		create(s, source, resource, target);
		add_alias(s, place.symbol ? place.symbol : full_name, resource);
	}
	expand_list(s, arm_at(source, "resources"), (struct place){place.target, .parent = resource});
}

static void expand(const struct arm_scope *s, json_t *source, struct place place)
{
	json_t *copy = arm_at(source, "copy"), *type = arm_evaluate(s, arm_at(source, "type"));
	json_t *count = copy ? arm_count(s, copy) : NULL;
	struct arm_loop loop = {s->loop, arm_text(arm_evaluate(s, arm_at(copy, "name"))), .is_default = true};
	const char *symbol = place.symbol;
	struct arm_scope inner = *s, target = *place.target;

	inner.loop = &loop;
	if (!arm_text(type)[0]) {
		arm_fail(s->a, "%s", explain(s->a, "type", "a resource", "", type));
	} else if (arm_why(count)) {
		loop.index = -1;
		target.doubt = explain(s->a, "number", arm_text(type), loop.name, count);
		expand_one(&inner, source, arm_text(type), (struct place){&target, place.parent, symbol});
		return;
	} else if (!copy) {
		expand_one(s, source, arm_text(type), place);
	}
	for (; loop.index < json_integer_value(count) && arm_spend(s->a, ARM_VALUE_BYTES * json_object_size(source));
	     loop.index++) {
		place.symbol = symbol ? arm_format(s->a, "%s[%lld]", symbol, loop.index) : NULL;
		expand_one(&inner, source, arm_text(type), place);
	}
}

/* With languageVersion 2.0, the list is an object with symbolic names. */
static void expand_list(const struct arm_scope *s, json_t *list, struct place place)
{
	if (list && !json_is_array(list) && !json_is_object(list))
		arm_fail(s->a, "resources must be a list");
	s->a->depth += NESTING_DEPTH;
	for (size_t i = 0; i < json_array_size(list) && arm_spend(s->a, 0); i++)
		expand(s, json_array_get(list, i), place);
	for (void *at = json_object_iter(list); at && arm_spend(s->a, 0); at = json_object_iter_next(list, at)) {
		place.symbol = json_object_iter_key(at);
		expand(s, json_object_iter_value(at), place);
	}
	s->a->depth -= NESTING_DEPTH;
}

void arm_deploy(struct arm *a, json_t *template, json_t *parameters)
{
	struct arm_scope s = {a,
			      template,
			      parameters,
			      .subscription = "local",
			      .group = "kedge",
			      .deployment = "azuredeploy",
			      .path = "",
			      .uri = ARM_LOCAL_URI "azuredeploy.json"};

	a->guids = arm_keep(a, json_array());
	a->now = clock_wall();
	for (int pass = 0; pass < PASSES_MAX && arm_spend(a, 0); pass++) {
		a->error = (struct err){0};
		a->earlier = a->names;
		a->names = arm_keep(a, json_object());
		a->resources = arm_keep(a, json_object());
		a->notes = arm_keep(a, json_object());
		a->skipped = arm_keep(a, json_array());
		a->copies = arm_keep(a, json_object());
		a->n_guids = 0;
		s.known = arm_keep(a, json_object());
		check_given(&s);
		expand_list(&s, arm_at(template, "resources"), (struct place){.target = &s});
		if (!a->has_references || json_equal(a->earlier, a->names))
			return;
	}
}
