// SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only
/*
 * Sets the carrier of an interface, which User-Mode Linux's network driver never changes:
 *
 *   echo 1 off > /sys/module/lab_carrier/parameters/link
 *
 * The number is N of the kernel's argument vecN, so it stays the same when the interface is renamed.
 */
#include <linux/module.h>
#include <linux/netdevice.h>
#include <linux/platform_device.h>
#include <linux/rtnetlink.h>

static int set_link(const char *text, const struct kernel_param *parameter) {
  struct net_device *device;
  struct net *net;
  char state[4], name[32];
  int number, error = -ENODEV;
  bool is_on;
  if (sscanf(text, "%d %3s", &number, state) != 2 || kstrtobool(state, &is_on)) return -EINVAL;
  snprintf(name, sizeof name, "uml-vector.%d", number);
  rtnl_lock();
  for_each_net(net) for_each_netdev(net, device) {
    if (!device->dev.parent || strcmp(dev_name(device->dev.parent), name) != 0) continue;
    if (is_on) netif_carrier_on(device);
    else netif_carrier_off(device);
    error = 0;
  }
  rtnl_unlock();
  return error;
}

static const struct kernel_param_ops link_operations = {.set = set_link};
module_param_cb(link, &link_operations, NULL, 0200);
MODULE_DESCRIPTION("Carrier of the vector driver's interfaces");
MODULE_LICENSE("GPL and additional rights");
