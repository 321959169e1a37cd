import { bisectCommand } from './bisect.verb.ts';
import { captureCommand } from './capture.verb.ts';
import { compareCommand } from './compare.verb.ts';
import { completionCommands } from './completion.verb.ts';
import * as config from './config.verb.ts';
import { docsCommand } from './docs.verb.ts';
import { doctorCommand } from './doctor.verb.ts';
import { downCommand } from './down.verb.ts';
import { execCommand, interactiveShellCommand } from './exec.verb.ts';
import { explainCommand } from './explain.verb.ts';
import { faultCommand, healCommand } from './fault.verb.ts';
import { graphCommand } from './graph.verb.ts';
import * as images from './images.verb.ts';
import { importCommand } from './import.verb.ts';
import { initCommand } from './init.verb.ts';
import { inspectCommand } from './inspect.verb.ts';
import { logsCommand } from './logs.verb.ts';
import { lsCommand } from './ls.verb.ts';
import { measureCommand } from './measure.verb.ts';
import * as report from './report.verb.ts';
import { schemaCommand } from './schema.verb.ts';
import { taskCommand } from './task.verb.ts';
import { testCommand } from './test.verb.ts';
import { uiCommand, watchCommand } from './ui.verb.ts';
import { upCommand } from './up.verb.ts';
import { validateCommand } from './validate.verb.ts';
import type { CliCommand } from './verb.ts';

/** Commands with a common prefix, such as `lab images`. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  readonly commands: readonly CliCommand[];
}

/** All commands, in the order shown by `--help`. */
export const cliCommands: readonly (CliCommand | CommandGroup)[] = [
  upCommand,
  downCommand,
  lsCommand,
  inspectCommand,
  execCommand,
  interactiveShellCommand,
  captureCommand,
  watchCommand,
  uiCommand,
  graphCommand,
  explainCommand,
  logsCommand,
  testCommand,
  taskCommand,
  faultCommand,
  healCommand,
  measureCommand,
  compareCommand,
  bisectCommand,
  { name: 'report', summary: 'Manage test reports', commands: [report.reportMergeCommand, report.reportOpenCommand] },
  validateCommand,
  initCommand,
  importCommand,
  schemaCommand,
  docsCommand,
  doctorCommand,
  {
    name: 'config',
    summary: 'Manage settings',
    commands: [config.configListCommand, config.configGetCommand, config.configSetCommand, config.configUnsetCommand],
  },
  { name: 'completion', summary: 'Set up shell completion for bash, zsh or fish', commands: completionCommands },
  {
    name: 'images',
    summary: 'Manage node images',
    commands: [
      images.imagesListCommand,
      images.imagesBuildCommand,
      images.imagesPushCommand,
      images.imagesPullCommand,
      images.imagesSaveCommand,
      images.imagesLoadCommand,
      images.imagesPruneCommand,
    ],
  },
];
