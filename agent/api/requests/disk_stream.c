/* SPDX-License-Identifier: Apache-2.0
 * The methods disk.open, disk.status, disk.io and disk.close. */
#include "agent/api/requests/disk_stream.h"

#include "store/volumes/fetch.h"
#include "agent/api/requests/freeze_params.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define STREAMS_MAX 16
#define WINDOW      8            /* calls that a client of this node may have in flight */
#define INPUT_BYTES (256u << 10) /* of each of them */
#define IDLE_MAX    (120 * USEC_PER_SEC)

struct disk_stream {
	struct disk_stream *next;
	uint64_t id, calls;
	uint64_t taken;          /* bytes of input */
	usec_t expires;          /* 0: closed */
	bool is_marking;         /* marks_begin() still refers to it */
	struct mark_result mark; /* a volume's socket is its only view */
};

#define NODE_PARAM   {"node", PARAM_STRING, .help = "the node of the stream; default: the receiving node"}
#define STREAM_PARAM {"stream", PARAM_INTEGER, .help = "from disk.open", .required = true}

const struct param params_disk_open[] = {
	NODE_PARAM,
	{"volume", PARAM_STRING, .help = "an exported volume, to read and write"},
	{"vm", PARAM_STRING, .help = "or a VM, to read all its disks as of one instant"},
	FREEZE_PARAMS,
	{0},
};
const struct param params_disk_stream[] = {NODE_PARAM, STREAM_PARAM, {0}};
const struct param params_disk_io[] = {
	NODE_PARAM,
	STREAM_PARAM,
	{"disk", PARAM_INTEGER, .help = "an index into the disks of disk.status"},
	{"call", PARAM_INTEGER, .help = "the number of earlier calls, to detect a repetition", .required = true},
	{"input", PARAM_BINARY, .help = "NBD data for the server"},
	{"offset", PARAM_INTEGER, .help = "of the input in the stream; it is ignored unless all before it was taken"},
	{0},
};

static uint64_t get_number(const struct msgpack_object *params, const char *key)
{
	uint64_t value = 0;

	(void)unpack_u64(unpack_key(params, key), &value);
	return value;
}

/* ---- the list ---- */

static void release(struct disk_stream **at)
{
	struct disk_stream *s = *at;

	for (size_t i = 0; s->mark.rc == 0 && i < s->mark.n_disks; i++)
		(void)close(s->mark.views[0][i].fd);
	*at = s->next;
	free(s);
}

void disk_streams_step(struct api *api)
{
	for (struct disk_stream **at = &api->disk_streams; *at;) {
		if (!(*at)->is_marking && clock_boottime() >= (*at)->expires)
			release(at);
		else
			at = &(*at)->next;
	}
}

void disk_streams_free(struct api *api)
{
	while (api->disk_streams)
		release(&api->disk_streams);
}

static struct disk_stream *add(struct api *api)
{
	struct disk_stream *s = xcalloc(1, sizeof *s);

	s->id = random_u64() >> 12 | 1; /* exact in JSON */
	s->expires = clock_boottime() + IDLE_MAX;
	s->next = api->disk_streams;
	api->disk_streams = s;
	return s;
}

static struct disk_stream *find(struct api *api, const struct msgpack_object *params, struct err *e)
{
	struct disk_stream *s = api->disk_streams;

	while (s && (s->id != get_number(params, "stream") || s->expires == 0))
		s = s->next;
	if (s)
		s->expires = clock_boottime() + IDLE_MAX;
	else
		(void)err_set(e, PROTO_E_NOT_FOUND, "the disk stream expired, or kedged restarted; try again");
	return s;
}

/* ---- opening ---- */

struct opened {
	const char *node;
	uint64_t stream;
};

#define S struct opened
static const struct result_key disk_opened_keys[] = {
	{"node", RESULT_STRING, FROM(node)},
	{"stream", RESULT_UINT64, FROM(stream), .help = "if it is 0, repeat the request with `node`"},
	{0},
};
#undef S
const struct result disk_opened_result = {"DiskStream", disk_opened_keys};

static void pack_opened(struct api *api, node_id_t node, uint64_t id, struct pack *out)
{
	struct store_node row = {0};

	(void)store_node(api->store, node, &row);
	result_pack(out, &disk_opened_result, &(struct opened){row.name, id});
}

static int connect_engine(const char *dir)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	char path[PATH_BYTES_MAX];

	volumes_socket(dir, path);
	text_fit(address.sun_path, sizeof address.sun_path, path);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
		return fd;
	(void)close(fd);
	return -1;
}

