/* SPDX-License-Identifier: Apache-2.0
 * Keeps the secrets of a rollout in write-only fields. Masking could not replace this rule: a site normalizes, splits
 * and truncates the values of other fields, and derives names from them. */
#include "proto/resource/resource.h"
#include "features/fleet/files/rollout.h"
#include "features/fleet/kinds/fleet.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct search {
	const struct fleet_rollout_spec *rollout;
	char text[FLEET_DOCUMENTS_BYTES_MAX];
};

/* The name of a secret that @o uses at any depth, or NULL. */
static const char *find_secret(struct search *s, const struct msgpack_object *o)
{
	bool is_text = unpack_str(o, s->text, sizeof s->text);
	const char *found = NULL;

	if (is_text && strstr(s->text, "${site.secrets."))
		return "of the site";
	for (size_t i = 0; is_text && i < s->rollout->n_secrets; i++) {
		char placeholder[2 * NAME_BYTES_MAX];

		(void)snprintf(placeholder, sizeof placeholder, "${values.%.63s}", s->rollout->secrets[i]);
		if (strstr(s->text, placeholder))
			return s->rollout->secrets[i];
	}
	for (size_t i = 0; !found && i < unpack_count(o); i++) {
		const struct msgpack_object *key, *value = unpack_at(o, i);

		(void)unpack_pair(o, i, &key, &value);
		found = find_secret(s, value);
	}
	return found;
}

static int check_document(struct search *s, const struct msgpack_object *doc, struct err *e)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX] = "";
	const struct kind *k;

	(void)unpack_str(unpack_key(doc, "kind"), name, sizeof name);
	k = kind_named(name);
	for (size_t i = 0; k && unpack_pair(doc, i, &key, &value); i++) {
		const struct field *f = unpack_str(key, name, sizeof name) ? kind_field(k, name) : NULL;
		const char *secret = f && f->is_secret ? NULL : find_secret(s, value);

		if (secret)
			return err_set(
				e, -EINVAL,
				"the field %s of %s would show the value of the secret %s: put it into the value "
				"of a secret, and refer to that by its name",
				name, k->article, secret);
	}
	return 0;
}

int fleet_check_secrets(const struct fleet_rollout_spec *r, const struct buf *parsed, struct err *e)
{
	const struct msgpack_object *doc;
	struct search *s;
	struct unpack u;
	int rc = 0;

	if (parsed->len == 0)
		return 0;
	if (unpack_open(&u, parsed->data, parsed->len) < 0)
		return err_set(e, -EINVAL, "the documents are nested too deeply");
	s = xcalloc(1, sizeof *s);
	s->rollout = r;
	for (size_t i = 0; rc == 0 && (doc = unpack_at(unpack_key(u.root, "documents"), i)); i++)
		rc = check_document(s, doc, e);
	unpack_free(&u);
	free(s);
	return rc;
}

static int take_secrets(void *arg, const struct yaml_value *v)
{
	const struct msgpack_object *key, *value;
	char name[NAME_BYTES_MAX];
	struct buf *ret = arg;

	if (!unpack_is_map(v->root) || ret->len > 0)
		return -EINVAL;
	for (size_t i = 0; unpack_pair(v->root, i, &key, &value); i++)
		if (!unpack_str(key, name, sizeof name) || !name_is_valid(name) || !unpack_is_str(value))
			return -EINVAL;
	unpack_copy(v->root, ret);
	return 0;
}

int fleet_read_site_secrets(const char *text, struct buf *ret, struct err *e)
{
	const struct buf yaml = {.data = (uint8_t *)text, .len = strlen(text)};

	if (yaml.len > 0 && yaml_each(&(struct yaml_source){"", &yaml, &(struct err){0}}, take_secrets, ret) < 0)
		return err_set(e, -EINVAL,
			       "secrets must be lines of NAME: VALUE; quote a value with special characters");
	return 0;
}
