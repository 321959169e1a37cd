/*
 * Reads the IPVS table. The format follows `ipvsadm -Ln` and `ipvsadm -L --timeout`, with four extra real server
 * columns: new connections per second, the tunnel as in `--tun-info`, and the upper and lower threshold.
 *   TCP 10.0.0.100:80 rr persistent 50
 *   -> 10.0.0.2:80 Masq 100 0 215 10 n/a 0 0
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/genetlink.h>
#include <linux/ip_vs.h>
#include <linux/netlink.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../common/address.h"
#include "../common/buf.h"
#include "../common/die.h"
#include "monitor.h"

enum { MAX_ATTRIBUTES = 32 };
/* Attribute header size, as a size_t. */
#define HEAD sizeof(struct nlattr)

/* Attributes of one level, by type. */
typedef const struct nlattr *attributes[MAX_ATTRIBUTES];

/* A virtual service. `name` holds the attributes that identify it when querying its real servers. */
struct service {
  uint16_t family;
  struct buf name, line;
};

static int netlink_fd = -1;
static uint16_t ipvs; /* generic netlink family ID, or 0 if unavailable */

static size_t aligned(size_t len) { return (len + NLA_ALIGNTO - 1) / NLA_ALIGNTO * NLA_ALIGNTO; }

static void add_attribute(struct buf *to, int type, const void *data, size_t len) {
  static const char none[NLA_ALIGNTO];
  struct nlattr head = {(uint16_t)(HEAD + len), (uint16_t)type};
  buf_add(to, &head, sizeof head);
  buf_add(to, data, len);
  buf_add(to, none, aligned(len) - len);
}

static const void *value(const struct nlattr *a) { return (const char *)a + HEAD; }

static size_t value_len(const struct nlattr *a) { return a->nla_len - HEAD; }

static uint32_t number(const struct nlattr *a) {
  uint32_t n = 0;
  if (a) memcpy(&n, value(a), value_len(a) < sizeof n ? value_len(a) : sizeof n);
  return n;
}

static void parse_attributes(const void *data, size_t len, attributes out) {
  memset(out, 0, sizeof(attributes));
  for (const char *cursor = data; len >= HEAD;) {
    const struct nlattr *a = (const struct nlattr *)cursor;
    if (a->nla_len < HEAD || a->nla_len > len) return;
    int type = a->nla_type & NLA_TYPE_MASK;
    if (type < MAX_ATTRIBUTES) out[type] = a;
    size_t padded_len = aligned(a->nla_len);
    if (padded_len >= len) return;
    cursor += padded_len;
    len -= padded_len;
  }
}

/* Sends a command and passes the attributes of each reply to `callback`. Returns -1 on error. */
static int query_netlink(uint16_t family, uint8_t command, int flags, const struct buf *attached, void (*callback)(attributes, void *), void *to) {
  static uint32_t sequence;
  static char response[65536] __attribute__((aligned(NLMSG_ALIGNTO)));
  struct { struct nlmsghdr n; struct genlmsghdr g; } head = {
      {(uint32_t)(sizeof head + attached->len), family, (uint16_t)(NLM_F_REQUEST | flags), ++sequence, 0}, {command, 1, 0}};
  struct buf message = {0};
  buf_add(&message, &head, sizeof head);
  buf_add(&message, attached->data, attached->len);
  ssize_t sent = send(netlink_fd, message.data, message.len, 0);
  buf_free(&message);
  if (sent < 0) return -1;
  for (;;) {
    ssize_t n_read = recv(netlink_fd, response, sizeof response, 0);
    if (n_read < 0 && errno == EINTR) continue;
    if (n_read <= 0) return -1;
    size_t len = (size_t)n_read;
    for (const struct nlmsghdr *n = (void *)response; NLMSG_OK(n, len); n = NLMSG_NEXT(n, len)) {
      if (n->nlmsg_seq != sequence) continue;
      if (n->nlmsg_type == NLMSG_DONE) return 0;
      if (n->nlmsg_type == NLMSG_ERROR) return -1;
      attributes all;
      parse_attributes((const char *)NLMSG_DATA(n) + GENL_HDRLEN, n->nlmsg_len - NLMSG_LENGTH(GENL_HDRLEN), all);
      callback(all, to);
      if (!(n->nlmsg_flags & NLM_F_MULTI)) return 0;
    }
  }
}

