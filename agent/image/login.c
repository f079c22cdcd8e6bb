/* SPDX-License-Identifier: Apache-2.0
 * Who can log in to a guest. */
#include "agent/image/login.h"

#define COMMENT "Kedge login"

/* `users` in the user-data replaces the vendor-data's list, so this creates the account if it is missing. One that the
 * user-data or the image defines gets only the keys. Alpine has doas and no bash, and an sshd without PAM refuses an
 * account whose password is locked. */
static const char script[] =
	"has() { command -v \"$1\" >/dev/null; }\n"
	"field() { awk -F: -v u=\"$user\" -v n=\"$2\" '$1 == u \"\" { print $n }' \"/etc/$1\"; }\n"
	"if [ -z \"$(field passwd 1)\" ]; then\n"
	"  if has useradd; then\n"
	"    groupadd -f \"$user\" && useradd -m -g \"$user\" -s /bin/sh -c \"$comment\" \"$user\"\n"
	"  else\n"
	"    [ -n \"$(field group 1)\" ] || addgroup \"$user\"\n"
	"    adduser -D -G \"$user\" -s /bin/sh -g \"$comment\" \"$user\"\n"
	"  fi || exit 1\n"
	"fi\n"
	"umask 077\n"
	"if [ \"$(field passwd 5)\" = \"$comment\" ]; then\n"
	"  if [ -x /bin/bash ] && [ \"$(field passwd 7)\" = /bin/sh ]; then usermod -s /bin/bash \"$user\"; fi\n"
	"  case $(field shadow 2) in '!' | '!!' | '!*') echo \"$user:*\" | chpasswd -e ;; esac\n"
	"  rule=\"$user ALL=(ALL) NOPASSWD:ALL\"\n"
	"  if [ -d /etc/sudoers.d ] && ! grep -rqxF \"$rule\" /etc/sudoers.d; then\n"
	"    echo \"$rule\" >>/etc/sudoers.d/90-kedge && chmod 440 /etc/sudoers.d/90-kedge\n"
	"  fi\n"
	"  rule=\"permit nopass $user\" file=/etc/doas.d/kedge.conf\n"
	"  [ -d /etc/doas.d ] || file=/etc/doas.conf\n"
	"  if has doas && ! grep -qsxF \"$rule\" $file; then echo \"$rule\" >>$file; fi\n"
	"fi\n"
	"ssh=$(field passwd 6)/.ssh\n"
	"[ ! -L \"$ssh\" ] && [ ! -L \"$ssh/authorized_keys\" ] || exit 0\n"
	"mkdir -p \"$ssh\"\n"
	"for key; do\n"
	"  grep -qsF -e \"$key\" \"$ssh/authorized_keys\" || printf '\\n%s\\n' \"$key\" >>\"$ssh/authorized_keys\"\n"
	"done\n"
	"chown \"$(field passwd 3):$(field passwd 4)\" \"$ssh\" \"$ssh/authorized_keys\"\n"
	"! has restorecon || restorecon -R \"$ssh\"\n";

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
		   "  gecos: " COMMENT "\n  shell: /bin/sh\n  lock_passwd: true\n"
		   "  sudo: \"ALL=(ALL) NOPASSWD:ALL\"\n  ssh_authorized_keys:\n",
		   login->user, login->user, login->user); /* in quotes: 101 and yes are names, too */
	for (size_t i = 0; i < login->n_ssh_keys; i++) {
		buf_printf(ret, "  - ");
		write_text(login->ssh_keys[i].key, ret);
		buf_printf(ret, "\n");
	}
}

void login_write_script(const struct vm_login *login, struct buf *ret)
{
	if (login->n_ssh_keys == 0)
		return;
	buf_printf(ret, "(\nuser=%s comment='" COMMENT "'\nset --", login->user);
	for (size_t i = 0; i < login->n_ssh_keys; i++) {
		buf_printf(ret, " '");
		for (const char *c = login->ssh_keys[i].key; *c; c++)
			buf_printf(ret, *c == '\'' ? "'\\%c'" : "%c", *c);
		buf_printf(ret, "'");
	}
	buf_printf(ret, "\n%s)\n", script);
}
