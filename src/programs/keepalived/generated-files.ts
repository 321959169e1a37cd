import type { Lab } from '../../core/model/lab.ts';
import {
  findNodeByAddress,
  findSubnetLink,
  getAddressFamily,
  getLinks,
  getNode,
  getNodeVrrpInstances,
  getVrrpMemberNames,
} from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { DEFAULT_STATUS_CODES } from '../../core/model/service.ts';
import { formatEndpoint, parseAddress } from '../../core/net/cidr.ts';
import { readFileText } from '../../nodes/base/node-config.ts';
import type { FileComparison, GeneratedFiles, SettingDifference, SettingTopic } from '../common/generated-files.ts';
import { findLastStatement, findStatements, flattenTree, readOption, readStringArg } from '../common/statements.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import type { CheckerConfig, DirectorConfig, VirtualServerConfig, VrrpInstanceConfig } from './config-model.ts';
import { readNodeConfig } from './custom-configs.ts';
import { KEEPALIVED_CONF_DIR } from './file-source.ts';
import { getTrackerKey } from './read-vrrp.ts';

type SettingValue = string | number | boolean | undefined;

/** A block of keepalived.conf with its effective settings, grouped by the kind of failure that they can cause. */
interface SettingsBlock {
  readonly title: string;
  readonly scope?: string | undefined;
  /** The cause to report if the whole block is missing. */
  readonly cause: SettingTopic;
  readonly settings: Partial<Record<SettingTopic, Record<string, SettingValue>>>;
  readonly children?: readonly SettingsBlock[];
}

export const KEEPALIVED_GENERATED_FILES: GeneratedFiles = {
  command: `cat ${KEEPALIVED_CONF}`,
  compare(text, comparison) {
    const { lab, node, generate } = comparison;
    const expected = generate(node)[KEEPALIVED_CONF];
    if (typeof expected !== 'string') return [];
    const [own, reference] = [readConfig(lab, node, text), readConfig(lab, node, expected)];
    const keywords = new Set(flattenTree(own.tree).map(({ tokens: [keyword = ''] }) => keyword));
    return [
      ...compareBlocks(toBlocks(lab, own), toBlocks(lab, reference), keywords),
      ...compareSyncDaemons(comparison, own, reference),
    ];
  },
};

/** @param keywords Those that the user's file has. */
function compareBlocks(
  actual: readonly SettingsBlock[],
  expected: readonly SettingsBlock[],
  keywords: ReadonlySet<string>,
): SettingDifference[] {
  const extra = actual.filter(({ title }) => !expected.some((block) => block.title === title));
  return expected.flatMap(({ title, scope, cause, settings, children = [] }): SettingDifference[] => {
    const block = actual.find((b) => b.title === title);
    const instead = extra.find((b) => b.cause === cause);
    const absence = `keepalived.conf has ${instead ? `${instead.title} but ` : ''}no ${title}`;
    if (!block) return [{ cause, scope, text: absence, setting: { keyword: title.replace(/ .*/, '') } }];
    // The line may be in an outer block, from which this one inherits it.
    const evidence = `The setting applies to ${title}`;
    const differences = (Object.keys(settings) as SettingTopic[]).flatMap((cause) =>
      Object.entries(settings[cause] ?? {}).flatMap(([keyword, value]): readonly SettingDifference[] => {
        const own = block.settings[cause]?.[keyword];
        if (cause === 'vip-dropped') return typeof own === 'string' && !value ? [describeDroppedVip(own)] : [];
        if (keyword === 'status_code' && includesStatusCodes(own, value)) return [];
        const text = describeDifference(keyword, own, value, keywords);
        // Differences are recorded, and a password must not be.
        const setting = { keyword, value: keyword === 'auth_pass' ? undefined : own };
        const [wrongPeer] = keyword === 'unicast_peer' ? listWrongPeers(own, value) : [];
        return text ? [{ cause, text, evidence, setting, ...(wrongPeer && { keywords: [wrongPeer] }) }] : [];
      }),
    );
    return [...differences, ...compareBlocks(block.children ?? [], children, keywords)].map((s) => ({ ...s, scope }));
  });
}