static int open_volume(struct api *api, const char *name, struct pack *out, struct err *e)
{
	struct disk_stream *s;
	struct store_volume v;
	int fd;

	if (!store_volume(api->store, name, &v))
		return err_set(e, PROTO_E_NOT_FOUND, "volume '%s' not found", name);
	if (strncmp(v.vm, STORE_EXPORT, strlen(STORE_EXPORT)) != 0 || v.primary != api->self)
		return err_set(e, PROTO_E_NOT_YET, "volume '%s' is not exported on %s (kedge volume export --help)",
			       name, api->name);
	fd = connect_engine(api->dir);
	if (fd < 0)
		return err_set(e, PROTO_E_NOT_YET, "the volume engine on %s is not ready", api->name);
	(void)setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &(int){WINDOW * INPUT_BYTES}, sizeof(int));
	log_info("volume %s: opened for reading and writing by %s", name, api->caller->name);
	s = add(api);
	s->mark.n_disks = 1;
	s->mark.views[0][0].fd = fd;
	s->mark.disks[0].size = v.size;
	memcpy(s->mark.disks[0].name, v.name, sizeof s->mark.disks[0].name);
	pack_opened(api, api->self, s->id, out);
	return 0;
}

static void marked_cb(void *ctx, const struct mark_result *result)
{
	struct disk_stream *s = ctx;

	s->mark = *result;
	s->is_marking = false;
}

static int open_vm(struct api *api, const struct mark_request *request, struct pack *out, struct err *e)
{
	const struct store_vm *vm = node_find_vm(api->node, request->vm);
	struct disk_stream *s;
	node_id_t node;

	if (!vm || vm->is_export)
		return err_set(e, PROTO_E_NOT_YET, "VM '%s' not found on %s", request->vm, api->name);
	if (store_vm_is_fetching(api->store, request->vm)) /* R9; too long to wait for */
		return err_set(e, PROTO_E_CONFLICT,
			       "VM '%s' is being restored; try again when that is complete (kedge job ls)",
			       request->vm);
	node = marks_node(api->node, vm);
	if (node == 0)
		return err_set(e, PROTO_E_NOT_YET, "the disks of VM '%s' have no common primary (kedge volume ls)",
			       request->vm);
	if (node != api->self) {
		pack_opened(api, node, 0, out);
		return 0;
	}
	log_info("vm %s: disks opened for reading by %s", request->vm, api->caller->name);
	s = add(api);
	s->is_marking = true;
	core_begin_mark(api->core, request, marked_cb, s);
	pack_opened(api, node, s->id, out);
	return 0;
}

int method_disk_open(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct mark_request request = {.n_readers = 1};
	char volume[NAME_BYTES_MAX];
	bool freeze, is_crash_consistent;
	size_t n = 0;

	for (const struct disk_stream *s = api->disk_streams; s; s = s->next)
		n++;
	if (n >= STREAMS_MAX)
		return err_set(e, PROTO_E_TOO_MANY,
			       "%s has reached its limit of %d imports and exports; try again later", api->name,
			       STREAMS_MAX);
	if (unpack_str(unpack_key(params, "volume"), volume, sizeof volume))
		return open_volume(api, volume, out, e);
	if (!unpack_str(unpack_key(params, "vm"), request.vm, sizeof request.vm))
		return err_set(e, PROTO_E_INVALID, "disk.open: specify a volume or a vm");
	if (freeze_params_read(params, &freeze, &is_crash_consistent, e) < 0)
		return e->code;
	is_crash_consistent |= store_level(api->store) < FEATURE_DEFAULT_FREEZE;
	request.freeze = freeze ? MARK_FREEZE_REQUIRED : is_crash_consistent ? MARK_UNFROZEN : MARK_FREEZE_OPTIONAL;
	return open_vm(api, &request, out, e);
}

/* ---- using ---- */

struct stream_disk {
	const char *volume;
	uint64_t size;
};

#define S struct stream_disk
static const struct result_key stream_disk_keys[] = {
	{"volume", RESULT_STRING, FROM(volume)},
	{"size", RESULT_INTEGER, FROM(size)},
	{0},
};
#undef S
static const struct result stream_disk_result = {"StreamDisk", stream_disk_keys};

struct stream_status {
	const struct disk_stream *stream;
	bool is_ready;
	uint32_t window;
};

