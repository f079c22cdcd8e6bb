/* SPDX-License-Identifier: Apache-2.0
 * The disk formats and VM descriptors of other hypervisors, for the CLI. All input is untrusted.
 *
 * Every function blocks. Failures are a PROTO_E_* with one line of text, which may quote the input. */
#ifndef KEDGE_CONVERT_CONVERT_H
#define KEDGE_CONVERT_CONVERT_H

#include "cli/convert/disk.h"
#include "cli/convert/machine.h"
#include "cli/convert/mirror.h"
#include "cli/convert/output.h"
#include "cli/convert/package.h"
#include "cli/convert/qemu_host.h"
#include "cli/convert/receiver.h"
#include "cli/convert/target.h"
#include "cli/convert/vma.h"

#endif
