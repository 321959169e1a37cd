import { MODES } from '../core/model/keywords.ts';
import { describeMatchingModes, modes, requiresDirectorAsGateway } from '../core/modes/index.ts';
import type { ModeDefinition } from '../core/modes/mode.ts';

/** The modes that `lab init` offers. */
export const TEMPLATE_MODES = [...MODES, 'snat'] as const;
export const TEMPLATE_ARMS = ['one', 'two'] as const;
export const TEMPLATE_FAMILIES = ['4', '6'] as const;
export const TEMPLATE_PROTOCOLS = ['tcp', 'udp', 'both'] as const;
export const TEMPLATE_HA = ['none', 'vrrp'] as const;

/** The options of `lab init`. */
export interface LabTemplate {
  readonly name: string;
  readonly mode: (typeof TEMPLATE_MODES)[number];
  /** `one`: clients and real servers share a segment. `two`: the director sits between two segments. */
  readonly arm: (typeof TEMPLATE_ARMS)[number];
  readonly family: (typeof TEMPLATE_FAMILIES)[number];
  readonly protocol: (typeof TEMPLATE_PROTOCOLS)[number];
  readonly ha: (typeof TEMPLATE_HA)[number];
}

/** The client-side and server-side subnets of an address family, and how to write host addresses in them. */
interface AddressPlan {
  readonly wan: string;
  readonly lan: string;
  readonly default: string;
  readonly hostAddress: (side: 'wan' | 'lan', host: number) => string;
}

const ADDRESS_PLANS: Readonly<Record<LabTemplate['family'], AddressPlan>> = {
  '4': {
    wan: '10.0.0.0/24',
    lan: '192.168.100.0/24',
    default: 'default',
    hostAddress: (side, host) => `${side === 'wan' ? '10.0.0' : '192.168.100'}.${host}`,
  },
  '6': {
    wan: '"2001:db8:0:1::/64"',
    lan: '"2001:db8:0:2::/64"',
    default: '"::/0"',
    hostAddress: (side, host) => `"2001:db8:0:${side === 'wan' ? 1 : 2}::${host.toString(16)}"`,
  },
};

const HOST_NUMBERS = {
  director: 1,
  backup: 12,
  rs1: 2,
  rs2: 3,
  client: 48,
  www: 80,
  vip: 100,
  lip: 200,
  backupLip: 201,
  gateway: 254,
} as const;

/** Returns the template's forwarding mode, or undefined for SNAT, which has no service. */
function getModeDefinition({ mode }: LabTemplate): ModeDefinition | undefined {
  return mode === 'snat' ? undefined : modes[mode];
}

/** Returns an error message if the combination of options is unsupported. */
export function validateTemplate(template: LabTemplate): string | undefined {
  if (template.ha === 'none') return undefined;
  const mode = getModeDefinition(template);
  if (!mode) return `${template.mode} has no VIP for VRRP to move`;
  if (requiresDirectorAsGateway(mode.forwardingPath))
    return `with ${template.mode} the real servers need a gateway address that fails over with the VIP, which lab init does not generate yet; ${describeMatchingModes((m) => !requiresDirectorAsGateway(m.forwardingPath), 'and')} do not need one`;
  if (template.family === '6') return '`lab init` supports VRRP only for IPv4';
  return undefined;
}

/** Generates a working lab file from options that passed `validateTemplate`. */
export function renderTemplate(template: LabTemplate): string {
  const plan = ADDRESS_PLANS[template.family];
  const mode = getModeDefinition(template);
  const lines = mode ? renderBalancedLab(template, mode, plan) : renderSnatLab(template, plan);
  return `lab: ${template.name}\nsource: lab init (${template.mode}, ${template.arm}-arm, IPv${template.family}${template.ha === 'vrrp' ? ', VRRP' : ''})\n\n${lines.join('\n')}\n`;
}

/**
 * Renders the segments. In a one-arm lab, modes that route between client and real server need both subnets on the one
 * segment.
 */
function renderSegments(template: LabTemplate, plan: AddressPlan): string[] {
  const mode = getModeDefinition(template);
  const routed = !mode || requiresDirectorAsGateway(mode.forwardingPath);
  if (template.arm === 'two') return ['segments:', `  wan: ${plan.wan}`, `  lan: ${plan.lan}`];
  return ['segments:', `  lan: ${routed ? `[${plan.wan}, ${plan.lan}]` : plan.lan}`];
}

