import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PRIVATE_MODES } from '../../core/util/safe-files.ts';

/** Opens a URL in the browser. Errors are ignored because callers also print the URL. */
export async function openBrowser(url: string): Promise<void> {
  const { default: openInBrowser } = await import('open');
  const browser = await openInBrowser(url).catch(() => undefined);
  browser?.on('error', () => undefined);
}

/**
 * Opens a URL that contains a token. Every local user can read a process's arguments, so the browser is given a private file
 * that redirects to the URL. The file is removed when this process exits.
 */
export async function openSecretUrl(url: string, launch = openBrowser): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'lvslab-open-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'open.html');
  const html = `<!doctype html><meta http-equiv="refresh" content="0;url=${url}"><a href="${url}">Open lvslab</a>\n`;
  writeFileSync(file, html, { mode: PRIVATE_MODES.file });
  await launch(pathToFileURL(file).href);
}
