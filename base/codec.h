/* SPDX-License-Identifier: Apache-2.0
 * Text encodings and the FNV-1a hash. Their results are part of stored formats. Any thread may call them. */
#ifndef KEDGE_BASE_CODEC_H
#define KEDGE_BASE_CODEC_H

#include "base/buf.h"

/* Write 2 * @n lower-case digits and a terminator. */
void hex_encode(const void *p, size_t n, char *ret);
/* False unless @text is exactly 2 * @n lower-case digits. */
[[nodiscard]] bool hex_decode(const char *text, size_t n, uint8_t *ret);
/* The value of a lower-case digit, or -1. */
int hex_digit(char c);

#define BASE64_LENGTH(n) (((n) + 2) / 3 * 4)

/* Write BASE64_LENGTH(@n) characters and a terminator (RFC 4648, section 4). */
void base64_encode(const void *p, size_t n, char *ret);
/* Append them. A terminator follows the content of @ret. */
void base64_append(const void *p, size_t n, struct buf *ret);
/* Append the bytes. Padding is required, and white space is invalid. */
[[nodiscard]] bool base64_decode(const char *text, size_t length, struct buf *ret);

#define PERCENT_COMPONENT "-._~"
#define PERCENT_PATH      "/-._"

/* Append @text with all but letters, digits and @kept percent-encoded. A terminator follows the content of @ret. */
void percent_append(const char *text, const char *kept, struct buf *ret);
/* Append a field to a URL-encoded form or query, likewise. */
void form_add(struct buf *form, const char *name, const char *value);

/* [any] Append the decoded value of the query parameter @name, terminated. @url may continue after a space. */
bool url_parameter(const char *url, const char *name, struct buf *ret);

#define FNV64_START 0xcbf29ce484222325ULL

/* Continue @hash with @n bytes. An attacker can find collisions. */
uint64_t fnv64(uint64_t hash, const void *p, size_t n);
uint32_t fnv32(const void *p, size_t n);

#endif
