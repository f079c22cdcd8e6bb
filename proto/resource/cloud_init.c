/* SPDX-License-Identifier: Apache-2.0
 * User-data that guests ignore without a word: cloud-init tells what it is by how it begins. */
#include "proto/resource/cloud_init.h"

#include "proto/resource/yaml.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#define MIME_BYTES 4096 /* so far cloud-init looks for its header */

static bool begins(const struct buf *text, const char *word)
{
	return text->len >= strlen(word) && strncasecmp((const char *)text->data, word, strlen(word)) == 0;
}

static bool is_mime(const struct buf *text)
{
	static const char header[] = "mime-version:";

	for (size_t i = 0; i + sizeof header <= text->len && i < MIME_BYTES; i++)
		if (strncasecmp((const char *)text->data + i, header, sizeof header - 1) == 0)
			return true;
	return false;
}

static bool has_header(const struct buf *text)
{
	static const char *const headers[] = {"#cloud-config", "#cloud-boothook", "#include", "#part-handler", "#!",
					      "## template:"};

	for (size_t i = 0; i < ARRAY_LEN(headers); i++)
		if (begins(text, headers[i]))
			return true;
	return is_mime(text);
}

static int must_be_mapping(void *arg, const struct yaml_value *v)
{
	(void)arg;
	return unpack_is_map(v->root) ? 1
				      : yaml_say(v->source, yaml_find(v, v->root), "cloud-config must be a mapping");
}

static int check_cloud_config(const char *file, const struct buf *text, struct err *e)
{
	int rc = yaml_each(&(struct yaml_source){file, text, e}, must_be_mapping, NULL);

	return rc < 0 ? err_wrap(e, -EINVAL, "cloud-init would ignore this user-data") : 0;
}

static int must_be_network_config(void *arg, const struct yaml_value *v)
{
	const struct msgpack_object *inner = unpack_key(v->root, "network"), *config = inner ? inner : v->root;

	(void)arg;
	if (unpack_key(config, "version") || unpack_key(config, "config"))
		return 1;
	return yaml_say(v->source, yaml_find(v, v->root),
			"expected the configuration itself, with a version key, not a path");
}

int cloud_init_check_network(const char *config, struct err *e)
{
	struct buf text = {0};
	int rc;

	if (config[0] == '\0')
		return 0;
	buf_printf(&text, "%s", config);
	rc = yaml_each(&(struct yaml_source){"cloud-init.network-config", &text, e}, must_be_network_config, NULL);
	buf_free(&text);
	return rc < 0 ? -EINVAL : 0;
}

/* A script whose first line ends as on Windows asks for an interpreter of another name. */
static bool is_windows_script(const struct buf *text)
{
	const uint8_t *end = begins(text, "#!") ? memchr(text->data, '\n', text->len) : NULL;

	return end && end[-1] == '\r';
}

int user_data_check(const char *file, const struct buf *text, struct err *e)
{
	if (begins(text, "\xef\xbb\xbf") || begins(text, "\xff\xfe") || begins(text, "\xfe\xff"))
		return err_set(e, -EINVAL,
			       "%.200s:1:1: cloud-init would ignore this user-data: it begins with a byte-order mark "
			       "(save it as UTF-8 without one)",
			       file);
	if (text->len > 0 && !has_header(text))
		return err_set(e, -EINVAL,
			       "%.200s:1:1: cloud-init would ignore this user-data: its first line must be "
			       "#cloud-config or begin with #!",
			       file);
	if (is_windows_script(text))
		return err_set(e, -EINVAL,
			       "%.200s:1:1: guests cannot run this script: it has Windows (CRLF) line endings; convert "
			       "it with dos2unix",
			       file);
	if (begins(text, "#cloud-config") && !begins(text, "#cloud-config-"))
		return check_cloud_config(file, text, e);
	return 0;
}
