/*
 * vhost.so is preloaded into DPVS on a kernel without vhost-net, such as User-Mode Linux. A KNI device is a tap, and
 * vhost-net copies frames between it and the rings of a virtio-user port. Here, a thread for each ring does that, so
 * /dev/vhost-net can be any character device.
 *
 * No feature is offered, which leaves split rings with plain chains of descriptors (virtio 1.2, section 2.7). Their
 * addresses are those of this process.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/vhost.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { DESCRIPTORS_MAX = 1024, CHAIN_MAX = 64 };
enum { FROM_KERNEL, TO_KERNEL, RINGS_PER_DEVICE };

struct ring {
  struct vring vring;
  unsigned direction;
  int kick; /* the eventfd that DPDK signals after it has added buffers */
  int tap;
  int is_running;
  pthread_t thread;
};

/* By the file descriptor of the device. */
static struct ring rings[DESCRIPTORS_MAX][RINGS_PER_DEVICE];

/* Returns 0 if the descriptor has an error instead, as after the deletion of a tap. */
static int await_input(int fd) {
  struct pollfd input = {.fd = fd, .events = POLLIN};
  return poll(&input, 1, -1) < 0 || !(input.revents & (POLLERR | POLLNVAL));
}

/* Returns the number of buffers in the chain. */
static int list_buffers(const struct vring *vring, uint16_t index, struct iovec *buffers) {
  for (int count = 0;; index = vring->desc[index].next) {
    buffers[count++] = (struct iovec){(void *)(uintptr_t)vring->desc[index].addr, vring->desc[index].len};
    if (!(vring->desc[index].flags & VRING_DESC_F_NEXT) || count == CHAIN_MAX) return count;
  }
}

static void *copy_frames(void *argument) {
  const struct ring *ring = argument;
  const struct vring *vring = &ring->vring;
  for (uint16_t next = vring->used->idx;; next++) {
    while (next == __atomic_load_n(&vring->avail->idx, __ATOMIC_ACQUIRE)) {
      if (!await_input(ring->kick)) return NULL;
      eventfd_read(ring->kick, &(eventfd_t){0});
    }
    struct iovec buffers[CHAIN_MAX];
    const uint16_t head = vring->avail->ring[next % vring->num];
    const int count = list_buffers(vring, head, buffers);
    ssize_t received = 0;
    if (ring->direction == TO_KERNEL) {
      /* A tap that is down drops the frame. */
      (void)!writev(ring->tap, buffers, count);
    } else {
      while ((received = readv(ring->tap, buffers, count)) < 0)
        if (!await_input(ring->tap)) return NULL;
    }
    vring->used->ring[next % vring->num] = (struct vring_used_elem){head, received};
    __atomic_store_n(&vring->used->idx, next + 1, __ATOMIC_RELEASE);
  }
}

/* Connects a ring to a tap, or to none if that is -1. */
static int set_backend(struct ring *ring, const struct vhost_vring_file *backend) {
  if (ring->is_running) {
    pthread_cancel(ring->thread);
    pthread_join(ring->thread, NULL);
    ring->is_running = 0;
  }
  if (backend->fd < 0) return 0;
  ring->tap = backend->fd;
  ring->direction = backend->index;
  errno = pthread_create(&ring->thread, NULL, copy_frames, ring);
  ring->is_running = errno == 0;
  return ring->is_running ? 0 : -1;
}

static int control_device(struct ring *device, unsigned long request, void *argument) {
  const struct vhost_vring_state *state = argument;
  const struct vhost_vring_addr *addresses = argument;
  const struct vhost_vring_file *file = argument;
  switch (request) {
    case VHOST_GET_FEATURES:
      *(uint64_t *)argument = 0;
      return 0;
    case VHOST_SET_VRING_NUM:
      device[state->index].vring.num = state->num;
      return 0;
    case VHOST_SET_VRING_ADDR:
      device[addresses->index].vring.desc = (void *)(uintptr_t)addresses->desc_user_addr;
      device[addresses->index].vring.avail = (void *)(uintptr_t)addresses->avail_user_addr;
      device[addresses->index].vring.used = (void *)(uintptr_t)addresses->used_user_addr;
      return 0;
    case VHOST_SET_VRING_KICK:
      device[file->index].kick = file->fd;
      return 0;
    case VHOST_NET_SET_BACKEND:
      return set_backend(&device[file->index], file);
    default:
      /* A driver that polls in the same process needs no owner, memory table or interrupts. */
      return 0;
  }
}

int ioctl(int fd, unsigned long request, ...) {
  va_list arguments;
  va_start(arguments, request);
  void *argument = va_arg(arguments, void *);
  va_end(arguments);
  const int is_vhost = _IOC_TYPE(request) == VHOST_VIRTIO && fd >= 0 && fd < DESCRIPTORS_MAX;
  return is_vhost ? control_device(rings[fd], request, argument) : syscall(SYS_ioctl, fd, request, argument);
}
