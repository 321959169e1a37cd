/* SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-only */
/*
 * Included before nf_tables_api.c. A request for something that was left out of this kernel, such as the family arp or a
 * conntrack zone, only returns EOPNOTSUPP. This also asks for a module that does not exist, which lvslab notices.
 */
#include <linux/kmod.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

static const struct nfnl_callback *lab_callbacks;

static int lab_call(struct sk_buff *request, const struct nfnl_info *info, const struct nlattr *const attributes[]) {
  int result = lab_callbacks[NFNL_MSG_TYPE(info->nlh->nlmsg_type)].call(request, info, attributes);
  if (result == -EOPNOTSUPP) request_module_nowait("nft-unsupported");
  return result;
}

static int lab_register(const struct nfnetlink_subsystem *original) {
  static struct nfnl_callback callbacks[NFT_MSG_MAX];
  static struct nfnetlink_subsystem subsystem;
  lab_callbacks = original->cb;
  for (int i = 0; i < NFT_MSG_MAX; i++) {
    callbacks[i] = original->cb[i];
    /* Only a request that changes the rules is in a batch. */
    if (callbacks[i].call && callbacks[i].type == NFNL_CB_BATCH) callbacks[i].call = lab_call;
  }
  subsystem = *original;
  subsystem.cb = callbacks;
  return nfnetlink_subsys_register(&subsystem);
}

#define nfnetlink_subsys_register lab_register
