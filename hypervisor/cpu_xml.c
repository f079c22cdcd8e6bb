/* SPDX-License-Identifier: Apache-2.0
 * The CPU of a domain, and the models that this node can provide. */
#include "hypervisor/cpu_xml.h"

#include "base/cpu_levels.h"
#include "hypervisor/qos_xml.h"

#include <string.h>

#ifdef __x86_64__
#include <sys/platform/x86.h>
#define HAS(feature) CPU_FEATURE_ACTIVE(feature)
#define HAS_AVX512VL __builtin_cpu_supports("avx512vl") /* glibc 2.36 shifts into the sign bit for this one */
#else
#define HAS(feature) false
#define HAS_AVX512VL false
#endif

#define BASELINE_ADDRESS_BITS 39

/* QEMU does not emulate AVX-512. */
uint32_t cpu_host_level(bool is_kvm)
{
	const bool v3[] = {HAS(AVX), HAS(AVX2), HAS(BMI1), HAS(BMI2), HAS(F16C), HAS(FMA), HAS(LZCNT), HAS(MOVBE)};
	const bool v4[] = {is_kvm, HAS(AVX512F), HAS(AVX512BW), HAS(AVX512CD), HAS(AVX512DQ), HAS_AVX512VL};

	if (memchr(v3, false, sizeof v3))
		return 2;
	return memchr(v4, false, sizeof v4) ? 3 : 4;
}

/* QEMU's default model lacks x86-64-v2, which RHEL 9 requires. Five-level paging is slow to emulate. */
static void add_emulated_cpu(xmlNodePtr domain)
{
	xmlNodePtr cpu = child(domain, "cpu", NULL), feature = child(cpu, "feature", NULL);

	attribute(cpu, "mode", "maximum");
	attribute(feature, "policy", "disable");
	attribute(feature, "name", "la57");
}

static void add_cpu_features(xmlNodePtr cpu, const char *policy, const char *const *names)
{
	for (; *names; names++) {
		xmlNodePtr feature = child(cpu, "feature", NULL);

		attribute(feature, "policy", policy);
		attribute(feature, "name", *names);
	}
}

static bool is_intel(void)
{
#ifdef __x86_64__
	return __builtin_cpu_is("intel");
#else
	return false;
#endif
}

/* KVM emulates Intel's ARCH_CAPABILITIES register on AMD too, where Windows does not expect it and can crash. */
static void add_host_cpu(xmlNodePtr domain)
{
	static const char *const intel_only[] = {"arch-capabilities", NULL};
	xmlNodePtr cpu = child(domain, "cpu", NULL);

	attribute(cpu, "mode", "host-passthrough");
	attribute(cpu, "migratable", "on");
	if (!is_intel())
		add_cpu_features(cpu, "disable", intel_only);
}

/* What current microcode offers on the vendor's older CPUs too. A guest never migrates between vendors. */
static const char *const *speculation_controls(void)
{
	static const char *const amd[] = {"ibpb", "virt-ssbd", NULL};
	static const char *const intel[] = {"spec-ctrl", "ssbd", "md-clear", NULL};

	return is_intel() ? intel : amd;
}

/* x86-64-v2. libvirt's own check would trip over svm, which its definition of qemu64 has and QEMU's has not. Without
 * the check, QEMU omits what the host lacks, so the additions of version 3 never prevent a start. */
static void add_baseline_cpu(xmlNodePtr domain, bool is_version_3, bool is_kvm)
{
	static const char *const v2[] = {CPU_FEATURES_V2, NULL};
	static const char *const crypto[] = {CPU_FEATURES_CRYPTO, NULL}, *const nested[] = {"svm", NULL};
	xmlNodePtr cpu = child(domain, "cpu", NULL);

	attribute(cpu, "mode", "custom");
	attribute(cpu, "check", "none");
	attribute(child(cpu, "model", "qemu64"), "fallback", "forbid");
	add_cpu_features(cpu, "require", v2);
	add_cpu_features(cpu, "disable", nested);
	if (is_version_3)
		add_cpu_features(cpu, "require", crypto);
	if (is_version_3 && is_kvm)
		add_cpu_features(cpu, "require", speculation_controls());
}

/* QEMU's default of 40 bits exceeds what many Core and Atom CPUs have, and it reports 40 on those too. */
static void limit_address_width(xmlNodePtr cpu, const struct hypervisor_vm *vm)
{
	const uint64_t memory_max = 1ULL << (BASELINE_ADDRESS_BITS - 2);
	xmlNodePtr width;

	if (vm->memory_bytes > memory_max || vm->platform.qos.max_memory > memory_max || vm->hostdevs.n > 0)
		return;
	width = child(cpu, "maxphysaddr", NULL);
	attribute(width, "mode", "emulate");
	number_attribute(width, "bits", BASELINE_ADDRESS_BITS);
}

/* Desktop editions of Windows use one or two sockets. The cores include those that can be hot-plugged. */
static void add_topology(xmlNodePtr cpu, const struct hypervisor_vm *vm)
{
	xmlNodePtr topology = child(cpu, "topology", NULL);
	uint32_t wanted = vm->platform.sockets, sockets = wanted && qos_all_vcpus(vm) % wanted == 0 ? wanted : 1;

	number_attribute(topology, "sockets", sockets);
	number_attribute(topology, "cores", qos_all_vcpus(vm) / sockets);
	number_attribute(topology, "threads", 1);
}

/* A node below the level gets no such VM. RDRAND is no part of it, but such CPUs have it. */
static void add_level(xmlNodePtr cpu, uint32_t level)
{
	static const char *const v3[] = {CPU_FEATURES_V3, NULL};
	static const char *const v4[] = {CPU_FEATURES_V4, NULL};

	if (level >= 3)
		add_cpu_features(cpu, "require", v3);
	if (level >= 4)
		add_cpu_features(cpu, "require", v4);
}

/* Windows starts its own hypervisor when it can, and then fails to boot on some CPUs. The models already lack svm. */
static void hide_nesting(xmlNodePtr cpu, bool is_model)
{
	add_cpu_features(cpu, "disable", (const char *const[]){"vmx", is_model ? NULL : "svm", NULL});
}

void cpu_add(xmlNodePtr domain, const struct hypervisor_vm *vm, bool is_kvm)
{
	if (vm->cpu_level) {
		add_baseline_cpu(domain, vm->platform.is_version_3, is_kvm);
		add_level(find_child(domain, "cpu"), vm->cpu_level);
		limit_address_width(find_child(domain, "cpu"), vm);
	} else if (is_kvm) {
		add_host_cpu(domain);
	} else {
		add_emulated_cpu(domain);
	}
	if (vm->platform.is_version_3 || vm->platform.sockets > 1)
		add_topology(find_child(domain, "cpu"), vm);
	if (vm->platform.hides_nesting)
		hide_nesting(find_child(domain, "cpu"), vm->cpu_level > 0);
}
