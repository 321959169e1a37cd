import { expect, it } from 'vitest';
import { getDirectors, getNode } from '../../../src/core/model/lookup.ts';
import { importFixture } from '../../support/import-fixtures.ts';

const WEB_SERVICE = 'virtual=10.40.0.100:80\n\treal=10.40.0.21:80 gate\n';

it.each([
  [3306, 'checktype=negotiate', ['libdbd-mysql-perl']],
  [5432, 'checktype=negotiate', ['libdbd-pg-perl']],
  // The lab's copy of the file has an HTTP check instead.
  [6432, 'service=pgsql', []],
  [3306, 'checktype=connect', []],
])('gives ldirectord the driver for port %d with %s', (port, line, drivers) => {
  const database = `virtual=10.40.0.100:${port}\n\treal=10.40.0.31:${port} gate\n\t${line}\n`;
  const { lab } = importFixture({ 'ldirectord.cf': WEB_SERVICE + database });
  expect(getNode(lab, 'lb1').packages?.filter((name) => name.startsWith('libdbd-'))).toEqual(drivers);
});

it.each([
  ['a service of its own', WEB_SERVICE.replaceAll(':80', ':8080'), 1],
  ['the same servers behind a wrong port', WEB_SERVICE.replace('100:80', '100:8080'), 2],
])('counts the directors if a second file in the folder has %s', (_, second, count) => {
  const { lab } = importFixture({ 'a.cf': WEB_SERVICE, 'b.cf': second });
  expect(getDirectors(lab)).toHaveLength(count);
});
