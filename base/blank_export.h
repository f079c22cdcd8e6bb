/* SPDX-License-Identifier: Apache-2.0
 * The engine's export for rehearsals, which reads as zeroes and discards writes. */
#ifndef KEDGE_BASE_BLANK_EXPORT_H
#define KEDGE_BASE_BLANK_EXPORT_H

#define NBD_BLANK_EXPORT "_blank" /* no volume's name begins with an underscore */
#define NBD_BLANK_BYTES  (1ULL << 30)

#endif
