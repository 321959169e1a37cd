/** Kernel LVS labs that also run with DPVS. DPVS-only labs are covered by the catalogue test. */
export const DPVS_LABS: readonly string[] = [
  'fnat-two-arm',
  'fnat-simple',
  'fnat-ipv6',
  'fnat-bond',
  'fnat-bond-rr',
  'vlan',
  'dr-one-arm',
  'dr-two-arm',
  'tun-one-arm',
  'nat-one-arm',
  'snat',
  'snat-gre',
  'fnat-keepalived',
  'fnat-keepalived-two-arm',
  'fnat-ospf',
  'fnat-ospf-bfd',
];
