/** What the steady state must show about health checks, reloads and responses. */
import { expect } from 'vitest';
import { type LabFile, writeLab } from '../support/cli.ts';
import { writeBrokenLab } from '../support/negative.ts';
import type { Variant } from '../support/variant.ts';

const CONTRACT = [{ contract: 'web' }];

const buildConf = (server: string) => `virtual_server 10.30.0.100 80 {
  delay_loop 1
  protocol TCP
  lb_algo wrr
  lb_kind DR
  real_server 10.30.0.2 80 {
    ${server}
  }
  real_server 10.30.0.3 80 {
  }
}
`;

/** Writes a director with two real servers, or without a `service` two directors that serve their VIP themselves. */
function writeCluster(
  folder: string,
  service: object | undefined,
  scenario: readonly object[],
  files: Record<string, string> = {},
): readonly string[] {
  const web = { vip: '10.30.0.100', port: 80, mode: 'dr', scheduler: 'wrr', reals: { rs1: 1, rs2: 1 }, ...service };
  const director = {
    kind: 'director',
    ...(service ? {} : { serve: ['80/tcp'] }),
    ...('lb.conf' in files ? { keepalived: './lb.conf' } : {}),
  };
  const others = service
    ? { rs1: { kind: 'realserver', lan: '10.30.0.2' }, rs2: { kind: 'realserver', lan: '10.30.0.3' } }
    : { lb2: { ...director, lan: '10.30.0.12' } };
  const lab = {
    lab: 'state',
    segments: { lan: '10.30.0.0/24' },
    nodes: { client: { kind: 'client', lan: '10.30.0.48' }, lb: { ...director, lan: '10.30.0.11' }, ...others },
    ...(service
      ? { services: { web } }
      : { vrrp: { V: { on: 'lan', id: 4, priorities: { lb: 100, lb2: 90 }, addresses: ['10.30.0.100/24'] } } }),
    scenario,
  };
  return [writeLab(folder, lab as unknown as LabFile, files)];
}

const renderKeepalived = (priority: number) =>
  `vrrp_instance VI {\n  interface eth0\n  virtual_router_id 7\n  priority ${priority}\n  virtual_ipaddress {\n    10.7.0.100/24\n  }\n}\n`;
const renderNginx = (directive = '') =>
  `server {\n  listen 80;\n  location / {\n    ${directive}\n    proxy_pass http://10.7.0.21;\n  }\n}\n`;

function writeProxyPair(folder: string, backupDirective: string): readonly string[] {
  const nodes = {
    client: { kind: 'client', lan: '10.7.0.48' },
    lb1: { kind: 'director', lan: '10.7.0.11', nginx: './nginx1.conf', keepalived: './lb1.conf' },
    lb2: { kind: 'director', lan: '10.7.0.12', nginx: './nginx2.conf', keepalived: './lb2.conf' },
    rs1: { kind: 'host', lan: '10.7.0.21' },
  };
  const lab = { lab: 'proxies', segments: { lan: '10.7.0.0/24' }, nodes, scenario: [{ fault: 'kill:lb1' }] };
  const path = writeLab(folder, lab as unknown as LabFile, {
    'lb1.conf': renderKeepalived(100),
    'lb2.conf': renderKeepalived(90),
    'nginx1.conf': renderNginx(),
    'nginx2.conf': renderNginx(backupDirective),
  });
  return [path];
}

function writeHashingDirector(folder: string, services: object): readonly string[] {
  const server = (host: number) => ({ kind: 'realserver', lan: [`10.30.0.${host}`, `fd00::${host}`] });
  const nodes = {
    client: { kind: 'client', lan: ['10.30.0.48', 'fd00::48'] },
    lb: { kind: 'director', lan: ['10.30.0.1', 'fd00::1'] },
    rs1: server(2),
    rs2: server(3),
    rs3: server(4),
  };
  const scenario = Object.keys(services).map((contract) => ({ contract }));
  const lab = { lab: 'hashing', segments: { lan: ['10.30.0.0/24', 'fd00::/64'] }, nodes, services, scenario };
  return [writeLab(folder, lab as unknown as LabFile)];
}

