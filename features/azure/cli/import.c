/* SPDX-License-Identifier: Apache-2.0
 * `kedge import` of an Azure Resource Manager template. It needs no cluster. */
#include "cli/feature.h"
#include "features/azure/azure.h"
#include "proto/resource/document.h"

#include <arpa/inet.h>
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DOCUMENTS_FILE "vms.yaml"

static int read_linked(const char *directory, const char *name, struct buf *ret, struct err *e)
{
	char path[PATH_BYTES_MAX];

	if (snprintf(path, sizeof path, "%s/%s", directory, name) >= (int)sizeof path)
		return err_set(e, -ENAMETOOLONG, "its path is too long");
	return file_read(path, ARM_FILE_BYTES_MAX, ret, e);
}

static int check_format(const char *path, struct err *e)
{
	static const char *const steps[][2] = {
		{".bicep", "compile it with `az bicep build --file FILE`, and import the JSON file"},
		{".bicepparam",
		 "compile it with `az bicep build-params --file FILE`, and pass the JSON file to --parameters"},
		{".zip", "unpack it, and import its .ovf or .vmx file; for an export from the Azure portal, run `kedge "
			 "import template.json --parameters parameters.json`"}};
	const char *extension = strrchr(path, '.');

	for (size_t i = 0; extension && i < ARRAY_LEN(steps); i++)
		if (strcasecmp(extension, steps[i][0]) == 0)
			return err_set(e, -EINVAL, "%s: %s", path, steps[i][1]);
	return 0;
}

static json_t *read_json(struct arm *a, const char *path, struct err *e)
{
	struct buf text = {0};
	json_t *value = check_format(path, e) < 0 || file_read(path, ARM_FILE_BYTES_MAX, &text, e) < 0
				? NULL
				: arm_parse(a, text.data, text.len);

	buf_free(&text);
	if (!value || (json_is_object(value) && !arm_why(value)))
		return value;
	(void)err_set(e, -EINVAL, "%s: %s", path,
		      a->error.code    ? a->error.text
		      : arm_why(value) ? arm_why(value)
				       : "expected a JSON object");
	return NULL;
}

static int read_options(const struct args *args, struct azure_options *ret, struct err *e)
{
	struct in_addr address = {0};

	if (args->name || args->project || args->network || args->configuration || args->fingerprint || args->encrypt ||
	    args->decrypt)
		return err_set(
			e, -EINVAL,
			"a template takes only --parameters, --image, --address and --output; edit the documents "
			"for the rest");
	if (args->address && inet_pton(AF_INET, args->address, &address) != 1)
		return err_set(e, -EINVAL, "--address must be an IPv4 address, such as 192.168.1.80");
	if (args->image && !name_is_valid(args->image))
		return err_set(e, -EINVAL, "--image must be the name of an image (kedge image ls)");
	*ret = (struct azure_options){args->image, ntohl(address.s_addr), args->output != NULL};
	return 0;
}

static int convert(struct arm *a, const struct args *args, struct azure_result *ret, struct err *e)
{
	const char *path = args->words[0], *parameters = option_value(args, "--parameters");
	json_t *template = read_json(a, path, e), *given = template && parameters ? read_json(a, parameters, e) : NULL;
	struct azure_options wanted;

	if (!template || (parameters && !given) || read_options(args, &wanted, e) < 0)
		return -EINVAL;
	if (!arm_at(template, "resources"))
		return err_set(e, -EINVAL, "%s has no resources: give an Azure template such as azuredeploy.json",
			       path);
	if (azure_convert(a, template,
			  json_is_object(arm_at(given, "parameters")) ? arm_at(given, "parameters") : given, &wanted,
			  ret) < 0)
		return err_set(e, -EINVAL, "%s: %s", path, a->error.text);
	return 0;
}

