/* SPDX-License-Identifier: Apache-2.0
 * Who can log in to a guest, in the words of cloud-init. */
#ifndef KEDGE_IMAGE_LOGIN_H
#define KEDGE_IMAGE_LOGIN_H

#include "proto/resource/resource.h"

/* [any] Append what cloud-init makes @login of; nothing where no key was named. */
void login_write(const struct vm_login *login, struct buf *ret);
/* [any] Append the shell commands that complete the account once cloud-init has created its users. */
void login_write_script(const struct vm_login *login, struct buf *ret);

#endif
