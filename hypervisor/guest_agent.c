/* SPDX-License-Identifier: Apache-2.0
 * Sends a command to a guest's agent, and classifies its failure (see guests_agent_cb). */
#include "hypervisor/jobs.h"

#include <errno.h>
#include <libvirt/libvirt-qemu.h>
#include <libvirt/virterror.h>
#include <stdlib.h>
#include <string.h>

#define AGENT_SECONDS 5
#define OPEN_CHANNEL  "name='org.qemu.guest_agent.0' state='connected'"

bool job_agent_is_unresponsive(void)
{
#if LIBVIR_CHECK_VERSION(11, 2, 0)
	if (virGetLastErrorCode() == VIR_ERR_AGENT_COMMAND_TIMEOUT)
		return true;
#endif
	return virGetLastErrorCode() == VIR_ERR_AGENT_UNRESPONSIVE;
}

/* Returns whether this thread's last libvirt error is an error response of the agent. */
static bool has_refused(void)
{
#if LIBVIR_CHECK_VERSION(11, 2, 0)
	if (virGetLastErrorCode() == VIR_ERR_AGENT_COMMAND_FAILED)
		return true;
#endif
	return virGetLastErrorCode() == VIR_ERR_INTERNAL_ERROR;
}

/* Returns whether no program in the guest has the agent's channel open. libvirt reports a missing agent and a hung one
 * with the same error, so only the domain's description tells them apart. */
static bool lacks_agent(virDomainPtr dom)
{
	char *xml = virDomainGetXMLDesc(dom, 0);
	bool lacks = !xml || !strstr(xml, OPEN_CHANNEL);

	free(xml);
	return lacks;
}

/* libvirt knows whether the guest has opened the channel, so a guest without an agent causes no wait. */
void job_agent(struct hypervisor *h, const char *vm, const char *command, struct hypervisor_event *ev)
{
	virDomainPtr dom = job_find(h, vm, ev);

	ev->kind = HYPERVISOR_AGENT;
	if (!dom)
		return;
	ev->answer = virDomainQemuAgentCommand(dom, command, AGENT_SECONDS, 0);
	if (!ev->answer) {
		ev->code = has_refused() ? -EOPNOTSUPP : -EIO;
		hypervisor_error(ev->text, sizeof ev->text);
		if (job_agent_is_unresponsive())
			text_fit(ev->text, sizeof ev->text,
				 "the guest agent is not responding; install and start qemu-guest-agent in the guest");
		if (ev->code == -EIO && lacks_agent(dom))
			ev->code = -ENOTCONN;
	}
	(void)virDomainFree(dom);
}
