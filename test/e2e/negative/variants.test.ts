import { expect, it } from 'vitest';
import { defineLiveVariants } from '../../support/live-variants.ts';
import { hasRecording } from '../../support/variant.ts';
import { FULL_VARIANTS } from '../../variants/index.ts';

/** A replay reads the result of an action from its recording. These also run live, because no other lab has their action. */
const ALSO_LIVE = [
  'changes/frr-withdraws-a-route-at-every-reload-if-the-file-spells-a-line-differently', // needs a clock that charges for work
  'cluster/anycast-one-next-hop', // waits for BGP peers
  'cluster/ecmp-persistence', // reconnects clients through another director
  'cluster/probe-false-disarms', // finds the servers of a service that has no probe
  'fabrics/a-spine-lacks-multipath-relax', // compares bgpd's paths with the kernel's
  'fabrics/ospf-with-the-addresses-in-its-files', // reads OSPF sessions
  'imported/anycast-policy-fails', // tries corrections of routes
  'promises/a-script-frees-the-persistent-clients-of-a-failed-server', // reads expire_quiescent_template
  'proxies/peers-on-a-loopback-address-lose-their-clients-in-a-failover', // waits for HAProxy's peers
  'proxies/servers-with-the-same-cookie-lose-their-clients', // returns cookies
  'state/a-health-check-that-the-lab-file-does-not-declare-has-a-wrong-port', // tries corrections of health checks
];

it('names only variants that exist', () =>
  expect(FULL_VARIANTS.map(({ name }) => name)).toEqual(expect.arrayContaining(ALSO_LIVE)));

defineLiveVariants(FULL_VARIANTS.filter((variant) => !hasRecording(variant) || ALSO_LIVE.includes(variant.name)));
