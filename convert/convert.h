/* SPDX-License-Identifier: Apache-2.0
 * The disk formats and VM descriptors of other hypervisors, for the CLI. All input is untrusted.
 *
 * Every function blocks. Failures are a PROTO_E_* with one line of text, which may quote the input. */
#ifndef KEDGE_CONVERT_CONVERT_H
#define KEDGE_CONVERT_CONVERT_H

#include "convert/disk.h"
#include "convert/machine.h"
#include "convert/output.h"
#include "convert/package.h"

#endif