/** Each peer has a line of its own, without the keyword. */
function listWrongPeers(actual: SettingValue, expected: SettingValue): readonly string[] {
  const split = (peers: SettingValue) => (peers ? String(peers).split(', ') : []);
  return split(actual).filter((peer) => !split(expected).includes(peer));
}

function describeDroppedVip(keyword: string): SettingDifference {
  const text = `keepalived drops packets to the VIP because of ${keyword}`;
  return { cause: 'vip-dropped', text, setting: { keyword }, keywords: [keyword], hint: 'remove that line' };
}

/** A check that accepts more than the expected codes fails on none of them. */
function includesStatusCodes(actual: SettingValue, expected: SettingValue): boolean {
  const parseRanges = (codes: SettingValue) =>
    [...String(codes).matchAll(/(\d+)(?:-(\d+))?/g)].map(([, min, max = min]) => [Number(min), Number(max)] as const);
  return parseRanges(expected).every(([min, max]) =>
    parseRanges(actual).some(([from, to]) => from <= min && max <= to),
  );
}

/** Other keywords for the same setting (keepalived.conf(5)). */
const SYNONYMS: Readonly<Record<string, string>> = {
  lb_algo: 'lvs_sched',
  lb_kind: 'lvs_method',
  retry: 'nb_get_retry',
  version: 'vrrp_version',
};

function describeDifference(
  keyword: string,
  actual: SettingValue,
  expected: SettingValue,
  keywords: ReadonlySet<string>,
): string | undefined {
  const isSet = (value: SettingValue) => value === 0 || Boolean(value);
  if (actual === expected || (!isSet(actual) && !isSet(expected))) return undefined;
  if (keyword === 'auth_pass') return "keepalived.conf does not use the lab file's auth_pass";
  const format = (value: SettingValue) => (value === true ? keyword : `${keyword} ${value}`);
  if (!isSet(actual)) return `keepalived.conf is missing ${format(expected)}`;
  if (!isSet(expected)) return `keepalived.conf has ${format(actual)}, which the test does not expect`;
  const written = [keyword, SYNONYMS[keyword] ?? keyword].find((one) => keywords.has(one));
  return written
    ? `keepalived.conf has ${written} ${actual} instead of ${expected}`
    : `keepalived.conf does not set ${keyword}, so keepalived uses ${actual} instead of ${expected}`;
}

/**
 * Finds the options of a director's sync daemon that a peer has differently. The lab file does not declare them, and any
 * value works if all directors have it. A director that has the generated value is not blamed.
 */
function compareSyncDaemons(
  { lab, node, generate }: FileComparison,
  own: DirectorConfig,
  reference: DirectorConfig,
): SettingDifference[] {
  const [options, generated] = [own, reference].map((config) => readSyncDaemonOptions(node, config));
  if (!options) return [];
  return [...new Set(getNodeVrrpInstances(lab, node).flatMap(getVrrpMemberNames))]
    .flatMap((name) => (name === node.name ? [] : getNode(lab, name)))
    .flatMap((peer) => {
      const file = peer.keepalived ?? generate(peer)[KEEPALIVED_CONF];
      return Object.entries(readSyncDaemonOptions(peer, readConfig(lab, peer, readFileText(file))) ?? {})
        .filter(([option, { value }]) => ![value, generated?.[option]?.value].includes(options[option]?.value))
        .flatMap(([option, theirs]): SettingDifference | [] => {
          const ours = options[option];
          if (!ours) return [];
          const text = `keepalived.conf has lvs_sync_daemon ${option} ${ours.text}, but ${peer.name} has ${theirs.text}`;
          return { cause: 'connection-sync', text, keywords: ['lvs_sync_daemon'] };
        });
    });
}

