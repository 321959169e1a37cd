import type { LintRuleId } from '../model/words.ts';
import { ADVICE } from '../model/words.ts';
import { advertDiffers } from './advert-differs.ts';
import { advertsRefused } from './adverts-refused.ts';
import { balancedTwice } from './balanced-twice.ts';
import { checkedPort } from './checked-port.ts';
import { confDiffers } from './conf-differs.ts';
import { equalPriorities } from './equal-priorities.ts';
import { fewConnections } from './few-connections.ts';
import { ftpAddress } from './ftp-address.ts';
import { hashDrained, hashWeights } from './hash-table.ts';
import { inhibitPersistent } from './inhibit-persistent.ts';
import { limitClosed } from './limit-closed.ts';
import { mappedPort } from './mapped-port.ts';
import { noRoute } from './no-route.ts';
import { nopreemptMaster, nopreemptWeight, preemptDelay } from './nopreempt.ts';
import { notServed } from './not-served.ts';
import { quorumUnreached } from './quorum-unreached.ts';
import type { LintRule } from './rule.ts';
import { silenceUnnoticed } from './silence-unnoticed.ts';
import { slowHealth } from './slow-health.ts';
import { sorryUnreached } from './sorry-unreached.ts';
import { suspendedChecks } from './suspended-checks.ts';
import { trackWeight } from './track-weight.ts';
import { trackedCable } from './tracked-cable.ts';
import { tunnelMtu } from './tunnel-mtu.ts';
import { unsynced } from './unsynced.ts';
import { vipDropped } from './vip-dropped.ts';
import { vipSends } from './vip-sends.ts';
import { natClientSegment, replyDropped, routeAround } from './way-back.ts';
import { secondWord, unknownWord } from './words-refused.ts';

/** Every rule by its ID. */
export const rules: Readonly<Record<LintRuleId, LintRule>> = {
  'equal-priorities': equalPriorities,
  'track-weight': trackWeight,
  'tracked-peer-link': trackedCable,
  'nopreempt-weight': nopreemptWeight,
  'nopreempt-master': nopreemptMaster,
  'preempt-delay': preemptDelay,
  'advert-interval-mismatch': advertDiffers,
  'adverts-rejected': advertsRefused,
  'slow-health': slowHealth,
  'dead-host-undetected': silenceUnnoticed,
  'config-mismatch': confDiffers,
  'mapped-port': mappedPort,
  'health-port-zero': checkedPort,
  'multiple-keywords': secondWord,
  'unknown-keyword': unknownWord,
  'nat-client-segment': natClientSegment,
  'asymmetric-route': routeAround,
  'no-route': noRoute,
  'reply-dropped': replyDropped,
  'vip-dropped': vipDropped,
  'vip-as-source': vipSends,
  'balanced-twice': balancedTwice,
  'suspended-checks': suspendedChecks,
  unsynced,
  'quorum-unreachable': quorumUnreached,
  'sorry-unreachable': sorryUnreached,
  'inhibit-persistent': inhibitPersistent,
  'hash-drained': hashDrained,
  'hash-weights': hashWeights,
  'ovf-low-weights': fewConnections,
  'limit-counts-inactive': limitClosed,
  'tunnel-mtu': tunnelMtu,
  'not-served': notServed,
  'ftp-address': ftpAddress,
};

/** Generates the Markdown reference of all lint rules. */
export function adviceReference(): string {
  const parts = ADVICE.map((id) => {
    const { title, why, instead } = rules[id];
    return `## ${id}\n\n${title.charAt(0).toUpperCase()}${title.slice(1)}.\n\n${why}\n\n**Fix:** ${instead}\n`;
  });
  return `# Advice

\`lab validate\`, \`lab import\`, and \`lab up\` and \`lab test\` at their beginning tell what is valid in a lab file, or in the
keepalived.conf of its directors, but hardly what its author wants. Advice is no mistake: it changes no exit code.
A lab for which it is right as it is turns it off by its ID, with the reason:

    lint_ignore:
      equal-priorities: the first master stays it, which this lab shows

At one place only, a comment turns it off, in the lab file as in a keepalived.conf: on its line, or right above it.

    # lint_ignore slow-health: these servers are never silent
    health: { tcp: 3s, interval: 1s }

This page is written from the rules in \`src/advice/\`: \`npx vitest run test/unit/advice.test.ts -u\`.

${parts.join('\n')}`;
}