static void on_family(attributes all, void *to) { *(uint16_t *)to = (uint16_t)number(all[CTRL_ATTR_FAMILY_ID]); }

/* Resolves the IPVS netlink family, which exists once the module is loaded. */
static void find_ipvs(void) {
  struct buf name = {0};
  add_attribute(&name, CTRL_ATTR_FAMILY_NAME, IPVS_GENL_NAME, sizeof IPVS_GENL_NAME);
  if (query_netlink(GENL_ID_CTRL, CTRL_CMD_GETFAMILY, 0, &name, on_family, &ipvs) < 0) ipvs = 0;
  buf_free(&name);
}

/* Formats the address and port that two attributes have. */
static const char *format_address(uint16_t family, const struct nlattr *address, const struct nlattr *port, char out[ENDPOINT_MAX]) {
  struct in6_addr a = {0};
  size_t len = family == AF_INET ? 4 : 16;
  if (family == AF_INET) a.s6_addr[10] = a.s6_addr[11] = 0xff;
  if (address && value_len(address) >= len) memcpy(a.s6_addr + 16 - len, value(address), len);
  return format_endpoint(&a, (in_port_t)number(port), out);
}

struct list {
  struct service *items;
  size_t n;
};

/* Prints the flags of a service under the names that ipvsadm(8) uses. */
static void print_flags(struct service *s, const char *scheduler, attributes a) {
  static const char *const hash_flags[] = {"fallback", "port"};
  uint32_t flags = number(a[IPVS_SVC_ATTR_FLAGS]), mask = number(a[IPVS_SVC_ATTR_NETMASK]);
  int count = 0, is_hashing = strcmp(scheduler, "sh") == 0 || strcmp(scheduler, "mh") == 0;
  for (int i = 0; i < 3; i++) {
    if (!(flags & ((uint32_t)IP_VS_SVC_F_SCHED1 << i))) continue;
    buf_print(&s->line, "%s", count++ ? "," : " (");
    if (is_hashing && i < 2) buf_print(&s->line, "%s-%s", scheduler, hash_flags[i]);
    else buf_print(&s->line, "flag-%d", i + 1);
  }
  if (count) buf_print(&s->line, ")");
  if (flags & IP_VS_SVC_F_PERSISTENT) {
    buf_print(&s->line, " persistent %u", number(a[IPVS_SVC_ATTR_TIMEOUT]));
    if (s->family == AF_INET && mask != UINT32_MAX) buf_print(&s->line, " mask %d", __builtin_popcount(mask));
    if (s->family == AF_INET6 && mask != 128) buf_print(&s->line, " mask %u", mask);
    if (a[IPVS_SVC_ATTR_PE_NAME]) buf_print(&s->line, " pe %s", (const char *)value(a[IPVS_SVC_ATTR_PE_NAME]));
  }
  if (flags & IP_VS_SVC_F_ONEPACKET) buf_print(&s->line, " ops");
}

