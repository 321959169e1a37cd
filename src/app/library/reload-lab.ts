import { existsSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { withContainers } from '../../config/containers.ts';
import { withScriptObservation } from '../../config/derive/scenario.ts';
import { listLabNames } from '../../config/discovery.ts';
import { findLabFile } from '../../config/read.ts';
import { Failure } from '../../core/errors/failure.ts';
import type { EventSink } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { formatUpCommand } from '../../deploy/diagnose.ts';
import { diffLabs } from '../../deploy/reconcile.ts';
import { getFaultFiles } from '../../nodes/provision/files.ts';
import { loadLab } from './load-lab.ts';

interface ReloadOptions {
  /** The name or path of the lab file. Defaults to the one that the lab was started with. */
  readonly argument?: string | undefined;
  readonly allowOutside?: boolean | undefined;
}

/**
 * Reads the files of a running lab again, with the options that it was started with, and returns the lab to test.
 * @throws Failure if the files are invalid, or differ from the running lab in more than the scenario.
 */
export function reloadRunningLab(running: Lab, emit: EventSink, options: ReloadOptions = {}): Lab {
  const { name, origin } = running;
  const argument = options.argument ?? findOriginalArgument(running);
  if (argument === undefined) {
    emit({ type: 'note', text: `cannot find the lab file of ${name}; testing the lab as it was started` });
    return running;
  }
  const file = findLabFile(argument);
  const allowOutside = options.allowOutside || (origin?.file === resolve(file) && origin.allowOutside);
  const lab = withAttachments(loadLab(argument, { ...origin?.overrides, name, allowOutside }), running);

  const changed = [...diffLabs(running, { ...lab, scenario: running.scenario }), ...diffFaultFiles(running, lab)];
  if (changed.length > 0)
    throw new Failure('stale-lab', { lab: name, file, changed, upCommand: formatUpCommand({ name, lab }) });
  noteMissingCapabilities(running, lab, emit);
  return lab;
}

/** Adds what a running lab has but its file does not: containers and labels from the library, and what its scripts need. */
export function withAttachments(loaded: Lab, { nodes, labels, scriptObservation }: Lab): Lab {
  const lab =
    scriptObservation && loaded.scripts && !loaded.scriptObservation
      ? withScriptObservation(loaded, scriptObservation)
      : loaded;
  const attached = nodes.filter(({ name }) => lab.nodes.some((node) => node.name === name));
  const containers = attached.flatMap((n) => (n.container && 'id' in n.container ? [[n.name, n.container.id]] : []));
  return { ...withContainers(lab, Object.fromEntries(containers)), ...(labels && { labels }) };
}

/** Reports the nodes in which a new scenario runs commands, apart from those that were `started` with it. */
export function noteMissingCapabilities(
  running: Lab,
  lab: Lab,
  emit: EventSink,
  started: readonly string[] = [],
): void {
  for (const node of lab.nodes.filter(({ name, setup }) => !setup && !started.includes(name)))
    if (runsCustomCommand(node, lab.scenario) && !runsCustomCommand(node, running.scenario))
      emit({
        type: 'note',
        text: `${node.name} was started without the extra capabilities for \`run\` steps (such as CAP_KILL); recreate the lab if a command needs them`,
      });
}

/** Returns undefined if the lab file was deleted or is on another machine. */
function findOriginalArgument({ lab, from, origin }: Lab): string | undefined {
  const folderName = origin ? basename(dirname(origin.file)) : lab;
  if (from === undefined && listLabNames().includes(folderName)) return folderName;
  const path = origin?.file ?? from;
  return path !== undefined && existsSync(path) ? (from ?? path) : undefined;
}

/** The files that faults use belong to the scenario, but are copied into a node when it is created. */
function diffFaultFiles(running: Lab, desired: Lab): readonly string[] {
  return desired.nodes.flatMap((node) =>
    getFaultFiles(desired, node)
      .filter((file) => !getFaultFiles(running, node).some((copy) => copy.base64 === file.base64))
      .map((file) => `node ${node.name} does not have the current ${file.path}`),
  );
}
