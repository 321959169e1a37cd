import { EMPTY_NODE_CONFIG } from '../base/node-config.ts';
import { type AppDefinition, getListenCondition } from './app.ts';

const PROGRAM = 'dnsmasq';

/**
 * The text of large.lab. With its length bytes and the 50 bytes around it, the response fills an IPv6 packet at MTU 1500.
 */
const LARGE_TEXT = 'x'.repeat(1396);

/**
 * A DNS server that resolves every name to one A and one AAAA record, so that production health checks pass. Names
 * under .invalid do not exist (RFC 2606). The TXT record of server.lab identifies the node
 * (images/node/src/common/dns.h).
 */
const server: Omit<AppDefinition, 'client'> = {
  transports: ['udp', 'tcp'],
  portKind: 'dns',
  scheme: 'dns',
  program: PROGRAM,
  buildConfig(node, [first]) {
    const port = first?.port ?? 0;
    const args = [
      `--port=${port}`,
      '--no-resolv',
      '--no-hosts',
      '--address=/#/192.0.2.1',
      '--address=/#/2001:db8::1',
      '--local=/#/',
      '--address=/invalid/',
      '--edns-packet-max=4096',
      `--txt-record=large.lab,${LARGE_TEXT}`,
      `--txt-record=server.lab,${JSON.stringify({ server: node.name })}`,
    ];
    return {
      ...EMPTY_NODE_CONFIG,
      // dnsmasq changes its group even when it runs as root.
      capabilities: ['NET_BIND_SERVICE', 'SETGID'],
      programs: {
        [PROGRAM]: {
          command: ['dnsmasq', '--keep-in-foreground', '--user=root', ...args],
          ready: [getListenCondition(server, port)],
          after: [],
        },
      },
    };
  },
  portLimits: [{ singlePortKind: 'dns', label: 'one name server' }],
  identifiesServer: true,
  clientClosesEarly: false,
  countPersistentFlows: () => 0,
};

/**
 * DNS over TCP. dnsmasq forks for each connection, so at the default probe rate a slow machine would never clear a
 * backlog.
 */
export const dnsApp: AppDefinition = {
  ...server,
  client: { requestArgs: ['-d'], probeMode: 'dns-tcp' },
  probeIntervalMs: 100,
};

/** The same server, queried over UDP. */
export const dnsOverUdpApp: AppDefinition = {
  ...server,
  sharedServer: dnsApp,
  client: { requestArgs: ['-u', '-d'], probeMode: 'dns-udp' },
  countPersistentFlows: () => 1,
};
