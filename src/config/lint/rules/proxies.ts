// Rules about the files of HAProxy and nginx.

import type { LabNode } from '../../../core/model/node.ts';
import { formatMs } from '../../../core/net/duration.ts';
import { parseProxyDurationMs } from '../../../programs/common/proxy-config.ts';
import {
  type Block,
  findLastStatement,
  findStatements,
  flattenTree,
  readStringArg,
} from '../../../programs/common/statements.ts';
import {
  findLines,
  getValue,
  listSections,
  listServers,
  matchStatements,
  type Section,
} from '../../../programs/haproxy/sections.ts';
import { parseProgramFiles } from '../../../programs/index.ts';
import type { LintRules } from '../rule.ts';

export const proxyRules = {
  'haproxy-stick-on-dst': {
    title: 'a stick table that chooses the only active server',
    reason:
      '`stick on dst` keeps all clients on the server that took over. After a reload, HAProxy 2.6.12 to 3.4.7 accept clients before the table has arrived from the old worker. These go to the former primary, and their entry can replace the old one.',
    fix: 'Make the health check pass only on the current primary, or disable the former one in the file before you reload.',
    *checkNode(node) {
      for (const section of readBackends(node).filter((one) => listServers(one).length > 1)) {
        const message = `after a failover in ${section.name}, a reload can send clients back to the former server`;
        for (const { location: at } of matchStatements(section, /^stick on dst\b/)) yield { at, message };
      }
    },
  },
  'haproxy-hash-key': {
    title: 'consistent hashing that changes between versions of HAProxy',
    reason:
      'With the default `hash-key`, HAProxy 3.0.11 maps clients to other servers than 2.6.12, 3.2.26 and 3.4.7 do. While only one director of a pair is upgraded, each failover moves most clients.',
    fix: 'From 3.0 on, add `hash-key addr-port` to the servers. This change also moves clients once.',
    *checkNode(node) {
      for (const section of readBackends(node)) {
        const type = matchStatements(section, /^hash-type /).at(-1);
        const algorithm = findLines(section, /^balance /).at(-1)?.[1] ?? '';
        const hashes = /^(source|uri|url_param|hdr|rdp-cookie|hash)/.test(algorithm);
        const usesId = listServers(section).some(({ options }) => (getValue(options, 'hash-key') ?? 'id') === 'id');
        const message = `an upgrade to or from HAProxy 3.0 moves most clients of ${section.name} to another server`;
        if (type?.tokens[1] === 'consistent' && hashes && usesId) yield { at: type.location, message };
      }
    },
  },
  'haproxy-dropped-check': {
    title: 'TCP check rules in `defaults` that a newer HAProxy drops',
    reason: 'In HAProxy 3.4.7, a backend that repeats `option tcp-check` loses the `tcp-check` rules of `defaults`.',
    fix: 'Remove the option from the backend, or repeat the rules there.',
    *checkNode(node) {
      for (const { name, own, inherited } of readBackends(node)) {
        const option = findStatements(own, 'option').find(({ tokens }) => tokens[1] === 'tcp-check');
        if (option && findLastStatement(inherited, 'tcp-check') && !findLastStatement(own, 'tcp-check'))
          yield { at: option.location, message: `HAProxy 3.4 checks ${name} without the tcp-check rules of defaults` };
      }
    },
  },
  'haproxy-negated-check': {
    title: 'a TCP check that only says what must not arrive',
    reason:
      'In HAProxy 3.0.11 to 3.4.7, `tcp-check expect ! string` passes if the server closes the connection without sending anything. In 2.6.12 it fails.',
    fix: 'Expect a text that a healthy server sends.',
    *checkNode(node) {
      for (const section of readBackends(node)) {
        const rules = matchStatements(section, /^tcp-check expect /);
        const message = `a server of ${section.name} passes this check if it closes the connection without a response`;
        if (rules[0] && rules.every(({ tokens }) => tokens.includes('!'))) yield { at: rules[0].location, message };
      }
    },
  },
  'haproxy-external-timeout': {
    title: 'an external check with a timeout above its interval',
    reason:
      'HAProxy 2.6.12 to 3.4.7 kill the command of `external-check` after `inter`, whatever `timeout check` says.',
    fix: 'Set `inter` above the longest run of the command.',
    *checkNode(node) {
      for (const section of readBackends(node).filter((one) => findLines(one, /^option external-check/)[0]))
        for (const { name, options, location: at } of listServers(section)) {
          const intervalMs = parseProxyDurationMs(getValue(options, 'inter'), 1) ?? 2000;
          const message = `the external check of ${name} is killed after ${formatMs(intervalMs)} (inter), before its timeout`;
          if (options.includes('check') && readTimeoutMs(section, 'check') > intervalMs) yield { at, message };
        }
    },
  },
  'haproxy-agent-weight': {
    title: 'an HAProxy agent that scales a weight of 1',
    reason:
      "An agent's percentage scales the configured weight, which defaults to 1, and HAProxy 3.0.11 rounds the result down. Any answer below 100% therefore gives weight 0.",
    fix: 'Set `weight 100` on the servers. If the agent never answers with a percentage, suppress this warning.',
    *checkNode(node) {
      for (const { name, options, location } of readSections(node).flatMap(listServers)) {
        const message = `${name} has weight 1, so it gets no new clients once its agent answers less than 100%`;
        if (options.includes('agent-check') && (getValue(options, 'weight') ?? '1') === '1')
          yield { at: location, message };
      }
    },
  },
  'nginx-random-two': {
    title: '`random two` in nginx with two servers of different weights',
    reason:
      'With `random two`, nginx 1.26.3 and 1.30.6 draw two servers by weight, and take the second if both are idle. With only two servers, that is usually the lighter one.',
    fix: 'Use `least_conn`, or `random` without `two`.',
    *checkNode(node) {
      const directives = parseDirectorFiles(node, 'nginx');
      for (const { tokens, block = [], location: at } of findStatements(flattenTree(directives), 'upstream')) {
        const weights = findStatements(block, 'server')
          .filter(({ tokens }) => !tokens.includes('down'))
          .map(({ tokens }) => tokens.find((token) => token.startsWith('weight=')) ?? 'weight=1');
        const message = `while its two servers are idle, ${tokens[1]} gives each the share of the other's weight`;
        if (readStringArg(block, 'random') === 'two' && weights.length === 2 && weights[0] !== weights[1])
          yield { at, message };
      }
    },
  },
  'nginx-udp-sessions': {
    title: 'UDP sessions of nginx that stay open for ten minutes',
    reason:
      'Without `proxy_responses`, nginx 1.26.3 keeps the session of each client port until `proxy_timeout`, by default for ten minutes. Each takes two of its `worker_connections`, and a server whose port is closed is not marked as failed until its session ends.',
    fix: 'Set `proxy_responses 1` for a protocol with one reply, such as DNS, or a short `proxy_timeout`. One unanswered query then marks its server as failed, so raise `max_fails` too.',
    *checkNode(node) {
      const directives = parseDirectorFiles(node, 'nginx');
      const shared = findStatements(directives, 'stream').flatMap(({ block = [] }) => block);
      for (const { block = [] } of findStatements(flattenTree(directives), 'server')) {
        const listen = findStatements(block, 'listen').find(({ tokens }) => tokens.includes('udp'));
        const message = `every client port holds a session on port ${listen?.tokens[1]} for ten minutes`;
        if (listen && !findLastStatement([...shared, ...block], 'proxy_responses', 'proxy_timeout'))
          yield { at: listen.location, message };
      }
    },
  },
} satisfies LintRules;

/** Returns the sections of a director's HAProxy, or only those of one kind. */
function readSections(node: LabNode, kind?: string): readonly Section[] {
  const sections = listSections(parseDirectorFiles(node, 'haproxy'));
  return sections.filter((section) => section.kind === (kind ?? section.kind));
}

function readBackends(node: LabNode): readonly Section[] {
  const backends = readSections(node).filter(({ kind }) => kind === 'backend' || kind === 'listen');
  return backends.filter((section) => listServers(section).length > 0);
}

/** Returns 0 if the timeout is not set. */
function readTimeoutMs(section: Section, name: string): number {
  return parseProxyDurationMs(findLines(section, new RegExp(`^timeout ${name} `)).at(-1)?.[2], 1) ?? 0;
}

/** Returns the statements of a proxy on a director. Empty for other nodes. */
function parseDirectorFiles(node: LabNode, program: string): Block {
  return node.kind === 'director' ? parseProgramFiles(program, node) : [];
}
