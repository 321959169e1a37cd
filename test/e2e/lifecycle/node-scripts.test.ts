/** Runs Debian's shellcheck on every shell script. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { BASE_TAG } from '../../../src/nodes/images/images.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { docker } from '../../support/docker.ts';

const TAG = 'lvslab-test/shellcheck';
/** The Debian mirror may be out of date. See images/node/Dockerfile. */
const DOCKERFILE = `FROM ${BASE_TAG}
RUN apt-get -o Acquire::Check-Valid-Until=false update -q && apt-get install -yq --no-install-recommends shellcheck
`;

/** Returns the paths of all shell scripts under the given folders. */
function findShellScripts(folders: readonly string[]): readonly string[] {
  return folders
    .flatMap((folder) => readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file)))
    .filter((file) => file.endsWith('.sh'));
}

const projectScripts = findShellScripts(['images', 'test/release', 'test/fuzz', 'scripts', 'bench']);
/** Lab setup scripts have no shebang and are run by bash. */
const labScripts = findShellScripts(['labs']);

const engine = createDockerEngine();
let container: string;

function packFiles(files: Readonly<Record<string, string | Buffer>>): NodeJS.ReadableStream {
  const tar = pack();
  for (const [name, content] of Object.entries(files)) tar.entry({ name }, content);
  tar.finalize();
  return tar as unknown as NodeJS.ReadableStream;
}

beforeAll(async () => {
  const buildStream = await docker.buildImage(packFiles({ Dockerfile: DOCKERFILE }), {
    t: TAG,
    networkmode: 'host',
    rm: true,
    forcerm: true,
  });
  await new Promise<void>((resolve, reject) =>
    docker.modem.followProgress(buildStream, (error) => (error ? reject(error) : resolve())),
  );
  const created = await docker.createContainer({
    Image: TAG,
    Cmd: ['sleep', 'infinity'],
    HostConfig: { NetworkMode: 'none', Init: true },
  });
  container = created.id;
  const files = Object.fromEntries(
    [...projectScripts, ...labScripts].map((file) => [join('src', file), readFileSync(file)]),
  );
  await created.putArchive(packFiles(files), { path: '/' });
  await created.start();
}, 300_000);

afterAll(async () => {
  await docker.getContainer(container).remove({ force: true });
  engine.close();
});

it.each([
  ['project', projectScripts, []],
  ['lab', labScripts, ['--shell=bash']],
])('shellcheck passes on all %s scripts', async (_group, files, flags) => {
  expect(files.length).toBeGreaterThan(5);
  const { code, stdout, stderr } = await engine.exec(container, [
    'shellcheck',
    '--format=gcc',
    ...flags,
    ...files.map((file) => join('/src', file)),
  ]);
  expect([stdout, stderr, code]).toEqual(['', '', 0]);
});

it('shellcheck detects an unquoted variable', async () => {
  const command = 'printf "#!/bin/sh\\nrm -r \\$1\\n" > /tmp/bad.sh; shellcheck --format=gcc /tmp/bad.sh';
  const { code, stdout } = await engine.exec(container, ['sh', '-c', command]);
  expect(stdout).toContain('SC2086');
  expect(code).toBe(1);
});
