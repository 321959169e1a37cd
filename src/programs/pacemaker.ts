// Asks Pacemaker what keeps a resource off a node: a location constraint, or a start that has failed there.

import type { Element } from '@xmldom/xmldom';
import { maskCredentials } from '../core/text/secrets.ts';
import { requirePackage } from '../core/util/packages.ts';

/** Prints the node's name in the cluster, and then the CIB: the configuration and the status. */
export const PACEMAKER_STATE_COMMAND = 'timeout 5 crm_node --name && timeout 5 cibadmin --query';

/** A resource that may not run on the node. */
export type BlockedResource = {
  readonly resource: string;
  /** The addresses that cannot start without it, its own included. */
  readonly addresses: readonly string[];
} & (
  | { readonly kind: 'ban'; readonly constraint: string }
  | {
      readonly kind: 'failed-start';
      /** What the resource agent has said. Empty if it has given no reason. */
      readonly reason: string;
    }
);

const RESOURCE_TAGS = ['primitive', 'group', 'clone'];
/** The parameters of the agents IPaddr, IPaddr2 and IPv6addr. */
const ADDRESS_PARAMETERS = ['ip', 'ipv6addr'];
const INFINITY = /^\+?INFINITY$/;

function listElements(parent: Element, tag: string): readonly Element[] {
  return [...parent.getElementsByTagName(tag)];
}

function readAttribute(element: Element, name: string): string {
  return element.getAttribute(name) ?? '';
}

function listResources(cib: Element): readonly Element[] {
  return RESOURCE_TAGS.flatMap((tag) => listElements(cib, tag));
}

/** A colocation may name the resource itself, or the group or the clone that has it. */
function listColocated(cib: Element, resource: Element): readonly Element[] {
  const resources = listResources(cib);
  const ids = resources.filter((one) => one.contains(resource)).map((one) => readAttribute(one, 'id'));
  const dependentIds = listElements(cib, 'rsc_colocation')
    .filter((rule) => INFINITY.test(readAttribute(rule, 'score')) && ids.includes(readAttribute(rule, 'with-rsc')))
    .map((rule) => readAttribute(rule, 'rsc'));
  return resources.filter((one) => dependentIds.includes(readAttribute(one, 'id')));
}

/** The members of a group start in order, and each needs those before it (Pacemaker Explained, "Groups"). */
function listLaterMembers(cib: Element, resource: Element): readonly Element[] {
  const groups = listElements(cib, 'group').map((group) => listElements(group, 'primitive'));
  const members = groups.find((group) => group.includes(resource)) ?? [];
  return members.slice(members.indexOf(resource) + 1);
}

function listDependentAddresses(cib: Element, id: string): readonly string[] {
  const blocked = new Set(listResources(cib).filter((one) => readAttribute(one, 'id') === id));
  // The loop also visits what it adds.
  for (const resource of blocked) {
    const members = listElements(resource, 'primitive');
    for (const other of [...members, ...listColocated(cib, resource), ...listLaterMembers(cib, resource)]) {
      blocked.add(other);
    }
  }
  return [...blocked]
    .filter(({ tagName }) => tagName === 'primitive')
    .flatMap((resource) => listElements(resource, 'nvpair'))
    .filter((parameter) => ADDRESS_PARAMETERS.includes(readAttribute(parameter, 'name')))
    .map((parameter) => readAttribute(parameter, 'value'));
}

function listBans(cib: Element, node: string): readonly BlockedResource[] {
  // A ban from a promoted role lets the resource run.
  const isBan = (rule: Element) =>
    readAttribute(rule, 'score') === '-INFINITY' &&
    readAttribute(rule, 'node') === node &&
    ['', 'Started'].includes(readAttribute(rule, 'role'));
  return listElements(cib, 'rsc_location')
    .filter(isBan)
    .map((rule) => {
      const resource = readAttribute(rule, 'rsc');
      const addresses = listDependentAddresses(cib, resource);
      return { kind: 'ban', constraint: readAttribute(rule, 'id'), resource, addresses };
    });
}

/** With the default start-failure-is-fatal, a failed start sets the fail count to INFINITY until a cleanup. */
function listFailedStarts(cib: Element, node: string): readonly BlockedResource[] {
  const state = listElements(cib, 'node_state').find((one) => readAttribute(one, 'uname') === node);
  if (!state) return [];
  return listElements(state, 'nvpair').flatMap((attribute): BlockedResource | [] => {
    const resource = /^fail-count-(.+)#start_0$/.exec(readAttribute(attribute, 'name'))?.[1];
    if (resource === undefined || !INFINITY.test(readAttribute(attribute, 'value'))) return [];
    const operations = listElements(state, 'lrm_rsc_op');
    const failure = operations.find((one) => readAttribute(one, 'id') === `${resource}_last_failure_0`);
    const reason = failure ? maskCredentials(readAttribute(failure, 'exit-reason')) : '';
    return { kind: 'failed-start', reason, resource, addresses: listDependentAddresses(cib, resource) };
  });
}

function parseCib(xml: string): Element | undefined {
  const { DOMParser, ParseError }: typeof import('@xmldom/xmldom') = requirePackage('@xmldom/xmldom');
  try {
    return new DOMParser({ onError: () => {} }).parseFromString(xml, 'text/xml').documentElement ?? undefined;
  } catch (error) {
    // A cluster that has lost its quorum or its daemons may not respond in time.
    if (error instanceof ParseError) return undefined;
    throw error;
  }
}

/**
 * Lists the resources that may not run on the node, from the output of {@link PACEMAKER_STATE_COMMAND}.
 * The CIB may have passwords, which the result has not.
 */
export function parseBlockedResources(output: string): readonly BlockedResource[] {
  const [node = '', ...lines] = output.split('\n');
  const cib = parseCib(lines.join('\n'));
  return cib ? [...listBans(cib, node), ...listFailedStarts(cib, node)] : [];
}
