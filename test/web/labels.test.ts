import { expect, it } from 'vitest';
import { CHAR_WIDTH, chooseLabelWidth, fitText, measureName } from '../../web/components/labels.ts';

it.each([
  [
    ['kill:lb1', 'reload:lb1/haproxy'],
    ['kill:lb1', 'reload:…'],
  ],
  [
    ['cut:lb1@front', 'cut:lb1@back'],
    ['…front', '…back'],
  ],
  [
    ['stop:rs1/nginx', 'stop:rs2/nginx'],
    ['…rs1/ng…', '…rs2/ng…'],
  ],
  [
    ['port8000 responds', 'port8001 responds'],
    ['…rt8000…', '…rt8001…'],
  ],
])('cuts %j to labels that differ', (texts, labels) => {
  expect(texts.map((text) => fitText(text, 8.5 * CHAR_WIDTH, texts))).toEqual(labels);
});

it.each([
  ['spine1', 'next hop to 2001:db8:7::7/128 on leaf1'],
  ['rs1', 'weight in 192.168.100.100:80 on lb1'],
])('has room for the whole label of %s, but leaves most of a narrow timeline to its bars', (name, details) => {
  expect(fitText(details, chooseLabelWidth([{ name, details }], 1000) - measureName(name))).toBe(details);
  expect(chooseLabelWidth([{ name, details }], 500)).toBeLessThan(250);
});
