import { readdirSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import { fail, ok } from '../../../src/core/errors/result.ts';
import { DRIVERS, type DriverName } from '../../../src/core/model/keywords.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const FILES: Readonly<Record<string, Buffer>> = {
  'table.txt': Buffer.from('TCP  10.0.0.100:80 rr\n  -> 192.168.100.2:80  FullNat 1  0  0\n'),
  'routes.txt': Buffer.from('inet 10.0.0.0/16 dev dpdk1\ninet 192.168.100.0/24 dev dpdk0\n'),
  'blank.txt': Buffer.from('\n  \n'),
  'picture.png': Buffer.from([0x89, 0x50, 0xff]),
};

const BASE_LAB = readFileSync('labs/fnat-two-arm/lab.yaml', 'utf8').replace(/\nscenario:[\s\S]*/, '\n');

/** Adds one output check to the fnat-two-arm lab and returns the scenario or the diagnostics. */
function parseScenario(outputYaml: string, driver?: DriverName) {
  const source = parseLabSource(
    'lab.yaml',
    Buffer.from(`${BASE_LAB}scenario: [{ check: { output: { ${outputYaml} } } }]\n`),
  );
  if (!source.ok) throw new Error('the lab cannot be read');
  const readFixture = (path: string) => {
    const bytes = FILES[path];
    return bytes ? ok({ bytes, mode: 0o644 }) : fail('does not exist');
  };
  const lab = resolveLab(source.value, readFixture, { driver });
  return lab.ok ? { steps: lab.value.scenario } : { errors: lab.error.map(formatDiagnostic).join('\n') };
}
const expectedLines = (outputYaml: string) =>
  parseScenario(outputYaml, 'dpvs').steps?.map(
    (s) => s.kind === 'check' && s.expect.kind === 'output' && s.expect.documentedOutput.lines,
  );

describe('documented output check', () => {
  it("maps the document's names to the lab's names", () =>
    expect(
      expectedLines('on: lb, command: dpip route show, file: routes.txt, rename: { dpdk1: dpdk0, dpdk0: dpdk1 }'),
    ).toEqual([['inet 10.0.0.0/16 dev dpdk0', 'inet 192.168.100.0/24 dev dpdk1']]));

  it("removes lines using the document's names and adds lines using the lab's names", () =>
    expect(
      expectedLines(
        'on: lb, command: x, file: routes.txt, rename: { dpdk1: dpdk0, dpdk0: dpdk1 }, missing_lines: inet 10.0.0.0/16   dev dpdk1, extra_lines: "inet 10.0.0.0/16 src 10.0.0.1 dev dpdk0"',
      ),
    ).toEqual([['inet 192.168.100.0/24 dev dpdk1', 'inet 10.0.0.0/16 src 10.0.0.1 dev dpdk0']]));

  it('can add a real server under a documented service', () =>
    expect(
      expectedLines(
        'on: lb, command: x, file: table.txt, extra_lines: "TCP 10.0.0.100:80 rr\\n  -> 192.168.100.3:80 FullNat 1 0 0"',
      ),
    ).toEqual([
      [
        'TCP 10.0.0.100:80 rr',
        'TCP 10.0.0.100:80 rr | -> 192.168.100.2:80 FullNat 1',
        'TCP 10.0.0.100:80 rr | -> 192.168.100.3:80 FullNat 1',
      ],
    ]));

  it('can be restricted to one driver', () => {
    const outputYaml = 'on: lb, command: x, file: table.txt, driver: dpvs';
    expect(parseScenario(outputYaml, 'dpvs').steps).toHaveLength(1);
    expect(parseScenario(outputYaml, 'ipvs').steps).toEqual([]);
    expect(parseScenario(outputYaml).steps).toEqual([]);
    expect(parseScenario('on: lb, command: x, file: table.txt').steps).toHaveLength(1);
  });

  it.each([
    ['on: lb, command: x', /is missing "file": expected a path relative to the lab file/],
    ['on: lb, command: x, file: tabel.txt', /the file "tabel\.txt" does not exist/],
    ['on: lb, command: x, file: blank.txt', /the file "blank\.txt" has no lines to compare/],
    ['on: lb, command: x, file: picture.png', /the file "picture\.png" is not UTF-8 text/],
    ['on: lb9, command: x, file: table.txt', /there is no node "lb9"; did you mean "lb"\?/],
    ['on: rs1, command: x, file: table.txt, driver: dpvs', /"rs1" is a realserver; expected a director/],
    ['on: lb, command: x, file: table.txt, driver: lvs', /expected one of ipvs, dpvs, not "lvs"/],
    [
      'on: lb, command: x, file: table.txt, rename: { dpdk0: eth0 }',
      /the file "table\.txt" does not contain the name "dpdk0"/,
    ],
    ['on: lb, command: x, file: table.txt, rename: { TCP: "a b" }', /expected a name without spaces, not "a b"/],
    ['on: lb, command: x, file: table.txt, missing_lines: UDP 1', /the file "table\.txt" has no line "UDP 1"/],
    [
      'on: lb, command: x, file: table.txt, extra_lines: "TCP 10.0.0.100:80 rr"',
      /the file "table\.txt" already contains the line "TCP 10\.0\.0\.100:80 rr"/,
    ],
    ['on: lb, command: x, file: table.txt, extra_lines: " "', /expected one or more lines of output/],
    ['on: lb, command: x, file: table.txt, matches: a', /unknown key "matches"/],
  ])('rejects %s', (outputYaml, expected) => expect(parseScenario(outputYaml).errors).toMatch(expected));
});

describe('labs with documented output', () => {
  const documentedFiles = readdirSync('labs').flatMap((name) => {
    const labs = DRIVERS.map((driver) => readLab(`labs/${name}/lab.yaml`, { driver }));
    const steps = labs.flatMap((lab) => (lab.ok ? lab.value.scenario : []));
    const files = steps.flatMap((s) =>
      s.kind === 'check' && s.expect.kind === 'output' ? s.expect.documentedOutput.file : [],
    );
    return [...new Set(files)].map((file) => [name, file]);
  });

  it.each(documentedFiles)('%s links to %s in its README', (name = '', file = '') =>
    expect(readFileSync(`labs/${name}/README.md`, 'utf8')).toContain(`](${basename(file)})`),
  );
});
