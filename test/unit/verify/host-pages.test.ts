import { expect, it } from 'vitest';
import { computePageDigest, isPageOfOtherHost } from '../../../src/verify/analysis/host-pages.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance } from '../../support/keepalived-configs.ts';

const NGINX = 'events {}\nhttp {\n  server {\n    listen 80;\n    root /var/www;\n  }\n}\n';

function importPair(firstPage: string, secondPage: string, secondPath = 'index.html') {
  const createHost = (name: string, priority: number) => ({
    [`${name}/etc/keepalived/keepalived.conf`]: renderInstance(priority),
    [`${name}/etc/nginx/nginx.conf`]: NGINX,
  });
  const files = {
    ...createHost('left', 100),
    ...createHost('right', 90),
    'left/var/www/index.html': firstPage,
    [`right/var/www/${secondPath}`]: secondPage,
  };
  return importFixture(files, { confs: ['left', 'right'], hasHostFolders: true }).lab;
}

it('hashes only letters, with the result of the FNV-1a test vector', () =>
  expect(computePageDigest('foo 1, bar\n')).toBe(0xbf9cf968));

it.each([
  ['This is LEFT', 'This is RIGHT', 'index.html', true],
  ['master', 'backup', 'index.html', true],
  ['<p class="red">Left (master)</p>', '<p class="blue">Right (backup)</p>', 'index.html', true],
  ['left - ACTIVE', 'right - STANDBY', 'index.html', true],
  ['left, whose peer is right', 'right, whose peer is left', 'index.html', true],
  ['Server 01, master, priority 100', 'Server 02, backup, priority 90', 'index.html', true],
  ['master at 172.16.5.11', 'backup at 172.16.5.12', 'index.html', true],
  ['<a href="/shop">left</a>', '<a href="/shop">right</a>', 'index.html', true],
  ['<a href="/shop">left</a>', '<a href="/store">right</a>', 'index.html', false],
  ['<script src="app-7.js"></script>left', '<script src="app-6.js"></script>right', 'index.html', false],
  ['<script>pay()</script>left', '<script>abort()</script>right', 'index.html', false],
  ['<script src="app-2.js"></script>left', '<script src="app-1.js"></script>right', 'index.html', false],
  ['<a href="http://192.0.2.7/">left</a>', '<a href="http://192.0.2.8/">right</a>', 'index.html', false],
  ['5 euros. Served by left', '9 euros. Served by right', 'index.html', false],
  ['Winter sale. Served by left', 'Summer sale. Served by right', 'index.html', false],
  ['This is LEFT', 'It works', 'index.html', false],
  ['Shop', 'Old shop', 'index.html', false],
  ['Online backup for 5 euros', 'Online backup for 9 euros', 'index.html', false],
  ['Leftovers', 'Copyright', 'index.html', false],
  ['<a class="btn-primary">Shop</a>', '<a class="btn-primary">Old shop</a>', 'index.html', false],
  ['This is LEFT', 'This is RIGHT', 'error.html', false],
])('after %j, accepts %j from %s: %s', (first, second, path, isAccepted) => {
  const lab = importPair(first, second, path);
  expect(isPageOfOtherHost(lab, computePageDigest(second), [computePageDigest(first)])).toBe(isAccepted);
});

it('rejects a page that no director was given', () => {
  const lab = importPair('master', 'backup');
  expect(isPageOfOtherHost(lab, computePageDigest('It works'), [computePageDigest('master')])).toBe(false);
});
