import { expect, it } from 'vitest';
import { CHAR_WIDTH, chooseLabel, chooseLabelWidth, fitText, measureName } from '../../web/components/labels.ts';
import { measureLostShare } from '../../web/components/TimelineRows.tsx';

it('shows a label whole or not at all', () => {
  const labels = ['rs1 is killed', 'kill:rs1'];
  expect([13, 8, 7].map((length) => chooseLabel(labels, length * CHAR_WIDTH))).toEqual([...labels, '']);
  expect(fitText('service.responds web', 8 * CHAR_WIDTH)).toBe('');
});

it('draws the share of a partial outage, and a short total one in full', () => {
  const toAttempts = (text: string) => [...text].map((mark) => ({ ok: mark === '.' }));
  expect(measureLostShare(toAttempts('.x'.repeat(50)), 51)).toBeCloseTo(0.5, 1);
  expect(measureLostShare(toAttempts('.....xxx.....'), 6)).toBe(1);
});

it.each([
  ['spine1', 'next hop to 2001:db8:7::7/128 on leaf1'],
  ['rs1', 'weight in 192.168.100.100:80 on lb1'],
])('has room for the whole label of %s, but leaves most of a narrow timeline to its bars', (name, details) => {
  expect(fitText(details, chooseLabelWidth([{ name, details }], 1000) - measureName(name))).toBe(details);
  expect(chooseLabelWidth([{ name, details }], 500)).toBeLessThan(250);
});
