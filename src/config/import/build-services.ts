import { modes } from '../../core/modes/index.ts';
import { type Address, isLoopback } from '../../core/net/cidr.ts';
import { getServiceApp } from '../../nodes/apps/index.ts';
import { DPVS_OPTION_KEYS } from '../../nodes/drivers/driver.ts';
import { formatTableEntryKey } from '../../nodes/drivers/table-entry.ts';
import type { RealServerConfig, VirtualServerConfig } from '../keepalived/config-model.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import { getCommonTunnel } from '../keepalived/tunnels.ts';
import type { ImportContext } from './context.ts';
import { type ImportSection, toYamlMap } from './document.ts';
import { buildImportedHealth, inferServiceApp } from './health.ts';
import { describeVirtualServer } from './input.ts';

/** Adds `services` and `untested` to the lab file. */
export function addImportedServices(root: ImportSection, context: ImportContext): void {
  let services: ImportSection | undefined;
  for (const { name, config } of context.services) {
    services ??= root.addSection('services');
    const section = services.addSection(name, { origin: { kind: 'service', name }, location: config.location });
    addBalancingSettings(section, config, context);
    section.add('reals', toYamlMap(config.realServers.map((r) => buildRealServer(r, config, context))) ?? {});
    addHealthSettings(section, config, context);
    addDpvsSettings(section, config, context);
  }
  // Derived services would include the ports of other stand-ins, and VIPs that accept no packets.
  for (const { name, address, shared } of context.probeTargets) {
    services ??= root.addSection('services');
    const service = { vip: address.text, port: context.probePort, app: 'http' };
    services.addOptional(name, service, shared.instance.location, `a service:${name}`);
  }
  const untested = listUntestedEntries(context);
  if (untested.length > 0) root.add('untested', untested);
}

/** Returns the program that serves a service on its real servers. */
export function getServiceAppProgram(service: VirtualServerConfig): string | undefined {
  return getServiceApp({
    app: inferServiceApp(service) ?? 'http',
    protocol: service.protocol === 'udp' ? 'udp' : 'tcp',
  }).program;
}

function addBalancingSettings(section: ImportSection, service: VirtualServerConfig, { input }: ImportContext): void {
  section.add('vip', service.vip.text);
  section.add('port', service.port);
  const guess = `a firewall rule marks the packets of ${describeVirtualServer(service)}; give the real rules with --facts`;
  section.add('mark', service.mark, { guesses: input.assumesMarks ? [guess] : [] });
  if (service.protocol !== 'tcp') section.add('protocol', service.protocol);
  section.add('mode', service.mode);
  section.add('scheduler', service.scheduler);
  const app = inferServiceApp(service);
  const oneWay = `${describeVirtualServer(service)} is one-way, like syslog; with ops, no reply could return`;
  section.add('app', app, { guesses: app === 'syslog' ? [oneWay] : [] });
  if (service.hashesPort) section.add('hash', 'port');
  if (service.fallsBack) section.addOptional('fallback', true);
  if (service.persistence) {
    const { timeoutMs, mask } = service.persistence;
    const time = formatLabDuration(timeoutMs);
    section.add('persistence', mask === undefined ? time : { time, mask });
  }
  const tunnel = getCommonTunnel(service);
  if (typeof tunnel === 'object')
    section.add('tunnel', tunnel.checksum ? { kind: tunnel.kind, checksum: true } : tunnel.kind);
  if (service.ops) section.addOptional('ops', true);
}

/** Returns the LIPs that the directors' files give a service, or none if one of them gives it none. */
function listServiceLips(service: VirtualServerConfig, { input }: ImportContext): readonly string[] {
  const lists = input.directors.map(({ config }) =>
    config.services
      .filter((s) => describeVirtualServer(s) === describeVirtualServer(service))
      .flatMap((s) => s.lips.map((lip) => lip.text)),
  );
  const lips = lists.flat();
  return lists.some((list) => list.length === 0) || new Set(lips).size < lips.length ? [] : lips;
}

