/* SPDX-License-Identifier: Apache-2.0
 * What is shown of images, in the words of docs/internals/wire.md. */
#include "agent/api/objects/views.h"

#include "agent/api/requests/scope.h"
#include "store/volumes/declaration.h"
#include "agent/api/apply/apply_files.h"
#include "agent/api/cluster/members.h"

#include <stdio.h>
#include <stdlib.h>

struct image_row {
	const struct store_image *image;
	char project[NAME_BYTES_MAX];
	const char *nodes[NODES_MAX];
	size_t n_nodes;
	bool is_declared;
	struct command_image_declaration declaration;
};

#define S struct image_row
static const struct result_key image_keys[] = {
	{"name", RESULT_STRING, VIA(image, name), COLUMN(1, "IMAGE")},
	{"project", RESULT_STRING | OR_NULL, FROM(project)},
	{"digest", RESULT_STRING, VIA(image, digest), COLUMN(6, "SHA-256", COLUMN_OWN)},
	{"format", RESULT_STRING, VIA(image, format), COLUMN(3, "FORMAT", COLUMN_OWN), .help = "raw or qcow2"},
	{"size", RESULT_INTEGER, VIA(image, size), COLUMN(2, "SIZE", COLUMN_SIZE), .help = "the virtual size"},
	{"bytes", RESULT_INTEGER, VIA(image, bytes), COLUMN(4, "FILE", COLUMN_SIZE), .help = "the size of the file"},
	{"copies_wanted", RESULT_INTEGER, VIA(image, copies)},
	{"nodes", RESULT_STRING | AS_LIST, EACH(nodes, n_nodes), COLUMN(5, "COPIES", COLUMN_OWN),
	 .help = "those that store it"},
	{"created", RESULT_TIME, VIA(image, created)},
	{"volumes", RESULT_STRING, FROM(declaration.volumes), WHEN(is_declared),
	 .help = "the paths that a container image declares"},
	{0},
};
#undef S
static const struct result image_result = {"Image", image_keys};

static void put_image(struct api *api, const struct store_image *image, const struct store_node *nodes, size_t n_nodes,
		      struct result_out *out)
{
	uint64_t holders = store_holders(api->store, image->digest);
	struct image_row row = {.image = image};

	(void)store_project_of(api->store, "image", image->name, row.project);
	for (size_t i = 0; i < n_nodes; i++)
		if (holders & node_set_of(nodes[i].node))
			row.nodes[row.n_nodes++] = nodes[i].name;
	row.is_declared = store_image_declaration(api->store, image->name, &row.declaration);
	result_put_row(out, &row);
}

static void put_images(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;
	struct store_image *images = xcalloc(IMAGES_MAX, sizeof *images);
	struct store_node nodes[NODES_MAX];
	size_t n = store_images(api->store, images, IMAGES_MAX), n_nodes = store_nodes(api->store, nodes, NODES_MAX);

	for (size_t i = 0; i < n; i++)
		if (scope_shows(api, api->caller, "image", images[i].name))
			put_image(api, &images[i], nodes, n_nodes, out);
	free(images);
}

static void put_upload_project(const void *row, struct result_out *out)
{
	struct api *api = (struct api *)row;

	result_put_text(out, scope_own_project(api->caller));
}

static const struct result_key image_list_keys[] = {
	{"images", RESULT_OBJECT | AS_LIST, .put = put_images, .of = &image_result},
	{"upload_project", RESULT_STRING | OR_NULL, .put = put_upload_project,
	 .help = "the project that a new image would get"},
	{0},
};
const struct result image_list_result = {"ImageList", image_list_keys};

struct file_copies {
	struct api *api;
	const struct msgpack_object *digests;
	uint64_t nodes, nodes_down;
};

static void put_copies(const void *row, struct result_out *out)
{
	const struct file_copies *c = row;
	char digest[DIGEST_BYTES_MAX];

	for (size_t i = 0; i < unpack_count(c->digests); i++) {
		bool is_usable = unpack_str(unpack_at(c->digests, i), digest, sizeof digest) &&
				 apply_file_is_usable(c->api, digest);

		result_put_u64(out,
			       is_usable ? (uint64_t)__builtin_popcountll(store_holders(c->api->store, digest)) : 0);
	}
}

#define S struct file_copies
static const struct result_key image_copies_keys[] = {
	{"nodes", RESULT_INTEGER, FROM(nodes), .help = "those that could store a file"},
	{"nodes_down", RESULT_INTEGER, FROM(nodes_down)},
	{"copies", RESULT_INTEGER | AS_LIST, .put = put_copies,
	 .help = "of each file; for a member, 0 unless its project has the file"},
	{0},
};
#undef S
const struct result image_copies_result = {"FileCopies", image_copies_keys};

int method_image_have(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *)
{
	struct file_copies row = {.api = api, .digests = unpack_key(params, "digests")};
	struct store_node nodes[NODES_MAX];

	row.nodes = store_hosts(api->store, nodes, NODES_MAX);
	for (size_t i = 0; i < row.nodes; i++)
		row.nodes_down += node_leads(api->node) && method_node_is_down(api, nodes[i].node);
	result_pack(out, &image_copies_result, &row);
	return 0;
}
