// Asks Debian's programs, without lvslab, whether they accept a file.
import { basename, dirname, resolve } from 'node:path';
import { $ } from 'zx';

const IMAGE = 'lvslab-bench/plain-programs';
const DOCKERFILE = `FROM lvslab/base:trixie
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \\
    bird2 frr haproxy ldirectord libnginx-mod-stream nftables nginx
`;

/**
 * By the tag of a set-up: the folder in which the program expects its files, and a command that fails if it rejects the file
 * `$1`. keepalived has none, because it starts although `--config-test` has found errors.
 */
const CHECKS = {
  bird: { folder: '/etc/bird', command: 'bird -p -c "$1"' },
  frr: { folder: '/etc/frr', command: 'vtysh --dryrun --inputfile "$1"' },
  haproxy: { folder: '/etc/haproxy', command: 'haproxy -c -f "$1"' },
  // With a valid file, `status` exits with code 3 of the LSB: the program is not running.
  ldirectord: { folder: '/etc/ha.d', command: 'ldirectord "$1" status; [ $? = 3 ]' },
  nftables: { folder: '/etc/nftables', command: 'nft --check --file "$1"' },
  // A file may be the main one, or belong at the top level, in `http` or in `stream`.
  nginx: {
    folder: '/etc/nginx',
    command: `nginx -t -c "$1" || for body in "include $1;" "http { include $1; }" "stream { include $1; }"; do
      echo "include modules-enabled/*.conf; events {} $body" > lab-main.conf
      nginx -t -c /etc/nginx/lab-main.conf && exit
    done`,
  },
};

async function buildImage() {
  const inspection = await $({ quiet: true, nothrow: true })`docker image inspect ${IMAGE}`;
  if (!inspection.ok) await $({ quiet: true, input: DOCKERFILE })`docker build --network host --tag ${IMAGE} -`;
}

/** Returns the message with which the program rejects the first file of a set-up, or undefined if it accepts it. */
export async function findRejection(setUp) {
  const check = setUp.tags.map((tag) => CHECKS[tag]).find(Boolean);
  if (!check) return undefined;
  await buildImage();
  const file = resolve(setUp.folder, setUp.arguments[0]);
  const script = `mkdir -p ${check.folder} && cp -R /given/. ${check.folder} && cd ${check.folder} && { ${check.command}; }`;
  const container = ['--rm', '--network', 'none', '--cap-add', 'NET_ADMIN', '--volume', `${dirname(file)}:/given:ro`];
  const command = ['sh', '-c', script, 'check', `${check.folder}/${basename(file)}`];
  const result = await $({ quiet: true, nothrow: true })`docker run ${container} ${IMAGE} ${command}`;
  return result.ok ? undefined : result.text();
}
