// The replays show each follow-up question finding its cause. Here, a line that only looks alike must not be blamed.

import { assert, describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../src/core/events.ts';
import { listServices } from '../../../src/core/model/lookup.ts';
import { askFollowUps } from '../../../src/verify/diagnosis/follow-ups/index.ts';
import { Incident } from '../../../src/verify/diagnosis/incident.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderPair } from '../../support/keepalived-configs.ts';
import { buildRecording, vrrpPacket } from '../../support/recording.ts';

/** Returns the lines that the follow-ups cite for a failure of the first service of a pair with a proxy. */
function listCitedLines(files: Readonly<Record<string, string>>, fields: Partial<CheckResult>): readonly string[] {
  const { lab } = importFixture({ ...renderPair((priority) => renderInstance(priority)), ...files });
  const [service] = listServices(lab);
  const [vrrp] = lab.vrrp;
  const [master] = lab.nodes.filter(({ name }) => name === 'lb1').flatMap(({ interfaces }) => interfaces);
  assert(service && vrrp && master);
  const advert = { segment: vrrp.segment, srcMac: master.mac, id: 40, priority: 150, addresses: [service.vip] };
  const recording = buildRecording(lab, { packets: [vrrpPacket(1000, advert)] });
  const defaults = { id: 'service.available', subject: service.name, service: service.name, verdict: 'failed' };
  const failure = { ...defaults, actual: '', expected: '', ...fields } as CheckResult;
  return askFollowUps(new Incident(recording, failure, []), lab).flatMap(({ source }) => source ?? []);
}

function renderHaproxy(...lines: readonly string[]) {
  return { 'haproxy.cfg': ['listen web', 'mode http', 'bind 10.40.0.100:80', ...lines, ''].join('\n') };
}

const SERVER = 'server one 10.41.0.21:80 check';

describe('clients that change their server', () => {
  const failure = { id: 'service.affinity', about: { moves: ['rs2 to rs1'] } } as const;

  it.each([
    ['another active server', '', 1],
    ['its backup', ' backup', 0],
  ])('blames a cookie that a server shares with %s', (_, option, lineCount) => {
    const second = `server two 10.41.0.22:80 check cookie a${option}`;
    const files = renderHaproxy('cookie SERVER insert', `${SERVER} cookie a`, second);
    expect(listCitedLines(files, failure)).toHaveLength(lineCount);
  });
});

describe('an incomplete response', () => {
  it.each([
    ['9000', 1],
    ['0', 0],
  ])('is blamed on a Content-Length only if clients would wait for it: %s', (length, lineCount) => {
    const files = renderHaproxy(`http-response set-header Content-Length ${length}`, SERVER);
    expect(listCitedLines(files, { actual: 'incomplete response' })).toHaveLength(lineCount);
  });
});

describe('an expired certificate', () => {
  const failure = { id: 'service.certificate', actual: 'the certificate has expired' } as const;
  const renderListener = (options: string) => ({
    'haproxy.cfg': `listen web\nmode tcp\nbind 10.40.0.100:443 ${options}\nserver one 10.41.0.21:443 check\n`,
  });

  it.each([
    ['is blamed on the only certificate of the listener', 'ssl crt /etc/ssl/a.pem', 1],
    ['is blamed on neither of two', 'ssl crt /etc/ssl/a.pem crt /etc/ssl/b.pem', 0],
    ['is not blamed on a proxy that passes TLS on', '', 0],
  ])('%s', (_, options, lineCount) => expect(listCitedLines(renderListener(options), failure)).toHaveLength(lineCount));
});

it('blames no tcp-request rule for resets that it may not have sent', () => {
  const files = renderHaproxy('tcp-request connection reject if { src 192.0.2.1 }', SERVER);
  expect(listCitedLines(files, { actual: '3 lost on lb1 (reset ×3)' })).toEqual([]);
});
