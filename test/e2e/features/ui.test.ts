import { existsSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import axe from 'axe-core';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readFnatLabFile, runLab, runLabOk, spawnLab, writeLab } from '../../support/cli.ts';
import { listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const CHROMIUM = '/usr/bin/chromium';
const LAB = 'ui-page';
const PROXY_LAB = 'ui-proxy';
/** How long to wait for the page to update, allowing for a busy machine. */
const UI_TIMEOUT_MS = 90_000;
const folder = setUpLabSuite('ui', (name) => [LAB, PROXY_LAB].includes(name));

/** A proxy for the engine socket. Stopping and starting it looks like an engine restart to clients. */
class EngineProxy {
  readonly path = join(folder, 'engine.sock');
  #server: Server | undefined;
  readonly #sockets = new Set<Socket>();

  async start(): Promise<void> {
    const server = createServer({ allowHalfOpen: true }, (client) => {
      const host = process.env['DOCKER_HOST'] ?? 'unix:///var/run/docker.sock';
      const upstream = connect({ path: host.replace(/^unix:\/\//, ''), allowHalfOpen: true });
      for (const [from, to] of [
        [client, upstream],
        [upstream, client],
      ] as const) {
        this.#sockets.add(from);
        from.pipe(to);
        from.on('error', () => to.destroy());
        from.on('close', () => this.#sockets.delete(from));
      }
    });
    this.#server = server;
    await new Promise<void>((listening) => server.listen(this.path, listening));
  }

  async stop(): Promise<void> {
    const closed = new Promise((done) => this.#server?.close(done));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

describe.skipIf(!existsSync(CHROMIUM))(`the live page (needs ${CHROMIUM})`, () => {
  const proxy = new EngineProxy();
  let browser: Browser;
  let ui: ReturnType<typeof spawnLab>;
  let address = '';

  beforeAll(async () => {
    await proxy.start();
    const file = writeLab(folder, { ...readFnatLabFile(), lab: LAB, scenario: [{ contract: 'web' }] });
    await runLabOk(['up', file]);
    ui = spawnLab(['ui', file, '--no-open'], { env: { DOCKER_HOST: `unix://${proxy.path}` } });
    address = await new Promise<string>((resolve) =>
      ui.child.stdout?.once('data', (chunk: Buffer) => resolve(chunk.toString().trim())),
    );
    const args = ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run'];
    const offlineArgs = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];
    browser = await chromium.launch({ executablePath: CHROMIUM, args: [...args, ...offlineArgs] });
  }, 300_000);
  afterAll(async () => {
    await browser?.close();
    ui?.child.kill('SIGINT');
    await ui?.done;
    await proxy.stop();
    await runLabOk(['down', LAB]);
    await runLab(['down', PROXY_LAB]);
  }, 300_000);

  /** Opens the lab's page in a new browser context. */
  async function openLabPage(colorScheme: 'light' | 'dark' = 'light', name = LAB) {
    const context = await browser.newContext({ colorScheme, viewport: { width: 1440, height: 900 } });
    const page = await context.newPage();
    page.setDefaultTimeout(UI_TIMEOUT_MS);
    const console: string[] = [];
    page.on('console', (message) => console.push(message.text()));
    page.on('pageerror', (error) => console.push(error.message));
    page.on('request', (request) => console.push(request.url()));
    await page.goto(address);
    await page.getByRole('link', { name, exact: true }).click();
    return { page, console, close: () => context.close() };
  }

  /** Waits for an event in the page's log. On timeout, the error includes the current log. */
  const waitForLogEvent = async (page: Page, text: string | RegExp) => {
    const shown = page.locator('.log li').filter({ hasText: text }).first().waitFor();
    await shown.catch(async () => {
      const state = await page.locator('.live-status').innerText();
      throw new Error(`no event ${text}; ${state}; ${(await page.locator('.log').innerText()).replaceAll('\n', ' ')}`);
    });
  };

  const locateInTopology = (page: Page, label: RegExp) => page.locator('.topology').getByRole('group', { name: label });

  const selectNode = (page: Page, node: string) => page.getByRole('button', { name: `Node ${node}` }).click();

  it('shows an injected failover and the recovery in two browsers', { timeout: 600_000 }, async () => {
    const first = await openLabPage();
    const second = await openLabPage('dark');
    await first.page.locator('.badge-master').first().waitFor();
    await waitForLogEvent(first.page, 'lb1 is master of VI_1');
    await first.page.locator('.probe path.responded[d^="M"]').first().waitFor({ state: 'attached' });
    const trafficPattern = /→ lb1 \(\d+ open, \d+\/s\) → rs\d \(\d+ open, \d+\/s\), rs\d /;
    await first.page.locator('.path-text-traffic').filter({ hasText: trafficPattern }).waitFor();

    // The client probes slowly while the lab is idle and speeds up once a fault is injected.
    await first.page.getByText('client sends a request once a second').waitFor();
    await selectNode(first.page, 'lb1');
    await first.page.getByRole('button', { name: 'kill:lb1', exact: true }).click();
    await first.page.getByText('client sends a request every 200 ms').waitFor();
    for (const { page } of [first, second]) {
      await waitForLogEvent(page, 'kill:lb1 is active');
      await waitForLogEvent(page, 'lb2 is master of VI_1');
      await waitForLogEvent(page, /client is getting responses again: \d+ lost in /);
      await page.locator('.event-fault').first().waitFor({ state: 'attached' });
    }
    // The probe timeline shows the outage, and the topology shows the new master.
    await first.page.locator('.probe path.lost[d^="M"]').first().waitFor({ state: 'attached' });
    expect(await locateInTopology(first.page, /lb2 is master/).count()).toBe(1);
    for (const selector of ['.timeline', '.topology svg', '.fault-buttons', '.log li']) {
      const box = await first.page.locator(selector).first().boundingBox();
      expect(box && box.y >= 0 && box.y + box.height <= 900, `${selector} is on the screen`).toBe(true);
    }

    // Reloading during the fault restores the page's state.
    await second.page.reload();
    await waitForLogEvent(second.page, 'lb2 is master of VI_1');
    await second.page.getByRole('button', { name: 'Heal kill:lb1' }).first().click();
    for (const { page } of [first, second]) {
      await waitForLogEvent(page, 'kill:lb1 is healed');
      await locateInTopology(page, /lb1 is master/).waitFor();
    }
    const isLocalUrl = (line: string) => line === 'data:,' || line.startsWith(address.split('#')[0] ?? '');
    const unexpected = [...first.console, ...second.console].filter((line) => !isLocalUrl(line));
    expect(unexpected).toEqual([]);
    await first.close();
    await second.close();
  });

  it('cuts and heals a link by keyboard', { timeout: 300_000 }, async () => {
    const { page, close } = await openLabPage();
    const link = page.getByRole('button', { name: 'Link of rs2 to lan' });
    await link.press('Enter');
    await page.getByRole('heading', { name: 'rs2 on lan' }).and(page.locator(':focus')).waitFor();
    const cut = page.getByRole('button', { name: 'cut:rs2@lan', exact: true });
    await cut.press('Enter');
    await page.locator('.link.faulty').waitFor();
    await page.getByRole('status').filter({ hasText: 'rs2' }).waitFor();
    await page.keyboard.press('Enter');
    await waitForLogEvent(page, 'cut:rs2@lan is healed');
    await page.keyboard.press('Escape');
    await link.and(page.locator(':focus')).waitFor();
    await close();
  });

  it('changes a weight on all directors, shows node logs and reports invalid faults', {
    timeout: 300_000,
  }, async () => {
    const { page, close } = await openLabPage();
    const field = page.getByLabel('Weight of rs1 in web on lb1');
    await field.fill('7');
    const table = page.getByLabel('Service table of lb1');
    expect(await table.evaluate(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)).toBe(0);
    await field.press('Enter');
    await waitForLogEvent(page, 'lb1 changed the weight of rs1 in web from 100 to 7');
    await waitForLogEvent(page, 'lb2 changed the weight of rs1 in web from 100 to 7');
    await page.getByRole('button', { name: 'Heal all' }).click();
    await waitForLogEvent(page, 'lb2 changed the weight of rs1 in web from 7 to 100');
    await selectNode(page, 'rs1');
    await page.getByRole('button', { name: 'Logs of rs1' }).click();
    await page.getByRole('figure', { name: 'Output of rs1' }).waitFor();
    await page.getByLabel('Fault to inject').fill('kil:lb1');
    await page.getByRole('button', { name: 'Inject' }).click();
    await page.getByRole('status').filter({ hasText: 'unknown fault "kil"; did you mean "kill"?' }).waitFor();
    await close();
  });

  it('shows health checks removing and restoring a server without any engine event', {
    timeout: 300_000,
  }, async () => {
    const { page, close } = await openLabPage();
    await waitForLogEvent(page, 'is master of VI_1');
    await runLabOk(['exec', LAB, 'rs1', '--', 'svc', 'stop', 'nginx']);
    await waitForLogEvent(page, /lb1 (changed the weight of rs1 in web from \d+ to 0|removed rs1 from web)/);
    await runLabOk(['exec', LAB, 'rs1', '--', 'svc', 'start', 'nginx']);
    await waitForLogEvent(page, /lb1 (changed the weight of rs1 in web from 0 to 100|added rs1 to web)/);
    await close();
  });

  it('escapes HTML in the log of a node', { timeout: 300_000 }, async () => {
    const { page, close } = await openLabPage();
    await selectNode(page, 'rs1');
    await runLabOk(['exec', LAB, 'rs1', '--', 'sh', '-c', "echo '<i id=owned> 42' > /proc/1/fd/1"]);
    // The button shows a snapshot, and the engine logs lines with a short delay, so poll.
    const readLogs = async () => {
      await page.getByRole('button', { name: 'Logs of rs1' }).click();
      return page.getByRole('figure', { name: 'Output of rs1' }).textContent();
    };
    await expect.poll(readLogs, { timeout: UI_TIMEOUT_MS, interval: 500 }).toContain('<i id=owned> 42');
    expect(await page.locator('#owned').count()).toBe(0);
    await close();
  });

  it('refuses a fault that would write a file', { timeout: 300_000 }, async () => {
    const { page, close } = await openLabPage();
    await page.getByLabel('Fault to inject').fill('write:lb1=/run/owned:text');
    await page.getByRole('button', { name: 'Inject' }).click();
    await page.getByRole('status').filter({ hasText: 'the page may not inject' }).waitFor();
    await runLabOk(['exec', LAB, 'lb1', '--', 'test', '!', '-e', '/run/owned']);
    await close();
  });

  it.each(['light', 'dark'] as const)(
    'has no axe accessibility violations in %s mode',
    { timeout: 300_000 },
    async (scheme) => {
      const { page, close } = await openLabPage(scheme);
      await waitForLogEvent(page, 'is master of VI_1');
      await selectNode(page, 'lb1');
      await page.evaluate(axe.source);
      const violations = await page.evaluate(async () => {
        const { axe: pageAxe } = globalThis as unknown as {
          axe: { run: () => Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> };
        };
        return (await pageAxe.run()).violations.map((v) => `${v.id}: ${v.nodes.map((n) => n.html).join(' ')}`);
      });
      expect(violations).toEqual([]);
      await close();
    },
  );

  it('probes and draws the VIP of a proxy pair that declares no service', { timeout: 600_000 }, async () => {
    const director = {
      kind: 'director',
      packages: ['haproxy'],
      files: { '/etc/haproxy/haproxy.cfg': './haproxy.cfg' },
      programs: { haproxy: { command: 'haproxy -W -db -f /etc/haproxy/haproxy.cfg', ready: 'tcp:80' } },
    };
    const lab = {
      lab: PROXY_LAB,
      segments: { lan: '10.20.0.0/24' },
      nodes: {
        client: { kind: 'client', lan: '10.20.0.48' },
        lb1: { ...director, lan: '10.20.0.11' },
        lb2: { ...director, lan: '10.20.0.12' },
        web1: { kind: 'host', lan: '10.20.0.21', serve: ['8080/tcp'] },
      },
      vrrp: { VI_1: { on: 'lan', id: 71, priorities: { lb1: 150, lb2: 100 }, addresses: ['10.20.0.10'] } },
      services: {},
      scenario: [{ fault: { inject: 'kill:lb1', vip: '10.20.0.10' } }],
    };
    const config = 'listen web\n  mode http\n  bind :80\n  server web1 10.20.0.21:8080 check\n';
    await runLabOk(['up', writeLab(folder, lab, { 'haproxy.cfg': config })]);
    const { page, close } = await openLabPage('light', PROXY_LAB);
    await page.locator('.probe path.responded[d^="M"]').first().waitFor({ state: 'attached' });
    await locateInTopology(page, /lb1 is master/).waitFor();
    // A locator throws if the VIP is drawn more than once.
    const vip = page.locator('.topology .label-vip', { hasText: '10.20.0.10' });
    const xOnLb1 = await vip.getAttribute('x');

    await runLabOk(['fault', PROXY_LAB, 'kill:lb1']);
    await waitForLogEvent(page, /client is getting responses again: \d+ lost in /);
    await locateInTopology(page, /lb2 is master/).waitFor();
    expect(await vip.getAttribute('x')).not.toBe(xOnLb1);
    await close();
    await runLabOk(['down', PROXY_LAB]);
  });

  it('keeps working after the engine disconnects or the lab is taken down', { timeout: 600_000 }, async () => {
    const { page, close } = await openLabPage();
    await waitForLogEvent(page, 'is master of VI_1');
    await proxy.stop();
    await waitForLogEvent(page, 'cannot connect to the container engine');
    await proxy.start();
    await page.getByText('running', { exact: true }).first().waitFor();
    await page.locator('.badge-master').first().waitFor();

    await page.getByRole('button', { name: 'Take down' }).click();
    await waitForLogEvent(page, 'the lab was removed');
    await expect.poll(() => listLabContainerNames(LAB), { timeout: UI_TIMEOUT_MS }).toEqual([]);

    await page.getByRole('button', { name: 'Start', exact: true }).click();
    await waitForLogEvent(page, `${LAB} is up`);
    await close();
  });
});
