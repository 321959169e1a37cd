// Calibrates the cost of work in virtual time. A server drops its VIP, does some work, and adds the VIP again. The gap that a client
// sees must be about as long as in real time.
import { readRequests } from './observe.mjs';

const VIP = '10.20.0.100';
/** How much longer or shorter a gap may be in virtual time. */
export const MAX_GAP_RATIO = 3;

const repeat = (count, command) => `for i in $(seq ${count}); do ${command}; done`;
const TLS_SERVER = 'openssl s_server -quiet -www -accept 8443 -key /lab/tls/key.pem -cert /lab/tls/cert.pem';

/** Each takes about a second on a machine, which is ten requests of the probe. */
export const WORKLOADS = {
  shell: repeat(250, 'ip address show lo | grep -q inet'),
  python: repeat(20, 'python3 -c "import argparse, json, subprocess"'),
  vtysh: repeat(15, 'vtysh --dryrun --inputfile /dev/null'),
  restart: repeat(30, 'svc stop nginx; svc start nginx'),
  tls: repeat(40, 'curl -sko /dev/null https://127.0.0.1:8443'),
};

/** Returns a lab file with one step for each workload. `platform` is the server's kernel, or `virtual`. */
export function buildWorkLab(names, platform) {
  const runWithoutVip = (name) => ({
    run: {
      on: 'rs',
      command: `sleep 1; ip address del ${VIP}/32 dev lo; ${WORKLOADS[name]}; ip address add ${VIP}/32 dev lo; sleep 2`,
      within: '120s',
    },
  });
  const server = {
    kind: 'realserver',
    lan: '10.20.0.2',
    packages: ['python3'],
    programs: { tls: { command: TLS_SERVER, ready: ['tcp:8443'] } },
    ...(platform !== 'virtual' && { kernel: platform }),
  };
  return {
    lab: 'clocks-work',
    segments: { lan: '10.20.0.0/24' },
    nodes: { client: { kind: 'client', lan: '10.20.0.48' }, lb: { kind: 'director', lan: '10.20.0.11' }, rs: server },
    services: { web: { vip: VIP, port: 80, mode: 'dr', reals: { rs: 1 } } },
    scenario: names.map(runWithoutVip),
  };
}

/** Returns for each step of a report how long its requests failed, in milliseconds. */
export function measureGaps(report) {
  return readRequests(report).map((requests) => {
    const first = requests.findIndex(({ ok }) => !ok);
    const recovery = requests[requests.findLastIndex(({ ok }) => !ok) + 1];
    return first >= 0 && recovery ? (recovery.at - requests[first].at) / 1000 : 0;
  });
}
