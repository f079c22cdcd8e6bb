/* SPDX-License-Identifier: Apache-2.0
 * Prompts on the terminal, and restores its echo after Ctrl-C. */
#include "cli/arguments/prompt.h"

#include "cli/arguments/input.h"
#include "cli/command.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

static struct termios saved_terminal;

static void restore_and_exit(int number)
{
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &saved_terminal);
	_exit(128 + number);
}

void user_prompt(const char *prompt, bool is_secret, char ret[PASSWORD_LINE_BYTES])
{
	struct termios mode;

	if (tcgetattr(STDIN_FILENO, &saved_terminal) < 0) {
		(void)input_read_line(ret, PASSWORD_LINE_BYTES);
		return;
	}
	mode = saved_terminal;
	if (is_secret)
		mode.c_lflag = (mode.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
	deadline_disarm();
	(void)signal(SIGINT, restore_and_exit);
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &mode);
	(void)fputs(prompt, stderr);
	(void)input_read_line(ret, PASSWORD_LINE_BYTES);
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &saved_terminal);
	(void)signal(SIGINT, SIG_DFL);
	deadline_restart();
}

int prompt_new_password(char ret[PASSWORD_LINE_BYTES], struct err *e)
{
	char again[PASSWORD_LINE_BYTES];

	user_prompt("New password: ", true, ret);
	if (!isatty(STDIN_FILENO))
		return 0;
	user_prompt("Repeat it: ", true, again);
	return strcmp(ret, again) == 0 ? 0 : err_set(e, PROTO_E_INVALID, "the passwords differ; nothing was changed");
}
