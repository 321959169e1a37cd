import { join, relative } from 'node:path';
import { DEFAULT_MODE, type DriverName, MODES } from '../core/model/keywords.ts';
import { modes, requiresDirectorAsGateway } from '../core/modes/index.ts';
import type { ModeDefinition } from '../core/modes/mode.ts';
import { PACKAGE_ROOT } from '../core/util/folders.ts';
import { drivers } from '../programs/drivers/index.ts';

/** The modes that `lab init` offers. */
export const TEMPLATE_MODES = [...MODES, 'snat'] as const;
export const TEMPLATE_ARMS = ['one', 'two'] as const;
export const TEMPLATE_FAMILIES = ['4', '6'] as const;
export const TEMPLATE_PROTOCOLS = ['tcp', 'udp', 'both'] as const;
export const TEMPLATE_HA = ['none', 'vrrp', 'ospf', 'bgp'] as const;

/** The options of `lab init`. */
export interface LabTemplate {
  readonly name: string;
  readonly mode: (typeof TEMPLATE_MODES)[number];
  /** `one`: clients and real servers share a segment. `two`: the director sits between two segments. */
  readonly arm: (typeof TEMPLATE_ARMS)[number];
  readonly family: (typeof TEMPLATE_FAMILIES)[number];
  readonly protocol: (typeof TEMPLATE_PROTOCOLS)[number];
  readonly ha: (typeof TEMPLATE_HA)[number];
  readonly driver?: DriverName;
  /** Whether a VRRP pair checks the health of its real servers. */
  readonly health?: boolean;
}

/** What `lab init` creates without options: a direct routing pair with health checks. */
export const DEFAULT_TEMPLATE = {
  mode: DEFAULT_MODE,
  arm: 'one',
  family: '4',
  protocol: 'tcp',
  ha: 'vrrp',
  health: true,
} as const satisfies Omit<LabTemplate, 'name'>;

/** The networks of a template. With OSPF or BGP, clients are on `net`, behind a router, and the VIP is on none of the segments. */
type Network = 'wan' | 'lan' | 'net' | 'routed';

const IPV4_PREFIXES = { wan: '10.0.0', lan: '192.168.100', net: '198.51.100', routed: '203.0.113' };
const IPV6_PREFIXES = { wan: '2001:db8:0:1', lan: '2001:db8:0:2', net: '2001:db8:0:3', routed: '2001:db8:0:4' };

const HOST_NUMBERS = { rs1: 2, rs2: 3, client: 48, www: 80, vip: 100, gateway: 254 } as const;
const DIRECTORS = [
  { name: 'lb1', host: 1, lip: 200, priority: 100 },
  { name: 'lb2', host: 12, lip: 201, priority: 90 },
] as const;

/** Detects a silent real server sooner than VRRP detects a silent director. */
export const HEALTH_CHECK = '{ http: /, interval: 1s, timeout: 1s, retry: 0 }';

export const ROUTING_SETTINGS = {
  ospf: 'hello: 1s, dead: 4s, throttle: 50ms',
  bgp: 'as: 65000, peer: 65100, hold: 3s',
};

function isRouted(ha: LabTemplate['ha']): ha is keyof typeof ROUTING_SETTINGS {
  return ha in ROUTING_SETTINGS;
}

const CONTRACT_COMMENT = '# contract: send requests, and check the responses and the path of their packets';
const FAULT_COMMENT = '# fault: break something, measure the outage, and repair it; `lab fault` lists the faults';

/** Returns the first line of a new lab file, with which editors find its schema. The path is relative within a project. */
export function formatSchemaComment(folder: string): string {
  const schema = join(PACKAGE_ROOT, 'lab.schema.json');
  const isInProject = [schema, folder].every((path) => !relative('', path).startsWith('..'));
  return `# yaml-language-server: $schema=${isInProject ? relative(folder, schema) : schema}\n`;
}

