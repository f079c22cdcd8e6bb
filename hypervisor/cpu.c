/* SPDX-License-Identifier: Apache-2.0
 * Whether one virtual CPU can stand in for another. Additional features are accepted, so that guests can move to a
 * node with a newer kernel or microcode. */
#include "hypervisor/cpu.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define REMEDY        "; set cpu: %s and restart the VM"
#define LEVEL_3       0x128LL                  /* in EBX of CPUID leaf 7: BMI1, AVX2 and BMI2 */
#define LEVEL_4       (LEVEL_3 | 0xd0030000LL) /* and AVX-512 F, DQ, CD, BW and VL */
#define TSC_TOLERANCE 200 /* one part in so many: identical hosts calibrate slightly different frequencies */

static bool has_same(const json_t *a, const json_t *b, const char *key)
{
	const json_t *x = json_object_get(a, key), *y = json_object_get(b, key);

	return x == y || json_equal(x, y);
}

static json_int_t number_of(const json_t *word, const char *key)
{
	return json_integer_value(json_object_get(word, key));
}

static bool is_same_word(const json_t *a, const json_t *b)
{
	return has_same(a, b, "cpuid-input-eax") && has_same(a, b, "cpuid-input-ecx") &&
	       has_same(a, b, "cpuid-register");
}

static json_int_t extended_features(const json_t *cpu)
{
	const json_t *words = json_object_get(cpu, "words");

	for (size_t i = 0; i < json_array_size(words); i++) {
		const json_t *word = json_array_get(words, i);
		const char *name = json_string_value(json_object_get(word, "cpuid-register"));

		if (number_of(word, "cpuid-input-eax") == 7 && number_of(word, "cpuid-input-ecx") == 0 && name &&
		    strcmp(name, "EBX") == 0)
			return number_of(word, "features");
	}
	return 0;
}

static const char *shared_model(const json_t *source, const json_t *target)
{
	json_int_t shared = extended_features(source) & extended_features(target);

	if ((shared & LEVEL_4) == LEVEL_4)
		return "x86-64-v4";
	return (shared & LEVEL_3) == LEVEL_3 ? "x86-64-v3" : "baseline";
}

/* QEMU only warns, and the guest's time stamp counter would change its rate. */
static int compare_tsc(const json_t *source, const json_t *target, struct err *e)
{
	long long needed = number_of(source, "tsc_hz"), offered = number_of(target, "tsc_hz");

	if (needed <= 0 || offered <= 0 || json_is_true(json_object_get(target, "scales_tsc")) ||
	    llabs(needed - offered) <= needed / TSC_TOLERANCE)
		return 0;
	return err_set(e, -ENOTSUP,
		       "the CPU cannot scale its TSC from %lld to %lld MHz; the VM can only be restarted there",
		       offered / 1000000, needed / 1000000);
}

/* Firmware puts PCI devices at the top of the address space that it has seen. */
static int compare_width(const json_t *source, const json_t *target, struct err *e)
{
	long long needed = number_of(source, "address_bits"), offered = number_of(target, "address_bits");

	if (offered >= needed)
		return 0;
	return err_set(e, -ENOTSUP, "the CPU has %lld physical address bits, but the guest has %lld" REMEDY, offered,
		       needed, shared_model(source, target));
}

int cpu_compare(const json_t *source, const json_t *target, struct err *e)
{
	const json_t *needed = json_object_get(source, "words"), *offered = json_object_get(target, "words");

	if (!has_same(source, target, "vendor"))
		return err_set(e, -ENOTSUP, "the CPU is from another vendor; the VM can only be restarted there");
	for (size_t i = 0; i < json_array_size(needed); i++) {
		const json_t *word = json_array_get(needed, i);
		json_int_t missing = number_of(word, "features");

		for (size_t k = 0; k < json_array_size(offered); k++)
			if (is_same_word(word, json_array_get(offered, k)))
				missing &= ~number_of(json_array_get(offered, k), "features");
		if (missing)
			return err_set(e, -ENOTSUP, "the CPU lacks features 0x%llx of CPUID leaf 0x%llx" REMEDY,
				       (unsigned long long)missing,
				       (unsigned long long)number_of(word, "cpuid-input-eax"),
				       shared_model(source, target));
	}
	return compare_width(source, target, e) < 0 ? -ENOTSUP : compare_tsc(source, target, e);
}
