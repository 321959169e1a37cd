/** A sample of `npm run bench -- clocks`: what a client sees of a fault is the same on both clocks, and as its RFC says. */
import { expect, it } from 'vitest';
import { $ } from 'zx';
import { setUpLabSuite } from '../../support/docker.ts';

setUpLabSuite('clocks', (lab) => lab.startsWith('clocks-'));

it.each([
  ['bgp', 'kill:lb1'],
  ['bgp-bfd', 'kill:lb1'],
  ['ospf', 'pause:lb1'],
  ['vrrp', 'flap:lb1=370ms'],
  ['vrrp', 'restart-network:lb1'],
  ['proxy', 'kill:rs1'],
])(
  '%s: %s has the same effect in virtual time and on User-Mode Linux',
  async (cluster, fault) => {
    const options = ['--clusters', cluster, '--faults', `^${fault}$`, '--kernels', 'uml'];
    const { stdall } = await $({ nothrow: true, quiet: true })`${process.execPath} bench/clocks/main.mjs ${options}`;
    expect(stdall).toMatch(/^same .* \| virtual: \d.* \| uml: \d/m);
  },
  300_000,
);
