/* SPDX-License-Identifier: Apache-2.0
 * Makes text from another program safe to store and to print. */
#ifndef KEDGE_BASE_MASK_H
#define KEDGE_BASE_MASK_H

/* [any] Replace invalid UTF-8, and control characters that are not in @allowed, with question marks. */
void mask_text(char *text, const char *allowed);

/* [any] Replace with asterisks what @text quotes of @secret: all of it, or any eight bytes in a row, also in
 * Base64 and with the escapes of URLs or JSON. That hides a truncated or wrapped quotation too. */
void mask_secret(char *text, const char *secret);

#endif
