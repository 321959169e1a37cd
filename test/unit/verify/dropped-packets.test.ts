import { describe, expect, it } from 'vitest';
import type { Service } from '../../../src/core/model/service.ts';
import { getMissingFeatureHint } from '../../../src/nodes/provision/kernel-requirements.ts';
import { diagnosePacketDrops } from '../../../src/verify/checks/packet-drops.ts';
import { buildResponseCheck } from '../../../src/verify/checks/request-path.ts';
import type { Testbed } from '../../../src/verify/checks/testbed.ts';
import type { Traffic } from '../../../src/verify/checks/traffic.ts';

const netstat = (rpFilterDrops: number) => `TcpExt: SyncookiesSent IPReversePathFilter TCPPureAcks
TcpExt: 0 ${rpFilterDrops} 7
IpExt: InNoRoutes InOctets
IpExt: 9 9
`;

const IPTABLES_SAVE = `*filter
:INPUT DROP [12:720]
:FORWARD ACCEPT [3:180]
:OUTPUT ACCEPT [0:0]
[5:300] -A INPUT -m conntrack --ctstate INVALID -j DROP
[0:0] -A INPUT -s 10.0.0.9/32 -j DROP
[8:500] -A INPUT -p tcp -m multiport --dports 22,80 -j ACCEPT
[2:120] -A FORWARD -p tcp -j REJECT --reject-with tcp-reset
COMMIT
`;

/** Queries a lab in which `fw` has a setup script and `lb` uses strict reverse path filtering. */
async function collectDropReasons(
  rules: string,
  {
    route = '10.0.0.48 dev eth0 src 10.0.0.2 uid 0',
    saveCommand = 'iptables-save',
    nodeOptions = { setup: {} } as object,
  } = {},
): Promise<readonly string[]> {
  const testbed = {
    lab: { nodes: [{ name: 'lb' }, { name: 'fw', ...nodeOptions }], scenario: [] },
    tryRun: async (node: string, [program]: readonly string[]) => {
      if (program === saveCommand) return { code: rules === '' ? 1 : 0, stdout: rules };
      if (program === 'ip') return { code: 0, stdout: route };
      return { code: 0, stdout: netstat(node === 'lb' ? 4 : 0) };
    },
  } as unknown as Testbed;
  const reasonsByNode = await Promise.all(
    testbed.lab.nodes.map((node) => diagnosePacketDrops(testbed, node, '10.0.0.48')),
  );
  return reasonsByNode.flat();
}

describe('dropped request diagnosis', () => {
  it('reports drops by reverse path filtering, firewall rules and firewall policy', async () =>
    expect(await collectDropReasons(IPTABLES_SAVE)).toEqual([
      'lb dropped 4 packets that arrived on a different interface than the route back to their source (rp_filter)',
      'the firewall on fw dropped 12 packets: -P INPUT DROP',
      'the firewall on fw dropped 5 packets: -A INPUT -m conntrack --ctstate INVALID -j DROP',
      'the firewall on fw dropped 2 packets: -A FORWARD -p tcp -j REJECT --reject-with tcp-reset',
    ]));
  it('reports a node that treats the entire network as local', async () =>
    expect(await collectDropReasons('', { route: 'local 10.0.0.48 dev lo src 10.0.0.100 uid 0' })).toContain(
      'fw treats 10.0.0.48 as a local address (ip route get)',
    ));
  it('reports IPv6 firewall drops on a manually configured node', async () => {
    const options = { saveCommand: 'ip6tables-save', nodeOptions: { manual: true } };
    expect(await collectDropReasons(IPTABLES_SAVE, options)).toContain(
      'the firewall on fw dropped 12 packets: -P INPUT DROP',
    );
  });
  it('reports no firewall drops if the kernel has no firewall', async () =>
    expect(await collectDropReasons('')).toHaveLength(1));
});

it('reports a client without a route', async () => {
  const requests = [{ status: 0, source: '0.0.0.0', server: '' }];
  const traffic = { requests, batches: [{ requests }], client: { name: 'pc' }, sources: ['0.0.0.0'], evidence: [] };
  const service = { name: 'api', vip: '10.20.0.100', port: 80, protocol: 'tcp', app: 'http', realServers: [] };
  const check = buildResponseCheck(service as unknown as Service, async () => traffic as unknown as Traffic);
  // Every node treats 0.0.0.0 as local.
  const testbed = {
    lab: { nodes: [{ name: 'fw', setup: {} }], scenario: [] },
    tryRun: async (_node: string, [program]: readonly string[]) => ({
      code: 0,
      stdout: program === 'ip' ? 'local 0.0.0.0 dev lo src 127.0.0.1 uid 0' : '',
    }),
  };
  expect(await check.diagnose?.(testbed as unknown as Testbed)).toBe('pc has no route to 10.20.0.100');
});

it('suggests another kernel when a script needs a missing kernel feature', () => {
  expect(getMissingFeatureHint('rs1| Error: Unknown device type.', { isGuest: false })).toContain('`kernel: uml`');
  expect(getMissingFeatureHint('rs1| Error: Unknown device type.', { isGuest: true })).not.toContain('`kernel: uml`');
  expect(getMissingFeatureHint('rs1| Error: either "dev" is duplicate', { isGuest: false })).toBeUndefined();
});
