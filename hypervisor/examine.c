/* SPDX-License-Identifier: Apache-2.0
 * Examines one guest: QEMU's run state, the console, and the VM's health check. May block; runs on a lane. */
#include "hypervisor/jobs.h"

#include "hypervisor/firmware.h"

#include <errno.h>
#include <libvirt/libvirt-qemu.h>
#include <libvirt/virterror.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PANIC                 "guest kernel panic"
#define PANIC_SAMPLES         20
#define PANIC_SAMPLE_PAUSE_MS 100

/* QEMU is queried because libvirt reports the pause before it records the cause. */
const char *job_crash_reason(virDomainPtr dom)
{
	int state = VIR_DOMAIN_RUNNING, reason = 0;
	const char *ret = NULL;
	char *status = NULL;

	(void)virDomainGetState(dom, &state, &reason, 0);
	if (state == VIR_DOMAIN_RUNNING || (state == VIR_DOMAIN_PAUSED && reason == VIR_DOMAIN_PAUSED_USER) ||
	    virDomainQemuMonitorCommand(dom, "{\"execute\": \"query-status\"}", &status, 0) < 0)
		return NULL;
	if (strstr(status, "\"guest-panicked\""))
		ret = PANIC;
	else if (strstr(status, "\"internal-error\""))
		ret = "guest crashed with a KVM internal error";
	free(status);
	return ret;
}

static bool has_succeeded(virDomainPtr dom, const char *command)
{
	char *response = NULL;
	bool ret = virDomainQemuMonitorCommand(dom, command, &response, 0) == 0 && strstr(response, "\"return\"");

	free(response);
	return ret;
}

/* QEMU refuses the command in every other state, so it cannot continue a guest that is paused or has migrated (P1). */
bool job_wake(virDomainPtr dom)
{
	int state = VIR_DOMAIN_NOSTATE;

	(void)virDomainGetState(dom, &state, NULL, 0);
	if (!has_succeeded(dom, "{\"execute\": \"system_wakeup\"}"))
		return false;
	/* If libvirt has missed the suspend, it reports a pause until it sees the guest resume. */
	if (state == VIR_DOMAIN_PAUSED && has_succeeded(dom, "{\"execute\": \"stop\"}"))
		(void)has_succeeded(dom, "{\"execute\": \"cont\"}");
	return true;
}

static bool is_executing(virDomainPtr dom)
{
	int state;

	return virDomainGetState(dom, &state, NULL, 0) == 0 && state == VIR_DOMAIN_RUNNING;
}

/* The console alone is no proof: a live guest may be displaying an old log. */
static bool is_halted_by_panic(const struct hypervisor *h, virDomainPtr dom)
{
	char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 8];

	(void)snprintf(path, sizeof path, "%s/%s.log", h->config.console_dir, virDomainGetName(dom));
	for (int i = 0; i < PANIC_SAMPLES; i++) {
		char *dump = NULL;
		bool is_panic = health_console_shows_panic(path) && is_executing(dom) &&
				virDomainQemuMonitorCommand(dom, "info registers -a", &dump,
							    VIR_DOMAIN_QEMU_MONITOR_COMMAND_HMP) == 0 &&
				health_registers_show_panic(dump);

		free(dump);
		if (!is_panic)
			return false;
		(void)poll(NULL, 0, PANIC_SAMPLE_PAUSE_MS);
	}
	return true;
}

static void check_agent(virDomainPtr dom, const struct health_check *check, struct hypervisor_event *ev)
{
	int seconds = (int)((check->timeout + USEC_PER_SEC - 1) / USEC_PER_SEC);
	char *response = virDomainQemuAgentCommand(dom, "{\"execute\": \"guest-ping\"}", seconds, 0);

	if (response) {
		ev->health = HEALTH_PASSED;
	} else if (job_agent_is_unresponsive()) {
		ev->health = HEALTH_FAILED;
		(void)snprintf(ev->text, sizeof ev->text, "qemu-guest-agent is not responding");
	} else {
		ev->health = HEALTH_UNAVAILABLE;
		hypervisor_error(ev->text, sizeof ev->text);
	}
	free(response);
}

/* kedge-init runs the check. While the program is starting, the result stays HEALTH_SKIPPED. The event has a text
 * unless an optional check got no response. */
