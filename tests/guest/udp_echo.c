/* SPDX-License-Identifier: Apache-2.0
 * A first program for the test guest: it starts a UDP server that responds with the kernel parameter `reply`. */
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int main(void)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7)};
	const char *reply = getenv("reply");
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	socklen_t size = sizeof address;

	if (!reply || bind(fd, (struct sockaddr *)&address, size) < 0)
		return 1;
	if (fork() > 0)
		return execl("/init", "/init", (char *)NULL);
	while (recvfrom(fd, &(char){0}, 1, 0, (struct sockaddr *)&address, &size) >= 0)
		(void)sendto(fd, reply, strlen(reply), 0, (struct sockaddr *)&address, size);
	return 1;
}
