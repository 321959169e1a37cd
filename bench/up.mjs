// Measures the time from `lab up fnat-keepalived` to the first verified response through the VIP. The baseline is a
// minimal script that creates the same containers, links and guests in parallel. The two alternate, and the result is
// the ratio of their medians.
//
// Usage: node bench/up.mjs [ROUNDS] [DRIVER]
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'));
const ROUNDS = Number(process.argv[2] ?? 5);
const DRIVER = process.argv[3] ?? 'ipvs';
const NAME = 'bench-up';
const NODES = { client: '146', lb1: '11', lb2: '12', rs1: '2', rs2: '3' };
const VIP = 'http://192.168.100.254/json';
const runLab = (...args) =>
  execFileSync(process.execPath, ['bin/lab', ...args], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
const sh = (command) => execFileSync('sh', ['-c', command], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });

const up = (...extraArgs) => runLab('up', 'fnat-keepalived', '--driver', DRIVER, '--name', NAME, ...extraArgs);

/**
 * Copies each node's generated files from a running lab and returns the node images, so that the baseline script
 * creates identical guests.
 */
function exportNodes(folder) {
  up('--no-wait');
  const images = Object.keys(NODES).map((node) => {
    sh(
      `docker exec lvslab.${NAME}.${node} sh -c 'cd / && tar -cf - --exclude=lab/state lab $(ls -d etc/dpvs.conf etc/keepalived/keepalived.conf etc/nginx/nginx.conf 2>/dev/null)' > ${folder}/${node}.tar`,
    );
    return [node, sh(`docker inspect -f '{{.Config.Image}}' lvslab.${NAME}.${node}`).trim()];
  });
  runLab('down', NAME);
  return Object.fromEntries(images);
}

function buildBaselineScript(folder, images) {
  const caps = '--network none --cap-add NET_ADMIN --cap-add NET_RAW --security-opt systempaths=unconfined';
  const createCommands = Object.keys(NODES).map((n) => {
    const uml = n.startsWith('lb') ? '--device /dev/net/tun --tmpfs /dev/shm:exec,size=1g' : '';
    return `( docker create --name bare.${n} --hostname ${n} ${caps} ${uml} ${images[n]} sh -c 'until [ -e /lab/go ]; do sleep 0.01; done; exec nodectl init' >/dev/null; docker cp - bare.${n}:/ < ${folder}/${n}.tar; docker start bare.${n} >/dev/null ) &`;
  });
  const linkCommands = Object.entries(NODES).map(([n, lastOctet]) => {
    const mac = `02:00:c0:a8:64:${Number(lastOctet).toString(16).padStart(2, '0')}`;
    return `link add ${n}.0 type veth peer name eth0 address ${mac} netns $(docker inspect -f '{{.State.Pid}}' bare.${n})\nlink set ${n}.0 master lan up`;
  });
  const ports = Object.keys(NODES)
    .map((n) => `${n}.0`)
    .join(' ');
  return `set -e
( docker run -d --name bare.fabric --network none --pid host --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYS_PTRACE --security-opt apparmor=unconfined ${images.client} >/dev/null ) &
${createCommands.join('\n')}
wait
docker exec -i bare.fabric sh -c 'cat > /lab/batch; ip -batch /lab/batch; nodectl offload ${ports}' <<EOF
link add lan type bridge stp_state 0 forward_delay 0 mcast_snooping 0
link set lan up promisc on
${linkCommands.join('\n')}
EOF
for n in ${Object.keys(NODES).join(' ')}; do docker exec bare.$n touch /lab/go & done
wait
docker exec bare.client sh -c 'until curl -s -m 1 ${VIP} | grep -q server; do sleep 0.05; done'
`;
}

function measureMs(work) {
  const startMs = performance.now();
  work();
  return performance.now() - startMs;
}

const median = (values) => [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)];
const folder = mkdtempSync(join(tmpdir(), 'lvslab-bench-'));
const durationsMs = { lab: [], bare: [] };
try {
  const images = exportNodes(folder);
  const script = join(folder, 'bare.sh');
  writeFileSync(script, buildBaselineScript(folder, images));
  for (let i = 0; i < ROUNDS; i++) {
    durationsMs.lab.push(measureMs(up));
    runLab('down', NAME);
    durationsMs.bare.push(measureMs(() => sh(`bash ${script}`)));
    sh('docker rm -f bare.client bare.lb1 bare.lb2 bare.rs1 bare.rs2 bare.fabric');
  }
} finally {
  spawnSync('sh', ['-c', 'docker rm -f bare.client bare.lb1 bare.lb2 bare.rs1 bare.rs2 bare.fabric'], {
    stdio: 'ignore',
  });
  rmSync(folder, { recursive: true, force: true });
}
const formatSeconds = (ms) => (ms / 1000).toFixed(2);
process.stdout.write(
  `lab up to first response: ${durationsMs.lab.map(formatSeconds).join(' ')} s, median ${formatSeconds(median(durationsMs.lab))}\n`,
);
process.stdout.write(
  `baseline script:          ${durationsMs.bare.map(formatSeconds).join(' ')} s, median ${formatSeconds(median(durationsMs.bare))}\n`,
);
process.stdout.write(
  `ratio ${(median(durationsMs.lab) / median(durationsMs.bare)).toFixed(2)} (target: at most 1.2)\n`,
);