function renderBalancedLab(template: LabTemplate, mode: ModeDefinition, plan: AddressPlan): string[] {
  const { hostAddress } = plan;
  const routed = requiresDirectorAsGateway(mode.forwardingPath);
  const clientSide = template.arm === 'two' || routed ? 'wan' : 'lan';
  const clientSegment = template.arm === 'two' ? 'wan' : 'lan';
  const vip = hostAddress(clientSide, HOST_NUMBERS.vip);
  const repliesDirectly = mode.forwardingPath.replySender === 'real-server';
  const needsGateway = template.arm === 'two' && repliesDirectly;
  const renderDirector = (name: string, host: number, lip: number) => {
    const addresses =
      template.arm === 'two'
        ? `wan: ${hostAddress('wan', host)}, lan: ${hostAddress('lan', host)}`
        : `lan: ${routed ? `[${hostAddress('wan', host)}, ${hostAddress('lan', host)}]` : hostAddress('lan', host)}`;
    return `  ${name}: { kind: director, ${addresses}${mode.needsLips ? `, lips: [${hostAddress('lan', lip)}]` : ''} }`;
  };
  const returnRoute =
    routed || needsGateway
      ? `, routes: { ${plan.default}: ${hostAddress('lan', routed ? HOST_NUMBERS.director : HOST_NUMBERS.gateway)} }`
      : '';
  const protocols = template.protocol === 'both' ? ['tcp', 'udp'] : [template.protocol];
  const renderService = (protocol: string) => {
    const name = protocol === 'tcp' ? 'web' : 'echo';
    return `  ${name}: { vip: ${vip}, port: 80, protocol: ${protocol}, mode: ${template.mode}, scheduler: rr, reals: { rs1: 1, rs2: 1 } }`;
  };
  const names = protocols.map((p) => (p === 'tcp' ? 'web' : 'echo'));
  return [
    ...renderSegments(template, plan),
    '',
    'nodes:',
    `  client: { kind: client, ${clientSegment}: ${hostAddress(clientSide, HOST_NUMBERS.client)} }`,
    renderDirector('lb1', HOST_NUMBERS.director, HOST_NUMBERS.lip),
    ...(template.ha === 'vrrp' ? [renderDirector('lb2', HOST_NUMBERS.backup, HOST_NUMBERS.backupLip)] : []),
    ...(needsGateway
      ? [
          "  # the real servers' route to the client, bypassing the director",
          `  gw: { kind: switch, wan: ${hostAddress('wan', HOST_NUMBERS.gateway)}, lan: ${hostAddress('lan', HOST_NUMBERS.gateway)} }`,
        ]
      : []),
    `  rs1: { kind: realserver, lan: ${hostAddress('lan', HOST_NUMBERS.rs1)}${returnRoute} }`,
    `  rs2: { kind: realserver, lan: ${hostAddress('lan', HOST_NUMBERS.rs2)}${returnRoute} }`,
    '',
    'services:',
    ...protocols.map(renderService),
    ...(template.ha === 'vrrp'
      ? [
          '',
          'vrrp:',
          `  VI_1: { on: ${clientSegment}, id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: [${names.join(', ')}] }`,
          '',
          'scenario:',
          ...names.map((n) => `  - contract: ${n}`),
          ...(names.includes('web') ? ['  - failover: { service: web, kill: lb1, to: lb2 }'] : []),
        ]
      : []),
  ];
}

function renderSnatLab(template: LabTemplate, plan: AddressPlan): string[] {
  const { hostAddress } = plan;
  const addresses =
    template.arm === 'two'
      ? `wan: ${hostAddress('wan', HOST_NUMBERS.director)}, lan: ${hostAddress('lan', HOST_NUMBERS.director)}`
      : `lan: [${hostAddress('wan', HOST_NUMBERS.director)}, ${hostAddress('lan', HOST_NUMBERS.director)}]`;
  const protocols = template.protocol === 'both' ? 'tcp, udp, icmp' : `${template.protocol}, icmp`;
  return [
    ...renderSegments(template, plan),
    '',
    'nodes:',
    `  www: { kind: host, ${template.arm === 'two' ? 'wan' : 'lan'}: ${hostAddress('wan', HOST_NUMBERS.www)}, serve: [80/tcp, 80/udp] }`,
    `  lb1: { kind: director, ${addresses} }`,
    `  host1: { kind: host, lan: ${hostAddress('lan', HOST_NUMBERS.rs1)}, routes: { ${plan.default}: ${hostAddress('lan', HOST_NUMBERS.director)} } }`,
    '',
    'snat:',
    `  out: { from: ${plan.lan}, to: ${hostAddress('wan', HOST_NUMBERS.director)}, out: ${template.arm === 'two' ? 'wan' : 'lan'}, protocols: [${protocols}] }`,
  ];
}
