import { expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { renderBlankTemplate } from '../../../src/config/template.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import type { Sections } from '../../../src/deploy/machines/state.ts';
import { type Machine, withTypedServices } from '../../../src/verify/actions/discover-typed.ts';
import { grepTypedLab } from '../../../src/verify/scenario/select-steps.ts';

const VIP = '10.0.0.100';
const TEMPLATE = renderBlankTemplate({ name: 'typed', arm: 'two', ha: 'vrrp' });

function discover(states: Readonly<Record<string, Sections>>, table: Machine['table'] = [], yaml = TEMPLATE) {
  const lab = readLab('lab.yaml', { bytes: Buffer.from(yaml) });
  if (!lab.ok) throw new Error(JSON.stringify(lab.error));
  const machines = lab.value.nodes.flatMap((node) =>
    node.isBlank ? { node, state: { links: ['[]'], ...states[node.name] }, table: node.driver ? table : [] } : [],
  );
  const typed = withTypedServices(lab.value, machines);
  const faults = typed.scenario.flatMap(listStepFaults).map(({ text }) => text);
  return { ...typed, names: listServices(typed).map(({ name }) => name), faults };
}

/** @param sockets The local endpoint of each unit. */
function listen(sockets: Readonly<Record<string, string>>): Sections {
  return {
    listeners: Object.values(sockets).map((local, i) => `tcp LISTEN 0 1 ${local} *:* users:(("x",pid=${i},fd=3))`),
    processes: Object.keys(sockets).map((unit, i) => `${i} ${unit}.service x`),
  };
}

function hold(...addresses: readonly string[]): Sections {
  const info = addresses.map((local) => ({ local, prefixlen: 32, scope: 'global' }));
  return { links: [JSON.stringify([{ ifname: 'eth0', flags: [], mtu: 1500, addr_info: info }])] };
}

it("tests a proxy at the clients' VIP, and stops the programs that serve it, the active director's first", () => {
  const proxy = {
    ...listen({ ssh: '*:22', haproxy: '*:80', status: '10.0.0.1:81' }),
    configuration: ['server a 192.168.100.2:8080'],
  };
  const server = listen({ vsftpd: '*:21', nginx: '*:8080' });
  expect(
    discover({ lb1: proxy, lb2: { ...proxy, ...hold(VIP, '192.168.100.254') }, rs1: server, rs2: server }),
  ).toMatchObject({
    names: [`${VIP}:80`],
    faults: [
      'stop:rs1/nginx',
      'stop:rs2/nginx',
      ...['cut:lb2', 'stop:rs1/nginx', 'stop:rs2/nginx', 'cut:lb1'],
      ...['cut:lb2@wan', 'cut:lb1@wan', 'cut:lb2@lan', 'cut:lb1@lan'],
      'stop:lb2/haproxy',
      'stop:lb1/haproxy',
    ],
  });
});

it('tests the VIP and the virtual server of a keepalived that has failed', () => {
  const configuration = [
    'virtual_ipaddress {',
    `${VIP}/24`,
    '}',
    `virtual_server ${VIP} 443 {`,
    `# virtual_server ${VIP} 25 {`,
  ];
  const lb1 = { ...listen({ haproxy: '*:80' }), configuration, units: ['keepalived.service loaded failed failed'] };
  expect(discover({ lb1 })).toMatchObject({
    names: [`${VIP}:80`, `${VIP}:443`],
    findings: [{ id: 'program.running', subject: 'lb1/keepalived', verdict: 'failed' }],
  });
});

it('does not stop the only server of its kind, and says so', () => {
  const { faults, caveats } = discover({
    lb1: listen({ haproxy: '*:80' }),
    rs1: listen({ nginx: '*:80' }),
    rs2: listen({ mariadb: '*:3306' }),
  });
  expect(faults.join()).not.toContain('rs');
  expect(caveats?.untested?.join()).toContain('the failure of rs1 and rs2');
});

it('is inconclusive about a firewall mark', () => {
  const mark = { protocol: 'fwm', address: '7', port: 0, scheduler: 'rr', flags: [], realServers: [] };
  expect(discover({}, [mark]).findings).toMatchObject([{ subject: 'fwm 7', verdict: 'inconclusive' }]);
});

it.each([
  ['virtual_server group web {', true],
  ['virtual6=[2001:db8::1]:80', true],
  ['virtual_router_id 51', false],
])('with a table and "%s", stops the servers: %s', (line, isStopped) => {
  const entry = { protocol: 'tcp', address: VIP, port: 80, scheduler: 'rr', flags: [], realServers: [] };
  const server = listen({ nginx: '*:80' });
  const { faults } = discover({ lb1: { configuration: [line] }, rs1: server, rs2: server }, [entry]);
  expect(faults.includes('stop:rs1/nginx')).toBe(isStopped);
});

it('says that it leaves a statistics port out', () => {
  const configuration = ['frontend api', 'bind :8080', 'stats uri /stats'];
  const { caveats } = discover({ lb1: { ...listen({ nginx: '*:80', haproxy: '*:8080' }), configuration } });
  expect(caveats?.untested?.join()).toContain('port 8080');
});

it.each([
  ['balance uri', true],
  ['hash $request_uri;', true],
  ['hash $binary_remote_addr;', false],
  ['balance source', false],
])('with "%s", a server may get no request: %s', (line, mayHaveIdleServers) => {
  const { scenario } = discover({ lb1: { ...listen({ proxy: '*:80' }), configuration: [line] } });
  expect(scenario[0]).toMatchObject({ mayHaveIdleServers });
});

it('selects steps by a pattern, and keeps the one that waits for the cluster', () => {
  const lab = discover({ lb1: listen({ haproxy: '*:80' }) });
  expect(grepTypedLab(lab, /haproxy on lb1/).scenario).toEqual([lab.scenario[0], lab.scenario.at(-1)]);
  expect(() => grepTypedLab(lab, /no such step/)).toThrow('matches no step');
});

it.each([
  ['frontend api', 'stats uri /stats', 1],
  ['frontend statements', 'stats enable', 1],
  ['frontend static', 'stats enable', 1],
  ['listen admin_stats', 'stats uri /stats', 0],
  ['listen admin', 'stats uri /', 0],
  ['listen api', 'stats enable\nserver-template a 2 192.168.100.2:80', 0],
])('in "%s" with %j, suspects %i missing backends', (header, lines, count) => {
  const configuration = [header, 'bind :8080', lines];
  const lb1 = { ...listen({ haproxy: '*:80' }), configuration };
  expect(discover({ lb1 }).findings).toHaveLength(count);
  expect(discover({ lb1 }, [], `${TEMPLATE}untested: ["udp ${VIP}:8080"]`).findings).toHaveLength(count);
  expect(discover({ lb1 }, [], `${TEMPLATE}untested: ["tcp ${VIP}:8080"]`).findings).toEqual([]);
});

it.each([
  [['virtual_ipaddress {', VIP, '}'], true],
  [[], false],
])('cuts two of three directors only if they need no quorum: %j', (configuration, usesVrrp) => {
  const lb = { ...listen({ haproxy: '*:80' }), configuration };
  const yaml = TEMPLATE.replace('nodes:\n', '$&  lb3: { kind: director, wan: 10.0.0.13, manual: true }\n');
  const { scenario, caveats } = discover({ lb1: { ...lb, ...hold(VIP) }, lb2: lb, lb3: {} }, [], yaml);
  expect(scenario.some((step) => listStepFaults(step).length === 3)).toBe(usesVrrp);
  expect(caveats?.untested?.join().includes('two directors at once')).toBe(!usesVrrp);
});
