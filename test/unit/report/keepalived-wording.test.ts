import { join } from 'node:path';
import { expect, it } from 'vitest';
import { getImportFolder } from '../../../src/config/discovery.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, requireDefined } from '../../../src/core/model/lookup.ts';
import { KEEPALIVED_CONFIG_LOG } from '../../../src/programs/keepalived/warnings.ts';
import { describeFaults } from '../../../src/verify/steps/step-names.ts';
import { findFaultStep, importFixture } from '../../support/import-fixtures.ts';
import {
  renderDatabaseDirector,
  renderInstance,
  renderTrackingPair,
  renderVirtualServer,
} from '../../support/keepalived-configs.ts';

/** Words a fault as `lab test FILES` does. */
function describeRow(files: Readonly<Record<string, string>>, fault: string): string {
  const { lab } = importFixture(files);
  const origin = { file: join(getImportFolder(), 'lab.yaml') } as NonNullable<Lab['origin']>;
  const { subject, predicate } = describeFaults(
    { ...lab, origin },
    requireDefined(findFaultStep({ lab }, fault), fault),
  );
  return `${subject} ${predicate}`;
}

function readWarning(conf: string, message: string) {
  const { lab } = importFixture({ 'k.conf': conf });
  const log = ['Starting Keepalived v2.3.3', message, 'Startup complete'];
  const lines = log.map((text) => `keepalived: Mon Jan  5 10:00:00 2026: ${text}`);
  return KEEPALIVED_CONFIG_LOG.read(getNode(lab, 'lb1'), lines).warnings[0];
}

it('names the script whose stand-in fails', () =>
  expect(describeRow(renderTrackingPair('/opt/check.sh'), 'write:lb1=/run/failing-alive')).toBe(
    'check.sh on lb1 fails',
  ));

it("names the port of a director's own server", () => {
  const files = { 'a.conf': renderDatabaseDirector(100, '10.40.0.11'), 'down.sh': '#!/bin/sh\npkill keepalived\n' };
  expect(describeRow(files, 'disable:lb1/nginx')).toBe('the server on port 3306 of lb1 is killed');
});

it('names the statement that lacks a brace', () => {
  const conf = renderVirtualServer().replace(' {', '') + renderInstance(100);
  const warning = readWarning(conf, "(Line 2) Missing '{' at beginning of configuration block");
  expect(warning?.hint).toBe('add a { after "virtual_server 10.40.0.100 80" in line 1');
});

it('does not ask for one brace where both are missing', () => {
  const conf = 'vrrp_instance other {\n  interface eth0\n  authentication PASS secret\n}\n';
  const warning = readWarning(conf + renderInstance(100), "(Line 4) Missing '{' at beginning of configuration block");
  expect(warning?.hint).toMatch(/^authentication in line 3 takes a block/);
});

it('says how to make nopreempt work', () => {
  const message = '(web) Warning - nopreempt will not work with initial state MASTER - clearing';
  expect(readWarning(renderInstance(100), message)?.hint).toMatch(/^write "state BACKUP"/);
});

it('says that an instance whose name is taken is ignored', () => {
  const warning = readWarning(renderInstance(100), '(Line 1) vrrp instance web already defined');
  expect(warning?.hint).toMatch(/^keepalived ignores this whole instance/);
  expect(warning?.duplicateInstance).toBe('web');
});

it('suggests the instance that a sync group means', () => {
  const conf = `vrrp_sync_group G {\n  group {\n    FRONTT\n  }\n}\n${renderInstance(100)}`;
  const warning = readWarning(conf, "Virtual router FRONTT specified in sync group G doesn't exist - ignoring");
  expect(warning?.hint).toBe('no vrrp_instance has that name; did you mean "FRONT"?');
});

it('names the block that is never closed', () => {
  const conf = renderVirtualServer().trimEnd().slice(0, -1);
  const warning = readWarning(conf, "There are 1 missing '}'s or extra '{'s");
  expect(warning?.hint).toBe('the block "virtual_server 10.40.0.100 80" of line 1 is never closed');
});

it.each([
  ["Unexpected '{' - ignoring", /not \/\/, so the } in this line ends the block/, true],
  ["Unknown keyword '//the'", /^only # and ! start a comment, not \/\/$/, undefined],
])('explains the warning %j about a comment that starts with //', (message, hint, endsBlock) => {
  const conf = renderVirtualServer().replace('{\n', '{\ndelay_loop 2 //the {seconds}\n');
  const warning = readWarning(conf, `(Line 2) ${message}`);
  expect(warning?.hint).toMatch(hint);
  expect(warning?.endsBlock).toBe(endsBlock);
});

it('does not fail on persistence_timeout 0', () => {
  const conf = renderVirtualServer().replace('{\n', '{\npersistence_timeout 0\n');
  expect(readWarning(conf, '(Line 2) persistence_timeout invalid')?.isHarmless).toBe(true);
});

it.each([
  ['\u00a0\u00a0', /character U\+00A0 \(non-breaking space\) as .*; replace each one in the file with a space$/],
  ['\u3000priority', /U\+3000 \(ideographic space\)/],
  ['\ufeff\u2003', /characters U\+FEFF \(byte order mark\) and U\+2003 /],
])('names the invisible characters in the keyword %j', (keyword, hint) =>
  expect(readWarning(renderInstance(100), `(Line 2) Unknown keyword '${keyword}'`)?.hint).toMatch(hint),
);

it('gives no hint about an ordinary space', () =>
  expect(readWarning(renderInstance(100), "(Line 2) Unknown keyword 'a b'")?.hint).toBeUndefined());