/** Generates the files of an HAProxy pair behind keepalived, by their names. */
export function renderProxyTemplate(name: string): { readonly 'lab.yaml': string; readonly 'haproxy.cfg': string } {
  return {
    'lab.yaml': `lab: ${name}
source: lab init (HAProxy, VRRP)

segments:
  lan: 192.168.100.0/24

nodes:
  client: { kind: client, lan: 192.168.100.48 }
  lb1: &proxy
    kind: director
    lan: 192.168.100.1
    packages: [haproxy]
    files: { /etc/haproxy/haproxy.cfg: ./haproxy.cfg }
    programs:
      haproxy: { command: haproxy -W -db -f /etc/haproxy/haproxy.cfg, ready: tcp:80 }
  lb2: { <<: *proxy, lan: 192.168.100.12 }
  rs1: { kind: host, lan: 192.168.100.2, serve: [80/tcp] }
  rs2: { kind: host, lan: 192.168.100.3, serve: [80/tcp] }

services:
  web: { vip: 192.168.100.100, port: 80, servers: [rs1, rs2] }

vrrp:
  VI_1:
    on: lan
    id: 51
    priorities: { lb1: 100, lb2: 90 }
    addresses: [192.168.100.100]
    track: [{ script: "curl -fsS -m 1 -o /dev/null http://127.0.0.1/healthz", interval: 2s }]

scenario:
  ${CONTRACT_COMMENT}
  - contract: web
  ${FAULT_COMMENT}
  - fault: { inject: kill:lb1/haproxy, outage: 5s, during: [{ master: lb2 }] }
  - fault: kill:lb1
`,
    'haproxy.cfg': `defaults
    mode http
    maxconn 200
    timeout connect 1s
    timeout client 1m
    timeout server 1m

frontend web
    bind :80
    monitor-uri /healthz
    default_backend servers

backend servers
    balance roundrobin
    option httpchk GET /
    server rs1 192.168.100.2:80 check
    server rs2 192.168.100.3:80 check
`,
  };
}

/** Generates a lab file with blank directors and real servers. With OSPF or BGP, the client is behind a blank router. */
export function renderBlankTemplate({
  name,
  arm,
  ha,
  driver,
}: Pick<LabTemplate, 'name' | 'arm' | 'ha' | 'driver'>): string {
  const hasPorts = driver !== undefined && drivers[driver].ports !== undefined;
  const front = arm === 'two' ? 'wan' : 'lan';
  // DPVS's tutorial has the real servers on its first port.
  const sides = [...new Set<Network>(hasPorts ? ['lan', front] : [front, 'lan'])];
  const segments: readonly Network[] = isRouted(ha) ? [...sides, 'net'] : sides;
  const renderAddresses = (own: readonly Network[], host: number) =>
    own.map((segment) => `${segment}: ${IPV4_PREFIXES[segment]}.${host}`).join(', ');
  const { client, gateway, rs1, rs2 } = HOST_NUMBERS;
  const outside = isRouted(ha)
    ? [
        `client: { kind: client, ${renderAddresses(['net'], client)}, routes: { default: ${IPV4_PREFIXES.net}.${gateway} } }`,
        `gw: { kind: switch, ${renderAddresses(segments, gateway)}, manual: true, packages: [frr] }`,
      ]
    : [`client: { kind: client, ${renderAddresses([front], client)} }`];
  const packages = isRouted(ha) && !hasPorts ? ', packages: [frr]' : '';
  const directors = ha === 'none' ? DIRECTORS.slice(0, 1) : DIRECTORS;
  const nodes = [
    ...outside,
    ...directors.map(
      (one) => `${one.name}: { kind: director, ${renderAddresses(sides, one.host)}, manual: true${packages} }`,
    ),
    ...[rs1, rs2].map((host, i) => `rs${i + 1}: { kind: realserver, ${renderAddresses(['lan'], host)}, manual: true }`),
  ];
  const portsComment =
    '# A director has the ports dpdk0 and dpdk1 instead. Its addresses are on their KNI devices, and may be `none`.\n';
  return `lab: ${name}
${driver ? `driver: ${driver}\n` : ''}
# Use the addresses of your tutorial. Interfaces are eth0, eth1 and so on, in this order.
${hasPorts ? portsComment : ''}segments:
${segments.map((segment) => `  ${segment}: ${IPV4_PREFIXES[segment]}.0/24`).join('\n')}

# A manual node is a Debian machine that has only its addresses. Delete those that you do not need.
nodes:
${nodes.map((line) => `  ${line}`).join('\n')}
`;
}

/** Returns an error message if the combination of options is unsupported. */
export function validateTemplate({ mode, ha }: LabTemplate): string | undefined {
  return mode === 'snat' && isRouted(ha)
    ? `snat has no VIP for ${ha.toUpperCase()} to announce; use --ha vrrp`
    : undefined;
}

