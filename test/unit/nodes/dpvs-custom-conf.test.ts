import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { applyHardwareSettings, describeOverrides, findSetting } from '../../../src/programs/dpvs/conf.ts';

const text = readFileSync('test/fixtures/dpvs/dpvs.conf', 'utf8');
const toFile = (content: string) => ({ path: 'dpvs.conf', base64: btoa(content), mode: 0o644 });

describe('a production dpvs.conf', () => {
  const merged = applyHardwareSettings(toFile(text), [
    ['global_defs', ['log_level INFO', 'kni off']],
    ['sa_pool', ['flow_enable off']],
  ]);

  it.each([
    ['global_defs log_level', 'WARNING'],
    ['ipvs_defs tcp synproxy max_ack_saved', '63'],
    ['ipvs_defs tcp synproxy close_client_window', undefined],
    ['global_defs kni', 'off'],
    ['sa_pool flow_enable', 'off'],
    ['worker_defs worker cpu_id', undefined],
    ['ipvs_defs conn conn_pool_size', undefined],
  ])('runs with %s = %s', (path, value) => expect(findSetting(toFile(merged), path)).toBe(value));

  it("keeps its line numbers, which DPVS's messages refer to", () =>
    expect(merged.replaceAll('! overridden: ', '').startsWith(text)).toBe(true));

  it('has each override listed', () =>
    expect(describeOverrides(toFile(text)).map((line) => line.replace(/, by .*/, ''))).toEqual([
      'dpvs.conf:5 netif_defs',
      'dpvs.conf:14 worker_defs',
      'dpvs.conf:23 conn_pool_size',
      'dpvs.conf:33 flow_enable',
      'dpvs.conf: the defaults of kni, schedule_interval, sync_msg_timeout_us, pool_hash_size',
    ]));
});
