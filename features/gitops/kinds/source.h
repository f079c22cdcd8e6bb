/* SPDX-License-Identifier: Apache-2.0
 * The spec of a source. */
#ifndef KEDGE_RESOURCE_KINDS_SOURCE_H
#define KEDGE_RESOURCE_KINDS_SOURCE_H

#include "proto/resource/kind.h"
#include "proto/resource/spec.h"

#define SOURCE_KIND           "source"
#define SOURCES_MAX           16
#define SOURCE_COMMIT_BYTES   41 /* 40 hexadecimal digits */
#define SOURCE_TEXT_BYTES_MAX 256
#define SOURCE_KEYS_BYTES_MAX (16u << 10)

struct source_spec {
	uint64_t said;
	char name[NAME_BYTES_MAX];
	char url[PATH_BYTES_MAX];
	char branch[SOURCE_TEXT_BYTES_MAX], tag[SOURCE_TEXT_BYTES_MAX];
	char directory[SOURCE_TEXT_BYTES_MAX];
	char signers[SOURCE_KEYS_BYTES_MAX], gpg_keys[SOURCE_KEYS_BYTES_MAX];
	char host_keys[SOURCE_KEYS_BYTES_MAX / 4];
	char role[NAME_BYTES_MAX];
	char project[NAME_BYTES_MAX];
	char secret[NAME_BYTES_MAX];
	char user[SOURCE_TEXT_BYTES_MAX];
	char ca[SOURCE_KEYS_BYTES_MAX];
	usec_t interval;
	bool correct_drift, prune, paused, delegate_identity;
	char accept_rewrite[SOURCE_COMMIT_BYTES];
	char description[DESCRIPTION_BYTES_MAX];
	uint32_t n_labels;
	struct named_text labels[LABELS_MAX];
};

/* [any] Is @text a full commit ID? */
bool source_is_commit(const char *text);

/* [any] Append @signers to @ret in the allowed signers format of ssh-keygen. False: a line is invalid, or none has a
 * key. */
bool source_allowed_signers(const char *signers, struct buf *ret);
/* [any] The same for host keys, as a known_hosts file for the host SOURCE_HOST_ALIAS. */
#define SOURCE_HOST_ALIAS "server"
bool source_known_hosts(const char *host_keys, struct buf *ret);

struct source_url {
	char user[SOURCE_TEXT_BYTES_MAX];
	char plain[PATH_BYTES_MAX + 8]; /* SCHEME://HOST[:PORT]/PATH */
	bool is_ssh;
};

/* [any] Also reads USER@HOST:PATH. False: it is invalid, or has a password. */
bool source_url_parse(const char *text, struct source_url *ret);
/* [any] Replace @url by the repository that a Location header names. False: that is not on the same server. */
bool source_url_redirect(struct source_url *url, const char *location);

extern const struct kind source_kind;

#endif
