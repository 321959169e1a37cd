import { expect, it } from 'vitest';
import { describeChangedVips } from '../../../src/report/change/notes.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance } from '../../support/keepalived-configs.ts';

const importVips = (...vips: string[]) =>
  importFixture({ 'k.conf': renderInstance(100, '', 'FRONT', vips.join('\n')) }).lab;

it('warns that adding a VIP splits an older pair, and names the tested version', () => {
  const old = importVips('10.40.0.100/24');
  const software = ['keepalived 1:2.3.3-1'];
  expect(describeChangedVips({ old, new: importVips('10.40.0.100/24', '10.40.0.101/24') }, software)).toMatchObject({
    text: 'your directors run keepalived 2.3.3',
    details: [expect.stringMatching(/FRONT.*2\.2\.7/)],
  });
  expect(describeChangedVips({ old, new: old }, software)).toBeUndefined();
});
