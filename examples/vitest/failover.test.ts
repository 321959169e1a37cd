import { Lab } from 'lvslab';
import { afterAll, beforeAll, expect, test } from 'vitest';

let lab: Lab;

beforeAll(async () => {
  lab = await Lab.up('./lab.yaml');
}, 300_000); // the first run builds the images

afterAll(() => lab?.[Symbol.asyncDispose](), 60_000);

test('both servers respond behind the VIP', async () => {
  const servers = new Set<string>();
  for (let i = 0; i < 4; i++) {
    const { stdout } = await lab.exec('client', 'curl', '-s', '-m', '2', 'http://192.168.100.254/json');
    servers.add(JSON.parse(stdout).server);
  }
  expect([...servers].sort()).toEqual(['rs1', 'rs2']);
}, 30_000);

test('the outage stays within budget when the master fails', async () => {
  const { metrics, budgetMs = 0, uncertaintyMs } = await lab.outage({ fault: 'kill:lb1' });
  expect(metrics['outage']?.max).toBeLessThan(budgetMs + uncertaintyMs + 1000);
}, 180_000);
