/* SPDX-License-Identifier: Apache-2.0
 * Reads passwords and other answers from the terminal, or else from standard input. */
#ifndef KEDGE_CLI_PROMPT_H
#define KEDGE_CLI_PROMPT_H

#include "base/base.h"

constexpr size_t PASSWORD_LINE_BYTES = 1100; /* more than the server accepts, so that it refuses a truncated line */

/* Reads a line. Only a terminal gets the @prompt, and does not echo a secret. */
void user_prompt(const char *prompt, bool is_secret, char ret[PASSWORD_LINE_BYTES]);

/* Reads a new password; twice on a terminal. */
[[nodiscard]] int prompt_new_password(char ret[PASSWORD_LINE_BYTES], struct err *e);

#endif
