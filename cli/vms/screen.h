/* SPDX-License-Identifier: Apache-2.0
 * An RFB byte stream to a VM's graphical console. Everything is [worker]. */
#ifndef KEDGE_CLI_SCREEN_H
#define KEDGE_CLI_SCREEN_H

#include "cli/command.h"

/* For one thread. A second thread can send through a struct with the same @args and @id. */
struct screen {
	const struct args *args;
	uint64_t id, received;
	struct net_client *client;
};

[[nodiscard]] int screen_open(const struct args *args, struct screen *ret, struct err *e);
[[nodiscard]] int screen_send(struct screen *s, const void *p, size_t n, struct err *e);
/* Append what arrives within a second, which may be nothing. */
[[nodiscard]] int screen_receive(struct screen *s, struct buf *ret, struct err *e);
void screen_close(struct screen *s);

int command_vm_screen(const struct args *args, struct err *e);
int command_vm_screenshot(const struct args *args, struct err *e);

#endif