/** Generates a working lab file from options that passed `validateTemplate`. */
export function renderTemplate(template: LabTemplate): string {
  const { name, mode, arm, family, ha, driver } = template;
  const header = [
    `lab: ${name}`,
    `source: lab init (${mode}, ${arm === 'one' ? 'one segment' : 'two segments'}, IPv${family}${ha === 'none' ? '' : `, ${ha.toUpperCase()}`})`,
    ...(driver ? [`driver: ${driver}`] : []),
  ];
  const sections = Object.entries(new TemplateBuilder(template).build())
    .filter(([, entries]) => entries.length > 0)
    .map(([section, entries]) => [`${section}:`, ...entries.map((entry) => `  ${entry}`)]);
  return `${[header, ...sections].map((lines) => lines.join('\n')).join('\n\n')}\n`;
}

class TemplateBuilder {
  readonly #template: LabTemplate;
  /** Undefined for SNAT, which has no service. */
  readonly #mode: ModeDefinition | undefined;
  /** Whether the director routes between the two sides, which then need different subnets even on one segment. */
  readonly #isGateway: boolean;
  /** The network and the segment on which the directors receive requests. */
  readonly #front: { readonly network: Network; readonly segment: string };
  readonly #directors: readonly (typeof DIRECTORS)[number][];

  constructor(template: LabTemplate) {
    const { mode, arm, ha } = template;
    this.#template = template;
    this.#mode = mode === 'snat' ? undefined : modes[mode];
    this.#isGateway = !this.#mode || requiresDirectorAsGateway(this.#mode.forwardingPath);
    const segment = arm === 'two' ? 'wan' : 'lan';
    this.#front = { network: this.#isGateway && !isRouted(ha) ? 'wan' : segment, segment };
    // Replies must return through the director that forwarded the request, which equal-cost routes cannot ensure.
    this.#directors = ha === 'none' || (isRouted(ha) && this.#isGateway) ? DIRECTORS.slice(0, 1) : DIRECTORS;
  }

  /** Returns the lines of each section. */
  build(): Readonly<Record<string, readonly string[]>> {
    const { ha, protocol, mode } = this.#template;
    const protocols = protocol === 'both' ? ['tcp', 'udp'] : [protocol];
    const names = this.#mode ? protocols.map((p) => (p === 'tcp' ? 'web' : 'echo')) : ['out'];
    const vip = this.#address(isRouted(ha) ? 'routed' : this.#front.network, HOST_NUMBERS.vip);
    const translated = ha === 'none' ? this.#address('wan', DIRECTORS[0].host) : vip;
    const snat = `out: { from: ${this.#subnet('lan')}, to: ${translated}, out: ${this.#front.segment}, protocols: [${protocols.join(', ')}, icmp] }`;
    const hasHealthCheck = (name: string) => this.#template.health && ha === 'vrrp' && name === 'web';
    const healthSteps = names
      .filter(hasHealthCheck)
      .map((name) => `- fault: { inject: stop:rs1/nginx, service: ${name} }`);
    const renderService = (name: string, i: number) =>
      `${name}: { vip: ${vip}, port: 80, protocol: ${protocols[i]}, mode: ${mode}, scheduler: rr, reals: { rs1: 1, rs2: 1 }${hasHealthCheck(name) ? `, health: ${HEALTH_CHECK}` : ''} }`;
    const renderDomain = (settings: string) =>
      `uplink: { on: [${this.#front.segment}], ${settings}, addresses: [${names.join(', ')}] }`;
    const contracts = [CONTRACT_COMMENT, ...names.map((name) => `- contract: ${name}`)];
    const faults = [...(this.#mode ? [FAULT_COMMENT] : []), ...healthSteps, ...this.#renderFailover()];
    return {
      segments: this.#renderSegments(),
      nodes: this.#renderNodes(),
      services: this.#mode ? names.map(renderService) : [],
      snat: this.#mode ? [] : [snat],
      vrrp: ha === 'vrrp' ? this.#renderInstances(this.#mode ? names.join(', ') : vip) : [],
      ...(isRouted(ha) && { [ha]: [renderDomain(ROUTING_SETTINGS[ha])] }),
      scenario: ha === 'none' ? [] : [...contracts, ...faults],
    };
  }

  #address(network: Network, host: number): string {
    return this.#template.family === '4'
      ? `${IPV4_PREFIXES[network]}.${host}`
      : `"${IPV6_PREFIXES[network]}::${host.toString(16)}"`;
  }

  #subnet(network: Network): string {
    return this.#template.family === '4' ? `${IPV4_PREFIXES[network]}.0/24` : `"${IPV6_PREFIXES[network]}::/64"`;
  }

