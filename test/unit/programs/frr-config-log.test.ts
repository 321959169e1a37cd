import { describe, expect, it } from 'vitest';
import type { LabNode } from '../../../src/core/model/node.ts';
import { FRR_CONFIG_LOG } from '../../../src/programs/frr/config-log.ts';

function readWarnings(lines: readonly string[], text = 'router bgp 64512\n', predecessor?: string) {
  const file = { path: 'frr.conf', base64: Buffer.from(text).toString('base64') };
  const node = { name: 'lb1', routing: { program: 'frr', file, predecessor } } as LabNode;
  return FRR_CONFIG_LOG.read(node, lines).warnings;
}

const UNKNOWN_STATEMENT = 'line 4: % Unknown command[4]:  bgp routerid 10.0.0.1';

describe("FRR's skipped statements", () => {
  it('are listed once, although each daemon reports them', () =>
    expect(readWarnings([`zebra: ${UNKNOWN_STATEMENT}`, `bgpd: ${UNKNOWN_STATEMENT}`])).toEqual([
      { message: 'FRR skips line 4: bgp routerid 10.0.0.1' },
    ]));

  it('include those that a daemon refuses', () =>
    expect(readWarnings(['bgpd: line 9: Failure to communicate[13] to bgpd, line:  neighbor edge activate'])).toEqual([
      { message: 'FRR skips line 9: neighbor edge activate' },
    ]));

  it.each([
    ['needs a module', 'bgpd: line 2: % Unknown command[88]:  rpki timeout 5', undefined, undefined, /module/],
    ['is for Quagga', `bgpd: ${UNKNOWN_STATEMENT}`, undefined, 'Quagga', /^Quagga may/],
    ['is for another version', `bgpd: ${UNKNOWN_STATEMENT}`, 'frr version 7.5.1\n', undefined, /^FRR 7\.5,/],
  ])('may be valid if the file %s', (_, line, text, predecessor, hint) =>
    expect(readWarnings([line], text, predecessor)).toMatchObject([
      { mayNeedOtherBuild: true, hint: expect.stringMatching(hint) },
    ]),
  );
});
