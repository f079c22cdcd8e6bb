/* SPDX-License-Identifier: Apache-2.0
 * A site reads the images that its hub offers: the method at the site, and the file at the hub. */
#include "features/fleet/api/fleet.h"

#include "agent/api/requests/ctl_internal.h"
#include "agent/image/image_file.h"
#include "agent/image/images.h"
#include "base/mask.h"
#include "base/storage/data_file.h"
#include "features/fleet/api/feature.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#define READERS_MAX 32

/* ---- at the site ---- */

const struct param params_fleet_read[] = {
	{"name", PARAM_STRING, .help = "the image's name at the hub", .required = true},
	{"offset", PARAM_INTEGER, .help = "in bytes"},
	{"length", PARAM_INTEGER, .help = "at most 256 KiB, which is the default"},
	{0},
};

void method_fleet_read(struct api *api, struct request *r)
{
	struct fleet *f = fleet_state(api)->fleet;
	struct fleet_read read = {.length = FLEET_PIECE_BYTES_MAX};

	(void)unpack_str(unpack_key(r->params, "name"), read.name, sizeof read.name);
	(void)unpack_u64(unpack_key(r->params, "offset"), &read.offset);
	(void)unpack_u64(unpack_key(r->params, "length"), &read.length);
	if (!store_resource(api->store, FLEET_LINK_KIND, FLEET_LINK_NAME, &(struct store_resource){0}))
		ctl_answer(r, PROTO_E_NOT_FOUND, "this cluster has no hub (kedge fleet enrol)", NULL);
	else if (!f || !f->site.process.is_running || !f->site.summary.is_connected)
		ctl_answer(r, PROTO_E_UNREACHABLE, "the hub is not connected (kedge fleet-link show hub)", NULL);
	else if ((read.id = fleet_await(f, &f->site, r)))
		web_pipe_put(&f->site.process.pipe, &fleet_read_type, &read);
}

static void put_data(const void *row, struct result_out *out)
{
	const struct fleet_piece *piece = row;

	result_put_bin(out, piece->data.p, piece->data.n);
}

#define S struct fleet_piece
static const struct result_key fleet_piece_keys[] = {
	{"size", RESULT_INTEGER, FROM(size), .help = "of the whole update, in bytes"},
	{"data", RESULT_BINARY, .put = put_data},
	{0},
};
#undef S
const struct result fleet_piece_result = {"FleetPiece", fleet_piece_keys};

void fleet_take_piece(struct fleet_side *side, struct fleet_piece *piece)
{
	struct request *r = fleet_take_waiter(fleet_state(side->api)->fleet, side, piece->id);
	struct buf result = {0};

	if (!r)
		return;
	mask_text(piece->problem, "");
	result_encode(&fleet_piece_result, piece, &result);
	if (piece->problem[0])
		ctl_answer(r, piece->is_missing ? PROTO_E_NOT_FOUND : PROTO_E_UNREACHABLE, piece->problem, NULL);
	else
		ctl_answer(r, 0, "", &result);
	buf_free(&result);
}

/* ---- at the hub ---- */

struct reader {
	uv_work_t work;
	struct fleet_side *side;
	uint64_t start, offset;
	struct fleet_piece piece;
	char path[IMAGE_PATH_MAX];
	uint8_t bytes[];
};

static void read_cb(uv_work_t *work)
{
	struct reader *r = work->data;
	int fd = open(r->path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || data_file_read(fd, r->bytes, r->piece.data.n, r->offset) != (ssize_t)r->piece.data.n) {
		r->piece.data.n = 0;
		text_fit(r->piece.problem, sizeof r->piece.problem,
			 "the hub's leader has no copy of the update: run kedge fleet offer there again");
	}
	if (fd >= 0)
		(void)close(fd);
}

static void done_cb(uv_work_t *work, int)
{
	struct reader *r = work->data;

	if (r->side->process.is_running && r->side->starts == r->start)
		web_pipe_put(&r->side->process.pipe, &fleet_piece_type, &r->piece);
	r->side->readers--;
	free(r);
}

static void begin_read(struct fleet_side *side, const struct fleet_read *read, const struct store_image *image,
		       const struct fleet_piece *piece)
{
	uint64_t offset = read->offset < image->bytes ? read->offset : image->bytes;
	uint64_t length = read->length < FLEET_PIECE_BYTES_MAX ? read->length : FLEET_PIECE_BYTES_MAX;
	struct reader *r = xcalloc(1, sizeof *r + length);

	r->work.data = r;
	r->side = side;
	r->start = side->starts;
	r->offset = offset;
	r->piece = *piece;
	r->piece.size = image->bytes;
	r->piece.data = (struct message_bin){r->bytes, length < image->bytes - offset ? length : image->bytes - offset};
	image_path(images_folder(side->api->core->images), image->digest, r->path);
	side->readers++;
	CHECK(service_queue_work(side->api->loop, &r->work, read_cb, done_cb) == 0);
}

void fleet_serve_read(struct fleet_side *side, const struct fleet_read *read)
{
	struct fleet_piece piece = {.id = read->id};
	struct store_image image;

	memcpy(piece.site, read->site, sizeof piece.site);
	piece.is_missing = strncmp(read->name, FLEET_IMAGE_PREFIX, strlen(FLEET_IMAGE_PREFIX)) != 0 ||
			   !store_image(side->api->store, read->name, &image);
	if (!piece.is_missing && side->readers < READERS_MAX && side->process.pipe.out.len <= FLEET_FRAME_BYTES_MAX) {
		begin_read(side, read, &image, &piece);
		return;
	}
	text_fit(piece.problem, sizeof piece.problem,
		 piece.is_missing ? "the hub offers no such update: run kedge fleet offer there" : FLEET_BUSY_TEXT);
	web_pipe_put(&side->process.pipe, &fleet_piece_type, &piece);
}
