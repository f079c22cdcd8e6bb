/* SPDX-License-Identifier: Apache-2.0
 * The serial consoles of the guests on this node. QEMU writes what a guest says to a file; whoever reads it asks for
 * what came behind a place in it, so that any number can. What is typed goes to QEMU's socket. Everything is [loop]. */
#ifndef KEDGE_HOST_CONSOLE_H
#define KEDGE_HOST_CONSOLE_H

#include "store/store.h"

#include <uv.h>

struct console;
struct msgpack_object;
struct request;

/* How a request is answered, once: 0 with one packed value, or a PROTO_E_* with a text. */
typedef void (*console_answer)(struct request *r, int code, const char *text, const struct buf *result);

/* console/ below @guest_dir has UUID.sock and VM.log of each guest. A guest that was started before the node was
 * encrypted has its socket below the data directory @dir. */
struct console *console_open(uv_loop_t *loop, const char *dir, const char *guest_dir, console_answer answer);

#define CONSOLE_PATH_BYTES (PATH_BYTES_MAX + NAME_BYTES_MAX + 8)
void console_log_path(const struct console *c, const char *vm, char ret[CONSOLE_PATH_BYTES]);

/* vm.console of a guest that runs here; docs/internals/wire.md has @params. The answer follows, at the latest after
 * some seconds.
 */
void console_request(struct console *c, struct request *r, const struct store_vm *vm,
		     const struct msgpack_object *params);

/* Send @text to the guest with this @uuid, if it accepts input. */
void console_type(struct console *c, const char *uuid, const char *text);

/* The VM of a request to a guest. Its owner must answer; for the log of a stopped VM, that is the requested node. */
bool console_find_vm(struct store *store, const char *method, const char *name, const struct msgpack_object *params,
		     struct store_vm *ret);

/* Once per turn. */
void console_step(struct console *c);

/* Answer all that wait; the memory goes by console_free() after the loop has ended. */
void console_close(struct console *c);
/* NULL is allowed; returns NULL. */
struct console *console_free(struct console *c);

extern const struct result console_result;

#endif
