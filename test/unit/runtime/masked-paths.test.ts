import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it('nothing that runs in a node uses a part of /proc/sys that is masked on Podman', () => {
  const files = ['images/node', 'src/nodes', 'labs']
    .flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }))
    .flatMap((entry) => (entry.isFile() ? join(entry.parentPath, entry.name) : []))
    .filter((file) => !/^images\/node\/src\/(virtual|features)\//.test(file)); // these use the /proc of their own kernel
  const masked = /(\/proc\/sys\/|\bsysctl( -\w+)* )(abi|debug|dev|fs|kernel|user|vm)[./]/;
  expect(files).toContain('images/node/lib/init.sh');
  expect(files.filter((file) => masked.test(readFileSync(file, 'utf8')))).toEqual([]);
});
