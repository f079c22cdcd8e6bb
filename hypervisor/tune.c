/* SPDX-License-Identifier: Apache-2.0
 * Gives a running guest its size and its limits. vCPUs and memory are added but never unplugged, which many guests
 * cannot do: surplus memory goes into the balloon, and hypervisor/online.c takes surplus vCPUs offline. */
#include "hypervisor/jobs.h"

#include "hypervisor/running.h"
#include "hypervisor/scope.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define QUOTA_PERIOD_US 20000
#define DEFAULT_WEIGHT  100

struct tuning {
	virDomainPtr dom;
	int32_t pid;
	xmlDocPtr definition;
	const struct hypervisor_vm *vm;
	const struct hypervisor_qos *qos;
	struct hypervisor_event *ev;
};

static void fail(const struct tuning *t, const char *field, const char *reason)
{
	if (t->ev->code == 0)
		(void)snprintf(t->ev->text, sizeof t->ev->text, "%s: %.200s", field, reason);
	t->ev->code = -EIO;
}

static bool check(const struct tuning *t, const char *field, int rc)
{
	char reason[sizeof t->ev->text];

	if (rc >= 0)
		return true;
	hypervisor_error(reason, sizeof reason);
	fail(t, field, reason);
	return false;
}

static uint64_t number_at(const struct tuning *t, const char *path)
{
	char text[RUNNING_TEXT_BYTES];

	return running_text(t->definition, text, "%s", path) ? strtoull(text, NULL, 10) : 0;
}

static bool may_grow(const struct tuning *t, const char *field)
{
	if (t->qos->is_node_full)
		fail(t, field, "its node has no capacity for the new size");
	return !t->qos->is_node_full;
}

/* Returns how many are plugged in. */
static uint32_t add_vcpus(const struct tuning *t)
{
	uint32_t most = (uint32_t)number_at(t, "../vcpu"), has = (uint32_t)number_at(t, "../vcpu/@current");
	uint32_t wanted = t->vm->vcpus < most ? t->vm->vcpus : most;

	has = has ? has : most;
	if (t->qos->max_vcpus && wanted > has && may_grow(t, "vcpus") &&
	    check(t, "vcpus", virDomainSetVcpusFlags(t->dom, wanted, VIR_DOMAIN_AFFECT_LIVE)))
		return wanted;
	return has;
}

/* In KiB. Only a guest that was started with a maximum reports statistics. */
static void set_memory(const struct tuning *t)
{
	uint64_t has = number_at(t, "../memory"), wanted = t->vm->memory_bytes >> 10;
	char module[128];

	if (!t->qos->max_memory || !number_at(t, "memballoon/stats/@period"))
		return;
	(void)snprintf(module, sizeof module,
		       "<memory model='dimm'><target><size>%llu</size><node>0</node></target></memory>",
		       (unsigned long long)(wanted - has));
	if (wanted > has && wanted <= number_at(t, "../maxMemory") && may_grow(t, "memory") &&
	    check(t, "memory", virDomainAttachDeviceFlags(t->dom, module, VIR_DOMAIN_AFFECT_LIVE)))
		has = wanted;
	(void)check(t, "memory", virDomainSetMemoryFlags(t->dom, wanted < has ? wanted : has, VIR_DOMAIN_AFFECT_LIVE));
}

/* libvirt passes the number to the kernel as it is, whose default is 1024 with cgroup v1. The quota is per vCPU, so
 * that QEMU's other threads keep serving disks and libvirt. */
