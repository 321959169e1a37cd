/** The checks whose failures are diagnosed alike. A unit test finds each part of a pattern that matches no check ID. */
export const CHECKS = {
  /** They fail when a request gets no response. */
  request:
    /^service\.(?!integrity|affinity|idle)|\.(responds|outage|impact|clients|requests|replies|retransmissions|spread)$|^snat\./,
  /** They fail when a table or a proxy has the wrong servers. */
  servers: /^table\.(servers|match|weight)|\.(table|weight|sticky)$/,
  /** Their own message names the cause. */
  selfExplaining: /^(files|script|program|reboot)\.|^(proxy\.rule|fault\.routes)$/,
  /** They compare a director with a model that may come from its peer's error. */
  model: /^(table\.|files\.|vrrp\.(id|adverts))/,
  /** They name the nodes whose settings are wrong. */
  node: /^(vip|arp|nodes|traffic\.errors)/,
  forwarding: /^(service|dr|tun|f?nat|scheduler)\.|sticky/,
  election: /^vrrp\.|\.(master|garp)$|^cluster\.stable/,
  connections: /^(fault\.connections|service\.idle)$/,
  ftp: /^ftp\./,
  health: /^health\./,
  detour: /\.(return|bypass)$/,
  bypass: /\.bypass$/,
  outage: /\.(outage|impact)$/,
  nextHops: /\.nexthops$/,
  spread: /\.spread$/,
  sticky: /\.sticky$/,
} as const;