  #defaultRoute(network: Network, host: number): string {
    return `, routes: { ${this.#template.family === '4' ? 'default' : '"::/0"'}: ${this.#address(network, host)} }`;
  }

  /** Renders a value for each side of the director, keyed by segment. */
  #renderSides(render: (network: Network) => string): readonly string[] {
    if (this.#template.arm === 'two') return [`wan: ${render('wan')}`, `lan: ${render('lan')}`];
    return [`lan: ${this.#front.network === 'wan' ? `[${render('wan')}, ${render('lan')}]` : render('lan')}`];
  }

  #renderSegments(): readonly string[] {
    const sides = this.#renderSides((network) => this.#subnet(network));
    return isRouted(this.#template.ha) ? [`net: ${this.#subnet('net')}`, ...sides] : sides;
  }

  #renderNodes(): readonly string[] {
    const { ha, arm } = this.#template;
    const { network, segment } = this.#front;
    const { gateway, client, www, rs1, rs2 } = HOST_NUMBERS;
    const renderAddresses = (host: number) => this.#renderSides((side) => this.#address(side, host)).join(', ');
    const directors = this.#directors.map(({ name, host, lip }) => {
      const lips = this.#mode?.needsLips ? `, lips: [${this.#address('lan', lip)}]` : '';
      return `${name}: { kind: director, ${renderAddresses(host)}${lips}${isRouted(ha) ? this.#defaultRoute(network, gateway) : ''} }`;
    });
    const repliesViaRouter =
      this.#mode?.forwardingPath.replySender === 'real-server' && (arm === 'two' || isRouted(ha));
    const serverGateway = this.#isGateway && ha !== 'vrrp' ? DIRECTORS[0].host : gateway;
    const route = this.#isGateway || repliesViaRouter ? this.#defaultRoute('lan', serverGateway) : '';
    if (!this.#mode)
      return [
        `www: { kind: host, ${segment}: ${this.#address('wan', www)}, serve: [80/tcp, 80/udp] }`,
        ...directors,
        `host1: { kind: host, lan: ${this.#address('lan', rs1)}${route} }`,
      ];
    const routerAddresses = repliesViaRouter
      ? renderAddresses(gateway)
      : `${segment}: ${this.#address(network, gateway)}`;
    const routedClient = [
      `client: { kind: client, net: ${this.#address('net', client)}${this.#defaultRoute('net', gateway)} }`,
      `gw: { kind: switch, net: ${this.#address('net', gateway)}, ${routerAddresses} }`,
    ];
    const localClient = `client: { kind: client, ${segment}: ${this.#address(network, client)} }`;
    const bypassComment = "# the real servers' route to the client, bypassing the director";
    return [
      ...(isRouted(ha) ? routedClient : [localClient]),
      ...directors,
      ...(repliesViaRouter && !isRouted(ha) ? [bypassComment, `gw: { kind: switch, ${routerAddresses} }`] : []),
      ...[rs1, rs2].map((host, i) => `rs${i + 1}: { kind: realserver, lan: ${this.#address('lan', host)}${route} }`),
    ];
  }

  #renderInstances(addresses: string): readonly string[] {
    const priorities = this.#directors.map(({ name, priority }) => `${name}: ${priority}`).join(', ');
    const sync = this.#isGateway ? ', sync: VG_1' : '';
    const render = (number: number, segment: string, floating: string) =>
      `VI_${number}: { on: ${segment}, id: ${50 + number}, priorities: { ${priorities} }, addresses: [${floating}]${sync} }`;
    const gateway = [
      '# the inside gateway fails over together with it',
      render(2, 'lan', this.#address('lan', HOST_NUMBERS.gateway)),
    ];
    return [render(1, this.#front.segment, addresses), ...(this.#isGateway ? gateway : [])];
  }

  #renderFailover(): readonly string[] {
    if (!this.#mode)
      return [
        '- run: { on: lb1, command: svc stop keepalived }',
        '- check: { master: lb2 }',
        '- contract: out',
        '- run: { on: lb1, command: svc start keepalived }',
        '- check: { master: lb1 }',
      ];
    return this.#directors.length > 1
      ? ['- fault: kill:lb1']
      : ['- fault: { inject: withdraw:lb1, outage: until-healed }'];
  }
}