/** Returns the LIPs of a director that some service uses. */
export function listImportedLips(director: string, context: ImportContext): readonly string[] {
  const isUsedBy = (lip: Address, service: VirtualServerConfig) => {
    const lips = listServiceLips(service, context);
    const needsLip = service.realServers.some((r) => modes[r.mode].needsLips && r.address.family === lip.family);
    return needsLip && (lips.length === 0 || lips.includes(lip.text));
  };
  const lips = context.topology.lips.get(director) ?? [];
  return lips.filter((lip) => context.services.some(({ config }) => isUsedBy(lip, config))).map((lip) => lip.text);
}

function addDpvsSettings(section: ImportSection, service: VirtualServerConfig, context: ImportContext): void {
  const lips = listServiceLips(service, context);
  const allLips = context.input.directors.flatMap(({ name }) => listImportedLips(name, context));
  if (modes[service.mode].needsLips && lips.length > 0 && lips.length < allLips.length) section.add('lips', lips);
  const { establishedTimeoutMs, ...options } = service.dpvs;
  for (const [option, value] of Object.entries(options))
    section.add(DPVS_OPTION_KEYS[option as keyof typeof options], value);
  section.add('established_timeout', establishedTimeoutMs && formatLabDuration(establishedTimeoutMs));
}

function buildRealServer(
  realServer: RealServerConfig,
  service: VirtualServerConfig,
  { topology }: ImportContext,
): readonly [string, unknown] {
  const { address, port, mode, weight, limit } = realServer;
  const node = topology.servers.get(address.text);
  const sharesNode = service.realServers.some((r) => r !== realServer && topology.servers.get(r.address.text) === node);
  const addresses = topology.directors.get(node?.name ?? '') ?? node?.assignments ?? [];
  const options = {
    mode: mode === service.mode ? undefined : mode,
    port: sharesNode || port === service.port ? undefined : port,
    address: addresses.length > 1 ? address.text : undefined,
    limit: limit?.lower === undefined ? limit?.upper : { upper: limit.upper, lower: limit.lower },
  };
  const name = node?.name ?? 'unknown';
  const hasOptions = Object.values(options).some((value) => value !== undefined);
  return [sharesNode ? `${name}:${port}` : name, hasOptions ? { weight, ...options } : weight];
}

/** Adds the health check and the settings that depend on it. */
function addHealthSettings(section: ImportSection, service: VirtualServerConfig, context: ImportContext): void {
  const { quorum, sorry, haSuspendLocation } = service;
  const health = section.isPartExcluded('health') ? undefined : buildImportedHealth(service, context.notes);
  if (!health) {
    const dependents = {
      quorum: quorum && service.location,
      alpha: service.alpha && service.location,
      ha_suspend: haSuspendLocation,
      sorry_server: sorry?.location,
    };
    for (const [keyword, location] of Object.entries(dependents))
      if (location)
        context.notes.warn(
          location,
          `${keyword} of ${describeVirtualServer(service)} was not imported: it requires a health check`,
        );
    return;
  }
  section.addOptional('health', health, service.realServers[0]?.checkers[0]?.statement.location);
  if (quorum) section.addOptional('quorum', { weight: quorum.weight, up: quorum.up, down: quorum.down });
  if (service.alpha) section.addOptional('alpha', true);
  if (service.omega && quorum?.down !== undefined) section.addOptional('omega', true);
  if (haSuspendLocation) section.addOptional('suspend', true, haSuspendLocation);
  if (!sorry) return;
  const { address, location } = sorry;
  const target = isLoopback(address) ? address.text : context.topology.servers.get(address.text)?.name;
  section.addOptional('sorry', target, location);
}

/** Lists the IPVS table entries that the copied configurations create but the lab file does not describe. */
function listUntestedEntries({ input, services }: ImportContext): readonly string[] {
  if (input.copies.size === 0) return [];
  const marks = input.directors.filter((d) => input.copies.has(d.name)).flatMap((d) => d.config.marks);
  const entries = new Set([...input.services.map((s) => toTableKey(s.config)), ...marks.map((m) => `fwm ${m}`)]);
  for (const { config } of services) entries.delete(toTableKey(config));
  return [...entries];
}

function toTableKey({ mark, vip, port, protocol }: VirtualServerConfig): string {
  return formatTableEntryKey(
    mark === undefined
      ? { protocol, address: vip.text, port }
      : { protocol: 'fwm', address: String(mark), port: 0, family: vip.family },
  );
}
