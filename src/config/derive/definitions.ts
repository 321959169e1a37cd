// Builds the model from the definitions that a lab can test. What keepalived accepts and the model does not is no error
// of the user's, so its service is judged by its responses, or else it becomes the obstacle of its definition.

import type { Diagnostic } from '../../core/errors/diagnostic.ts';
import { fail, type Result } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import { findSubnetLink } from '../../core/model/lookup.ts';
import { groupByEach } from '../../core/util/lists.ts';
import { CUSTOM_BUILD_DRIVER } from '../../programs/drivers/index.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import { hasWholeDeclarations, listDeclaredAddresses, type Sections, validateSections } from '../declarations.ts';
import { LabErrors, toRawLab } from '../load.ts';
import type { RawLab } from '../schema/lab.ts';
import type { Definition, DeriveContext } from './context.ts';
import { loadsOwnTable } from './declared.ts';
import { deriveDirectorKeys } from './nodes.ts';

type LabResult = Result<Lab, readonly Diagnostic[]>;

/** Builds the model. `services` are the virtual servers that the lab tests. */
type BuildModel = (raw: RawLab, errors: LabErrors, services: readonly VirtualServerConfig[]) => LabResult;

/** Returns the lab, and the definitions, of which each that the lab leaves out has an obstacle. */
export function resolveDefinitions(
  candidates: readonly Definition[],
  context: DeriveContext,
  build: BuildModel,
): { result: LabResult; definitions: readonly Definition[] } {
  const limitErrors = new LabErrors(context.source, listOptional(candidates, context).map(getKey));
  validateSections(limitErrors, collectSections(candidates, context));
  const outlined = withOutlines(candidates, limitErrors);
  if (outlined) return resolveDefinitions(outlined, context, build);
  const withinLimits = withObstacles(candidates, limitErrors, context);
  const modelErrors = new LabErrors(context.source, listOptional(withinLimits, context).map(getKey));
  const result = buildTested(withinLimits, modelErrors, context, build);
  if (modelErrors.rejections.size === 0) return { result, definitions: withinLimits };
  const reduced = withOutlines(withinLimits, modelErrors);
  if (reduced) return resolveDefinitions(reduced, context, build);
  // The driver, and the nodes' LIPs, ports and pages, depend on what remains.
  const definitions = withObstacles(withinLimits, modelErrors, context);
  // Kernel LVS has other limits than DPVS. The driver can change only once, and only this way.
  const losesDpvs =
    needsDpvs(listTestedServers(withinLimits, context)) && !needsDpvs(listTestedServers(definitions, context));
  if (losesDpvs) return resolveDefinitions(definitions, context, build);
  return { result: buildTested(definitions, new LabErrors(context.source), context, build), definitions };
}

/** Replaces each rejected definition by its outline. Returns undefined if none has one. */
function withOutlines(
  definitions: readonly Definition[],
  { rejections }: LabErrors,
): readonly Definition[] | undefined {
  const replaced = definitions.map((definition) => {
    const rejection = rejections.get(getKey(definition));
    const { outline } = definition;
    return outline && rejection ? { ...definition, value: outline, outline: undefined, rejection } : definition;
  });
  return replaced.some((one, i) => one !== definitions[i]) ? replaced : undefined;
}

function getKey({ section, name }: Definition): string {
  return `${section}.${name}`;
}

function isTested({ obstacle, subject }: Definition, { accepted }: DeriveContext): boolean {
  return obstacle === undefined && !accepted.includes(subject);
}

/** Lists the tested definitions for which the lab file has no settings. An error in another is one of the lab file. */
function listOptional(definitions: readonly Definition[], context: DeriveContext): readonly Definition[] {
  return definitions.filter((definition) => isTested(definition, context) && !definition.isDeclared);
}

/** Returns the addresses that a service or an SNAT rule needs, or that an instance moves. */
function listAddresses({ value }: Definition, { file }: DeriveContext): readonly string[] {
  if (!value) return [];
  if ('addresses' in value) return listDeclaredAddresses(value, file);
  return ['vip' in value ? value.vip : value.to];
}

