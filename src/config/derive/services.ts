// The virtual servers and SNAT rules of keepalived.conf and of ipvsadm rules.

import { createHash } from 'node:crypto';
import {
  findNodeByAddress,
  findSubnetLink,
  getAddressFamily,
  getLinks,
  getNode,
  getNodeAddresses,
} from '../../core/model/lookup.ts';
import type { Page } from '../../core/model/node.ts';
import { modes } from '../../core/modes/index.ts';
import type { Address } from '../../core/net/cidr.ts';
import { formatEndpoint, formatSubnet, isLoopback, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import { findMatchingText } from '../../core/text/patterns.ts';
import { DPVS_OPTION_KEYS } from '../../nodes/drivers/driver.ts';
import { formatTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import type { Cluster } from '../import/cluster.ts';
import { describeVirtualServer } from '../import/cluster.ts';
import type { ImportedDirector } from '../import/directors.ts';
import { listOwnServers } from '../import/directors.ts';
import { toUserFile } from '../import/local-files.ts';
import { getCoveringSubnet, inferSnatRules } from '../import/snat.ts';
import type { RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { getPortDevice } from '../keepalived/read-dpvs.ts';
import { getCommonTunnel } from '../keepalived/read-service.ts';
import { formatLabDuration } from '../keepalived/statements.ts';
import type { DeriveContext, DerivedEntry, Entry } from './context.ts';
import { findDeviceSegment, findInstanceObstacle, findServiceObstacle } from './context.ts';
import { buildImportedHealth, inferServiceApp } from './health.ts';

export function deriveVirtualServices(context: DeriveContext): readonly DerivedEntry[] {
  const { cluster } = context;
  const unknownMarks = new Set(cluster.directors.flatMap(({ config }) => config.marks));
  const services = cluster.services.map(({ name, config }): DerivedEntry => {
    const { vip, port, protocol, mark, location } = config;
    const subject = formatTableEntryKey(
      mark === undefined
        ? { protocol, address: vip.text, port }
        : { protocol: 'fwm', address: String(mark), port: 0, family: vip.family },
    );
    const blocker = findServiceObstacle(config, cluster);
    const obstacle = blocker?.text ?? listExpectedPages(config, context).find(({ problem }) => problem)?.problem;
    const identity = { vip: vip.text, port, protocol };
    return {
      section: 'services',
      name,
      subject,
      location: blocker?.location ?? location,
      obstacle,
      value: obstacle ? identity : { ...identity, ...buildService(config, context) },
    };
  });
  const obstacle = 'no service of the lab file has this `mark`, so its packets are unknown';
  return [
    ...services,
    ...[...unknownMarks].map(
      (mark): DerivedEntry => ({
        section: 'services',
        name: `mark${mark}`,
        subject: `fwm ${mark}`,
        location: undefined,
        value: {},
        obstacle,
      }),
    ),
  ];
}

function buildService(service: VirtualServerConfig, context: DeriveContext): Entry {
  const { mark, mode, scheduler, persistence, realServers, location } = service;
  const app = inferServiceApp(service);
  if (app === 'syslog')
    context.notes.assume(
      location,
      `${describeVirtualServer(service)} is one-way, like syslog; with ops, no reply could return`,
    );
  if (service.ops && service.protocol !== 'udp')
    context.notes.remark(location, `ops of ${describeVirtualServer(service)} has no effect: it applies only to UDP`);
  const time = persistence && formatLabDuration(persistence.timeoutMs);
  const tunnel = getCommonTunnel(service);
  const lips = listServiceLips(service, context.cluster);
  const { establishedTimeoutMs, ...options } = service.dpvs;
  return {
    mark,
    mode,
    scheduler,
    app,
    hash: service.hashesPort && /^[sm]h$/.test(scheduler) ? 'port' : undefined,
    fallback: (service.fallsBack && /^[sm]h$/.test(scheduler)) || undefined,
    persistence: persistence?.mask === undefined ? time : { time, mask: persistence.mask },
    tunnel: typeof tunnel === 'object' ? tunnel : undefined,
    ops: (service.ops && service.protocol === 'udp') || undefined,
    reals: Object.fromEntries(realServers.map((server) => buildRealServer(server, service, context))),
    ...buildHealthSettings(service, context),
    lips: modes[mode].needsLips && lips[0] ? lips : undefined,
    ...Object.fromEntries(
      Object.entries(options).map(([option, value]) => [DPVS_OPTION_KEYS[option as keyof typeof options], value]),
    ),
    established_timeout: establishedTimeoutMs && formatLabDuration(establishedTimeoutMs),
  };
}

/** Returns the LIPs that the directors' files give a service, or none if one of them gives it none. */
function listServiceLips(service: VirtualServerConfig, { directors }: Cluster): readonly string[] {
  const families = service.realServers.map(({ address }) => address.family);
  const lists = directors.map(({ config }) =>
    config.services
      .filter((s) => describeVirtualServer(s) === describeVirtualServer(service))
      .flatMap((s) => s.lips.flatMap((lip) => (families.includes(lip.family) ? lip.text : []))),
  );
  const lips = lists.flat();
  return lists.some((list) => list.length === 0) || new Set(lips).size < lips.length ? [] : lips;
}

/** Returns the LIPs of a director, from its files and its node, that these services use. */
export function listUsedLips(
  { name, config }: ImportedDirector,
  services: readonly VirtualServerConfig[],
  { cluster, nodes }: DeriveContext,
): readonly string[] {
  const node = getNode({ nodes }, name);
  const isUsedBy = (lip: string, service: VirtualServerConfig) => {
    const lips = listServiceLips(service, cluster);
    const needsLip = service.realServers.some(
      (r) => modes[r.mode].needsLips && r.address.family === getAddressFamily(lip),
    );
    return needsLip && (lips.length === 0 || lips.includes(lip));
  };
  const all = new Set([...config.lips.map(({ text }) => text), ...node.lips.map(({ address }) => address)]);
  return [...all].filter((lip) => findSubnetLink(node, lip) && services.some((service) => isUsedBy(lip, service)));
}

function buildRealServer(
  realServer: RealServerConfig,
  service: VirtualServerConfig,
  context: DeriveContext,
): readonly [string, unknown] {
  const { address, port, mode, weight, limit } = realServer;
  const node = findNodeByAddress(context, address.text);
  const sharesNode = service.realServers.some(
    (r) => r !== realServer && findNodeByAddress(context, r.address.text) === node,
  );
  const options = {
    mode: mode === service.mode ? undefined : mode,
    port: sharesNode || port === service.port ? undefined : port,
    address: node && getNodeAddresses(node).length > 1 ? address.text : undefined,
    limit: limit?.lower === undefined ? limit?.upper : { upper: limit.upper, lower: limit.lower },
  };
  const name = node?.name ?? 'unknown';
  const hasOptions = Object.values(options).some((value) => value !== undefined);
  return [sharesNode ? `${name}:${port}` : name, hasOptions ? { weight, ...options } : weight];
}

/** Returns the health check and the settings that depend on it. */
function buildHealthSettings(service: VirtualServerConfig, context: DeriveContext): Entry {
  const { quorum, sorry, haSuspendLocation, alpha, omega } = service;
  const health = buildImportedHealth(service, context.notes);
  if (!health) {
    const dependents = {
      quorum: quorum && service.location,
      alpha: alpha && service.location,
      ha_suspend: haSuspendLocation,
      sorry_server: sorry?.location,
    };
    for (const [keyword, location] of Object.entries(dependents))
      if (location)
        context.notes.warn(location, `${keyword} of ${describeVirtualServer(service)}: it requires a health check`);
    return {};
  }
  const usesDpvs = context.cluster.directors.some(({ config }) => config.driver);
  const isLocal = sorry && isLoopback(sorry.address);
  // The kernel does not translate to a loopback address, which has a remark of its own.
  const local = modes[service.mode].forwardingPath.target === 'vip' ? sorry?.address.text : undefined;
  return {
    health,
    quorum,
    alpha: alpha || undefined,
    omega: (omega && quorum?.down !== undefined) || undefined,
    suspend: (haSuspendLocation && !usesDpvs) || undefined,
    sorry: sorry && (isLocal ? local : findNodeByAddress(context, sorry.address.text)?.name),
  };
}

/** A page that a real server must have, or why the lab cannot serve it. */
interface ExpectedPage {
  readonly node: string | undefined;
  readonly page?: Page;
  readonly problem?: string;
}

/** Lists the pages that a service's health checks expect, and that neither the default page nor `pages` provides. */
export function listExpectedPages(
  { realServers, location }: VirtualServerConfig,
  context: DeriveContext,
): readonly ExpectedPage[] {
  return realServers.flatMap(({ address, checkers }) => {
    const node = findNodeByAddress(context, address.text);
    return checkers
      .flatMap(({ pages }) => pages)
      .flatMap(({ path: url, status, digest, regex }): ExpectedPage | [] => {
        const path = url.replace(/\?.*/, '');
        if (
          !(status ?? digest ?? regex) ||
          node?.programs ||
          node?.container ||
          node?.pages?.some((page) => page.path === path)
        )
          return [];
        const file = digest ? context.openFolder(location.file).find(path.replace(/\/$/, '/index.html')) : undefined;
        // A match must not end with the body (findings/keepalived-regex-needs-following-byte.sh).
        const text = findMatchingText(regex ?? '')?.concat(regex ? '\n' : '');
        const content = digest ? file && toUserFile(file) : text;
        const isRight =
          !digest || (file && createHash('md5').update(file.bytes).digest('hex') === digest.toLowerCase());
        if (content !== undefined && isRight && /^\/[^\s"'\\$]*$/.test(path))
          return { node: node?.name, page: { path, status: status ?? 200, content } };
        const expectation = digest ? `the digest ${digest}` : `a match for "${regex}"`;
        return {
          node: node?.name,
          problem: `its health check expects ${expectation} at ${path}; give its real servers \`pages: { ${path}: { file: FILE } }\``,
        };
      });
  });
}

/** Derives the SNAT rules. Their inside and outside nodes are the hosts in their ranges. */
export function deriveSnatRules(context: DeriveContext): readonly DerivedEntry[] {
  const { cluster, nodes, notes } = context;
  const assigned = nodes.flatMap((node) =>
    getLinks(node).flatMap((link) =>
      link.addresses.flatMap((a) => parseSubnet(`${a.address}/${a.prefix}`) ?? []).map((subnet) => ({ node, subnet })),
    ),
  );
  const findHost: Parameters<typeof inferSnatRules>[2] = (subnet, range, side) =>
    assigned.find(({ node, subnet: { address } }) => {
      const isInRange = !range || (range.first.value <= address.value && address.value <= range.last.value);
      return (
        node.kind === 'host' &&
        node.serve.length > 0 === (side === 'outside') &&
        subnetContains(subnet, address) &&
        isInRange
      );
    })?.subnet.address;
  const configs = cluster.directors.flatMap(({ name, config }) =>
    config.snat.map((rule) => ({ ...rule, director: name })),
  );
  const findSubnet = (address: Address) => assigned.find(({ subnet }) => subnetContains(subnet, address))?.subnet;
  return inferSnatRules(configs, findSubnet, findHost, notes).map(
    ({ name, director, config, protocols, inside, outside }) => {
      const { source, destination, iif, oif, to, location, alphaCheck } = config;
      const { ports = new Map(), tree = [] } = cluster.directors.find((d) => d.name === director)?.config ?? {};
      const findSegment = (port: string | undefined) =>
        port && findDeviceSegment(context, director, getPortDevice(ports, port));
      if (tree[0] && findNodeByAddress(context, to.text))
        notes.assume(location, `${director} always has ${to.text}, with a port pool (sapool)`);
      const value = {
        from: formatSubnet(getCoveringSubnet(source)),
        to: to.text,
        out: findSegment(oif),
        in: findSegment(iif),
        destination: destination && formatSubnet(getCoveringSubnet(destination)),
        protocols,
        inside: findNodeByAddress(context, inside.text)?.name,
        outside: findNodeByAddress(context, outside.text)?.name,
        health: alphaCheck && { misc: alphaCheck.command, interval: formatLabDuration(alphaCheck.intervalMs) },
        alpha: alphaCheck && true,
      };
      return { section: 'snat', name, subject: `snat ${name}`, location, value };
    },
  );
}

/** The port on which directors without services or a proxy respond, so that the lab can measure their failovers. */
function findProbePort({ services }: Cluster): number {
  let port = 80;
  while (services.some(({ config }) => config.port === port)) port++;
  return port;
}

/** Derives a service on each VIP that a client can reach. A director that is its own real server responds on that port instead. */
export function deriveProbeServices({ cluster, nodes }: DeriveContext): readonly DerivedEntry[] {
  const configs = cluster.directors.map(({ config }) => config);
  const isRouter = nodes.some(({ kind, serve }) => kind === 'client' && serve[0]);
  const targets = cluster.sharedInstances
    .filter((shared) => !findInstanceObstacle(shared, cluster))
    // Routers need not accept packets for their VIPs. For other directors, only no_accept says that this is intended.
    .filter(({ instance }) => !instance.noAcceptLocation || !(isRouter || instance.keywordLocations.has('no_accept')))
    .flatMap(({ instance }) => instance.vips)
    .filter(
      ({ address, dev }) => dev !== 'lo' && nodes.some((n) => n.kind === 'client' && findSubnetLink(n, address.text)),
    )
    .filter(
      ({ address }) => !cluster.services.some(({ config }) => config.vip.text === address.text && config.port === 0),
    );
  return targets.map(({ address, location }, i) => {
    const local = configs
      .flatMap((config) => listOwnServers(config, configs))
      .find(({ service }) => service.vip.text === address.text);
    const port = local?.service.port ?? findProbePort(cluster);
    const value = { vip: address.text, port, app: 'http' };
    return {
      section: 'services',
      name: `vip${i + 1}`,
      subject: `tcp ${formatEndpoint(address.text, port)}`,
      location,
      value,
    };
  });
}
