import { pollUntil } from '../../../core/util/poll.ts';
import { scriptCommand } from '../../../core/util/shell.ts';
import { getAnnouncingDomains } from '../../../nodes/faults/announcements.ts';
import { KEEPALIVED, KEEPALIVED_CONF, KEEPALIVED_PID_FILE } from '../../../nodes/keepalived/conf.ts';
import { getFaultFilePath } from '../../../nodes/provision/files.ts';
import { readContainerLog } from '../../../runtime/engine/streams.ts';
import { type LabExecutor, ObservationError } from '../../executor.ts';
import type { FaultInjector } from '../injector.ts';
import { buildPreferenceCommands, buildVipCommands, configureFrr } from '../routing.ts';
import { updateServerWeight } from '../server.ts';

export const drainInjector: FaultInjector = {
  inject: (executor, { node }) =>
    getAnnouncingDomains(executor.lab, node).length > 0
      ? configureFrr(executor, node, buildPreferenceCommands(executor.lab, node, 'last'))
      : updateServerWeight(executor, node, (admin, service, realServer) => admin.setWeight(service, realServer, 0)),
  heal: (executor, { node }) =>
    getAnnouncingDomains(executor.lab, node).length > 0
      ? configureFrr(executor, node, buildPreferenceCommands(executor.lab, node, 'normal'))
      : updateServerWeight(executor, node, (admin, service, realServer) =>
          admin.restoreWeight(service, realServer, realServer.weight),
        ),
};

export const withdrawInjector: FaultInjector = {
  inject: (executor, { node }) => configureFrr(executor, node, buildVipCommands(executor.lab, node, 'no ')),
  heal: (executor, { node }) => configureFrr(executor, node, buildVipCommands(executor.lab, node, '')),
};

/** How long to wait for keepalived to log the reload. */
const RELOAD_TIMEOUT_MS = 10_000;

/** Returns the lines about reloads in keepalived's log. */
async function listReloadMessages(executor: LabExecutor, node: string): Promise<readonly string[]> {
  const log = await readContainerLog(executor.engine, executor.getContainerId(node), { timestamps: false });
  return log.split('\n').filter((line) => line.startsWith(`${KEEPALIVED}: `) && /\breload/i.test(line));
}

export const reloadInjector: FaultInjector = {
  async inject(executor, { node, configFile }) {
    const initialCount = (await listReloadMessages(executor, node)).length;
    const { startedAtUs } = await executor.runTimed(
      node,
      scriptCommand(
        'reload',
        'apply',
        KEEPALIVED_CONF,
        KEEPALIVED_PID_FILE,
        ...(configFile ? [getFaultFilePath(configFile)] : []),
      ),
    );
    const hasReloaded = async () =>
      (await listReloadMessages(executor, node)).length > initialCount ? true : undefined;
    if (!(await pollUntil(hasReloaded, { timeoutMs: RELOAD_TIMEOUT_MS, intervalMs: 50, signal: executor.signal })))
      throw new ObservationError(`keepalived on ${node} did not react to SIGHUP`);
    return startedAtUs;
  },
  heal: async (executor, { node }) =>
    (await executor.runTimed(node, scriptCommand('reload', 'restore', KEEPALIVED_CONF, KEEPALIVED_PID_FILE)))
      .startedAtUs,
};