/** Gives an obstacle to each definition that has an error, and to those that cannot work without it. */
function withObstacles(definitions: readonly Definition[], errors: LabErrors, context: DeriveContext) {
  const obstacles = new Map(errors.rejections);
  const optional = listOptional(definitions, context);
  const usersByAddress = groupByEach(definitions, (one) => (isTested(one, context) ? listAddresses(one, context) : []));
  const listUsers = (section: keyof Sections, address: string) =>
    (usersByAddress.get(address) ?? []).filter((one) => one.section === section);
  const hasError = (definition: Definition) => obstacles.has(getKey(definition));
  // A VIP on no segment is reachable only as that of a service.
  const isStranded = (address: string) => {
    const services = listUsers('services', address);
    const isOnSegment = context.nodes.some((node) => findSubnetLink(node, address));
    return services.length > 0 && services.every(hasError) && !isOnSegment;
  };
  for (const instance of optional.filter((one) => one.section === 'vrrp' && !hasError(one))) {
    const address = listAddresses(instance, context).find(isStranded);
    if (address) obstacles.set(getKey(instance), `${address} is outside every segment, and has no service to test`);
  }
  const needsInstance = ({ section, value }: Definition) =>
    section === 'snat' || (value && 'mode' in value && context.cluster.directors.length > 1);
  const omittedInstances = definitions.filter(({ section, obstacle }) => section === 'vrrp' && obstacle);
  const omittedByAddress = groupByEach(omittedInstances, (instance) => listAddresses(instance, context));
  const findUntestedInstance = (user: Definition, address: string) => {
    const instances = listUsers('vrrp', address);
    // The model has not seen an omitted instance, so its own error would say that nothing announces the address.
    if (hasError(user)) return instances.length === 0 ? omittedByAddress.get(address)?.[0] : undefined;
    // Of several instances with the same address, one is enough to move it.
    return instances.every(hasError) ? instances[0] : undefined;
  };
  for (const user of optional.filter(needsInstance)) {
    const [instance] = listAddresses(user, context).flatMap((address) => findUntestedInstance(user, address) ?? []);
    if (instance)
      obstacles.set(getKey(user), `its address belongs to instance "${instance.name}", which cannot be tested`);
  }
  return definitions.map((one) => ({ ...one, obstacle: one.obstacle ?? obstacles.get(getKey(one)) }));
}

/** Returns the tested definitions and the lab file's other declarations, beginning with the declared ones. */
function collectSections(definitions: readonly Definition[], context: DeriveContext) {
  const collect = (section: keyof Sections) => {
    const values = new Map<string, unknown>(Object.entries(context.file[section] ?? {}));
    for (const definition of definitions.filter((one) => one.section === section))
      if (isTested(definition, context)) values.set(definition.name, definition.value);
      else values.delete(definition.name);
    return Object.fromEntries(values);
  };
  return { services: collect('services'), snat: collect('snat'), vrrp: collect('vrrp') };
}

function listTestedServers(definitions: readonly Definition[], context: DeriveContext): readonly VirtualServerConfig[] {
  // The definitions of the virtual servers come first, in the same order.
  return context.cluster.services.filter((_, i) => definitions[i] && isTested(definitions[i], context));
}

function needsDpvs(services: readonly VirtualServerConfig[]): boolean {
  return services.some(
    (s) => Object.keys(s.dpvs).length > 0 || s.realServers.some((r) => r.address.family !== s.vip.family),
  );
}

function buildTested(
  definitions: readonly Definition[],
  errors: LabErrors,
  context: DeriveContext,
  build: BuildModel,
): LabResult {
  const sections = validateSections(errors, collectSections(definitions, context));
  if (!sections) return fail(errors.list());
  const services = listTestedServers(definitions, context);
  return build(buildRawLab(sections, definitions, services, context), errors, services);
}

/** Returns the resolver's input. Services that are not tested may still be in the directors' tables. */
function buildRawLab(
  valid: Sections,
  definitions: readonly Definition[],
  services: readonly VirtualServerConfig[],
  context: DeriveContext,
): RawLab {
  const { directors } = context.cluster;
  const ownDriver = directors.find(({ config }) => config.driver)?.config.driver;
  // DPVS takes its timeouts from dpvs.conf.
  const timeouts =
    services[0] && !directors.some(({ dpvsConf }) => dpvsConf) && !hasWholeDeclarations(context.file)
      ? directors[0]?.config.timeouts
      : undefined;
  const untested = definitions
    .filter((one) => one.section === 'services' && !isTested(one, context))
    .filter(({ backends }) => loadsOwnTable(context.cluster) || backends)
    .map(({ subject }) => subject);
  const nodes = Object.entries(context.file.nodes).map(([name, node]) => {
    const director = directors.find((d) => d.name === name && d.config.file !== '');
    return [name, director ? deriveDirectorKeys(director, services, node, context) : node] as const;
  });
  return toRawLab({
    driver: ownDriver ?? (needsDpvs(services) ? CUSTOM_BUILD_DRIVER : undefined),
    timeouts: timeouts && { tcp: timeouts.tcpMs, fin: timeouts.finMs, udp: timeouts.udpMs },
    ...context.file,
    ...valid,
    nodes: Object.fromEntries(nodes),
    untested: [...new Set([...context.accepted, ...untested])],
  });
}
