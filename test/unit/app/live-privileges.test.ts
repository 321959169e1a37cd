/** Tests that the token of `lab ui` gives no way to run code, or to read or write files. See SECURITY.md. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { requireAllowedFault } from '../../../src/app/live/allowed-faults.ts';
import { UiHub } from '../../../src/app/live/hub.ts';
import { LabFiles } from '../../../src/app/live/lab-files.ts';
import { type PageMessage, UI_REQUEST } from '../../../src/app/live/messages.ts';
import { FAULT_KINDS } from '../../../src/cluster/faults/definitions.ts';
import { listAllFaults, parseFaultOrThrow } from '../../../src/cluster/faults/enumerate.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import * as observation from '../../../src/deploy/observe.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const LAB = fnatLab();
/** The command line accepts a fault for any program of a blank node. */
const BLANK_LAB: Lab = { ...LAB, nodes: LAB.nodes.map((node) => ({ ...node, isBlank: true })) };

afterEach(() => vi.restoreAllMocks());

/** Sends a request to a lab on a fake engine. Returns the reply, and the commands that its nodes were given. */
async function sendRequest(request: Record<string, unknown>, lab = LAB) {
  const nodeCommands: (readonly string[])[] = [];
  const exec = async (container: string, command: readonly string[]) => {
    if (container !== 'fabric') nodeCommands.push(command);
    return { code: 0, stdout: '', stderr: '' };
  };
  const engine = {
    clock: realClock,
    exec,
    list: async () => [],
    listCommands: async () => [],
    isRunning: async () => true,
    watchEvents: () => new Promise(() => {}),
  };
  const toContainer = (id: string) => ({ id, running: true, state: 'running', labels: {} });
  const nodes = new Map(lab.nodes.map(({ name }) => [name, toContainer(name)]));
  const running = { name: lab.name, lab, fabric: toContainer('fabric'), nodes, containers: [] };
  vi.spyOn(observation, 'requireRunningLab').mockResolvedValue(running as never);
  vi.spyOn(LabFiles.prototype, 'available', 'get').mockReturnValue([]); // reads every README

  const { signal } = new AbortController();
  const hub = new UiHub({ engine: engine as never, signal, files: new LabFiles([]), probe: false });
  const messages: PageMessage[] = [];
  const viewer = { send: (message: PageMessage) => void messages.push(message) };
  hub.join(viewer);
  await hub.handleMessage(viewer, JSON.stringify({ id: 1, lab: lab.name, ...request }));
  await hub.close();
  return { reply: messages.find((message) => message.type === 'done'), nodeCommands };
}

it('has only the requests and fields that SECURITY.md accounts for', () => {
  const fields = UI_REQUEST.options.map(({ shape }) => [shape.type.value, Object.keys(shape).join(' ')]);
  expect(Object.fromEntries(fields)).toEqual({
    watch: 'type id lab',
    fault: 'type id lab fault',
    heal: 'type id lab fault',
    weight: 'type id lab service real weight',
    up: 'type id lab',
    down: 'type id lab',
    logs: 'type id lab node',
  });
});

it.each(['./labs/vrrp/lab.yaml', 'labs/vrrp', '/etc/passwd', '..'])('does not start the file %s', async (lab) => {
  const { reply } = await sendRequest({ type: 'up', lab });
  expect(reply).toMatchObject({ ok: false, text: expect.stringContaining('not found in labs/') });
});

it('does not pass the names of a weight to a node', async () => {
  const request = { type: 'weight', service: 'web', real: '$(id)', weight: 1 };
  expect(await sendRequest(request)).toMatchObject({ reply: { ok: false }, nodeCommands: [] });
});

describe('a fault', () => {
  it('reaches its node if it is allowed', async () => {
    const { nodeCommands } = await sendRequest({ type: 'fault', fault: 'hang:lb1/keepalived' });
    expect(nodeCommands.flat()).toContain('keepalived');
  });

  it('is allowed if the page offers it, also with another value', () => {
    const typed = ['delay:lb1=300ms', 'loss:lb1@lan=2.5%', 'close:rs1=80', 'hang:lb1/kernel'];
    for (const text of [...listAllFaults(LAB), ...typed])
      expect(() => requireAllowedFault(LAB, parseFaultOrThrow(LAB, text))).not.toThrow();
  });

  it.each([
    'write:lb1=/etc/keepalived/check.sh:id',
    'remove-dependency:lb1=/etc/shadow',
    'disable:lb1/sshd',
    'stop:lb1/debug-shell',
    'kill:lb1/--help',
  ])('such as %s can be neither injected nor healed', async (fault) => {
    expect(await sendRequest({ type: 'fault', fault }, BLANK_LAB)).toMatchObject({
      reply: { ok: false, text: expect.stringContaining('the page may not inject') },
      nodeCommands: [],
    });
    expect(await sendRequest({ type: 'heal', fault }, BLANK_LAB)).toMatchObject({
      reply: { text: `${fault} is not active` },
      nodeCommands: [],
    });
  });

  it.each(FAULT_KINDS)('of the kind %s takes no path and no shell syntax', async (kind) => {
    for (const target of ['lb1', 'rs1', 'lb1/keepalived'])
      for (const value of ['/etc/passwd', '/a:b', '1;id', '$(id)', '10.0.0.1|id']) {
        const outcome = await sendRequest({ type: 'fault', fault: `${kind}:${target}=${value}` });
        expect(outcome).toMatchObject({ reply: { ok: false }, nodeCommands: [] });
      }
  });
});