static void on_service(attributes all, void *to) {
  struct list *list = to;
  attributes a;
  if (!all[IPVS_CMD_ATTR_SERVICE]) return;
  parse_attributes(value(all[IPVS_CMD_ATTR_SERVICE]), value_len(all[IPVS_CMD_ATTR_SERVICE]), a);
  list->items = reallocarray(list->items, list->n + 1, sizeof *list->items);
  if (!list->items) die("out of memory");
  struct service *s = &list->items[list->n++];
  *s = (struct service){.family = (uint16_t)number(a[IPVS_SVC_ATTR_AF])};
  static const int key_types[] = {IPVS_SVC_ATTR_AF, IPVS_SVC_ATTR_PROTOCOL, IPVS_SVC_ATTR_ADDR, IPVS_SVC_ATTR_PORT, IPVS_SVC_ATTR_FWMARK};
  for (size_t i = 0; i < sizeof key_types / sizeof *key_types; i++)
    if (a[key_types[i]]) add_attribute(&s->name, key_types[i], value(a[key_types[i]]), value_len(a[key_types[i]]));
  const char *scheduler = a[IPVS_SVC_ATTR_SCHED_NAME] ? value(a[IPVS_SVC_ATTR_SCHED_NAME]) : "none";
  uint32_t protocol = number(a[IPVS_SVC_ATTR_PROTOCOL]), mark = number(a[IPVS_SVC_ATTR_FWMARK]);
  char text[ENDPOINT_MAX];
  if (mark) buf_print(&s->line, "FWM %u%s %s", mark, s->family == AF_INET6 ? " IPv6" : "", scheduler);
  else
    buf_print(&s->line, "%s %s %s", protocol == IPPROTO_TCP ? "TCP" : protocol == IPPROTO_UDP ? "UDP" : "SCTP",
              format_address(s->family, a[IPVS_SVC_ATTR_ADDR], a[IPVS_SVC_ATTR_PORT], text), scheduler);
  print_flags(s, scheduler, a);
  buf_print(&s->line, "\n");
}

/* Where the real servers of a service are printed. */
struct table {
  uint16_t family;
  struct snapshot *snapshot;
};

/* Moves text that has no counters into a snapshot. */
static void add_config(struct snapshot *to, struct buf *text) {
  buf_add(&to->config, text->data, text->len);
  buf_add(&to->all, text->data, text->len);
  buf_free(text);
  *text = (struct buf){0};
}

static void on_real_server(attributes all, void *to) {
  static const char *const methods[] = {"Masq", "Local", "Tunnel", "Route", "Bypass"};
  static const char *const tunnels[] = {"ipip", "gue", "gre"};
  struct table *t = to;
  attributes a, stats;
  if (!all[IPVS_CMD_ATTR_DEST]) return;
  parse_attributes(value(all[IPVS_CMD_ATTR_DEST]), value_len(all[IPVS_CMD_ATTR_DEST]), a);
  const struct nlattr *counters = a[IPVS_DEST_ATTR_STATS64] ? a[IPVS_DEST_ATTR_STATS64] : a[IPVS_DEST_ATTR_STATS];
  if (counters) parse_attributes(value(counters), value_len(counters), stats);
  uint32_t method = number(a[IPVS_DEST_ATTR_FWD_METHOD]) & IP_VS_CONN_F_FWD_MASK, tunnel = number(a[IPVS_DEST_ATTR_TUN_TYPE]);
  uint16_t family = a[IPVS_DEST_ATTR_ADDR_FAMILY] ? (uint16_t)number(a[IPVS_DEST_ATTR_ADDR_FAMILY]) : t->family;
  char text[ENDPOINT_MAX];
  struct buf line = {0};
  buf_print(&line, "-> %s %s %u", format_address(family, a[IPVS_DEST_ATTR_ADDR], a[IPVS_DEST_ATTR_PORT], text), method < 5 ? methods[method] : "?",
            number(a[IPVS_DEST_ATTR_WEIGHT]));
  add_config(t->snapshot, &line);
  buf_print(&t->snapshot->all, " %u %u %u", number(a[IPVS_DEST_ATTR_ACTIVE_CONNS]), number(a[IPVS_DEST_ATTR_INACT_CONNS]),
            counters ? number(stats[IPVS_STATS_ATTR_CPS]) : 0);
  buf_print(&line, " %s", method != IP_VS_CONN_F_TUNNEL ? "n/a" : tunnel < 3 ? tunnels[tunnel] : "?");
  if (method == IP_VS_CONN_F_TUNNEL && tunnel != IP_VS_CONN_F_TUNNEL_TYPE_IPIP) {
    uint32_t flags = number(a[IPVS_DEST_ATTR_TUN_FLAGS]);
    if (tunnel == IP_VS_CONN_F_TUNNEL_TYPE_GUE) buf_print(&line, ":%u", ntohs((uint16_t)number(a[IPVS_DEST_ATTR_TUN_PORT])));
    buf_print(&line, ":%s", flags & IP_VS_TUNNEL_ENCAP_FLAG_REMCSUM ? "r+c" : flags & IP_VS_TUNNEL_ENCAP_FLAG_CSUM ? "+c" : "-c");
  }
  buf_print(&line, " %u %u\n", number(a[IPVS_DEST_ATTR_U_THRESH]), number(a[IPVS_DEST_ATTR_L_THRESH]));
  add_config(t->snapshot, &line);
}

