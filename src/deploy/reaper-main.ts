// Usage: reaper.js LAB PID
// Removes a temporary lab whose process has ended without doing so. See reaper.ts.

import { createDockerEngine } from '../runtime/engine/docker.ts';
import { acquireTestLock, findLocalPid } from './lab-lock.ts';
import { takeDown } from './lifecycle.ts';
import { inspectDeployment } from './observe.ts';

const [name = '', pid] = process.argv.slice(2);
const ignoreEvent = () => undefined;
const engine = createDockerEngine();
try {
  const { fabric, createdBy = '' } = await inspectDeployment(engine, name);
  // Another process may have created a lab of this name since, or be testing this one.
  if (fabric && findLocalPid(createdBy) === Number(pid)) {
    const releaseLock = await acquireTestLock(engine, { name, fabric }, ignoreEvent, new AbortController().signal);
    await takeDown(engine, name, ignoreEvent, fabric.id).finally(releaseLock);
  }
} finally {
  engine.close();
}