/** Returns the options on which sync daemons must agree, with the defaults of keepalived.conf(5) and ipvsadm(8). */
function readSyncDaemonOptions(
  node: LabNode,
  { tree, instances }: DirectorConfig,
): Readonly<Record<string, { readonly value: string; readonly text: string }>> | undefined {
  const [, device, ...args] = findLastStatement(flattenTree(tree), 'lvs_sync_daemon')?.tokens ?? [];
  const instance = instances.find(({ syncDaemon }) => syncDaemon);
  if (!instance) return undefined;
  const read = (option: string, defaultValue: string) => {
    const value = readOption(args, option) ?? defaultValue;
    return { value, text: value };
  };
  const defaultId = args.includes(instance.name) ? String(instance.id) : '0';
  // Directors may have different names for their interfaces on one segment.
  const segment = node.interfaces.find(({ name }) => name === device)?.segment;
  return {
    ...(segment !== undefined && { on: { value: segment, text: `${device} (${segment})` } }),
    id: read('id', defaultId),
    port: read('port', '8848'),
    group: read('group', '224.0.0.81'),
  };
}

function readConfig(lab: Lab, node: LabNode, text: string): DirectorConfig {
  const keepalived = { path: 'keepalived.conf', base64: Buffer.from(text).toString('base64'), mode: 0o644 };
  const marks = lab.services.flatMap(({ entry, port, protocol, ...service }) => {
    const vip = parseAddress(service.vip);
    return entry?.kind === 'mark' && vip ? [{ mark: entry.mark, vip, port, protocol }] : [];
  });
  return readNodeConfig({ ...node, keepalived }, KEEPALIVED_CONF_DIR, marks).config;
}

function toBlocks(lab: Lab, config: DirectorConfig): readonly SettingsBlock[] {
  const notifies = config.programs.some(({ statement }) => statement.tokens[0]?.startsWith('notify'));
  return [
    ...config.services.map((service) => toServiceBlock(lab, service)),
    ...config.instances.map((instance) => toInstanceBlock(lab, config, instance)),
    ...(notifies ? [{ title: 'notify script', cause: 'hook', settings: {} } as const] : []),
  ];
}

function toServiceBlock(lab: Lab, service: VirtualServerConfig): SettingsBlock {
  const { vip, port, protocol, scheduler, persistence, quorum } = service;
  const declared = lab.services.find(
    (s) => s.vip === vip.text && s.protocol === protocol && (s.entry?.kind === 'ports' ? 0 : s.port) === port,
  );
  return {
    title: `virtual_server ${formatEndpoint(vip.text, port)} (${protocol})`,
    scope: declared?.name,
    cause: 'service',
    settings: {
      scheduling: {
        lb_algo: scheduler,
        persistence_timeout: persistence && persistence.timeoutMs / 1000,
        persistence_granularity: persistence?.mask && `/${persistence.mask}`,
        [`${scheduler}-port`]: service.hashesPort,
        [`${scheduler}-fallback`]: service.fallsBack,
        ops: service.ops,
      },
      'health-check': { quorum: quorum?.weight ?? 1 },
      'failure-handling': { sorry_server: service.sorry?.address.text },
      hook: { quorum_up: quorum?.up !== undefined, quorum_down: quorum?.down !== undefined },
    },
    children: service.realServers.map(
      ({ address, mode, tunnel, weight, statement: { block = [] }, checkers, ...server }) => ({
        title: `real_server ${formatEndpoint(address.text, server.port)}`,
        cause: 'service',
        settings: {
          'forwarding-method': {
            lb_kind: `${mode.toUpperCase()}${typeof tunnel === 'object' ? ` type ${tunnel.kind}${tunnel.checksum ? ' csum' : ''}` : ''}`,
          },
          scheduling: {
            // A script replaces the weight in the file.
            weight: checkers.some(({ dynamic }) => dynamic)
              ? declared?.realServers.find((r) => r.address === address.text)?.weight
              : weight,
            uthreshold: readStringArg(block, 'uthreshold'),
            lthreshold: readStringArg(block, 'lthreshold'),
          },
          'no-health-check': { 'a health check': checkers.length > 0 },
          'failure-handling': { inhibit_on_failure: server.inhibit },
        },
        children: (declared?.health?.probe.kind === 'custom' ? [] : checkers).map((checker) => ({
          title: checker.statement.tokens.join(' '),
          cause: 'health-check',
          settings: {
            'health-check-port': { connect_port: checker.port ?? server.declaredPort },
            'health-check': {
              connect_ip: readStringArg(checker.statement.block ?? [], 'connect_ip') ?? address.text,
              name: checker.kind === 'dns' && `${checker.target} (${checker.type})`,
              url: checker.contentRequirements.join(', '),
              path: checker.pages.map((page) => page.path).join(', '),
              virtualhost: checker.pages.flatMap((page) => page.host ?? []).join(', '),
            },
            'health-status': { status_code: listStatusCodes(checker).join(' ') },
            'failure-handling': {
              delay_loop: (checker.intervalMs ?? service.intervalMs) / 1000,
              retry: checker.retry,
              delay_before_retry: checker.retryDelayMs / 1000,
              connect_timeout: checker.timeoutMs / 1000,
            },
          },
        })),
      }),
    ),
  };
}

