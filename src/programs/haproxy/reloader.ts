import type { Versions } from '../../core/model/change.ts';
import { compareSettings, describeUnapplied } from '../../core/model/settings.ts';
import { formatEndpoint } from '../../core/net/cidr.ts';
import { userShellCommand } from '../../core/util/shell.ts';
import { createWorkerReloader, type NodeVersion, type Reloader, type RunningProgram } from '../common/reloader.ts';
import { parseHaproxySettings, parseHaproxyState, SETTINGS_COMMAND } from './state.ts';

export const haproxyReloader: Reloader = { ...createWorkerReloader(), findUnapplied };

/** With `load-server-state-from-file`, the saved state overrides the files, also after a restart. */
async function findUnapplied(program: RunningProgram, { new: version }: Versions<NodeVersion>) {
  const { stdout } = await program.tryRun(userShellCommand(SETTINGS_COMMAND));
  const observations = version.lab.proxyObservations ?? [];
  const freshStart = observations.find((one) => one.node === version.node.name && one.program === program.name);
  const differences = freshStart
    ? compareSettings(freshStart.settings, parseHaproxySettings(stdout)).map(describeUnapplied)
    : findMisplacedServers(stdout, version);
  return { differences, isOldState: true };
}

/** Describes the servers that have another address or port than in the files. */
function findMisplacedServers(stats: string, { servers = [] }: NodeVersion): readonly string[] {
  const differences: string[] = [];
  for (const { backend, name, address, port } of parseHaproxyState(stats)) {
    if (!address || !port) continue;
    const actual = formatEndpoint(address, port);
    // Each branch of an `.if` may have a server of this name.
    const expected = servers
      .filter((server) => server.backend === backend && server.name === name)
      .map((server) => formatEndpoint(server.address ?? address, server.port ?? port));
    if (expected.length > 0 && !expected.includes(actual))
      differences.push(
        `${backend}/${name} is at ${actual}, not ${expected[0]}; a saved server state overrides the file`,
      );
  }
  return differences;
}
