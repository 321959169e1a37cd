import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import sirv from 'sirv';
import { commandError } from '../../../core/errors/failure.ts';
import { didYouMean } from '../../../core/text/suggest.ts';
import { PACKAGE_ROOT } from '../../../core/util/folders.ts';
import { isTerminal, print } from '../../../report/terminal/print.ts';
import { listenOnLoopback } from '../../live/listen.ts';
import { openBrowser } from '../browser.ts';
import { commonFlags, defineCommand, positional } from '../define-command.ts';

/** `lab docs`: serves the manual until interrupted. Its scripts and its search do not work from `file:` URLs. */
export const docsCommand = defineCommand({
  arguments: {
    topic: positional('[topic]', 'Page, mode, scheduler, fault, check, command, lab or lint rule', 'none'),
  },
  flags: commonFlags.server(),
  notes: ['The manual works offline. It is served on the loopback address until you press Ctrl-C.'],
  examples: ['lab docs', 'lab docs dr', 'lab docs kill', 'lab docs failover.outage'],
  async run({ topic = 'index' }, { port = 0, open }) {
    const path = findTopic(topic);
    // sirv lists the folder once, and serves nothing but those files.
    const server = createServer(sirv(SITE_DIR));
    const url = `http://127.0.0.1:${await listenOnLoopback(server, port)}${path}`;
    const interrupted = Promise.race(['SIGINT', 'SIGTERM'].map((signal) => once(process, signal)));
    print(url);
    if (isTerminal('stdout')) {
      print('Press Ctrl-C to stop.');
      if (open) await openBrowser(url);
    }
    await interrupted;
    server.close();
    server.closeAllConnections();
  },
});

/** The manual, as built by scripts/docs.mjs. */
const SITE_DIR = join(PACKAGE_ROOT, 'site');

/** Returns the URL path of a topic. */
function findTopic(word: string): string {
  const file = join(SITE_DIR, 'topics.json');
  if (!existsSync(file))
    throw commandError(
      `manual not found in ${SITE_DIR}`,
      'run `npm run docs` in a clone to build it; `lab --help` lists every command',
    );
  const topics = new Map<string, string>(Object.entries(JSON.parse(readFileSync(file, 'utf8'))));
  const path = topics.get(word.toLowerCase());
  if (path === undefined)
    throw commandError(
      `the manual has no page "${word}"${didYouMean(word, topics.keys())}`,
      'run `lab docs` to open and search the manual',
    );
  return path;
}
