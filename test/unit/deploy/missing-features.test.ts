import { describe, expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import { isOptionalFeature, requireKernelFeatures, withFeature } from '../../../src/deploy/kernels/missing-features.ts';
import { MissingFeatureFailure } from '../../../src/deploy/virtual-lab.ts';
import { createFile } from '../../../src/nodes/base/node-config.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';

const lab = getCatalogueLab('fnat-keepalived');
const request = (feature: string, name?: string) => ({
  node: name ? getNode(lab, name) : undefined,
  program: '',
  feature,
});

it.each([
  ['netfilter', 'lb1', ['lb1 auto netfilter', 'lb2 auto netfilter']],
  ['netfilter', 'rs1', ['rs1 auto netfilter']],
  ['socket destruction', 'rs1', ['rs1 auto socket-kill']],
  ['the module rtnl-link-vxlan', undefined, ['lb1 qemu', 'lb2 qemu']],
])('adds %s if %s asks for it', (feature, name, expected) => {
  const changed = withFeature(lab, request(feature, name)).nodes.filter((n) => !lab.nodes.includes(n));
  expect(changed.map((n) => [n.name, n.kernel, ...n.needs].join(' '))).toEqual(expected);
});

it.each([
  ['netfilter', true],
  ['the module ip_vs_twos', true],
  ['a sysctl of netfilter', false],
  ['arptables', false],
  ['process events', false],
])('a request for %s stays in virtual time: %s', (feature, expected) =>
  expect(new MissingFeatureFailure(lab, request(feature, 'lb1')).staysVirtual).toBe(expected),
);

it('does not start a guest with the modules twice', () => {
  const { suitableLab } = new MissingFeatureFailure(lab, request('netfilter', 'lb1'));
  expect(new MissingFeatureFailure(suitableLab, request('the module ip_vs_twos')).staysVirtual).toBe(false);
});

it('ignores a program that only probes for Multipath TCP', () => {
  const mptcp = request('the module net-pf-2-proto-262');
  const files = { '/etc/haproxy/haproxy.cfg': createFile('listen web\n  bind mptcp@:80\n') };
  expect(isOptionalFeature(lab, mptcp)).toBe(true);
  expect(isOptionalFeature(lab, request('the module net-pf-2-proto-132'))).toBe(false);
  expect(isOptionalFeature({ ...lab, nodes: lab.nodes.map((node) => ({ ...node, files })) }, mptcp)).toBe(false);
});

describe("the log of a node's own kernel", () => {
  const line = 'missing kernel feature: socket destruction (ss)\r';
  const check = (...log: readonly string[]) => requireKernelFeatures(lab, getNode(lab, 'lb1'), log);

  it('ends a test, and names the setting that provides the feature', () =>
    expect(() => check('init: modules', line)).toThrow(
      expect.objectContaining({
        message: expect.stringContaining('ss on lb1 asked for socket destruction'),
        hint: 'give lb1 `needs: [socket-kill]` in the lab file',
      }),
    ));

  it('counts only since the last boot', () => expect(() => check(line, 'init: modules')).not.toThrow());
});