/* Each document alone, so that an error can name it. */
static int validate(struct arm *a, json_t *documents, struct err *e)
{
	int rc = json_array_size(documents) > DOCUMENTS_MAX
			 ? err_set(e, -EINVAL, "the result exceeds %d documents: split the template", DOCUMENTS_MAX)
			 : 0;
	json_t *one;

	for (size_t i = 0; rc == 0 && (one = json_array_get(documents, i)); i++) {
		struct document *parsed = NULL;
		struct buf text = {0};
		size_t n;

		azure_write_yaml(arm_keep(a, json_pack("[O]", one)), &text);
		rc = documents_read(arm_format(a, "the converted %s %s", arm_text(arm_at(one, "kind")),
					       arm_text(arm_at(one, "name"))),
				    "/", &text, NULL, &parsed, &n, e);
		free(parsed);
		buf_free(&text);
	}
	return rc;
}

/* Custom data may contain passwords. */
static int write_files(struct arm *a, const char *directory, json_t *files, struct err *e)
{
	int rc = file_make_folder(directory, 0755, e);

	for (int writes = 0; writes < 2; writes++) {
		for (void *at = json_object_iter(files); at && rc == 0; at = json_object_iter_next(files, at)) {
			const char *path = arm_format(a, "%s/%s", directory, json_object_iter_key(at));
			json_t *content = json_object_iter_value(at);

			if (writes)
				rc = file_replace(path, arm_text(content), json_string_length(content), 0600, e);
			else if (access(path, F_OK) == 0)
				rc = err_set(e, -EEXIST, "%s already exists: remove it, or choose another directory",
					     path);
		}
	}
	return rc;
}

/* Returns the keys of @set as a list. */
static json_t *add_comment(struct arm *a, const char *title, json_t *set, struct buf *text)
{
	json_t *list = arm_keep(a, json_array());

	if (json_object_size(set) > 0)
		buf_printf(text, "# %s:\n", title);
	for (void *at = json_object_iter(set); at; at = json_object_iter_next(set, at)) {
		buf_printf(text, "#   %s\n", json_object_iter_key(at));
		(void)json_array_append_new(list, json_string(json_object_iter_key(at)));
	}
	return list;
}

static int deliver(struct arm *a, const struct args *args, const struct azure_result *result, struct err *e)
{
	bool writes = args->output && !args->dry_run;
	struct buf text = {0};
	json_t *needs = add_comment(a, "The cluster must have", result->needs, &text);
	json_t *left_out = add_comment(a, "Left out", a->notes, &text);
	size_t comments = text.len;
	int rc;

	azure_write_yaml(result->documents, &text);
	/* Custom data stays out of git. A .gitignore that exists is the user's. */
	if (writes && json_object_size(result->files) > 0 &&
	    access(arm_format(a, "%s/.gitignore", args->output), F_OK) < 0)
		arm_put(result->files, ".gitignore", arm_string(a, "/*.user-data\n", strlen("/*.user-data\n")));
	arm_put(result->files, DOCUMENTS_FILE, arm_string(a, (const char *)text.data, text.len));
	rc = writes ? write_files(a, args->output, result->files, e) : 0;
	if (rc == 0 && args->json) {
		(void)json_dumpf(arm_keep(a, json_pack("{sO sO sO}", "documents", result->documents, "needs", needs,
						       "left_out", left_out)),
				 stdout, JSON_INDENT(2));
		(void)putchar('\n');
	} else if (rc == 0) {
		(void)fwrite(text.data, 1, writes ? comments : text.len, stdout);
		if (writes)
			(void)printf("Review the documents, and run: kedge apply -f %s/" DOCUMENTS_FILE "\n",
				     args->output);
		else if (!isatty(STDOUT_FILENO))
			(void)fwrite(text.data, 1, comments, stderr);
	}
	buf_free(&text);
	return rc;
}

static int import_template(const struct args *args, struct err *e)
{
	char *path = xstrdup(args->words[0]);
	struct arm a = {.read = read_linked, .directory = dirname(path)};
	struct azure_result result = {0};
	int rc = convert(&a, args, &result, e);

	if (rc == 0)
		rc = validate(&a, result.documents, e);
	if (rc < 0)
		rc = e->code = PROTO_E_INVALID;
	else
		rc = deliver(&a, args, &result, e);
	arm_free(&a);
	free(path);
	return rc;
}

static const struct cli_option options[] = {{.name = "--parameters", .has_value = true}, {0}};

const struct cli_feature azure_cli[] = {{.options = options, .import_template = import_template}};
