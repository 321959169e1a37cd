import type { LintRuleId } from '../../core/model/keywords.ts';
import { LINT_RULE_IDS } from '../../core/model/keywords.ts';
import type { LintRule } from './rule.ts';
import { advertIntervalMismatchRule } from './rules/advert-interval-mismatch.ts';
import { advertsRejectedRule } from './rules/adverts-rejected.ts';
import { balancedTwiceRule } from './rules/balanced-twice.ts';
import { configMismatchRule } from './rules/config-mismatch.ts';
import { deadHostUndetectedRule } from './rules/dead-host-undetected.ts';
import {
  dpvsFlowRulesRule,
  dpvsForwardingRule,
  dpvsMissingPortRule,
  proxyServerFirstRule,
  synproxyDirectReplyRule,
  uoaUnreadRule,
} from './rules/dpvs.ts';
import { dynamicWeightReloadRule } from './rules/dynamic-weight-reload.ts';
import { equalPrioritiesRule } from './rules/equal-priorities.ts';
import { ftpAddressRule } from './rules/ftp-address.ts';
import { hashDrainedRule, hashOrderRule, hashRemapRule, hashWeightsRule, mhWeightsRule } from './rules/hash-table.ts';
import { healthPortZeroRule } from './rules/health-port-zero.ts';
import { inhibitPersistentRule } from './rules/inhibit-persistent.ts';
import { connMaxZeroRule, ecmpSocketHashRule, highFwmarkRule } from './rules/kernel-settings.ts';
import { limitCountsInactiveRule } from './rules/limit-counts-inactive.ts';
import { mappedPortRule } from './rules/mapped-port.ts';
import { ignoredSettingRule, impliedSettingRule, scriptDefinedLateRule } from './rules/misread-settings.ts';
import { noRouteRule } from './rules/no-route.ts';
import { nopreemptMasterRule, nopreemptWeightRule, preemptDelayRule } from './rules/nopreempt.ts';
import { notServedRule } from './rules/not-served.ts';
import { opsRepliesRule } from './rules/ops-replies.ts';
import { ovfLowWeightsRule } from './rules/ovf-low-weights.ts';
import { quorumIneffectiveRule } from './rules/quorum-ineffective.ts';
import { quorumUnreachableRule } from './rules/quorum-unreachable.ts';
import { multipleKeywordsRule, unknownKeywordRule } from './rules/rejected-keywords.ts';
import { asymmetricRouteRule, natClientSegmentRule, replyDroppedRule } from './rules/return-path.ts';
import { scriptWithoutShellRule } from './rules/script-without-shell.ts';
import {
  ownerStartupDelayRule,
  processTrackerRule,
  scriptLibraryPathRule,
  scriptTimeoutRule,
} from './rules/scripts.ts';
import { slowHealthRule } from './rules/slow-health.ts';
import { sorryUnreachableRule } from './rules/sorry-unreachable.ts';
import { suspendedChecksRule } from './rules/suspended-checks.ts';
import { trackWeightRule } from './rules/track-weight.ts';
import { trackedPeerLinkRule } from './rules/tracked-peer-link.ts';
import { tunnelMtuRule } from './rules/tunnel-mtu.ts';
import { unsyncedRule } from './rules/unsynced.ts';
import { vipAsSourceRule } from './rules/vip-as-source.ts';
import { vipDroppedRule } from './rules/vip-dropped.ts';
import { vipUnmanagedRule } from './rules/vip-unmanaged.ts';

/** Every rule by its ID. */
export const lintRules: Readonly<Record<LintRuleId, LintRule>> = {
  'equal-priorities': equalPrioritiesRule,
  'track-weight': trackWeightRule,
  'script-without-shell': scriptWithoutShellRule,
  'script-defined-late': scriptDefinedLateRule,
  'script-library-path': scriptLibraryPathRule,
  'script-timeout': scriptTimeoutRule,
  'process-tracker': processTrackerRule,
  'owner-startup-delay': ownerStartupDelayRule,
  'tracked-peer-link': trackedPeerLinkRule,
  'nopreempt-weight': nopreemptWeightRule,
  'nopreempt-master': nopreemptMasterRule,
  'preempt-delay': preemptDelayRule,
  'advert-interval-mismatch': advertIntervalMismatchRule,
  'adverts-rejected': advertsRejectedRule,
  'slow-health': slowHealthRule,
  'dead-host-undetected': deadHostUndetectedRule,
  'dynamic-weight-reload': dynamicWeightReloadRule,
  'config-mismatch': configMismatchRule,
  'mapped-port': mappedPortRule,
  'ops-replies': opsRepliesRule,
  'health-port-zero': healthPortZeroRule,
  'multiple-keywords': multipleKeywordsRule,
  'unknown-keyword': unknownKeywordRule,
  'ignored-setting': ignoredSettingRule,
  'implied-setting': impliedSettingRule,
  'nat-client-segment': natClientSegmentRule,
  'asymmetric-route': asymmetricRouteRule,
  'no-route': noRouteRule,
  'reply-dropped': replyDroppedRule,
  'vip-dropped': vipDroppedRule,
  'vip-unmanaged': vipUnmanagedRule,
  'vip-as-source': vipAsSourceRule,
  'balanced-twice': balancedTwiceRule,
  'suspended-checks': suspendedChecksRule,
  unsynced: unsyncedRule,
  'quorum-unreachable': quorumUnreachableRule,
  'quorum-ineffective': quorumIneffectiveRule,
  'sorry-unreachable': sorryUnreachableRule,
  'inhibit-persistent': inhibitPersistentRule,
  'hash-drained': hashDrainedRule,
  'hash-weights': hashWeightsRule,
  'hash-remap': hashRemapRule,
  'hash-order': hashOrderRule,
  'mh-weights': mhWeightsRule,
  'ovf-low-weights': ovfLowWeightsRule,
  'limit-counts-inactive': limitCountsInactiveRule,
  'conn-max-zero': connMaxZeroRule,
  'high-fwmark': highFwmarkRule,
  'ecmp-socket-hash': ecmpSocketHashRule,
  'tunnel-mtu': tunnelMtuRule,
  'not-served': notServedRule,
  'ftp-address': ftpAddressRule,
  'synproxy-direct-reply': synproxyDirectReplyRule,
  'proxy-server-first': proxyServerFirstRule,
  'uoa-unread': uoaUnreadRule,
  'dpvs-forwarding': dpvsForwardingRule,
  'dpvs-flow-rules': dpvsFlowRulesRule,
  'dpvs-missing-port': dpvsMissingPortRule,
};

/** Generates the Markdown reference of all lint rules. */
export function renderLintReference(): string {
  const sections = LINT_RULE_IDS.map((id) => {
    const { title, reason, fix } = lintRules[id];
    return `## ${id}\n\n${title.charAt(0).toUpperCase()}${title.slice(1)}.\n\n${reason}\n\n**Fix:** ${fix}\n`;
  });
  return `# Lint rules

\`lab validate\`, \`lab import\`, \`lab up\` and \`lab test\` warn about settings in a lab file or a director's
keepalived.conf that are valid but probably unintended. Warnings do not affect the exit code.
To suppress a rule for the whole lab, list its ID with a reason:

    lint_ignore:
      equal-priorities: this lab shows that the first master keeps the role

To suppress a single warning in either file, add a comment on the same line or the line above:

    # lint_ignore slow-health: these servers never time out
    health: { tcp: 3s, interval: 1s }

This page is generated from the rules in \`src/config/lint/\` by \`npx vitest run test/unit/config/lint.test.ts -u\`.

${sections.join('\n')}`;
}
