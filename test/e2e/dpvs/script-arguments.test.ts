import { describe, expect, it } from 'vitest';
import { drivers } from '../../../src/programs/drivers/index.ts';
import { runLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const LAB = 'dpvs-arguments';
const SCRIPT = 'test/fixtures/dpvs/with-options.sh';
setUpLabSuite(LAB, (name) => name === LAB);

describe.skipIf(drivers.dpvs.checkBuild() !== undefined)('a script with options', () => {
  it.each([
    ['no arguments', '', 2, /sets up no service without arguments/],
    ['a VIP on a KNI device', '-b 10.7.0.22:80', 0, /rs2/],
    ['a server without a port', '-b 10.7.0.22', 1, /FAIL table\.servers/],
    ['six SNAT addresses', '-s 0', 0, /translates/],
    ['no port pool on the last SNAT address', '-s 6', 1, /113\.6\/24 on dpdk1 has no port pool/],
    ['SNAT for a tunnel', '-t', 0, /translates/],
  ])('with %s', async (_, args, code, pattern) => {
    const flags = ['--name', LAB, '--bail', '--grep', 'forwards|translates', ...(args ? ['--args', args] : [])];
    const result = await runLab(['test', SCRIPT, ...flags]);
    expect(result.stdout + result.stderr).toMatch(pattern);
    expect(result.code, result.stdout + result.stderr).toBe(code);
  });
});
