/* SPDX-License-Identifier: Apache-2.0
 * Generates cloud-init's vendor-data as a cloud-config archive. */
#include "agent/image/vendor_data.h"

#include "agent/image/login.h"

/* A failover shortly after the first boot would lose the ssh host keys, which are still in the guest's page cache.
 * This is a script because a runcmd in user-data replaces a runcmd in vendor-data. */
static const char sync_command[] = "sync\n";

static void write_part(const char *type, const char *content, struct buf *ret)
{
	buf_printf(ret, "- type: %s\n  content: \"", type);
	for (const char *c = content; *c; c++) {
		if (*c == '"' || *c == '\\' || *c == '\n')
			buf_append(ret, "\\", 1);
		buf_append(ret, *c == '\n' ? "n" : c, 1);
	}
	buf_printf(ret, "\"\n");
}

void vendor_data_write(const struct vm_login *login, bool has_network_config, struct buf *ret)
{
	struct buf script = {0}, config = {0};

	buf_printf(ret, "#cloud-config-archive\n");
	buf_printf(&script, "#!/bin/sh\n");
	login_write_script(login, &script);
	buf_append(&script, sync_command, sizeof sync_command);
	write_part("text/x-shellscript", (const char *)script.data, ret);
	buf_free(&script);
	if (login->n_ssh_keys == 0 && !has_network_config)
		return;
	buf_printf(&config, "#cloud-config\n");
	login_write(login, &config);
	if (has_network_config)
		buf_printf(&config, "updates: {network: {when: [boot-new-instance, boot]}}\n");
	buf_append(&config, "", 1);
	write_part("text/cloud-config", (const char *)config.data, ret);
	buf_free(&config);
}
