import { fail, ok, type Result } from '../../core/errors/result.ts';
import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { Fault, FaultKind } from '../../core/model/step.ts';
import { didYouMean } from '../../core/text/suggest.ts';
import { FAULT_KINDS, faultDefinitions } from './definitions.ts';
import {
  canChangeProxyServers,
  type FaultDefinition,
  type FaultTargetKind,
  getAnnouncingDomains,
  isDrainedByRoutes,
} from './fault.ts';

const TARGET_SYNTAX: Readonly<Record<FaultTargetKind, string>> = {
  node: 'NODE',
  program: 'NODE/PROGRAM',
  'node or program': 'NODE or NODE/PROGRAM',
  links: 'NODE or NODE@SEGMENT',
  pair: 'NODE+NODE',
  server: 'NODE',
  director: 'DIRECTOR',
  'routing director': 'DIRECTOR',
  'server or routing director': 'NODE',
};

/** Returns the syntax of a kind of fault: `cut:NODE or NODE@SEGMENT`. */
export function formatFaultSyntax(kind: FaultKind): string {
  const { targetKind, amount } = faultDefinitions[kind];
  return `${kind}:${TARGET_SYNTAX[targetKind].replaceAll(' or ', `${formatAmountSyntax(amount)} or ${kind}:`)}${formatAmountSyntax(amount)}`;
}

function formatAmountSyntax(amount: FaultDefinition['amount']): string {
  if (amount === undefined) return '';
  const syntax = `=${amount.defaultValue ?? amount.placeholder ?? 'AMOUNT'}`;
  return amount.isOptional || amount.defaultValue !== undefined ? `[${syntax}]` : syntax;
}

type FaultedLab = Pick<Lab, 'nodes' | 'services' | 'ospf' | 'bgp'>;

/** The roles that a node gets from the configuration of the directors. */
const CONFIGURED_ROLES: readonly FaultTargetKind[] = ['server', 'routing director', 'server or routing director'];

const FAULT_PATTERN =
  /^([a-z-]+):([a-z0-9-]+)(?:\+([a-z0-9-]+))?(?:\/([\w.-]+))?(?:@([a-z0-9-]+(?:\+[a-z0-9-]+)*))?(?:=(\S+))?$/;

/**
 * Parses a fault such as `kill:lb1` or `loss:lb1@lan=10%` and validates it against the lab. Returns an error message on
 * failure.
 * @param defersRoles Whether to accept any node in a role that only a running blank director can confirm.
 */
export function parseFault(text: string, lab: FaultedLab, { defersRoles = false } = {}): Result<Fault, string> {
  const { nodes } = lab;
  const [, kind = '', name = '', other, program, segment, amount] = FAULT_PATTERN.exec(text) ?? [];
  if (kind === '') return fail(`invalid fault "${text}"; expected a form such as ${formatFaultSyntax('kill')}`);
  const faultKind = FAULT_KINDS.find((k) => k === kind);
  if (!faultKind) {
    const hint = didYouMean(kind, FAULT_KINDS) || `; available faults: ${FAULT_KINDS.join(', ')}`;
    return fail(`unknown fault "${kind}"${hint}`);
  }
  const definition = faultDefinitions[faultKind];
  const { targetKind } = definition;
  const node = nodes.find((n) => n.name === name);
  const names = nodes.map((n) => n.name);
  const missing = [name, other ?? name].find((n) => !names.includes(n));
  if (!node || missing) return fail(`unknown node "${missing}"${didYouMean(missing ?? name, names)}`);
  // Every alternative of the syntax is a node, followed by at most one separator and name.
  const separators = [other && '+', program && '/', segment && '@'].filter(Boolean).join('');
  const forms = TARGET_SYNTAX[targetKind].split(' or ').map((form) => form.replace(/[A-Z]/g, ''));
  if (!forms.includes(separators) || other === name)
    return fail(`invalid ${faultKind} fault "${text}"; use ${formatFaultSyntax(faultKind)}`);
  const nodeSegments = [...new Set(node.interfaces.map((i) => i.segment))];
  const targetSegments = segment?.split('+') ?? nodeSegments;
  const unattached = targetSegments.find((target) => !nodeSegments.includes(target));
  if (unattached)
    return fail(`"${name}" has no interface on segment "${unattached}"${didYouMean(unattached, nodeSegments)}`);
  const effectiveAmount = amount ?? definition.amount?.defaultValue;
  const isDeferred = defersRoles && needsDiscovery(faultKind, lab);
  const wrongRole = isDeferred ? undefined : describeWrongRole(definition, node, lab);
  const mismatch = wrongRole ?? describeWrongAmount(faultKind, effectiveAmount);
  if (mismatch !== undefined) return fail(mismatch);
  const fault: Fault = {
    text,
    kind: faultKind,
    node: name,
    segments: targetKind === 'links' ? targetSegments : [],
    ...(other === undefined ? {} : { other }),
    ...(program === undefined ? {} : { program }),
    ...(effectiveAmount === undefined ? {} : { amount: effectiveAmount }),
  };
  if (node.container !== undefined && (program !== undefined || definition.getNodeEffect(fault) === 'stalled'))
    return fail(
      `${faultKind} cannot affect the programs of "${name}" because it is a custom container; act on the container directly`,
    );
  const problem = isDeferred ? undefined : definition.validate?.(fault, lab);
  return problem === undefined ? ok(fault) : fail(problem);
}

/** Returns whether a kind of fault acts on services or routes that were typed into a blank director. */
export function needsDiscovery(kind: FaultKind, { nodes }: FaultedLab): boolean {
  const hasBlankDirector = nodes.some((node) => node.kind === 'director' && node.isBlank);
  return hasBlankDirector && CONFIGURED_ROLES.includes(faultDefinitions[kind].targetKind);
}

function describeWrongRole(
  { targetKind, appliesToBackends }: FaultDefinition,
  node: LabNode,
  lab: FaultedLab,
): string | undefined {
  const { name, kind } = node;
  if (targetKind === 'director' && kind !== 'director') return `"${name}" is not a director`;
  const announces = getAnnouncingDomains(lab, name).length > 0;
  if (targetKind === 'routing director' && !announces)
    return `"${name}" does not announce any VIP over OSPF or BGP with FRR`;
  const mayBeBackend = appliesToBackends && canChangeProxyServers(lab) && ['host', 'realserver'].includes(kind);
  const serves = mayBeBackend || lab.services.some((s) => s.realServers.some((r) => r.node === name));
  const mustServe =
    targetKind === 'server' || (targetKind === 'server or routing director' && !isDrainedByRoutes(lab, node));
  if (mustServe && !serves && targetKind !== 'server' && kind === 'director')
    return `"${name}" is not a real server of any service, and has no routes that lvslab can drain; behind routers, give it \`drain\` commands`;
  return mustServe && !serves ? `"${name}" is not a real server of any service` : undefined;
}

function describeWrongAmount(kind: FaultKind, value: string | undefined): string | undefined {
  const { amount } = faultDefinitions[kind];
  const usageHint = `use ${formatFaultSyntax(kind)}`;
  if (!amount) return value === undefined ? undefined : `${kind} does not take a value; ${usageHint}`;
  if (value === undefined ? amount.isOptional : amount.isValid(value)) return undefined;
  return `${kind} needs ${amount.expects} after "="; ${usageHint}`;
}
