/* SPDX-License-Identifier: Apache-2.0
 * kedge vm screenshot: reads one frame by RFB 3.8 (RFC 6143) in raw encoding, and writes it as PNG. */
#include "cli/vms/screen.h"

#include <errno.h>
#include <png.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TIME_MAX       (60 * USEC_PER_SEC)
#define SIDE_MAX       8192
#define SKIP_BYTES_MAX (1u << 20)
#define PIXEL_BYTES    4
#define ENCODING_RAW   0
#define ENCODING_SIZE  0xffffff21u /* DesktopSize */

enum { MESSAGE_UPDATE = 0, MESSAGE_BELL = 2 };

struct capture {
	struct screen screen;
	struct buf in;
	size_t used; /* of @in */
	usec_t deadline;
	uint32_t width, height;
	uint8_t *rgb;
	uint64_t missing; /* pixels */
	struct err *e;    /* after the first error, nothing is sent or received */
};

static void fail(struct capture *c, const char *why)
{
	if (c->e->code == 0)
		(void)err_set(c->e, PROTO_E_INTERNAL, "vm %s: %s", c->screen.args->words[0], why);
}

/* NULL after an error. Valid until the next call. */
static const uint8_t *take(struct capture *c, size_t n)
{
	while (c->e->code == 0 && c->in.len - c->used < n) {
		if (c->used > 0)
			buf_consume(&c->in, c->used);
		c->used = 0;
		if (screen_receive(&c->screen, &c->in, c->e) == 0 && clock_boottime() > c->deadline)
			(void)err_set(c->e, PROTO_E_TIMED_OUT, "timed out reading the screen");
	}
	if (c->e->code != 0)
		return NULL;
	c->used += n;
	return c->in.data + c->used - n;
}

static uint32_t take_number(struct capture *c, size_t n)
{
	const uint8_t *p = take(c, n);
	uint32_t value = 0;

	for (size_t i = 0; p && i < n; i++)
		value = value << 8 | p[i];
	return value;
}

static void give(struct capture *c, const void *p, size_t n)
{
	int rc = c->e->code == 0 ? screen_send(&c->screen, p, n, c->e) : 0;

	(void)rc;
}

static void request_frame(struct capture *c, uint32_t width, uint32_t height)
{
	const uint8_t request[10] = {3, [6] = (uint8_t)(width >> 8), (uint8_t)width, (uint8_t)(height >> 8),
				     (uint8_t)height};

	if (width == 0 || height == 0 || width > SIDE_MAX || height > SIDE_MAX) {
		fail(c, "the screen is empty or larger than 8192 pixels");
		return;
	}
	c->width = width;
	c->height = height;
	c->missing = (uint64_t)width * height;
	free(c->rgb);
	c->rgb = xcalloc(c->missing, 3);
	give(c, request, sizeof request);
}

static void handshake(struct capture *c)
{
	/* 32 bits, depth 24, little-endian true colour; the bytes are red, green, blue and padding. */
	static const uint8_t format[20] = {[4] = 32, 24, 0, 1, 0, 255, 0, 255, 0, 255, 0, 8, 16};
	static const uint8_t encodings[12] = {2, 0, 0, 2, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0x21};
	uint32_t width, height, name_bytes;

	(void)take(c, 12);
	give(c, "RFB 003.008\n", 12);
	(void)take(c, take_number(c, 1));
	give(c, "\1", 1); /* no authentication */
	if (take_number(c, 4) != 0)
		fail(c, "QEMU refused the screen connection");
	give(c, "\1", 1); /* other viewers stay connected */
	width = take_number(c, 2);
	height = take_number(c, 2);
	(void)take(c, 16);
	name_bytes = take_number(c, 4);
	if (name_bytes > SKIP_BYTES_MAX)
		fail(c, "invalid screen data");
	(void)take(c, name_bytes);
	give(c, format, sizeof format);
	give(c, encodings, sizeof encodings);
	request_frame(c, width, height);
}

static void read_rectangle(struct capture *c)
{
	uint32_t x = take_number(c, 2);
	uint32_t y = take_number(c, 2);
	uint32_t width = take_number(c, 2);
	uint32_t height = take_number(c, 2);
	uint32_t encoding = take_number(c, 4);
	uint64_t area = (uint64_t)width * height;

	if (encoding == ENCODING_SIZE) {
		request_frame(c, width, height);
		return;
	}
	if (encoding != ENCODING_RAW || x + width > c->width || y + height > c->height)
		fail(c, "invalid screen data");
	for (size_t row = y; row < y + height; row++) {
		const uint8_t *pixels = take(c, (size_t)width * PIXEL_BYTES);

		for (size_t i = 0; pixels && i < width; i++)
			memcpy(c->rgb + (row * c->width + x + i) * 3, pixels + i * PIXEL_BYTES, 3);
	}
	c->missing -= area < c->missing ? area : c->missing;
}

static void read_message(struct capture *c)
{
	uint32_t type = take_number(c, 1);

	if (type == MESSAGE_BELL)
		return;
	if (type != MESSAGE_UPDATE)
		fail(c, "invalid screen data");
	(void)take(c, 1);
	for (uint32_t n = take_number(c, 2); n > 0 && c->e->code == 0; n--)
		read_rectangle(c);
}

static int write_png(const struct capture *c, const char *path, struct err *e)
{
	png_image image = {
		.version = PNG_IMAGE_VERSION, .width = c->width, .height = c->height, .format = PNG_FORMAT_RGB};
	bool is_written = strcmp(path, "-") == 0 ? png_image_write_to_stdio(&image, stdout, 0, c->rgb, 0, NULL)
						 : png_image_write_to_file(&image, path, 0, c->rgb, 0, NULL);

	return is_written ? 0 : err_set(e, -EIO, "write %s: %s", path, image.message);
}

static void report(const struct capture *c, const char *path)
{
	struct buf result = {0};
	struct pack p = {.out = &result};
	struct unpack u;

	pack_map(&p);
	pack_kv_str(&p, "file", path);
	pack_kv_u64(&p, "width", c->width);
	pack_kv_u64(&p, "height", c->height);
	pack_end(&p);
	CHECK(unpack_open(&u, result.data, result.len) == 0);
	if (c->screen.args->json)
		print_json(u.root, 0);
	else
		(void)printf("wrote %s (%u x %u)\n", path, c->width, c->height);
	unpack_free(&u);
	buf_free(&result);
}

int command_vm_screenshot(const struct args *args, struct err *e)
{
	struct capture c = {.deadline = deadline_or(TIME_MAX), .e = e};
	char default_path[NAME_BYTES_MAX + 8];
	const char *path = args->output ? args->output : default_path;

	(void)snprintf(default_path, sizeof default_path, "%.63s.png", args->words[0]);
	if (screen_open(args, &c.screen, e) == 0)
		handshake(&c);
	while (e->code == 0 && c.missing > 0)
		read_message(&c);
	screen_close(&c.screen);
	if (e->code == 0 && write_png(&c, path, e) == 0 && strcmp(path, "-") != 0)
		report(&c, path);
	free(c.rgb);
	buf_free(&c.in);
	return e->code;
}
