import type { Lab } from '../../model/lab.ts';
import { domainOf, familyOf, found, instancesOf, linksOf, linkTo, lipsOf, moverOf } from '../../model/lookup.ts';
import type { Device, LabNode, Route } from '../../model/node.ts';
import type { RealServer, Service } from '../../model/service.ts';
import { modes } from '../../modes/index.ts';
import { contains, endpoint, maskText, networkText, parseAddress, parseSubnet, type Subnet } from '../../net/cidr.ts';
import { LATE } from '../../nodes/part.ts';
import type { DriverLabView } from '../driver.ts';
import { methodFor } from '../methods.ts';
import { isVirtio, kniOf, portNamed, portOf } from './ports.ts';
import { snatCommands } from './snat.ts';

type Command = readonly string[];

/**
 * Returns whether the node's addresses belong to the kernel rather than to DPVS. This is required when VRRP, health
 * checks or OSPF run on the director, because they use the kernel's network stack. DPVS then has only VIPs, LIPs and
 * routes, so that exactly one stack answers ARP for each address.
 */
export function kernelHasAddresses(lab: DriverLabView, node: LabNode): boolean {
  return (
    node.keepalived !== undefined ||
    instancesOf(lab, node).length > 0 ||
    lab.services.some((s) => isKept(lab, s) || domainOf(lab, s.name) !== undefined)
  );
}

/** keepalived configures a service if it has a floating VIP, a health check, a quorum or a sorry server. */
export function isKept(lab: DriverLabView, service: Service): boolean {
  const { health, quorum, sorry } = service;
  return moverOf(lab, service.vip) !== undefined || health !== undefined || quorum !== undefined || sorry !== undefined;
}

/** Returns the services that keepalived sets up. */
export function keptServices(lab: DriverLabView): readonly Service[] {
  return lab.services.filter((s) => isKept(lab, s));
}

/** Returns the ipvsadm arguments that identify a service. */
function named({ protocol, vip, port }: Service): Command {
  return [protocol === 'tcp' ? '-t' : '-u', endpoint(vip, port)];
}

/**
 * Builds the ipvsadm command that adds (`-a`), edits (`-e`) or deletes (`-d`) a real server. Adding and editing need a
 * weight. The port is always included, because DPVS would default to port 0.
 */
export function serverCommand(verb: '-a' | '-e' | '-d', service: Service, real: RealServer, weight?: number): Command {
  return [
    'ipvsadm',
    verb,
    ...named(service),
    '-r',
    endpoint(real.address, real.port),
    ...(weight === undefined ? [] : [methodFor(modes[service.mode].wire).option, '-w', String(weight)]),
  ];
}

/** Builds the commands that add a service, its real servers and its LIPs, following the DPVS tutorial. */
function serviceCommands(node: LabNode, service: Service): readonly Command[] {
  const { scheduler, persistence, vip, reals } = service;
  const lips = modes[service.mode].needsLips ? lipsOf(node, service) : [];
  return [
    [
      'ipvsadm',
      '-A',
      ...named(service),
      '-s',
      scheduler,
      ...(persistence === undefined ? [] : ['-p', String(Math.ceil(persistence.time / 1000))]),
      ...(persistence === undefined || persistence.mask >= (familyOf(vip) === 4 ? 32 : 128)
        ? []
        : ['-M', maskText(persistence.mask, familyOf(vip))]),
    ],
    ...reals.map((r) => serverCommand('-a', service, r, r.weight)),
    ...lips.map((l) => [
      ...['ipvsadm', '--add-laddr', '-z', l.address],
      ...[...named(service), '-F', portNamed(node, l.interface)],
    ]),
  ];
}

/** An address assigned to a DPVS port. */
interface DpvsAddress {
  readonly address: string;
  readonly port: string;
  /** Whether the address has a source port pool (`sapool`) for SNAT. */
  readonly pool: boolean;
}

/** A DPVS route. `source` is the source address of outer tunnel headers. */
interface DpvsRoute {
  readonly to: string;
  readonly via?: string;
  readonly source?: string;
  readonly port: string;
  /** Whether DPVS passes matching packets to the kernel through the port's KNI device. */
  readonly toKernel?: true;
}

/**
 * Returns the addresses and routes configured at DPVS startup. As in the DPVS tutorial, node addresses come before
 * VIPs. Floating VIPs are left to keepalived.
 */
export function ownNetwork(
  lab: Lab,
  node: LabNode,
): { readonly addresses: readonly DpvsAddress[]; readonly routes: readonly DpvsRoute[] } {
  const foreign = kernelHasAddresses(lab, node);
  const links = linksOf(node).flatMap((link) =>
    link.addresses.map(({ address, prefix }) => ({ address, prefix, port: portOf(node, link) })),
  );
  const pools = lab.snat.filter((rule) => rule.director === node.name).map((rule) => rule.to);
  const own = links.map(({ address, prefix, port }) => ({
    address: `${address}/${prefix}`,
    port,
    pool: pools.includes(address),
  }));
  const vips = lab.services
    .filter((s) => moverOf(lab, s.vip) === undefined && !links.some(({ address }) => address === s.vip))
    .map((s) => ({ vip: s.vip, port: vipPort(lab, node, s) }));
  return {
    addresses: [
      ...(foreign ? [] : own),
      ...vips
        .filter(({ vip }, i) => vips.findIndex((other) => other.vip === vip) === i)
        .map(({ vip, port }) => ({ address: `${vip}/${familyOf(vip) === 4 ? 32 : 128}`, port, pool: false })),
    ],
    routes: [
      ...(foreign ? links.map(({ address, prefix, port }) => ({ to: networkText(address, prefix), port })) : []),
      ...node.routes.map((route) => ownRoute(lab, node, route)),
      ...(foreign && isVirtio(node) ? links.map((link) => toKernel(link)) : []),
      ...(node.kni ?? []).map(({ address, interface: name }) => toKernel({ address, port: portNamed(node, name) })),
    ],
  };
}