static void check_image(virDomainPtr dom, const struct health_check *check, struct hypervisor_event *ev)
{
	char *response = virDomainQemuAgentCommand(dom, "{\"execute\": \"kedge-health\"}",
						   (int)(check->timeout / USEC_PER_SEC), 0);

	if (response)
		text_fit(ev->text, sizeof ev->text, "kedge-init");
	if (response ? strstr(response, "\"healthy\"") != NULL : check->is_optional) {
		ev->health = HEALTH_PASSED;
	} else if (!response && !job_agent_is_unresponsive()) {
		ev->health = HEALTH_UNAVAILABLE;
		hypervisor_error(ev->text, sizeof ev->text);
	} else if (!response || strstr(response, "\"unhealthy\"")) {
		ev->health = HEALTH_FAILED;
		(void)snprintf(ev->text, sizeof ev->text, "the container's health check %s",
			       response ? "fails" : "has no result");
	}
	free(response);
}

static enum health_result probe_address(const struct hypervisor *h, const struct hypervisor_vm *vm,
					const struct hypervisor_card *nic, const char *address, struct err *e)
{
	char device[IFNAMSIZ];
	struct lan_path path;
	int rc;

	lan_device(h->config.root, vm->name, nic->slot, device);
	rc = lan_guest_path(device, nic->mac, address, &path, e);
	if (rc < 0)
		return rc == -EHOSTDOWN ? HEALTH_FAILED : HEALTH_UNAVAILABLE;
	if (lan_rules_admit(vm->cards.rules, vm->cards.n_rules, path.source, vm->check.port))
		return health_probe_service(&vm->check, path.interface, address, e);
	(void)err_set(e, -EACCES, "the VM's firewall blocks %s", path.source);
	return HEALTH_UNAVAILABLE;
}

static void check_address(const struct hypervisor *h, const struct hypervisor_vm *vm, const struct hypervisor_card *nic,
			  const char *address, struct hypervisor_event *ev)
{
	enum health_result result;
	struct err e = {0};

	if (ev->health == HEALTH_PASSED || h->stopping)
		return;
	result = probe_address(h, vm, nic, address, &e);
	if (result <= ev->health)
		return;
	ev->health = result;
	if (result == HEALTH_PASSED)
		(void)snprintf(ev->text, sizeof ev->text, "%s", address);
	else
		(void)snprintf(ev->text, sizeof ev->text, "%s port %u: %.150s", address, vm->check.port, e.text);
}

static void check_nic(const struct hypervisor *h, const struct hypervisor_vm *vm, const struct hypervisor_card *nic,
		      struct hypervisor_event *ev)
{
	char list[sizeof vm->addresses], *rest = NULL;

	(void)snprintf(list, sizeof list, "%s", nic->address[0] ? nic->address : vm->addresses);
	for (const char *address = strtok_r(list, ", ", &rest); address; address = strtok_r(NULL, ", ", &rest))
		check_address(h, vm, nic, address, ev);
}

static void check_service(const struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	for (size_t i = 0; i < vm->cards.n; i++)
		check_nic(h, vm, &vm->cards.v[i], ev);
	if (ev->health != HEALTH_SKIPPED)
		return;
	ev->health = HEALTH_UNAVAILABLE;
	(void)snprintf(ev->text, sizeof ev->text, "the guest's address is unknown");
}

void job_examine(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	virDomainPtr dom = h->is_test ? NULL : job_find(h, vm->name, ev);
	const char *crash;

	ev->kind = HYPERVISOR_EXAMINED;
	ev->health = HEALTH_SKIPPED;
	if (!dom)
		return;
	crash = firmware_failure(h, vm->name); /* first: QEMU may be blocked on it */
	if (!crash)
		crash = is_halted_by_panic(h, dom) ? PANIC : job_crash_reason(dom);
	if (crash) {
		ev->health = HEALTH_CRASHED;
		(void)snprintf(ev->text, sizeof ev->text, "%s", crash);
	} else if (vm->check.type != HEALTH_NONE && is_executing(dom)) {
		if (vm->check.type == HEALTH_AGENT)
			check_agent(dom, &vm->check, ev);
		else if (vm->check.type == HEALTH_IMAGE)
			check_image(dom, &vm->check, ev);
		else
			check_service(h, vm, ev);
	}
	(void)virDomainFree(dom);
}
