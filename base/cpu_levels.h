/* SPDX-License-Identifier: Apache-2.0
 * The features that make QEMU's model qemu64 a CPU of each x86-64 level, as libvirt names them. */
#ifndef KEDGE_BASE_CPU_LEVELS_H
#define KEDGE_BASE_CPU_LEVELS_H

#define CPU_FEATURES_V2     "cx16", "lahf_lm", "pni", "popcnt", "sse4.1", "sse4.2", "ssse3"
#define CPU_FEATURES_CRYPTO "aes", "pclmuldq"
#define CPU_FEATURES_V3     "abm", "avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "movbe", "rdrand", "xsave"
#define CPU_FEATURES_V4     "avx512bw", "avx512cd", "avx512dq", "avx512f", "avx512vl"

#endif
