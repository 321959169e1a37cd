/** What `lab test` prints without `--verbose`, for recorded runs. */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isInherentHarm } from '../../src/core/model/warnings.ts';
import { useFakeDpvsBuild } from '../support/fake-dpvs-build.ts';
import { replayCommand } from '../support/replay/replay.ts';
import { findRecording, prepareVariant } from '../support/variant.ts';
import { listVariants, type VariantGroup } from '../variants/index.ts';

useFakeDpvsBuild();
const TIMEOUT_MS = 900_000;

/** Replays a variant, and returns everything that it has printed. */
async function replay(name: string) {
  const named = listVariants(name.split('/')[0] as VariantGroup).find((variant) => variant.name === name);
  if (!named) throw new Error(`there is no variant ${name}`);
  const variant = await prepareVariant(named, mkdtempSync(join(tmpdir(), 'lvslab-output-')));
  const recording = findRecording(variant);
  if (!recording) throw new Error(`${name} has no recording`);
  const args = ['test', ...variant.args, '--name', variant.labName];
  const { code, stdout, stderr, reports } = await replayCommand(args, variant.folder, recording);
  const text = stderr + stdout;
  return { code, text, lines: text.trimEnd().split('\n'), results: reports.flatMap(({ results }) => results) };
}

/** A path is never broken, so it does not count. */
function listWideLines(lines: readonly string[]): readonly string[] {
  return lines.filter((line) => line.replaceAll(/\/\S+/g, '').length > 100);
}

describe('a test', { timeout: TIMEOUT_MS }, () => {
  it.each(['imported/single-passes', 'imported/mail-passes', 'dpvs-imported/keepalived-conf-passes'])(
    'of the pair %s fits 35 lines, with every warning',
    async (name) => {
      const { code, text, lines, results } = await replay(name);
      expect(code).toBe(0);
      expect(lines.length, text).toBeLessThanOrEqual(35);
      expect(listWideLines(lines)).toEqual([]);
      expect(lines[0]).toMatch(/^(Kernel LVS|dpvs).* on lb1 and lb2\./i);
      expect(text).toMatch(/^ {2}[✓!] lb1 loses power +all, for \d\.\d s/m);
      expect(text).toMatch(/^ {2}! keepalived on lb1 is killed or hangs +none/m);
      for (const { gap = '', warning, metrics } of results.filter(
        (result) => result.verdict === 'warning' && result.gap,
      )) {
        const count = text.replaceAll(/\s+/g, ' ').split(gap).length - 1;
        expect(count, gap).toBe(warning && isInherentHarm(warning, metrics) ? 0 : 1);
      }
      expect(lines.at(-1)).toMatch(`Passed with ${text.match(/^warning: /gm)?.length} warning`);
    },
  );

  it.each([
    'hosts/a-server-lacks-the-vip',
    'imported/unsynced-nat-fails',
    'cluster/sync-group-missing',
    'dpvs-imported/a-service-has-no-group-of-lips',
    'proxies/a-file-that-every-version-rejects-fails',
  ])('of %s has one error in 25 lines', async (name) => {
    const { code, text, lines } = await replay(name);
    expect(code).toBe(1);
    expect(lines.length, text).toBeLessThanOrEqual(25);
    expect(listWideLines(lines)).toEqual([]);
    expect(text.match(/^error: /gm), text).toHaveLength(1);
    expect(lines.at(-1)).toMatch(/^Failed in /);
  });

  it("names the user's addresses and files, and says what it has left untested", async () => {
    const { text } = await replay('own-files/the-firewall-has-the-rules-that-a-script-computes');
    expect(text).toContain('a.conf: keepalived on lb1. firewall.conf: the firewall on lb1.');
    expect(text).toContain('10.40.0.100:80  direct routing to 10.40.0.21 and 10.40.0.22\n  ✗ requests fail');
    expect(text).toMatch(/^ {2}firewall\.conf:3 {2}for port in /m);
    expect(text).toMatch(/^ {2}fix: .*\n +\(tried in the lab: /m);
    expect(text).not.toMatch(/\b(rs1|tcp80)\b/);
  });

  it('says why it is inconclusive', async () => {
    const name = 'own-files/the-failure-of-a-stand-in-that-cannot-tell-the-servers-apart-is-inconclusive';
    const { code, text } = await replay(name);
    expect(code).toBe(3);
    expect(text).toMatch(/^ {2}\? 10\.40\.0\.21 loses power/m);
    expect(text).toMatch(/^inconclusive: .*\/opt\/gone\.sh.*^Not tested: .*^Inconclusive after /ms);
  });
});

describe('a test with --since', { timeout: TIMEOUT_MS }, () => {
  it('leaves out what has not changed', async () => {
    const { text, lines } = await replay('changes/a-rollout-applies-a-map-of-haproxy');
    expect(text).toContain('the response has "x-site');
    expect(text).not.toContain('Outages');
    expect(text).toMatch(/✓ \d (other )?stages passed/);
    expect(text.replaceAll(/\s+/g, ' ')).toContain('1 difference in behaviour (neither better nor worse)');
    expect(listWideLines(lines)).toEqual([]);
  });

  it('says what is worse', async () => {
    const { text } = await replay('changes/a-lost-sync-daemon-fails');
    expect(text).toMatch(/^ {2}✗ lb1 loses power: .*open connections now break/m);
    expect(text.replaceAll(/\s+/g, ' ')).toMatch(/Failed since .* \(\d+ worse\)/);
  });
});
