import { isUnmodifiedNode } from '../../../core/model/customization.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { getHealthCheckPort, getNode, getRealServerName, getRealServerPorts } from '../../../core/model/lookup.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { matchesLabService } from '../../keepalived/custom-configs.ts';
import { findLastStatement } from '../../keepalived/statements.ts';
import { type LintFinding, type LintRule, type LintSubject, locateValue } from '../rule.ts';

export const notServedRule: LintRule = {
  id: 'not-served',
  title: 'a port or a page that nothing serves',
  reason:
    "The built-in servers listen on service ports and on the ports in a node's `serve` list; `app: banner` requires a custom server. Connections to any other port are refused, so a health check on that port removes every real server and the service stops responding. The built-in web servers return status 200 for every path, so a check that expects another status, such as a redirect, also fails.",
  fix: "Add the port to the node's `serve` list, or start a server in its `setup` script. Expect status 200, or provide custom pages with an nginx.conf in `files`.",
  find: ({ lab, configs }) =>
    lab.services.flatMap((service) => {
      const builtInServers = service.realServers.filter((realServer) => runsOnlyBuiltInServers(lab, realServer));
      return [
        ...findUnservedCheckPort(lab, service, builtInServers),
        ...findUnservedConnectPorts({ lab, configs }, service, builtInServers),
        ...findStatusMismatch(lab, service, builtInServers),
        ...findUnstartedServer(service, builtInServers),
      ];
    }),
};

function runsOnlyBuiltInServers(lab: Lab, { node }: RealServer): boolean {
  const labNode = getNode(lab, node);
  return labNode.container === undefined && isUnmodifiedNode(labNode, lab.scenario);
}

/** Finds a health check on a port that no built-in server listens on. */
function findUnservedCheckPort(
  lab: Lab,
  { name, health }: VirtualService,
  builtInServers: readonly RealServer[],
): readonly LintFinding[] {
  const { port } = health ?? {};
  if (!health || port === undefined) return [];
  const notListening = builtInServers.filter(
    (realServer) => !listensOn(lab, realServer, getHealthCheckPort(health, realServer)),
  );
  if (notListening.length === 0) return [];
  return [
    {
      location: locateValue('services', name, 'health', 'port'),
      message: `nothing serves port ${port} on ${notListening.map(getRealServerName).join(' and ')}, so the health check removes ${notListening.length === 1 ? 'it' : 'them'}`,
    },
  ];
}

/** Finds each connect_port in a custom keepalived.conf that no built-in server listens on. */
function findUnservedConnectPorts(
  { lab, configs }: Pick<LintSubject, 'lab' | 'configs'>,
  service: VirtualService,
  builtInServers: readonly RealServer[],
): readonly LintFinding[] {
  const configured = [...configs.values()].flatMap(({ services }) =>
    services.filter((s) => matchesLabService(s, service)),
  );
  return configured
    .flatMap((s) => s.realServers)
    .flatMap(({ address, checkers }) => {
      const server = builtInServers.find((realServer) => realServer.address === address.text);
      return checkers.flatMap(({ port, statement, importBlocker }) => {
        const connectPort = findLastStatement(statement.block ?? [], 'connect_port');
        // The port in the lab file has its own warning.
        if (!server || !port || !connectPort || importBlocker || port === service.health?.port) return [];
        const message = `nothing serves port ${port} on ${getRealServerName(server)}, so the health check removes it`;
        return listensOn(lab, server, port) ? [] : [{ location: { configLine: connectPort.location }, message }];
      });
    });
}

/** Finds a health check that expects a status the built-in web servers never return. */
function findStatusMismatch(
  lab: Lab,
  { name, health }: VirtualService,
  builtInServers: readonly RealServer[],
): readonly LintFinding[] {
  const probe = health?.probe;
  if (probe?.kind !== 'http' && probe?.kind !== 'ssl') return [];
  const mismatchedPage = probe.pages.find((page) => page.status !== undefined && page.status !== 200);
  // Custom files may provide the page.
  const withoutFiles = builtInServers.filter(({ node }) => Object.keys(getNode(lab, node).files).length === 0);
  if (!mismatchedPage || withoutFiles.length === 0) return [];
  return [
    {
      location: locateValue('services', name, 'health', probe.kind),
      message: `${mismatchedPage.path} returns status 200, not ${mismatchedPage.status}, on ${withoutFiles.map(getRealServerName).join(' and ')}, so the health check removes ${withoutFiles.length === 1 ? 'it' : 'them'}`,
    },
  ];
}

function listensOn(lab: Lab, { node }: RealServer, port: number): boolean {
  return (
    getNode(lab, node).serve.some((s) => s.port === port) ||
    lab.services.some(
      (s) =>
        getServiceApp(s).program !== undefined &&
        s.realServers.some((r) => r.node === node && getRealServerPorts(s, r).includes(port)),
    )
  );
}

/** Finds an app that needs a custom server which no script starts. */
function findUnstartedServer(service: VirtualService, builtInServers: readonly RealServer[]): readonly LintFinding[] {
  if (getServiceApp(service).program !== undefined || builtInServers.length === 0) return [];
  return [
    {
      location: locateValue('services', service.name, 'app'),
      message: `${service.app} requires a custom server, but nothing starts one on ${builtInServers.map(getRealServerName).join(' and ')}; remove \`app\` to use the built-in server`,
    },
  ];
}
