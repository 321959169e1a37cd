// A temporary lab must not outlive its process, even after SIGKILL. Like a guest with virtual time, it is removed when a pipe
// from that process closes.

import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { PACKAGE_ROOT } from '../core/util/folders.ts';
import type { Engine } from '../runtime/engine/engine.ts';

/** A line dismisses the reaper. If the pipe closes without one, it runs its arguments. */
const REAPER_SCRIPT = 'read -r line || exec "$@"';

/** The pipe to the reaper of each temporary lab, by the lab's name. */
const reapers = new Map<string, Socket>();

/** Starts a shell that removes the lab if this process ends before `dismissReaper`. See reaper-main.ts. */
export function startReaper(engine: Engine, lab: string): void {
  if (engine.clock.isVirtual || reapers.has(lab)) return;
  const command = [process.execPath, join(PACKAGE_ROOT, 'dist', 'reaper.js'), lab, String(process.pid)];
  // In a session of its own, it survives a signal to the whole process group.
  const reaper = spawn('/bin/sh', ['-c', REAPER_SCRIPT, 'lvslab-reaper', ...command], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  const pipe = reaper.stdin as Socket;
  // Without its reaper, a lab is still removed in the usual way.
  reaper.on('error', () => undefined);
  pipe.on('error', () => undefined);
  reaper.unref();
  pipe.unref();
  reapers.set(lab, pipe);
}

/** Ends the reaper of a lab, if it has one. */
export function dismissReaper(engine: Engine, lab: string): void {
  if (engine.clock.isVirtual) return;
  reapers.get(lab)?.end('\n');
  reapers.delete(lab);
}
