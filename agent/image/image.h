/* SPDX-License-Identifier: Apache-2.0
 * What is made from files: the images, kernels and initrds on this node, and the disks for cloud-init. */
#ifndef KEDGE_IMAGE_IMAGE_H
#define KEDGE_IMAGE_IMAGE_H

#include "agent/image/image_file.h"
#include "agent/image/images.h"
#include "agent/image/network_config.h"
#include "agent/image/seed_file.h"

#endif
