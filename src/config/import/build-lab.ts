import { isLinkLocal, subnetContains } from '../../core/net/cidr.ts';
import { CUSTOM_BUILD_DRIVER } from '../../nodes/drivers/index.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import { addImportedNodes } from './build-nodes.ts';
import { buildImportedScenario } from './build-scenario.ts';
import { addImportedServices } from './build-services.ts';
import { addImportedSnat } from './build-snat.ts';
import { addImportedInstance } from './build-vrrp.ts';
import type { ImportContext } from './context.ts';
import type { SharedVrrpInstance } from './directors.ts';
import { ImportDocument, unwrapSingle } from './document.ts';
import type { InferredServer } from './infer-servers.ts';
import type { ImportExclusions, ImportInput } from './input.ts';
import { formatInferredSubnet } from './segments.ts';
import { inferTopology } from './topology.ts';

/** Builds the lab file without the excluded entries, and warns about settings that it cannot express. */
export function buildLabDocument(input: ImportInput, exclusions: ImportExclusions, notes: ImportNotes): ImportDocument {
  const document = new ImportDocument(exclusions);
  const context = createContext(input, document, notes);
  const { services, instances, topology } = context;
  const { root } = document;
  root.add('lab', input.lab);
  root.add('source', input.source);
  const mixesFamilies = services.some(({ config }) =>
    config.realServers.some((r) => r.address.family !== config.vip.family),
  );
  const needsDpvs = mixesFamilies || services.some(({ config }) => Object.keys(config.dpvs).length > 0);
  root.add(
    'driver',
    input.directors.find(({ config }) => config.driver)?.config.driver ?? (needsDpvs ? CUSTOM_BUILD_DRIVER : undefined),
  );
  const segments = root.addSection('segments');
  for (const { name, subnets, guesses } of topology.segments)
    segments.add(name, unwrapSingle(subnets.map(formatInferredSubnet)), { guesses });
  addImportedNodes(root.addSection('nodes'), context);
  const timeouts = input.directors[0]?.config.timeouts;
  if (timeouts && services.length > 0) {
    const { tcpMs, finMs, udpMs } = timeouts;
    root.add('timeouts', {
      tcp: formatLabDuration(tcpMs),
      fin: formatLabDuration(finMs),
      udp: formatLabDuration(udpMs),
    });
  }
  addImportedServices(root, context);
  addImportedSnat(root, context);
  if (instances.length > 0) {
    const vrrp = root.addSection('vrrp');
    for (const shared of instances) addImportedInstance(vrrp, shared, context);
  }
  root.addList('scenario', buildImportedScenario(context));
  return document;
}

function createContext(input: ImportInput, document: ImportDocument, notes: ImportNotes): ImportContext {
  const services = input.services.filter(
    ({ name, config }) =>
      !document.isExcluded({ kind: 'service', name }) &&
      !config.realServers.some((r) => document.isExcluded({ kind: 'real', name: r.address.text })),
  );
  const instances = input.sharedInstances.filter(({ name }) => !document.isExcluded({ kind: 'instance', name }));
  const topology = inferTopology(input, services, notes);
  const targets = (services.length + topology.snat.length > 0 ? [] : instances).flatMap((shared) =>
    shared.instance.vips.flatMap(({ address, dev }) => {
      const client = topology.clients.find((c) => c.assignments.some(({ subnet }) => subnetContains(subnet, address)));
      return client && dev !== 'lo' && !isLinkLocal(address) ? { shared, address, client: client.name } : [];
    }),
  );
  const routedPaths = findRoutedPaths(targets, topology, notes);
  // Routers need not accept packets for their VIPs. For other directors, only no_accept says that this is intended.
  const accepted = targets.filter(
    ({ shared: { instance } }) =>
      !instance.noAcceptLocation || !(routedPaths.length > 0 || instance.keywordLocations.has('no_accept')),
  );
  // An untested service takes the requests to its port, or to all ports, and has no real servers in the lab.
  const untested = input.services.map(({ config }) => config);
  let probePort = 80;
  while (untested.some(({ port }) => port === probePort)) probePort++;
  const probeTargets = accepted
    .filter(({ address }) => !untested.some((s) => s.vip.text === address.text && !s.port))
    .map((target, i) => ({ ...target, name: `tcp${probePort}${i === 0 ? '' : `-${i + 1}`}` }));
  const pinnedServers = new Set<InferredServer>();
  return { input, notes, services, instances, probeTargets, probePort, routedPaths, topology, pinnedServers };
}

/** Directors count as routers if they track no program, and have different instances on different segments. */
function findRoutedPaths(
  targets: readonly Omit<ImportContext['probeTargets'][number], 'name'>[],
  { clients }: ImportContext['topology'],
  notes: ImportNotes,
): ImportContext['routedPaths'] {
  const tracksProgram = ({ instance }: SharedVrrpInstance) =>
    instance.tracked.some(({ kind }) => kind === 'script' || kind === 'process');
  const [near] = targets;
  if (!near) return [];
  const far = targets.filter(
    (t) => t.shared !== near.shared && t.client !== near.client && t.address.family === near.address.family,
  );
  if (far[0] && targets.some(({ shared }) => tracksProgram(shared))) {
    notes.warn(
      far[0].shared.instance.location,
      'forwarding between the segments: directors that track a program count as proxies',
    );
    return [];
  }
  return clients.flatMap(({ name, assignments }) => {
    const gateway = far.find(({ client }) => client === name);
    const host = gateway && assignments.find(({ subnet }) => subnetContains(subnet, gateway.address));
    return host ? { client: near.client, address: host.address } : [];
  });
}
