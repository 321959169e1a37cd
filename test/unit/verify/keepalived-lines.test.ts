import { expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { createFile, readFileText } from '../../../src/nodes/base/node-config.ts';
import { diagnoseRun, toDiagnosis } from '../../../src/verify/diagnosis/diagnose-run.ts';
import { compareConfigFiles } from '../../../src/verify/diagnosis/node-settings.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { withNode } from '../../support/check-cases.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../support/keepalived-configs.ts';
import { logEntry } from '../../support/recording.ts';

function renderDirector(priority: number, own: number, peer: number): string {
  const unicast = `unicast_src_ip 10.40.0.${own}\n  unicast_peer {\n    10.40.0.${peer}\n  }`;
  return renderInstance(priority, unicast) + renderVirtualServer();
}

/** Returns the lab of a working pair, in which some directors then get an edited file. */
function editPair(nodes: readonly string[], edit: (text: string) => string): Lab {
  let { lab } = importFixture({ 'lb1.conf': renderDirector(100, 11, 12), 'lb2.conf': renderDirector(90, 12, 11) });
  for (const name of nodes) {
    const text = edit(readFileText(getNode(lab, name).keepalived));
    lab = withNode(lab, name, { keepalived: { ...createFile(text), path: `${name}.conf` } });
  }
  return lab;
}

function diagnoseEdit(nodes: readonly string[], old: string, replacement: string) {
  const lab = editPair(nodes, (text) => text.replace(old, replacement));
  const suspects = nodes
    .map((name) => getNode(lab, name))
    .flatMap((node) => compareConfigFiles(lab, node, { keepalived: readFileText(node.keepalived) }));
  return toDiagnosis(lab, [{ nodes, observation: 'it fails', suspects }]);
}

it('cites the line of a wrong unicast peer', () =>
  expect(diagnoseEdit(['lb1'], '10.40.0.12', '10.40.0.13')).toMatchObject({
    summary: 'On lb1, lb1.conf has unicast_peer 10.40.0.13 instead of 10.40.0.12.',
    source: 'lb1.conf:10  10.40.0.13',
  }));

it('cites the peer, and not the source, if a director names itself', () =>
  expect(diagnoseEdit(['lb1'], '10.40.0.12', '10.40.0.11')?.source).toBe('lb1.conf:10  10.40.0.11'));

it('does not place an inherited setting in the block of a real server', () =>
  expect(diagnoseEdit(['lb1'], 'lb_kind DR', 'lb_kind NAT')).toMatchObject({
    source: 'lb1.conf:17  lb_kind NAT',
    quote: 'The setting applies to real_server 10.40.0.21:80',
  }));

it('names no file for an error that files with different names share', () =>
  expect(diagnoseEdit(['lb1', 'lb2'], 'lb_algo rr', 'lb_algo sh')?.summary).toBe(
    "On lb1 and lb2, keepalived's configuration has lb_algo sh instead of rr.",
  ));

it('cites the member of a sync group that is no instance', () => {
  const lab = editPair(['lb1'], (text) => `vrrp_sync_group G {\n  group {\n    FRONTT\n  }\n}\n${text}`);
  const message = "Virtual router FRONTT specified in sync group G doesn't exist - ignoring";
  const log = ['Starting Keepalived v2.3.3', message, 'Startup complete'];
  const entries: RecordingEntry[] = [
    { kind: 'step', timeUs: 0, step: 0 },
    ...log.map((text) => logEntry('lb1', `keepalived: Mon Jan  5 10:00:00 2026: ${text}`)),
    { kind: 'checkpoint', startUs: 0, timeUs: 1000, checks: ['configuration.clean'] },
  ];
  const failure: CheckResult = {
    id: 'configuration.clean',
    subject: 'keepalived',
    step: '',
    verdict: 'failed',
    expected: 'no warning',
    actual: `lb1: ${message}`,
    about: { nodes: ['lb1'], messages: [message] },
    evidence: [],
    ms: 0,
  };
  const diagnoses = diagnoseRun({ lab, entries, capture: { packetsSince: () => [] } }, [failure]);
  expect(diagnoses).toMatchObject([{ source: 'lb1.conf:3  FRONTT' }]);
});
