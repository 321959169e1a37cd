import { appOf } from '../apps/index.ts';
import { isAsMade } from '../model/customization.ts';
import type { Lab } from '../model/lab.ts';
import { checkedPort, nodeOf, realName, servedPorts } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { type LintFinding, type LintRule, valueAt } from './rule.ts';

export const notServed: LintRule = {
  id: 'not-served',
  title: 'a port or a page that nothing serves',
  why: "The built-in servers listen on service ports and on the ports in a node's `serve` list; `app: banner` requires a custom server. Connections to any other port are refused, so a health check on that port removes every real server and the service stops responding. The built-in web servers return status 200 for every path, so a check that expects another status, such as a redirect, also fails.",
  instead:
    "Add the port to the node's `serve` list, or start a server in its `setup` script. Expect status 200, or provide custom pages with an nginx.conf in `files`.",
  find: ({ lab }) =>
    lab.services.flatMap((service) => {
      const bare = service.reals.filter((real) => isBare(lab, real));
      return [...asked(lab, service, bare), ...unanswered(lab, service, bare), ...unserved(service, bare)];
    }),
};

function isBare(lab: Lab, { node }: RealServer): boolean {
  const own = nodeOf(lab, node);
  return own.container === undefined && isAsMade(own, lab.scenario);
}

/** Finds a health check on a port that no built-in server listens on. */
function asked(lab: Lab, { name, health }: Service, bare: readonly RealServer[]): readonly LintFinding[] {
  const { port } = health ?? {};
  if (!health || port === undefined) return [];
  const silent = bare.filter((real) => !answers(lab, real, checkedPort(health, real)));
  if (silent.length === 0) return [];
  return [
    {
      at: valueAt('services', name, 'health', 'port'),
      message: `nothing serves port ${port} on ${silent.map(realName).join(' and ')}, so the health check removes ${silent.length === 1 ? 'it' : 'them'}`,
    },
  ];
}

/** Finds a health check that expects a status the built-in web servers never return. */
function unanswered(lab: Lab, { name, health }: Service, bare: readonly RealServer[]): readonly LintFinding[] {
  const probe = health?.probe;
  if (probe?.kind !== 'http' && probe?.kind !== 'ssl') return [];
  const other = probe.pages.find((page) => page.status !== undefined && page.status !== 200);
  // Custom files may provide the page.
  const plain = bare.filter(({ node }) => Object.keys(nodeOf(lab, node).files).length === 0);
  if (!other || plain.length === 0) return [];
  return [
    {
      at: valueAt('services', name, 'health', probe.kind),
      message: `${other.path} returns status 200, not ${other.status}, on ${plain.map(realName).join(' and ')}, so the health check removes ${plain.length === 1 ? 'it' : 'them'}`,
    },
  ];
}

function answers(lab: Lab, { node }: RealServer, port: number): boolean {
  return (
    nodeOf(lab, node).serve.some((s) => s.port === port) ||
    lab.services.some(
      (s) => appOf(s).program !== undefined && s.reals.some((r) => r.node === node && servedPorts(s, r).includes(port)),
    )
  );
}

/** Finds an app that needs a custom server which no script starts. */
function unserved(service: Service, bare: readonly RealServer[]): readonly LintFinding[] {
  if (appOf(service).program !== undefined || bare.length === 0) return [];
  return [
    {
      at: valueAt('services', service.name, 'app'),
      message: `${service.app} requires a custom server, but nothing starts one on ${bare.map(realName).join(' and ')}; remove \`app\` to use the built-in server`,
    },
  ];
}