/** Builds the host route for a kernel address on a port's KNI device. */
function toKernel({ address, port }: { readonly address: string; readonly port: string }): DpvsRoute {
  return { to: `${address}/32`, port, toKernel: true };
}

/** Returns the port for a VIP: the one on its subnet, or else the one facing the OSPF router. */
function vipPort(lab: Lab, node: LabNode, service: Service): string {
  const announced = domainOf(lab, service.name)?.segments ?? [];
  const link = linkTo(node, service.vip) ?? node.interfaces.find((card) => announced.includes(card.segment));
  return portOf(node, link ?? found(node.interfaces[0], `interface of ${node.name}`));
}

/** In tunnel mode, the outer header takes its source address from the route (DPVS tutorial, Tunnel). */
function ownRoute(lab: Lab, node: LabNode, { to, via, dev }: Route): DpvsRoute {
  const family = familyOf(via ?? to);
  const link = dev === undefined ? linkTo(node, via ?? to) : linksOf(node).find((l) => l.name === dev);
  const out = found(link, `link of ${node.name} towards ${via ?? to}`);
  const tunnels =
    lab.services.some((s) => modes[s.mode].wire.outer !== 'none') ||
    (via !== undefined && node.devices.some((d) => d.kind === 'gre' || d.kind === 'ipip'));
  const source = tunnels && family === 4 ? out.addresses.find((a) => familyOf(a.address) === 4)?.address : undefined;
  return {
    to: isDefault(to) ? 'default' : to,
    ...(via === undefined ? {} : { via }),
    ...(source === undefined ? {} : { source }),
    port: portOf(node, out),
  };
}

function isDefault(to: string): boolean {
  return to === 'default' || to === '0.0.0.0/0' || to === '::/0';
}

/**
 * Builds the command that creates a VLAN or tunnel. Bonds are defined in dpvs.conf (DPVS tutorial, virtual devices).
 */
function deviceCommands(node: LabNode, device: Device): readonly Command[] {
  const { name } = device;
  switch (device.kind) {
    case 'vlan': {
      const below = portNamed(node, device.over[0] ?? '');
      return [['dpip', 'vlan', 'add', name, 'link', below, 'proto', '802.1q', 'id', String(device.id)]];
    }
    case 'gre':
    case 'ipip':
      return [['dpip', 'tunnel', 'add', 'mode', device.kind, name, 'local', device.local, 'remote', device.remote]];
    case 'bond':
    case 'bridge':
      return [];
  }
}

function addressCommand({ address, port, pool }: DpvsAddress): Command {
  return ['dpip', 'addr', 'add', address, 'dev', port, ...(pool ? ['sapool'] : [])];
}

function routeCommand({ to, via, source, port, toKernel }: DpvsRoute): Command {
  return [
    ...['dpip', ...(familyOf(via ?? to) === 6 ? ['-6'] : []), 'route', 'add', to],
    ...(via === undefined ? [] : ['via', via]),
    ...(source === undefined ? [] : ['src', source]),
    ...['dev', port],
    ...(toKernel ? ['scope', 'kni_host'] : []),
  ];
}

/**
 * Builds the commands that add kernel addresses and gateway routes to the KNI devices, which DPVS creates at startup
 * (DPVS tutorial, KNI). If the kernel has no other interfaces, the KNI devices are the node's links.
 */
function kniCommands(lab: Lab, node: LabNode): readonly Command[] {
  if (isVirtio(node) && kernelHasAddresses(lab, node))
    return [
      ['sysctl', '-q', '-p', LATE.sysctls],
      ['ip', '-batch', LATE.ip],
    ];
  return (node.kni ?? []).flatMap(({ address, prefix, interface: name }) => {
    const device = kniOf(node, name);
    const subnet = parseSubnet(`${address}/${prefix}`);
    const near = (via: string) => subnet !== undefined && isIn(subnet, via);
    return [
      ['ip', 'addr', 'replace', `${address}/${prefix}`, 'dev', device],
      ['ip', 'link', 'set', device, 'up'],
      ...node.routes.flatMap(({ to, via }) =>
        via !== undefined && near(via) ? [['ip', 'route', 'replace', to, 'via', via, 'dev', device]] : [],
      ),
    ];
  });
}

function isIn(subnet: Subnet, address: string): boolean {
  const parsed = parseAddress(address);
  return parsed !== undefined && contains(subnet, parsed);
}

/** Builds the commands that configure a freshly started DPVS as a director, following the DPVS tutorial. */
export function setupCommands(lab: Lab, node: LabNode): readonly Command[] {
  const { addresses, routes } = ownNetwork(lab, node);
  return [
    ...node.devices.flatMap((device) => deviceCommands(node, device)),
    ...addresses.map(addressCommand),
    ...kniCommands(lab, node),
    ...routes.map(routeCommand),
    ...lab.services.filter((s) => !isKept(lab, s)).flatMap((service) => serviceCommands(node, service)),
    ...distinct(snatCommands(lab.snat, node)),
  ];
}

/** SNAT rules for hosts on the same network map to the same service. */
function distinct(commands: readonly Command[]): readonly Command[] {
  const texts = commands.map((c) => c.join(' '));
  return commands.filter((_, i) => texts.indexOf(texts[i] ?? '') === i);
}
