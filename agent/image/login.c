/* SPDX-License-Identifier: Apache-2.0
 * Who can log in to a guest. */
#include "agent/image/login.h"

/* A key's comment may hold anything that is no control character. */
static void write_text(const char *text, struct buf *ret)
{
	buf_printf(ret, "\"");
	for (; *text; text++)
		buf_printf(ret, *text == '"' || *text == '\\' ? "\\%c" : "%c", *text);
	buf_printf(ret, "\"");
}

/* A plain useradd fails if a group with the user's name exists, as "admin" does on Ubuntu. cloud-init creates the
 * primary group, if it is missing, only when `groups` is set. */
void login_write(const struct vm_login *login, struct buf *ret)
{
	if (login->n_ssh_keys == 0)
		return;
	buf_printf(ret,
		   "users:\n- name: \"%s\"\n  primary_group: \"%s\"\n  groups: [\"%s\"]\n"
		   "  shell: /bin/bash\n  lock_passwd: true\n"
		   "  sudo: \"ALL=(ALL) NOPASSWD:ALL\"\n  ssh_authorized_keys:\n",
		   login->user, login->user, login->user); /* in quotes: 101 and yes are names, too */
	for (size_t i = 0; i < login->n_ssh_keys; i++) {
		buf_printf(ret, "  - ");
		write_text(login->ssh_keys[i].key, ret);
		buf_printf(ret, "\n");
	}
}