static void set_cpu_share(const struct tuning *t)
{
	unsigned long long unit = access("/sys/fs/cgroup/cgroup.controllers", F_OK) == 0 ? DEFAULT_WEIGHT : 1024;
	uint32_t weight = t->qos->cpu_weight ? t->qos->cpu_weight : DEFAULT_WEIGHT;
	virTypedParameter shares = {
		VIR_DOMAIN_SCHEDULER_CPU_SHARES, VIR_TYPED_PARAM_ULLONG, {.ul = unit * weight / DEFAULT_WEIGHT}};
	virTypedParameter quota[] = {
		{VIR_DOMAIN_SCHEDULER_VCPU_PERIOD, VIR_TYPED_PARAM_ULLONG, {.ul = QUOTA_PERIOD_US}},
		{VIR_DOMAIN_SCHEDULER_VCPU_QUOTA,
		 VIR_TYPED_PARAM_LLONG,
		 {.l = t->qos->cpu_limit ? (long long)t->qos->cpu_limit * QUOTA_PERIOD_US / 100 : -1}}};

	if (t->qos->cpu_weight || number_at(t, "../cputune/shares"))
		(void)check(t, "qos.cpu-weight",
			    virDomainSetSchedulerParametersFlags(t->dom, &shares, 1, VIR_DOMAIN_AFFECT_LIVE));
	if (t->qos->cpu_limit || number_at(t, "../cputune/quota"))
		(void)check(t, "qos.cpu-limit",
			    virDomainSetSchedulerParametersFlags(t->dom, quota, 2, VIR_DOMAIN_AFFECT_LIVE));
}

static cpu_set_t nth_cpu(const cpu_set_t *cpus, uint32_t n)
{
	cpu_set_t one = {0};

	for (size_t cpu = 0; cpu < CPU_SETSIZE; cpu++)
		if (CPU_ISSET(cpu, cpus) && n-- == 0)
			CPU_SET(cpu, &one);
	return one;
}

static void pin_vcpus(const struct tuning *t, uint32_t plugged)
{
	cpu_set_t all = {0}, pins;
	unsigned char *online = NULL;
	int n_cpus;

	if (!CPU_COUNT(&t->qos->pins) && !running_text(t->definition, NULL, "../cputune/vcpupin/@cpuset") &&
	    !scope_has_cpuset(t->pid))
		return;
	n_cpus = virNodeGetCPUMap(virDomainGetConnect(t->dom), &online, NULL, 0);
	for (int cpu = 0; cpu < n_cpus; cpu++)
		if (VIR_CPU_USED(online, cpu))
			CPU_SET(cpu, &all);
	free(online);
	CPU_AND(&pins, &all, &t->qos->pins);
	if (!CPU_EQUAL(&pins, &t->qos->pins)) {
		fail(t, "qos.cpu-pins", "its node lacks one of these CPUs");
		CPU_ZERO(&pins);
	}
	for (uint32_t i = 0; i < plugged; i++) {
		cpu_set_t cpus = CPU_COUNT(&pins) ? pins : all;

		if ((uint32_t)CPU_COUNT(&pins) == t->vm->vcpus)
			cpus = nth_cpu(&pins, i % t->vm->vcpus);
		(void)check(
			t, "qos.cpu-pins",
			virDomainPinVcpuFlags(t->dom, i, (unsigned char *)&cpus, sizeof cpus, VIR_DOMAIN_AFFECT_LIVE));
	}
}

static void limit_disks(const struct tuning *t)
{
	virTypedParameter limits[] = {
		{VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_IOPS_SEC, VIR_TYPED_PARAM_ULLONG, {.ul = t->qos->disk_iops}},
		{VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_BYTES_SEC, VIR_TYPED_PARAM_ULLONG, {.ul = t->qos->disk_bandwidth}}};
	char target[RUNNING_TEXT_BYTES];

	if (!t->qos->disk_iops && !t->qos->disk_bandwidth && !running_text(t->definition, NULL, "disk/iotune/*"))
		return;
	for (unsigned i = 1; running_text(t->definition, target, "disk[@type='network'][%u]/target/@dev", i); i++)
		(void)check(t, "qos", virDomainSetBlockIoTune(t->dom, target, limits, 2, VIR_DOMAIN_AFFECT_LIVE));
}

void job_tune(struct hypervisor *h, const struct hypervisor_vm *vm, struct hypervisor_event *ev)
{
	struct tuning t = {.dom = job_find(h, vm->name, ev), .vm = vm, .qos = &vm->platform.qos, .ev = ev};

	ev->kind = HYPERVISOR_TUNED;
	t.pid = job_pid(h, vm->name);
	t.definition = running_load(t.dom, ev);
	if (t.definition) {
		pin_vcpus(&t, add_vcpus(&t));
		set_memory(&t);
		set_cpu_share(&t);
		limit_disks(&t);
	}
	xmlFreeDoc(t.definition);
	if (t.dom)
		(void)virDomainFree(t.dom);
}
