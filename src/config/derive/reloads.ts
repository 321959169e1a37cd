// The files with which the scenario reloads a proxy.

import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { isSocket } from '../../core/model/proxy.ts';
import { findServerNode, getServerAddress } from '../../core/model/proxy-servers.ts';
import type { Fault } from '../../core/model/step.ts';
import type { Doubt, FileFinding } from '../../core/model/user-files.ts';
import { toUserFile } from '../../programs/common/config-folder.ts';
import type { DeclaredLab } from '../declarations.ts';
import type { DeriveContext } from './context.ts';

/** Lists the `with` of each step that reloads a program of a node. */
export function listReloadFiles({ scenario = [] }: DeclaredLab, node: string, program: string): readonly string[] {
  return scenario.flatMap(({ fault }) =>
    typeof fault === 'object' && [fault.inject].flat().includes(`reload:${node}/${program}`) ? (fault.with ?? []) : [],
  );
}

/** Returns a lab in which each such reload knows the servers of its file. */
export function withReloadedServers(lab: Lab, { reloads }: DeriveContext): Lab {
  const complete = (fault: Fault): Fault => {
    const reload = reloads.find(({ node, file }) => node === fault.node && file === fault.configFile?.path);
    const servers = reload?.proxy.backends.flatMap(({ name: backend, servers: own }) =>
      own.flatMap((server) =>
        !isSocket(server)
          ? { backend, name: server.name ?? '', address: getServerAddress(lab, server), port: server.port }
          : [],
      ),
    );
    return servers ? { ...fault, servers } : fault;
  };
  const scenario = lab.scenario.map((step) =>
    step.kind === 'fault'
      ? { ...step, faults: [complete(step.faults[0]), ...step.faults.slice(1).map(complete)] as const }
      : step,
  );
  return { ...lab, scenario };
}

/** Finds the servers of those files that the lab lacks, because they are on none of its segments. */
export function findReloadDoubts(context: DeriveContext): readonly Doubt[] {
  return context.reloads.flatMap(({ node, file, proxy }) =>
    proxy.backends
      .flatMap(({ servers }) => servers.filter((server) => !findServerNode(context, server, node)))
      .map(({ host }) => ({ text: `the lab, which has no node for ${host} of ${file}; add one` })),
  );
}

/** Finds the includes, lists and certificates of those files that differ from the node's. A reload replaces only one file. */
export function findUninstalledFiles(lab: Lab, { reloads }: DeriveContext): readonly FileFinding[] {
  return reloads.flatMap(({ node, file: main, proxy: { files, sources } }) =>
    [...files].flatMap(([target, file]): FileFinding | [] => {
      if (typeof file === 'string' || file.path === sources[0]) return [];
      const { path, base64 } = toUserFile(file);
      if (getNode(lab, node).files[target]?.base64 === base64) return [];
      const actual = `the reload with ${main} does not install ${path}; put it at ${target} with \`files\`, or test the new files on their own`;
      return { id: 'files.tested', subject: path, verdict: 'inconclusive', actual };
    }),
  );
}
