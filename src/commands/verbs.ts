import { bisect } from './bisect.verb.ts';
import { capture } from './capture.verb.ts';
import { compareVerb } from './compare.verb.ts';
import { completions } from './completion.verb.ts';
import * as config from './config.verb.ts';
import { docs } from './docs.verb.ts';
import { doctor } from './doctor.verb.ts';
import { down } from './down.verb.ts';
import { exec, shell } from './exec.verb.ts';
import { explain } from './explain.verb.ts';
import { fault, heal } from './fault.verb.ts';
import { graph } from './graph.verb.ts';
import * as images from './images.verb.ts';
import { importVerb } from './import.verb.ts';
import { init } from './init.verb.ts';
import { inspect } from './inspect.verb.ts';
import { logs } from './logs.verb.ts';
import { ls } from './ls.verb.ts';
import { measure } from './measure.verb.ts';
import * as report from './report.verb.ts';
import { schema } from './schema.verb.ts';
import { task } from './task.verb.ts';
import { test } from './test.verb.ts';
import { ui, watch } from './ui.verb.ts';
import { up } from './up.verb.ts';
import { validate } from './validate.verb.ts';
import type { CliCommand } from './verb.ts';

/** Commands with a common prefix, such as `lab images`. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  readonly verbs: readonly CliCommand[];
}

/** All commands, in the order shown by `--help`. */
export const verbs: readonly (CliCommand | CommandGroup)[] = [
  up,
  down,
  ls,
  inspect,
  exec,
  shell,
  capture,
  watch,
  ui,
  graph,
  explain,
  logs,
  test,
  task,
  fault,
  heal,
  measure,
  compareVerb,
  bisect,
  { name: 'report', summary: 'Manage test reports', verbs: [report.merge, report.open] },
  validate,
  init,
  importVerb,
  schema,
  docs,
  doctor,
  {
    name: 'config',
    summary: 'Manage settings',
    verbs: [config.list, config.get, config.set, config.unset],
  },
  { name: 'completion', summary: 'Set up shell completion for bash, zsh or fish', verbs: completions },
  {
    name: 'images',
    summary: 'Manage node images',
    verbs: [images.list, images.build, images.push, images.pull, images.save, images.load, images.prune],
  },
];
