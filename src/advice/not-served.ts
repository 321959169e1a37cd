import { appOf } from '../apps/index.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { checkedPort, nodeOf, realName, servedPorts } from '../model/lookup.ts';
import type { Real, Service } from '../model/service.ts';
import { type Finding, type Rule, valueAt } from './rule.ts';

export const notServed: Rule = {
  id: 'not-served',
  title: 'a port or a page that nothing serves',
  why: 'The lab’s own servers answer on the ports of services, and on those that a node lists under `serve`. `app: banner` is a server of the user’s own. On any other port a node refuses connections: a health check that asks there takes every real server out, and a service has no answer. The lab’s web servers answer every path with status 200: a check that expects another one, such as that of a redirect, fails too.',
  instead:
    'List the port under `serve` of the node, or start a server in its `setup`. Expect status 200, or bring pages of your own: an nginx.conf in `files`.',
  find: ({ lab }) =>
    lab.services.flatMap((service) => {
      const bare = service.reals.filter((real) => isBare(lab, real));
      return [...asked(lab, service, bare), ...unanswered(lab, service, bare), ...unserved(service, bare)];
    }),
};

function isBare(lab: Lab, { node }: Real): boolean {
  const own = nodeOf(lab, node);
  return own.container === undefined && isAsMade(own, lab.scenario);
}

/** Finds a health check on a port that no built-in server listens on. */
function asked(lab: Lab, { name, health }: Service, bare: readonly Real[]): readonly Finding[] {
  const { port } = health ?? {};
  if (!health || port === undefined) return [];
  const silent = bare.filter((real) => !answers(lab, real, checkedPort(health, real)));
  if (silent.length === 0) return [];
  return [
    {
      at: valueAt('services', name, 'health', 'port'),
      message: `nothing serves port ${port} on ${silent.map(realName).join(' and ')}, so the health check takes them out`,
    },
  ];
}

/** Finds a health check that expects a status the built-in web servers never return. */
function unanswered(lab: Lab, { name, health }: Service, bare: readonly Real[]): readonly Finding[] {
  const probe = health?.probe;
  if (probe?.kind !== 'http' && probe?.kind !== 'ssl') return [];
  const other = probe.pages.find((page) => page.status !== undefined && page.status !== 200);
  // Custom files may provide the page.
  const plain = bare.filter(({ node }) => Object.keys(nodeOf(lab, node).files).length === 0);
  if (!other || plain.length === 0) return [];
  return [
    {
      at: valueAt('services', name, 'health', probe.kind),
      message: `${plain.map(realName).join(' and ')} answer ${other.path} with status 200, not ${other.status}, so the health check takes them out`,
    },
  ];
}

function answers(lab: Lab, { node }: Real, port: number): boolean {
  return (
    nodeOf(lab, node).serve.some((s) => s.port === port) ||
    lab.services.some(
      (s) => appOf(s).program !== undefined && s.reals.some((r) => r.node === node && servedPorts(s, r).includes(port)),
    )
  );
}

/** Finds an app that needs a custom server which no script starts. */
function unserved(service: Service, bare: readonly Real[]): readonly Finding[] {
  if (appOf(service).program !== undefined || bare.length === 0) return [];
  return [
    {
      at: valueAt('services', service.name, 'app'),
      message: `${service.app} is a server of your own, and nothing starts one on ${bare.map(realName).join(' and ')}; without \`app\` the lab’s own server answers`,
    },
  ];
}
