// Rules about DPVS.

import { getDirectors } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { modes } from '../../../core/modes/index.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { IPV4_FORWARDING_SYSCTLS } from '../../../nodes/base/node-config.ts';
import { DPVS_CONF } from '../../../nodes/drivers/dpvs/conf.ts';
import { countDevices, findSetting } from '../../../nodes/drivers/dpvs/custom-conf.ts';
import { isVirtio } from '../../../nodes/drivers/dpvs/ports.ts';
import { getDriver } from '../../../nodes/drivers/index.ts';
import { getServiceModes } from '../../../nodes/drivers/table-entry.ts';
import { type LintRule, locateKey } from '../rule.ts';

const FORWARDING_SYSCTLS = [...IPV4_FORWARDING_SYSCTLS, 'net.ipv6.conf.all.forwarding'];

function runsDpvs(node: LabNode): boolean {
  return node.driver === 'dpvs';
}

const synproxyDirectReplyRule: LintRule = {
  title: 'synproxy with direct routing or tunnelling',
  reason:
    'With synproxy, DPVS must see the SYN-ACK of the real server and translate its sequence numbers. In dr and tun modes the real server replies past the director, so no connection is established (iqiyi/dpvs issue 1030).',
  fix: 'Use fnat or nat mode, or turn synproxy off.',
  find: ({ lab }) =>
    lab.services
      .filter(
        (s) =>
          s.synproxy &&
          s.protocol === 'tcp' &&
          getServiceModes(s).some((m) => modes[m].forwardingPath.replySender !== 'director'),
      )
      .map(({ name }) => ({
        location: locateKey('services', name, 'synproxy'),
        message: `the replies of ${name} bypass the director, so synproxy cannot complete a connection`,
      })),
};

const proxyServerFirstRule: LintRule = {
  title: 'the PROXY protocol with a server that speaks first',
  reason:
    "DPVS inserts the PROXY header into the client's first data. If the client waits for a greeting, as with SMTP, SSH or MySQL, the server waits for the header and neither proceeds (iqiyi/dpvs issue 1001).",
  fix: 'Pass the client address with TOA instead.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.proxyProtocol && getServiceApp(s).client.probeMode === 'raw')
      .map(({ name, app }) => ({
        location: locateKey('services', name, 'proxy_protocol'),
        message: `the ${app} clients of ${name} wait for a greeting, so its real servers get no PROXY header`,
      })),
};

const uoaUnreadRule: LintRule = {
  title: 'UOA headers that real servers do not read',
  reason:
    "With `uoa_mode opp`, which is DPVS's default, the first three datagrams of each flow use IP protocol 248. A real server without DPVS's UOA module rejects them (observed with DPVS 1.10.2).",
  fix: 'If your real servers load the module, set `app: toa` on the service. Otherwise set `uoa_mode ipo` or `uoa_max_trail 0`.',
  find: ({ lab }) =>
    lab.services
      .filter((s) => s.app !== 'toa' && getDirectors(lab).some((d) => getDriver(d).clientOption(s, d) === 'opp'))
      .map(({ name }) => ({
        location: locateKey('services', name, 'protocol'),
        message: `the real servers of ${name} drop the first datagrams of each flow`,
      })),
};

const dpvsForwardingRule: LintRule = {
  title: 'IP forwarding beside DPVS on packet sockets',
  reason:
    "A packet socket only gets a copy of each packet. A kernel that forwards would route DPVS's packets a second time and send ICMP redirects (observed with DPVS 1.10.2). The lab therefore turns IPv4 forwarding off on each of these interfaces, which Linux does not allow for IPv6.",
  fix: 'Remove the sysctl, which DPVS does not need, or use `ports: virtio`.',
  find: ({ lab }) =>
    lab.nodes
      .filter((node) => runsDpvs(node) && !isVirtio(node))
      .flatMap(({ name, sysctls }) =>
        FORWARDING_SYSCTLS.filter((key) => sysctls[key] === '1').map((key) => ({
          location: locateKey('nodes', name, 'sysctls', key),
          message: `the kernel of ${name} receives DPVS's packets too and must not forward them`,
        })),
      ),
};

const dpvsFlowRulesRule: LintRule = {
  title: 'flow rules on a virtual NIC',
  reason:
    'Unless dpvs.conf has `flow_enable off`, DPVS installs a flow rule in the NIC for each LIP. Packet sockets and virtio have no flow rules, so the LIP does not respond (observed with DPVS 1.10.2).',
  fix: 'Name the file with `dpvs_conf:` instead of `files:`, which overrides such settings.',
  find: ({ lab }) =>
    lab.nodes.filter(runsDpvs).flatMap(({ name, files: { [DPVS_CONF]: conf } }) =>
      conf && findSetting(conf, 'sa_pool flow_enable') !== 'off'
        ? {
            location: locateKey('nodes', name, 'files', DPVS_CONF),
            message: `${conf.path} does not turn flow_enable off, so the LIPs of ${name} will not respond`,
          }
        : [],
    ),
};

const dpvsMissingPortRule: LintRule = {
  title: 'a dpvs.conf with fewer ports than the director',
  reason:
    'DPVS exits if dpvs.conf does not have a `device` for each of its ports (netif_port_init in netif.c). The lab replaces `netif_defs` with its own ports, so a test does not show this.',
  fix: 'Add the missing devices to `netif_defs` and `worker_defs`, or remove the links that the real director lacks.',
  find: ({ lab }) =>
    lab.nodes.flatMap(({ name, dpvsConf, interfaces }) => {
      const count = dpvsConf ? countDevices(dpvsConf) : 0;
      return count > 0 && count < interfaces.length
        ? {
            location: locateKey('nodes', name, 'dpvs_conf'),
            message: `${name} has ${interfaces.length} ports, but ${dpvsConf?.path} defines only ${count}`,
          }
        : [];
    }),
};

export const dpvsRules = {
  'synproxy-direct-reply': synproxyDirectReplyRule,
  'proxy-server-first': proxyServerFirstRule,
  'uoa-unread': uoaUnreadRule,
  'dpvs-forwarding': dpvsForwardingRule,
  'dpvs-flow-rules': dpvsFlowRulesRule,
  'dpvs-missing-port': dpvsMissingPortRule,
};
