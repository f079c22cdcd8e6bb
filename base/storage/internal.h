/* SPDX-License-Identifier: Apache-2.0
 * What the files of storage/ share. */
#ifndef KEDGE_STORAGE_INTERNAL_H
#define KEDGE_STORAGE_INTERNAL_H

#include "base/storage/storage.h"

#define KEY_ID_BYTES 8

struct storage_path {
	char text[PATH_BYTES_MAX + 320];
};

struct storage_path storage_path_of(const char *dir, const char *name);

/* cipher.c: a public identifier of @key. */
void storage_key_id(const uint8_t key[STORAGE_KEY_BYTES], uint8_t ret[KEY_ID_BYTES]);
bool storage_key_has_id(const uint8_t key[STORAGE_KEY_BYTES], const uint8_t id[KEY_ID_BYTES]);

/* marker.c: false only if an intact marker names another key. */
bool storage_marker_accepts(const char *dir, const uint8_t key[STORAGE_KEY_BYTES]);
bool storage_marker_is_intact(const char *dir);

/* cache.c */
void storage_key_hold(const char *dir, const uint8_t key[STORAGE_KEY_BYTES]);
bool storage_key_find(const uint8_t id[KEY_ID_BYTES], uint8_t ret[STORAGE_KEY_BYTES]);
int storage_locked_error(const char *dir, struct err *e);

#endif
