// Rules about DPVS.

import { isBehindKni } from '../../../core/model/dpvs.ts';
import type { Lab } from '../../../core/model/lab.ts';
import {
  DEFAULT_MTU,
  getAddressFamily,
  getDirectors,
  getNode,
  getRealServerFamily,
  getRealServerName,
} from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { gcd, getEffectiveLimit, getSchedulableServers } from '../../../core/model/scheduling.ts';
import type { RealServer, VirtualService } from '../../../core/model/service.ts';
import { modes } from '../../../core/modes/index.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { IPV4_FORWARDING_SYSCTLS, readFileText } from '../../../nodes/base/node-config.ts';
import { countDevices, DPVS_CONF, findSetting, getWorkerCount } from '../../../programs/dpvs/conf.ts';
import { getDriver } from '../../../programs/drivers/index.ts';
import { getServiceModes } from '../../../programs/drivers/table-entry.ts';
import { findHiddenPathMtu, type LintRules, listDrainedNodes } from '../rule.ts';

const FORWARDING_SYSCTLS = [...IPV4_FORWARDING_SYSCTLS, 'net.ipv6.conf.all.forwarding'];

/** How much longer the IPv6 header is than that of IPv4. */
const NAT64_OVERHEAD_BYTES = 20;

export const dpvsRules = {
  'synproxy-direct-reply': {
    title: 'synproxy with direct routing or tunnelling',
    reason:
      'With synproxy, DPVS must see the SYN-ACK of the real server and translate its sequence numbers. In dr and tun modes the real server replies past the director, so no connection is established (iqiyi/dpvs issue 1030).',
    fix: 'Use fnat or nat mode, or turn synproxy off.',
    *checkService(service) {
      const isBypassed = getServiceModes(service).some((m) => modes[m].forwardingPath.replySender !== 'director');
      const message = `the replies of ${service.name} bypass the director, so synproxy cannot complete a connection`;
      if (service.synproxy && service.protocol === 'tcp' && isBypassed) yield { at: ['synproxy'], message };
    },
  },
  'proxy-server-first': {
    title: 'the PROXY protocol with a server that speaks first',
    reason:
      "DPVS inserts the PROXY header into the client's first data. If the client waits for a greeting, as with SMTP, SSH or MySQL, the server waits for the header and neither proceeds (iqiyi/dpvs issue 1001).",
    fix: 'Pass the client address with TOA instead.',
    *checkService(service) {
      if (!service.proxyProtocol || getServiceApp(service).client.probeMode !== 'raw') return;
      const message = `the ${service.app} clients of ${service.name} wait for a greeting, so its real servers get no PROXY header`;
      yield { at: ['proxy_protocol'], message };
    },
  },
  'uoa-unread': {
    title: 'UOA headers that real servers do not read',
    reason:
      "With `uoa_mode opp`, which is DPVS's default, the first three datagrams of each flow use IP protocol 248. A real server without DPVS's UOA module rejects them (observed with DPVS 1.10.2).",
    fix: 'If your real servers load the module, set `app: toa` on the service. Otherwise set `uoa_mode ipo` or `uoa_max_trail 0`.',
    *checkService(service, { lab }) {
      const message = `the real servers of ${service.name} drop the first datagrams of each flow`;
      if (service.app !== 'toa' && getDirectors(lab).some((d) => getDriver(d).clientOption(service, d) === 'opp'))
        yield { at: ['protocol'], message };
    },
  },
  'dpvs-forwarding': {
    title: 'IP forwarding beside DPVS on packet sockets',
    reason:
      "A packet socket only gets a copy of each packet. A kernel that forwards would route DPVS's packets a second time and send ICMP redirects (observed with DPVS 1.10.2). The lab therefore turns IPv4 forwarding off on each of these interfaces, which Linux does not allow for IPv6.",
    fix: 'Remove the sysctl, which DPVS does not need, or use `ports: virtio`.',
    *checkNode(node) {
      if (!runsDpvs(node) || isBehindKni(node)) return;
      const message = `the kernel of ${node.name} receives DPVS's packets too and must not forward them`;
      for (const key of FORWARDING_SYSCTLS) if (node.sysctls[key] === '1') yield { at: ['sysctls', key], message };
    },
  },
  'dpvs-flow-rules': {
    title: 'flow rules on a virtual NIC',
    reason:
      'Unless dpvs.conf has `flow_enable off`, DPVS installs a flow rule in the NIC for each LIP. Packet sockets and virtio have no flow rules, so the LIP does not respond (observed with DPVS 1.10.2).',
    fix: 'Name the file with `dpvs_conf:` instead of `files:`, which overrides such settings.',
    *checkNode(node) {
      const conf = node.files[DPVS_CONF];
      if (!runsDpvs(node) || !conf || findSetting(conf, 'sa_pool flow_enable') === 'off') return;
      const message = `${conf.path} does not turn flow_enable off, so the LIPs of ${node.name} will not respond`;
      yield { at: ['files', DPVS_CONF], message };
    },
  },
  'dpvs-missing-port': {
    title: 'a dpvs.conf with fewer ports than the director',
    reason:
      'DPVS exits if dpvs.conf does not have a `device` for each of its ports (netif_port_init in netif.c). The lab replaces `netif_defs` with its own ports, so a test does not show this.',
    fix: 'Add the missing devices to `netif_defs` and `worker_defs`, or remove the links that the real director lacks.',
    *checkNode({ name, dpvsConf, interfaces }) {
      const count = dpvsConf ? countDevices(dpvsConf) : 0;
      const message = `${name} has ${interfaces.length} ports, but ${dpvsConf?.path} defines only ${count}`;
      if (count > 0 && count < interfaces.length) yield { at: ['dpvs_conf'], message };
    },
  },
  'dpvs-persistent-drain': {
    title: 'weight 0 in a persistent service of DPVS',
    reason:
      'DPVS 1.9.10 and 1.10.2 treat every persistent service as if it had `expire_quiescent` (dp_vs_sched_persist in ip_vs_core.c). When a real server gets weight 0, its open connections are reset. Its clients stay bound to it, and their new connections are dropped.',
    fix: 'Use scheduler mh instead of persistence. With `expire_quiescent_template` in the `conn` block of dpvs.conf, new connections move to another server, but open ones are still reset.',
    *checkService(service, { lab }) {
      const directors = getDirectors(lab).filter(runsDpvs);
      const cause = directors[0] && service.persistence && describeDrain(service, lab);
      if (!cause) return;
      const locksOut = directors.some(
        ({ dpvsConf, files }) => !/^\s*expire_quiescent_template\b/m.test(readFileText(dpvsConf ?? files[DPVS_CONF])),
      );
      const message = `${service.name} is persistent, so when ${cause}, DPVS on ${directors.map((d) => d.name).join(' and ')} resets that server's connections${locksOut ? ' and locks out its clients' : ''}`;
      yield { at: ['persistence'], message };
    },
  },
  'conhash-weights': {
    title: 'conhash weights whose common divisor can change',
    reason:
      "A server's share of the conhash ring is its weight divided by the greatest common divisor of all weights. When that divisor changes, DPVS 1.10.2 rebuilds all shares (dp_vs_conhash_edit_dest in ip_vs_conhash.c). Most clients of unchanged servers then move.",
    fix: 'Use equal weights, or scheduler mh.',
    *checkService(service) {
      const servers = getSchedulableServers(service);
      // With two servers, the clients of the remaining one have nowhere to move.
      if (service.scheduler !== 'conhash' || servers.length < 3) return;
      const getDivisor = (without?: RealServer) => servers.reduce((d, r) => (r === without ? d : gcd(d, r.weight)), 0);
      for (const server of servers.filter((r) => getDivisor(r) !== getDivisor())) {
        const message = `if ${getRealServerName(server)} gets weight 0, the common divisor of the weights changes from ${getDivisor()} to ${getDivisor(server)}: conhash moves clients of the other servers too`;
        yield { at: ['reals', getRealServerName(server)], message };
      }
    },
  },
  'nat64-path-mtu': {
    title: 'NAT64 behind a link with a smaller MTU',
    reason:
      'DPVS 1.10.2 does not translate ICMPv6 "packet too big" for an IPv4 real server (xmit_inbound_icmp in ip_vs_core.c; iqiyi/dpvs pull request 608). The server keeps sending packets that do not fit, so small responses arrive and large ones never do.',
    fix: "Use IPv6 real servers, or give the real servers' segment an MTU that is 20 bytes below the smallest one on the path to a client.",
    *checkService(service, { lab }) {
      if (getAddressFamily(service.vip) !== 6 || getRealServerFamily(service) !== 4) return;
      const mtu = findHiddenPathMtu(lab, service);
      const links = service.realServers.map(({ node, address }) =>
        getNode(lab, node).interfaces.find((i) => i.addresses.some((a) => a.address === address)),
      );
      const directors = getDirectors(lab).map(({ name }) => name);
      const message = `the path to the clients of ${service.name} has an MTU of ${mtu}, but DPVS on ${directors.join(' and ')} does not pass "packet too big" on to IPv4 real servers: large responses will hang`;
      if (mtu && links.some((link) => (link?.mtu ?? DEFAULT_MTU) + NAT64_OVERHEAD_BYTES > mtu)) yield { message };
    },
  },
  'dpvs-low-limit': {
    title: 'a connection limit below the number of workers',
    reason:
      "DPVS 1.10.2 divides a real server's limit among its workers and rounds down (__dp_vs_dest_update in ip_vs_dest.c). A share of 0 means no limit.",
    fix: 'Use a multiple of the number of workers.',
    *checkService({ realServers }, { lab }) {
      const workers = Math.max(...getDirectors(lab).map(getWorkerCount));
      for (const server of realServers) {
        if (!server.limit || getEffectiveLimit(server.limit.upper, workers)) continue;
        const message = `DPVS divides the limit of ${server.limit.upper} among ${workers} workers, so ${getRealServerName(server)} has no limit`;
        yield { at: ['reals', getRealServerName(server)], message };
      }
    },
  },
} satisfies LintRules;

function runsDpvs(node: LabNode): boolean {
  return node.driver === 'dpvs';
}

/** Says what sets the weight of one of a service's real servers to 0, if the lab shows that anything does. */
function describeDrain({ health, passiveHealth, realServers }: VirtualService, lab: Lab) {
  if (health?.inhibit || passiveHealth) return 'a failed health check sets the weight of a real server to 0';
  if (health?.probe.kind === 'misc' && health.probe.dynamic) return 'the health check sets a weight of 0';
  const server = realServers.find(({ node }) => listDrainedNodes(lab).includes(node));
  return server && `the scenario drains ${server.node}`;
}
