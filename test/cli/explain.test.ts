import { describe, expect, it } from 'vitest';
import { runLab } from '../support/warm-lab.ts';

const NO_ENGINE = { env: { DOCKER_HOST: 'tcp://127.0.0.1:1' } };
const explain = (...args: string[]) => runLab(['explain', ...args], NO_ENGINE);

describe('lab explain', () => {
  it('shows each hop with its interfaces, its reason and the check that verifies it', async () => {
    const { code, stdout } = await explain('tun-one-arm', 'web');
    expect(code).toBe(0);
    expect(stdout).toMatch(/^ {2}1 {2}client eth0 \(02:[0-9a-f:]+\) → lb eth0 \(02:[0-9a-f:]+\) on lan$/m);
    expect(stdout).toMatch(/^ {5}packet {2}.*, in ipip 10\.140\.16\.48 → 10\.40\.84\.170$/m);
    expect(stdout).toContain("     verified by tun.source: real servers see the client's source address");
  });

  it('supports a single service or SNAT rule, --json and --driver', async () => {
    const { stdout } = await explain('snat-gre', 'by-gre', '--json');
    expect(JSON.parse(stdout)).toMatchObject([
      {
        title: expect.stringContaining('by-gre'),
        legs: [{ name: 'request', hops: [{ packet: { outer: { kind: 'gre' } } }, {}] }, {}, {}, {}],
      },
    ]);
    expect((await explain('fnat-two-arm', '--driver', 'dpvs')).stdout).toContain('verified by fnat.toa');
  });

  it.each([
    [['dr-two-arm', 'wob'], /has no service or SNAT rule "wob"; did you mean "web"\?/],
    [['arp-problem'], /has no service and no SNAT rule/],
    [['dr-two-rm'], /unknown lab "dr-two-rm"; did you mean "dr-two-arm"\?/],
  ])('rejects %j with exit code 2', async (args, expectedMessage) => {
    const { code, stderr } = await explain(...args);
    expect([code, stderr]).toEqual([2, expect.stringMatching(expectedMessage)]);
  });
});
