/* SPDX-License-Identifier: Apache-2.0
 * Builds the canonical form of an S3 request, and signs it. */
#include "features/backup/repository/s3_signature.h"

#include "base/codec.h"
#include "base/date.h"
#include "net/http/http.h"

#include <stdio.h>
#include <string.h>

#define ALGORITHM "AWS4-HMAC-SHA256"

/* Appends @prefix and one @part of @url to @ret, if the URL has that part. An invalid URL has no parts; the transfer
 * reports that error later. */
static void append_part(CURLU *url, CURLUPart part, const char *prefix, struct buf *ret)
{
	char *text;

	if (curl_url_get(url, part, &text, CURLU_NO_DEFAULT_PORT | CURLU_PUNYCODE) != CURLUE_OK)
		return;
	buf_printf(ret, "%s%s", prefix, text);
	curl_free(text);
}

/* Appends @line to @headers, and frees @line. */
static void move_header(struct buf *line, struct curl_slist **headers)
{
	*headers = curl_slist_append(*headers, (char *)line->data);
	CHECK(*headers != NULL);
	buf_free(line);
}

/* Returns the hash of the canonical request, and appends the names of the signed headers to @ret_names. */
static struct id hash_request(const char *method, CURLU *url, const struct curl_slist *headers, const char *body_hash,
			      struct buf *ret_names)
{
	struct buf text = {0};
	struct id hash;

	buf_printf(&text, "%s", method);
	append_part(url, CURLUPART_PATH, "\n", &text);
	buf_printf(&text, "\n");
	append_part(url, CURLUPART_QUERY, "", &text);
	for (const struct curl_slist *h = headers; h; h = h->next) {
		buf_printf(&text, "\n%s", h->data);
		buf_printf(ret_names, "%.*s%s", (int)strcspn(h->data, ":"), h->data, h->next ? ";" : "");
	}
	buf_printf(&text, "\n\n%s\n%s", (char *)ret_names->data, body_hash);
	hash = id_of(text.data, text.len);
	buf_free(&text);
	return hash;
}

/* Appends the signature to @ret, in hexadecimal. It is a chain of HMACs over the NULL-terminated @texts, in which each
 * result is the key for the next text. */
static void append_signature(const char *secret, const char *const *texts, struct buf *ret)
{
	struct buf key = {0}, text = {0};
	uint8_t mac[32];
	char hex[2 * sizeof mac + 1];

	buf_printf(&key, "AWS4%s", secret);
	do {
		buf_printf(&text, "%s", *texts);
		hmac_sha256(&key, &text, mac);
		key.len = text.len = 0;
		buf_append(&key, mac, sizeof mac);
	} while (*++texts);
	hex_encode(mac, sizeof mac, hex);
	buf_printf(ret, "%s", hex);
	buf_free(&key);
	buf_free(&text);
}

void s3_sign(const struct repository_location *location, const char *method, const char *url, const struct buf *body,
	     struct curl_slist **headers)
{
	const char *region = location->region[0] ? location->region : "us-east-1";
	struct id hash = body ? id_of(body->data, body->len) : id_of("", 0);
	struct buf line = {0}, names = {0}, text = {0};
	char time[32], day[16], scope[2 * NAME_BYTES_MAX];
	CURLU *parsed = curl_url();

	CHECK(parsed != NULL && date_format(clock_wall(), "%Y%m%dT%H%M%SZ", time, sizeof time) > 0);
	(void)curl_url_set(parsed, CURLUPART_URL, url, 0);
	(void)snprintf(day, sizeof day, "%.8s", time);
	(void)snprintf(scope, sizeof scope, "%s/%s/s3/aws4_request", day, region);
	buf_printf(&line, "host:");
	append_part(parsed, CURLUPART_HOST, "", &line);
	append_part(parsed, CURLUPART_PORT, ":", &line);
	move_header(&line, headers);
	buf_printf(&line, "x-amz-content-sha256:%s", id_format(&hash).text);
	move_header(&line, headers);
	buf_printf(&line, "x-amz-date:%s", time);
	move_header(&line, headers);

	hash = hash_request(method, parsed, *headers, id_format(&hash).text, &names);
	buf_printf(&text, ALGORITHM "\n%s\n%s\n%s", time, scope, id_format(&hash).text);
	buf_printf(&line,
		   "Authorization: " ALGORITHM " Credential=%s/%s, SignedHeaders=%s, Signature=", location->account,
		   scope, (char *)names.data);
	append_signature(location->secret, (const char *[]){day, region, "s3", "aws4_request", (char *)text.data, NULL},
			 &line);
	move_header(&line, headers);
	buf_free(&names);
	buf_free(&text);
	curl_url_cleanup(parsed);
}
