// Equivalent mutations, which survive because the lab still meets every expectation. Each has an ID pattern and a
// reason.

export const equivalent = [
  {
    pattern: /^arp-problem\/\w+\/(loss|filter)\//,
    reason: 'the lab only tests ARP, which IP packet filters do not affect',
  },
  {
    pattern: /^arp-problem\/pc\/(mac|address gone)\/pc: eth2/,
    reason:
      'the lab counts the interfaces that reply for the address of eth0, and eth2 replies regardless of its own addresses',
  },
  {
    pattern: /^dr-host-route\/c1\/route gone\//,
    reason: 'as in the source document, the default gateway does not exist, so the default route makes no difference',
  },
  {
    pattern: /^dr-host-route\/c2\/(table: extra service|redirects)\//,
    reason: "a custom script sets this director's table and sysctls, so the lab file does not specify them",
  },
  {
    pattern: /\/vip gone\/(lb|director)\d: is missing VIP /,
    reason: 'keepalived detects the missing VIP and immediately restores and announces it',
  },
  {
    pattern: /^(dpvs-\w+|fnat-nat64|nat64-keepalived)\/lb\d?\/(redirects|forwarding|neighbour)\//,
    reason: 'DPVS has its own forwarding path and neighbour table, so the kernel forwards nothing',
  },
  {
    pattern: /^nat-masquerade\/lb\/redirects\//,
    reason:
      'a custom script may set any sysctl, and no redirect is sent because no packet leaves through its ingress interface',
  },
  {
    pattern: /^dr-localnode\/(lb\d)\/neighbour\/\1: .* for \1$/,
    reason: 'a director that is its own real server delivers packets locally',
  },
  {
    pattern: /^dr-bgp\/\w+\/bgp hold time\//,
    reason:
      'both peers use the lower hold time (RFC 4271 §4.2), so a failed director is detected sooner than configured',
  },
];