static void put_disks(const void *row, struct result_out *out)
{
	const struct stream_status *r = row;
	const struct disk_stream *s = r->stream;

	for (size_t i = 0; i < s->mark.n_disks; i++)
		result_put_row(out, &(struct stream_disk){s->mark.disks[i].name, s->mark.disks[i].size});
}

#define S struct stream_status
static const struct result_key disk_status_keys[] = {
	{"ready", RESULT_BOOLEAN, FROM(is_ready), .help = "poll until it is true"},
	{"frozen", RESULT_BOOLEAN, VIA(stream, mark.is_frozen)},
	{"window", RESULT_INTEGER, FROM(window),
	 .help = "the calls of 256 KiB that a client of the stream's own node may have in flight"},
	{"disks", RESULT_OBJECT | AS_LIST, .put = put_disks, .of = &stream_disk_result},
	{0},
};
#undef S
const struct result disk_status_result = {"DiskStreamStatus", disk_status_keys};

int method_disk_status(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	const struct disk_stream *s = find(api, params, e);

	if (!s)
		return PROTO_E_NOT_FOUND;
	if (s->mark.rc < 0)
		return err_set(e, s->mark.rc == -EAGAIN || s->mark.rc == -EREMOTE ? PROTO_E_NOT_YET : PROTO_E_CONFLICT,
			       "%s", s->mark.text);
	result_pack(out, &disk_status_result, &(struct stream_status){s, !s->is_marking, WINDOW});
	return 0;
}

struct exchange {
	size_t taken, n;
	const uint8_t *data;
	bool has_ended;
};

static void put_data(const void *row, struct result_out *out)
{
	const struct exchange *x = row;

	result_put_bin(out, x->data, x->n);
}

#define S struct exchange
static const struct result_key disk_io_keys[] = {
	{"taken", RESULT_INTEGER, FROM(taken), .help = "the bytes of `input` that the NBD server has accepted"},
	{"data", RESULT_BINARY, .put = put_data, .help = "its output, at most 128 KiB"},
	{"ended", RESULT_BOOLEAN, FROM(has_ended)},
	{0},
};
#undef S
const struct result disk_io_result = {"DiskExchange", disk_io_keys};

/* The chunks are those of image transfers, because they share the peer links with leases. Returns what was taken. */
static size_t relay(int fd, const uint8_t *input, size_t n, struct pack *out)
{
	ssize_t taken = n ? send(fd, input, n, MSG_DONTWAIT | MSG_NOSIGNAL) : 0;
	uint8_t *data = xrealloc(NULL, FETCH_CHUNK_BYTES);
	ssize_t got = recv(fd, data, FETCH_CHUNK_BYTES, MSG_DONTWAIT);
	bool has_ended = got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR);

	result_pack(out, &disk_io_result,
		    &(struct exchange){taken > 0 ? (size_t)taken : 0, got > 0 ? (size_t)got : 0, data, has_ended});
	free(data);
	return taken > 0 ? (size_t)taken : 0;
}

int method_disk_io(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct disk_stream *s = find(api, params, e);
	uint64_t disk = get_number(params, "disk"), offset = 0;
	bool has_offset = unpack_u64(unpack_key(params, "offset"), &offset);
	size_t n = 0, most = has_offset ? INPUT_BYTES : FETCH_CHUNK_BYTES;
	const uint8_t *input = NULL;

	if (!s)
		return PROTO_E_NOT_FOUND;
	if (s->mark.rc < 0 || disk >= s->mark.n_disks)
		return err_set(e, PROTO_E_INVALID, "disk.io: the stream is not ready, or has no such disk");
	if (!has_offset && get_number(params, "call") != s->calls)
		return err_set(e, PROTO_E_CONFLICT, "a response of the disk stream was lost between nodes; try again");
	if (s->mark.id && core_check_mark(api->core, s->mark.id, PROTO_E_CONFLICT, e) < 0)
		return PROTO_E_CONFLICT;
	s->calls++;
	if (!has_offset || offset == s->taken)
		(void)unpack_bin(unpack_key(params, "input"), &input, &n);
	s->taken += relay(s->mark.views[0][disk].fd, input, n < most ? n : most, out);
	return 0;
}

int method_disk_close(struct api *api, const struct msgpack_object *params, struct pack *out, struct err *e)
{
	struct disk_stream *s = find(api, params, NULL);

	(void)e;
	if (s)
		s->expires = 0;
	disk_streams_step(api);
	pack_map(out);
	pack_end(out);
	return 0;
}
