// Observes a pair with curl. lvslab only starts the nodes and kills them, so none of its checks is involved.
import { sleep } from 'zx';

/** Longer than any failover or health check of the original files. */
const SETTLE_MS = 6000;
/** Whole rounds of the schedulers. */
const REQUEST_COUNT = 6;

/** Returns what a client gets after each of the pair's faults. `lab` runs the CLI, and `target` is the lab's folder. */
export async function observe(lab, target, name, { vip, requests, faults }) {
  const format = '%{http_code} %{redirect_url} %header{x-lab-server} %header{x-lab-server-address}\\n';
  const curls = requests.map(
    (url) =>
      `echo ${url} $(curl -s --fail-early -m 2 -o /dev/null -w '${format}' -H Connection:close --connect-to ::${vip}: 'http://${url}?[1-${REQUEST_COUNT}]' | sort | uniq -c)`,
  );
  try {
    const up = await lab('up', target, '--name', name, '--timeout', '30s').nothrow();
    // `lab up` also fails if the nodes run and the VIP does not respond.
    if (!up.ok && !(await lab('exec', name, 'client', '--', 'true').nothrow()).ok) return ['it does not start'];
    const seen = [];
    for (const fault of faults) {
      await lab('fault', name, fault);
      await sleep(SETTLE_MS);
      const output = await lab('exec', name, 'client', '--', 'sh', '-c', curls.join('\n'));
      seen.push(...output.lines().map((line) => `${fault}: ${line}`));
    }
    return seen;
  } finally {
    await lab('down', name).nothrow();
  }
}