export const STATE_VARIANTS: readonly Variant[] = [
  {
    title: 'a health check that has not run yet will fail',
    write: (folder) => writeCluster(folder, { health: { misc: 'exit 1', interval: '4s' } }, CONTRACT),
    verify({ output }) {
      expect(output).toMatch(/^failed health.result web: lb: MISC_CHECK of rs\d fails/m);
      expect(output).toMatch(/^blocked service.responds/m);
    },
  },
  {
    title: 'a health check that the lab file does not declare has a wrong port',
    write: (folder) =>
      writeCluster(folder, {}, CONTRACT, {
        'lb.conf': buildConf('TCP_CHECK {\nconnect_port 8080\nconnect_timeout 1\n}'),
      }),
    verify: ({ output }) =>
      expect(output.match(/^(failed|inconclusive) .*/gm), output).toEqual([
        'failed health.result web: lb: TCP_CHECK of rs1 (10.30.0.2:8080) fails',
      ]),
  },
  {
    title: 'names a limit that a reload did not apply',
    write(folder) {
      const files = { 'lb.conf': buildConf('uthreshold 20000'), 'new.conf': buildConf('uthreshold 30000') };
      return writeCluster(folder, {}, [{ fault: { inject: 'reload:lb/keepalived', with: './new.conf' } }], files);
    },
    verify({ output }) {
      expect(output).toMatch(/^failed fault.table lb: not applied: .* has uthreshold 20000 instead of 30000$/m);
      expect(output).toMatch(/^passed heal.table/m);
    },
  },
  {
    title: 'a director without services is reloaded',
    write: (folder) =>
      writeCluster(folder, undefined, [
        { check: { master: 'lb', for: '1s' } },
        { fault: { inject: 'reload:lb/keepalived', vip: '10.30.0.100' } },
      ]),
    verify: ({ code, output }) => expect(code, output).toBe(0),
  },
  {
    title: 'a dead server has a small share of the traffic',
    write: (folder) =>
      writeCluster(folder, { reals: { rs1: 99, rs2: 1 } }, [
        { check: { responds: 'web' } },
        { run: { on: 'rs2', command: 'svc stop nginx' } },
        { check: { responds: 'web', within: '1s' } },
      ]),
    verify: ({ output }) =>
      expect(output.match(/^\w+ (expect.responds|run)/gm), output).toEqual([
        'passed expect.responds',
        'passed run',
        'failed expect.responds',
      ]),
  },
  {
    title: 'only curl rejects the responses of a backup',
    write: (folder) => writeProxyPair(folder, 'add_header Content-Length 5000;'),
    verify: ({ output }) => expect(output).toMatch(/^failed service\.responds .*curl: \(/m),
  },
  {
    title: 'sh and mh fall back with weights above 1',
    write(folder) {
      const service = { vip: '10.30.0.100', mode: 'dr', fallback: true, reals: { rs1: 10, rs2: 10, rs3: 10 } };
      return writeHashingDirector(folder, {
        sh: { ...service, port: 80, scheduler: 'sh' },
        mh: { ...service, port: 81, scheduler: 'mh' },
      });
    },
    verify({ code, results, output }) {
      const fallbacks = results.filter(({ id }) => id === 'scheduler.fallback');
      expect(fallbacks.map(({ verdict }) => verdict)).toEqual(['passed', 'passed']);
      expect(code, output).toBe(0);
    },
  },
  {
    title: 'every server of a source-hashed HTTPS service is reached over IPv6',
    write(folder) {
      const reals = { rs1: 1, rs2: 1, rs3: 1 };
      return writeHashingDirector(folder, {
        web: { vip: 'fd00::100', port: 443, app: 'https', mode: 'dr', scheduler: 'sh', reals },
      });
    },
    verify({ code, output }) {
      expect(output).toMatch(/^passed service\.servers .*extra client addresses: (\d+) of \1/m);
      expect(code, output).toBe(0);
    },
  },
  {
    title: 'routers drop a director that loses its only VIP',
    write: (folder) => [
      writeBrokenLab(folder, { lab: 'dr-bgp', scenario: [{ fault: 'delete-vip:lb1=198.51.100.7' }] }),
    ],
    verify({ code, output }) {
      expect(output).toMatch(/^passed failover.nexthops/m);
      expect(code, output).toBe(0);
    },
  },
];
