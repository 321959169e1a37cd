// Compares the default test of a keepalived pair that balances FTP or HTTP/3 with that of the same pair with HTTP. The goal is
// at most twice the time. Nothing else should run on the machine.
//
// Usage: npm run bench -- apps [--rounds N]
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from './common/trees.mjs';

const { values: options } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } });
const MAX_RATIO = 2;
/** FTP needs persistence with direct routing, so its counterpart has it too. */
const PAIRS = {
  ftp: [
    { port: 21, protocol: 'TCP', isPersistent: true },
    { port: 80, protocol: 'TCP', isPersistent: true },
  ],
  http3: [
    { port: 443, protocol: 'UDP' },
    { port: 80, protocol: 'TCP' },
  ],
};
const folder = mkdtempSync(join(tmpdir(), 'lvslab-apps-'));

function renderConf({ port, protocol, isPersistent }) {
  const servers = ['192.0.2.11', '192.0.2.12'].map(
    (address) => `  real_server ${address} ${port} {\n    TCP_CHECK {\n      connect_timeout 2\n    }\n  }\n`,
  );
  return `vrrp_instance front {
  interface eth0
  virtual_router_id 51
  priority 150
  virtual_ipaddress {
    192.0.2.100/24
  }
}
virtual_server 192.0.2.100 ${port} {
  protocol ${protocol}
  lvs_sched rr
  lvs_method DR
  delay_loop 2
${isPersistent ? '  persistence_timeout 60\n' : ''}${servers.join('')}}
`;
}

/** Returns the time of a default test in seconds. */
function measure(service) {
  const file = join(folder, 'keepalived.conf');
  writeFileSync(file, renderConf(service));
  const startMs = performance.now();
  const args = ['bin/lab', 'test', file, '--report', mkdtempSync(join(folder, 'report-'))];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' });
  if (status !== 0) throw new Error(`the test of port ${service.port} exited with code ${status}:\n${stdout}${stderr}`);
  return (performance.now() - startMs) / 1000;
}

function getMedian(values) {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];
}

try {
  for (const [app, services] of Object.entries(PAIRS)) {
    // The first run may build an image.
    measure(services[0]);
    const rounds = Array.from({ length: Number(options.rounds) }, () => services.map(measure));
    const [appSeconds, httpSeconds] = services.map((_, i) => getMedian(rounds.map((round) => round[i])));
    const ratio = appSeconds / httpSeconds;
    const times = `${appSeconds.toFixed(1)} s against ${httpSeconds.toFixed(1)} s with HTTP`;
    process.stdout.write(`${app}: ${ratio.toFixed(2)} (${times}; the goal is ${MAX_RATIO})\n`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