/** Returns the codes and ranges that any URL of a health check accepts. */
function listStatusCodes({ statement }: CheckerConfig): readonly string[] {
  const codes = findStatements(statement.block ?? [], 'url').flatMap(({ block = [] }) => {
    const listed = findStatements(block, 'status_code').flatMap(({ tokens }) => tokens.slice(1));
    return listed.length > 0 ? listed : DEFAULT_STATUS_CODES;
  });
  return [...new Set(codes)];
}

/** Returns the address by which a generated file names a peer. One on the link of unicast_src_ip is just as good. */
function toGeneratedPeer(lab: Lab, name: string, { source }: VrrpInstanceConfig, peer: string): string {
  const node = findNodeByAddress(lab, peer);
  if (!node || !source || findSubnetLink(node, source.text) !== findSubnetLink(node, peer)) return peer;
  const member = lab.vrrp.find((vrrp) => vrrp.name === name)?.members.find((m) => m.node === node.name);
  const { addresses = [] } = getLinks(node).find((link) => link.name === member?.device) ?? {};
  return addresses.find(({ address }) => getAddressFamily(address) === source.family)?.address ?? peer;
}

function toInstanceBlock(lab: Lab, config: DirectorConfig, instance: VrrpInstanceConfig): SettingsBlock {
  const addresses = instance.vips.map((vip) => vip.address.text).sort();
  const { name } = lab.vrrp.find((v) => v.addresses.some((a) => addresses.includes(a.address))) ?? instance;
  const peers = instance.peers.map((peer) => toGeneratedPeer(lab, name, instance, peer.address.text));
  const trackedScripts = instance.tracked.filter(({ kind }) => kind === 'script');
  const scripts = trackedScripts.flatMap((item) => config.trackers.get(getTrackerKey(item)) ?? []);
  const droppingKeyword =
    ['no_accept', 'strict_mode'].find((one) => instance.keywordLocations.has(one)) ?? 'vrrp_strict';
  return {
    title: `vrrp_instance ${name}`,
    scope: name,
    cause: 'vrrp-address',
    settings: {
      'vrrp-advert': {
        virtual_router_id: instance.id,
        interface: instance.device,
        version: instance.version ?? (addresses.every((a) => a.includes(':')) ? 3 : 2),
        advert_int: instance.advertIntervalMs / 1000,
        auth_pass: instance.password,
        vrrp_mcast_group4: instance.group,
        unicast_peer: peers.sort().join(', '),
      },
      'vrrp-priority': {
        priority: instance.priority,
        nopreempt: !instance.preempt,
        preempt_delay: instance.preemptDelayMs / 1000,
        vrrp_startup_delay: instance.startupDelayMs / 1000,
      },
      'vrrp-address': { virtual_ipaddress: [...new Set(addresses)].join(', ') },
      'vrrp-tracking': {
        vrrp_sync_group: instance.sync !== undefined,
        track_interface: instance.tracked.flatMap((item) => (item.kind === 'interface' ? item.name : [])).join(', '),
        track_script: scripts.length > 0,
        vrrp_script: scripts
          .map((s) => `{ interval ${s.intervalMs / 1000}, rise ${s.rise}, fall ${s.fall}, weight ${s.weight} }`)
          .join(', '),
      },
      'connection-sync': { lvs_sync_daemon: config.instances.some((i) => i.syncDaemon) },
      'vip-dropped': { no_accept: instance.noAcceptLocation !== undefined && droppingKeyword },
    },
  };
}