static void on_timeouts(attributes a, void *to) {
  struct buf line = {0};
  buf_print(&line, "Timeout (tcp tcpfin udp): %u %u %u\n", number(a[IPVS_CMD_ATTR_TIMEOUT_TCP]), number(a[IPVS_CMD_ATTR_TIMEOUT_TCP_FIN]),
            number(a[IPVS_CMD_ATTR_TIMEOUT_UDP]));
  add_config(to, &line);
}

int read_ipvs(struct snapshot *to) {
  struct list list = {0};
  struct buf none = {0};
  if (netlink_fd < 0) netlink_fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_GENERIC);
  if (netlink_fd < 0) die("netlink: %s", strerror(errno));
  if (!ipvs) find_ipvs();
  if (!ipvs) return 0; /* without the module, the table is empty */
  int status = query_netlink(ipvs, IPVS_CMD_GET_SERVICE, NLM_F_DUMP, &none, on_service, &list);
  for (size_t i = 0; i < list.n; i++) {
    struct service *s = &list.items[i];
    struct buf query = {0};
    add_attribute(&query, IPVS_CMD_ATTR_SERVICE | NLA_F_NESTED, s->name.data, s->name.len);
    add_config(to, &s->line);
    /* If the service is gone, the next poll notices. */
    query_netlink(ipvs, IPVS_CMD_GET_DEST, NLM_F_DUMP, &query, on_real_server, &(struct table){s->family, to});
    buf_free(&query);
    buf_free(&s->name);
  }
  free(list.items);
  if (status == 0) status = query_netlink(ipvs, IPVS_CMD_GET_CONFIG, 0, &none, on_timeouts, to);
  if (status < 0) ipvs = 0;
  return status;
}

/* Returns the length of a real server's line without its last two columns, which count connections. */
static size_t length_without_counters(const char *line, size_t len) {
  for (int i = 0; i < 2; i++) {
    while (len > 0 && line[len - 1] == ' ') len--;
    while (len > 0 && line[len - 1] != ' ') len--;
  }
  return len;
}

int may_ipvs_have_changed(void) {
  static int fd = -1;
  static struct buf last;
  struct buf text = {0}, current = {0};
  char chunk[65536];
  ssize_t n = 0;
  if (fd < 0) fd = open("/proc/net/ip_vs", O_RDONLY | O_CLOEXEC);
  /* Every query would make the kernel look for the missing module. */
  if (fd < 0 && errno == ENOENT) return 0;
  /* The kernel fills a page with whole lines, so a much shorter read is the last. */
  for (int has_more = 1; has_more && (n = pread(fd, chunk, sizeof chunk, (off_t)text.len)) > 0; has_more = n > 2048) buf_add(&text, chunk, (size_t)n);
  for (char *line = text.data, *end; line && (end = memchr(line, '\n', text.len - (size_t)(line - text.data))); line = end + 1) {
    size_t len = (size_t)(end - line);
    buf_add(&current, line, line[0] == ' ' ? length_without_counters(line, len) : len);
  }
  int has_changed = n < 0 || current.len != last.len || (last.len > 0 && memcmp(current.data, last.data, last.len) != 0);
  buf_free(&text);
  buf_free(&last);
  last = current;
  return has_changed;
}
