// Equivalent mutations, which survive because the lab still meets every expectation. Each has an ID pattern and a
// reason.

export const equivalent = [
  {
    of: /^arp-problem\/\w+\/(loss|filter)\//,
    reason: 'the lab asks by ARP alone, which no filter of IP packets sees; it promises nothing of TCP or UDP',
  },
  {
    of: /^arp-problem\/pc\/(mac|address gone)\/pc: eth2/,
    reason:
      'the lab promises how many cards answer for the address of eth0; eth2 answers for it whatever its own addresses are',
  },
  {
    of: /^dr-host-route\/c1\/route gone\//,
    reason:
      'nobody is at the gateway of the default route, as in the document: with it or without it the client finds no way',
  },
  {
    of: /^dr-host-route\/c2\/(table: stranger service|redirects)\//,
    reason: 'the user’s own script makes the table and the sysctls of this director; the lab file says nothing of them',
  },
  {
    of: /\/vip gone\/(lb|director)\d: is missing VIP /,
    reason: 'keepalived sees that the VIP is gone, sets it again at once and announces it',
  },
  {
    of: /^(dpvs-\w+|fnat-nat64|nat64-keepalived)\/lb\d?\/(redirects|forwarding|neighbour)\//,
    reason: 'DPVS forwards and has neighbours of its own; the kernel of its director forwards nothing',
  },
  {
    of: /^nat-masquerade\/lb\/redirects\//,
    reason:
      'the user’s own script may set any sysctl; no packet leaves by the card that it came in by, so no redirect is sent',
  },
  {
    of: /^dr-localnode\/(lb\d)\/neighbour\/\1: .* for \1$/,
    reason: 'a director that is its own real server reaches itself on no wire',
  },
  {
    of: /^dr-bgp\/\w+\/bgp hold time\//,
    reason:
      'both ends of a session use the smaller hold time (RFC 4271 §4.2): a dead director is noticed sooner than the lab file says',
  },
];
