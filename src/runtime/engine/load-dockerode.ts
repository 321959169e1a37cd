import { createRequire, Module } from 'node:module';
import type Docker from 'dockerode';
import { requirePackage } from '../../core/util/packages.ts';
import { attempt } from '../../core/util/safe-read.ts';

/** Modules that lvslab never calls, and that load gRPC and an SSH client: most of dockerode's start-up time. Each exports a function. */
const DEFERRED_MODULES = ['./session.js', 'docker-modem/lib/ssh.js'];

export function loadDockerode(): typeof Docker {
  const require = createRequire(requirePackage.resolve('dockerode'));
  for (const name of DEFERRED_MODULES) deferModule(require, name);
  return requirePackage('dockerode');
}

/** Makes a module load when its function is first called, which another user of dockerode in this process may do. */
function deferModule(require: NodeJS.Require, name: string): void {
  const path = attempt(() => require.resolve(name));
  // A newer version may lack the module.
  if (path === undefined) return;
  const placeholder = new Module(path);
  placeholder.loaded = true;
  placeholder.exports = (...args: unknown[]) => {
    if (require.cache[path] === placeholder) delete require.cache[path];
    return require(path)(...args);
  };
  require.cache[path] ??= placeholder;
}
