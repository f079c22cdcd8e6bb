/* SPDX-License-Identifier: Apache-2.0
 * How long the path of a data directory may be, so that the UNIX sockets below it fit. */
#ifndef KEDGE_BASE_DATA_DIR_H
#define KEDGE_BASE_DATA_DIR_H

#include <sys/un.h>

#define SOCKET_PATH_BYTES sizeof(((struct sockaddr_un *)0)->sun_path)

/* libvirt names a guest's directories by a counter and by 20 characters of its name. */
#define LIBVIRT_GUEST_DIR "99999-12345678901234567890"

/* Of any node, and of one that can run every VM. */
#define DATA_DIR_MAX        (SOCKET_PATH_BYTES - sizeof "/run/volctl.sock")
#define DATA_DIR_GUESTS_MAX (SOCKET_PATH_BYTES - sizeof "/libvirt/lib/qemu/domain-" LIBVIRT_GUEST_DIR "/monitor.sock")

#endif
