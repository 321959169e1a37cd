/*
 * Sequential source port allocation: a port is reused only after all others, minutes later.
 *
 * The kernel reshuffles ports every ten seconds (secure_ipv4_port_ephemeral) and may choose one that a client had
 * seconds ago. A director still knows that earlier connection, and if the connection's real server has been removed, it
 * drops the packets (unless expire_nodest_conn is set): this is how LVS works, and many clients with few connections
 * each would not notice it.
 */
#define FIRST_PORT 10000
#define LAST_PORT 32767 /* below the kernel's ephemeral range */
#define PORTS_FILE "/run/ports"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

/*
 * Returns the node's next port, across all its programs; 0, which lets the kernel choose, if it cannot be determined.
 */
static unsigned short next_port(void) {
  static _Atomic unsigned *count = MAP_FAILED;
  if (count == MAP_FAILED) {
    int fd = open(PORTS_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0) return 0;
    if (ftruncate(fd, sizeof *count) == 0) count = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
  }
  if (count == MAP_FAILED) return 0;
  return (unsigned short)(FIRST_PORT + (*count)++ % (LAST_PORT - FIRST_PORT + 1));
}

/* Binds a socket to an address (with its family set, otherwise empty for any) and the next unused port. */
static int bind_next_port(int fd, struct sockaddr_storage *local, socklen_t size) {
  for (;;) {
    unsigned short port = next_port();
    /* The port has the same offset in both. */
    ((struct sockaddr_in *)local)->sin_port = htons(port);
    if (bind(fd, (struct sockaddr *)local, size) == 0) return 0;
    if (errno != EADDRINUSE || port == 0) return -1;
  }
}
