/* SPDX-License-Identifier: Apache-2.0
 * kedge-firmware keeps the UEFI variables and the TPM state of one guest in its firmware volume. QEMU gets the response
 * to a write only after the volume has it. One thread with blocking I/O; docs/internals/firmware.md has the design. */
#ifndef KEDGE_FIRMWARE_FIRMWARE_H
#define KEDGE_FIRMWARE_FIRMWARE_H

#include "base/base.h"

#define VARIABLES_BYTES_MAX (960u << 10)
#define TPM_BYTES_MAX       ((1u << 20) - 4096)

struct nbd_handle;

/* ---- state.c: the volume. While the engine is unavailable, each call waits; it exits the process if QEMU is gone. */

struct state {
	const char *socket, *volume;
	int qemu; /* its flash connection; -1 before it has connected, when errors are returned instead */
	struct nbd_handle *nbd;
	bool is_loaded;
	bool is_preview;           /* it comes from a replica that may be behind, so the guest must not use it (L69) */
	struct buf variables, tpm; /* as the volume has them */
	uint64_t tpm_sequence;
	bool is_dirty;       /* a write is not flushed yet */
	size_t dirty_sector; /* and this is where */
};

/* Read the volume. A blank one is initialized with the variables in the file @template, unless that is NULL. */
[[nodiscard]] int state_load(struct state *s, const char *template, struct err *e);
/* End the preview if the volume has the same state. -ESTALE: it has another. */
[[nodiscard]] int state_verify(struct state *s);
/* Set the variable that the firmware's setup menu uses for this. */
[[nodiscard]] int state_set_secure_boot(struct state *s, bool is_on, struct err *e);
/* The range must be within the variables. */
[[nodiscard]] int state_write_variables(struct state *s, size_t offset, const uint8_t *p, size_t n, struct err *e);
[[nodiscard]] int state_flush(struct state *s, struct err *e);
/* Atomic and durable. */
[[nodiscard]] int state_write_tpm(struct state *s, const uint8_t *p, size_t n, struct err *e);

/* ---- variables.c: only before the guest runs. */

#define GUID_BYTES  16
#define GUID_GLOBAL "\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c"

/* A variable's vendor, followed by its terminated name in UTF-16. */
struct variable_name {
	const void *p;
	size_t bytes;
};

/* Append the value, if there is one. */
void variable_get(const struct state *s, const struct variable_name *name, struct buf *ret);
/* Does nothing if the store is damaged or full; the firmware compacts a full one. */
[[nodiscard]] int variable_set(struct state *s, const struct variable_name *name, const struct buf *value,
			       struct err *e);

/* ---- loaders.c: add boot entries for the loaders of common systems, once. */

[[nodiscard]] int loaders_add(struct state *s, struct err *e);

/* ---- enroll.c: secure boot keys. */

/* Add each of Microsoft's 2023 CAs that is missing and whose predecessor is trusted. Only before the guest runs. */
[[nodiscard]] int enroll_2023_authorities(struct state *s, struct err *e);

/* ---- flash.c: an NBD server for QEMU's flash device. A negative result ends the connection. */

[[nodiscard]] int flash_negotiate(int fd, size_t bytes);
/* Serve one request. */
[[nodiscard]] int flash_serve(int fd, size_t bytes, struct state *s);

/* ---- tpm.c: swtpm, and a relay between it and QEMU. */

enum { TPM_CONTROL_QEMU, TPM_CONTROL_SWTPM, TPM_DATA_QEMU, TPM_DATA_SWTPM, TPM_ENDS };

struct tpm {
	int ends[TPM_ENDS]; /* -1: not connected */
	int memory;         /* swtpm's state file */
	char directory[32]; /* in which that file gets a name; "" once it is removed */
	int32_t pid;
	bool has_name;       /* or has had it */
	bool is_new;         /* the volume had no state, and the guest has not started it yet */
	bool is_initialized; /* QEMU has sent CMD_INIT */
	bool is_shut_down;   /* and CMD_SHUTDOWN */
};

[[nodiscard]] int tpm_start(struct tpm *t, const struct buf *state, struct err *e);
/* Relay what has arrived at @end. A negative result ends the TPM. */
[[nodiscard]] int tpm_relay(struct tpm *t, size_t end, struct state *s);
/* Returns whether swtpm had exited at QEMU's request. */
bool tpm_close(struct tpm *t);

/* ---- geometry.c: for BIOS guests. */

/* Whether QEMU would give @volume its default geometry. False if it cannot be read. */
bool geometry_is_default(const char *socket, const char *volume);

/* ---- stream.c: all of @n bytes on a blocking socket, or a negative errno. */

[[nodiscard]] int stream_read(int fd, void *ret, size_t n);
[[nodiscard]] int stream_write(int fd, const void *p, size_t n);

#endif
