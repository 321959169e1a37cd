import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { readLab } from '../../../../src/config/read.ts';
import { formatDiagnostic } from '../../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { getNode, listServices } from '../../../../src/core/model/lookup.ts';

function read(file: string, content?: object): Lab {
  const result = readLab(file, content && { bytes: Buffer.from(stringify(content)) });
  return result.ok ? result.value : expect.fail(result.error.map(formatDiagnostic).join('\n'));
}

const INSTANCE = `vrrp_instance A {
  interface eth0
  virtual_router_id 5
  priority 100
  virtual_ipaddress {
    10.0.0.100/24
  }
}
`;

function renderService(port: number, check = 'TCP_CHECK {\n}'): string {
  return `virtual_server 10.0.0.100 ${port} {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.21 ${port} {\n${check}\n}\n}\n`;
}

const FILES = {
  keepalived: INSTANCE + renderService(80),
  ipvsadm: '-A -t 10.0.0.100:80 -s rr\n-a -t 10.0.0.100:80 -r 10.0.0.21:80 -g -w 1\n',
  haproxy: 'defaults\n  mode http\nlisten web\n  bind :80\n  server a 10.0.0.21:80 check\n',
  nginx: 'events {}\nhttp { server { listen 80; location / { proxy_pass http://10.0.0.21:80; } } }\n',
  frr: 'router bgp 65001\n neighbor 10.0.0.1 remote-as 65000\n address-family ipv4 unicast\n  network 198.51.100.7/32\n',
};

/** Loads a lab whose director has these files, by program. `keys` are further keys of the lab file. */
function load(files: Partial<typeof FILES>, keys: object = {}, otherNodes: object = {}): Lab {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-keys-'));
  for (const [program, text] of Object.entries(files)) writeFileSync(join(folder, program), text);
  const paths = Object.fromEntries(Object.keys(files).map((program) => [program, `./${program}`]));
  const nodes = {
    client: { kind: 'client', lan: '10.0.0.2' },
    router: { kind: 'switch', lan: '10.0.0.1' },
    lb1: { kind: 'director', lan: '10.0.0.11', ...paths },
    rs1: { kind: 'realserver', lan: '10.0.0.21' },
    ...otherNodes,
  };
  return read(join(folder, 'lab.yaml'), { lab: 'keys', segments: { lan: '10.0.0.0/24' }, nodes, ...keys });
}

const listFindings = ({ findings = [] }: Lab) => findings.map(({ verdict, subject }) => `${verdict} ${subject}`);

const WEB = { vip: '10.0.0.100', port: 80, mode: 'dr', reals: { rs1: 1 } };
const VRRP = { on: 'lan', id: 5, priorities: { lb1: 100 }, addresses: ['10.0.0.100'] };

describe.each(Object.keys(FILES) as (keyof typeof FILES)[])('a file of %s', (program) => {
  const files = { [program]: FILES[program] };

  it.each([
    { scenario: [{ fault: 'kill:rs1' }] },
    { vrrp: { B: { ...VRRP, id: 6, addresses: ['10.0.0.200'] } } },
    { services: { other: { vip: '10.0.0.200', port: 81 } } },
    { services: { other: { ...WEB, vip: '10.0.0.200', port: 81 } } },
  ])('keeps its service, or says that it is not tested, with %j', (keys) => {
    const lab = load(files, keys);
    if (program === 'frr' && 'services' in keys) expect(listFindings(lab)).toContain('inconclusive route 198.51.100.7');
    else expect(listServices(lab).map(({ port }) => port)).toContain(80);
  });
});

it('reads a keepalived.conf that `files` gives a director', () => {
  const lb1 = { kind: 'director', lan: '10.0.0.11', files: { '/etc/keepalived/keepalived.conf': './keepalived' } };
  expect(load({ keepalived: FILES.keepalived }, {}, { lb1 }).services).toMatchObject([{ name: 'tcp80' }]);
});

