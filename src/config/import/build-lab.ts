import { drivers } from '../../nodes/drivers/index.ts';
import type { ImportNotes } from '../keepalived/notes.ts';
import { formatLabDuration } from '../keepalived/time-format.ts';
import { addImportedNodes } from './build-nodes.ts';
import { buildImportedScenario } from './build-scenario.ts';
import { addImportedServices } from './build-services.ts';
import { addImportedInstance } from './build-vrrp.ts';
import type { ImportContext } from './context.ts';
import { findProbeAddress } from './directors.ts';
import { ImportDocument, unwrapSingle } from './document.ts';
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
  if (services.some(({ config }) => config.realServers.some((r) => r.address.family !== config.vip.family)))
    root.add('driver', Object.values(drivers).find((d) => d.mixedFamilyError === undefined)?.name);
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
  if (services.length > 0) addImportedServices(root, context);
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
  const probeTargets = instances.flatMap((shared) => {
    const address = findProbeAddress(shared);
    return address ? [{ shared, address }] : [];
  });
  const probeTarget = services.length === 0 ? probeTargets[0] : undefined;
  const topology = inferTopology(input, services, probeTarget?.address);
  return { input, notes, services, instances, probeTarget, topology, pinnedServers: new Set() };
}