it('is inconclusive if `unconfigured` leaves no step that needs a response', () => {
  const run = { run: { on: 'client', command: 'true' } };
  const test = (...scenario: object[]) =>
    listFindings(load({ keepalived: FILES.keepalived }, { unconfigured: true, scenario }));
  expect([test(run), test(run, { contract: 'tcp80' })]).toEqual([['inconclusive scenario'], []]);
});

describe('a whole declaration', () => {
  it('leaves the other services and instances of the files in the lab', () => {
    const lab = load({ keepalived: FILES.keepalived + renderService(81) }, { services: { web: WEB } });
    expect([lab.services.map(({ name }) => name), lab.vrrp.map(({ name }) => name)]).toEqual([['web', 'tcp81'], ['A']]);
  });

  it('gets the health check of the files', () =>
    expect(load({ keepalived: FILES.keepalived }, { services: { web: WEB } }).services[0]?.health).toBeDefined());

  it('is what the checks expect', () => {
    const lab = load({ keepalived: FILES.keepalived.replace('lb_algo rr', 'lb_algo wlc') }, { services: { web: WEB } });
    expect(lab.services[0]?.scheduler).toBe('rr');
  });

  it('gets no stand-in for a port that its real server lacks', () => {
    const keepalived = INSTANCE + renderService(80, 'TCP_CHECK {\nconnect_port 82\n}');
    const listPorts = (keys: object) => getNode(load({ keepalived }, keys), 'rs1').serve.map(({ port }) => port);
    expect([listPorts({}), listPorts({ services: { web: WEB } })]).toEqual([[82], []]);
  });

  it('renames the instance that has its address', () =>
    expect(load({ keepalived: FILES.keepalived }, { vrrp: { front: VRRP } }).vrrp).toMatchObject([
      { name: 'front', members: [{ instanceName: 'A' }] },
    ]));

  it('does not hide an address of the instance', () => {
    const keepalived = FILES.keepalived.replace('10.0.0.100/24', '$&\n10.0.0.101/24');
    expect(listFindings(load({ keepalived }, { vrrp: { A: VRRP } }))).toEqual(['inconclusive address 10.0.0.101']);
  });

  it("does not copy a service of one director's file to a director without files", () => {
    const keys = { services: { web: WEB }, vrrp: { A: { ...VRRP, priorities: { lb1: 100, lb2: 90 } } } };
    const lb2 = { kind: 'director', lan: '10.0.0.12' };
    const lab = load({ keepalived: FILES.keepalived + renderService(81) }, keys, { lb2 });
    expect([lab.services.map(({ name }) => name), listFindings(lab)]).toEqual([
      ['web'],
      ['inconclusive tcp 10.0.0.100:81'],
    ]);
  });
});

describe('a scenario changes neither services nor instances', () => {
  const files = ['labs', 'test/fixtures']
    .flatMap((root) => readdirSync(root, { recursive: true, encoding: 'utf8' }).map((name) => join(root, name)))
    .filter((file) => file.endsWith('/lab.yaml'))
    .filter((file) => /\b(keepalived|ipvsadm|haproxy|nginx|frr|bird): \.?[\w/]*\.\w/.test(readFileSync(file, 'utf8')));

  it.each(files)('%s', (file) => {
    const { scenario: _, ...content } = parse(readFileSync(file, 'utf8'), { merge: true });
    const scenario = [{ run: { on: Object.keys(content.nodes)[0], command: 'true' } }];
    // The default scenario makes each director of an instance without preemption master in turn.
    const describeLab = (lab: Lab) => [listServices(lab), lab.vrrp.map(({ contenders: _, ...instance }) => instance)];
    expect(describeLab(read(file, { ...content, scenario }))).toEqual(describeLab(read(file, content)));
  });
});

it.each([
  ...['conntrackd', 'dr-bgp-standby', 'reload', 'vrrp-tracks'].map((name) => `labs/${name}/lab.yaml`),
  'checklist/keepalived.yaml',
  'checklist/scale.yaml',
  'test/fixtures/known-behaviour/keepalived.yaml',
])('%s leaves nothing in its files unaccounted for', (file) => expect(listFindings(read(file))).toEqual([]));
