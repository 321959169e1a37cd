import { bisectCommand } from './commands/bisect.command.ts';
import { captureCommand } from './commands/capture.command.ts';
import { checklistCommand } from './commands/checklist.command.ts';
import { compareCommand } from './commands/compare.command.ts';
import { completionCommands } from './commands/completion.command.ts';
import * as config from './commands/config.command.ts';
import { docsCommand } from './commands/docs.command.ts';
import { doctorCommand } from './commands/doctor.command.ts';
import { downCommand } from './commands/down.command.ts';
import { execCommand, interactiveShellCommand } from './commands/exec.command.ts';
import { explainCommand } from './commands/explain.command.ts';
import { exploreCommand } from './commands/explore.command.ts';
import { faultCommand, healCommand } from './commands/fault.command.ts';
import { graphCommand } from './commands/graph.command.ts';
import * as images from './commands/images.command.ts';
import { importCommand } from './commands/import.command.ts';
import { initCommand } from './commands/init.command.ts';
import { inspectCommand } from './commands/inspect.command.ts';
import { loadCommand } from './commands/load.command.ts';
import { logsCommand } from './commands/logs.command.ts';
import { lsCommand } from './commands/ls.command.ts';
import { measureCommand } from './commands/measure.command.ts';
import { portForwardCommand } from './commands/port-forward.command.ts';
import * as report from './commands/report.command.ts';
import { schemaCommand } from './commands/schema.command.ts';
import { taskCommand } from './commands/task.command.ts';
import { testCommand } from './commands/test.command.ts';
import { uiCommand } from './commands/ui.command.ts';
import { upCommand } from './commands/up.command.ts';
import { lintCommand, validateCommand } from './commands/validate.command.ts';
import type { CliCommand } from './define-command.ts';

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
  portForwardCommand,
  captureCommand,
  uiCommand,
  graphCommand,
  explainCommand,
  logsCommand,
  testCommand,
  taskCommand,
  faultCommand,
  healCommand,
  measureCommand,
  exploreCommand,
  loadCommand,
  compareCommand,
  bisectCommand,
  checklistCommand,
  {
    name: 'report',
    summary: 'Manage test reports',
    commands: [report.reportMergeCommand, report.reportOpenCommand, report.reportReplayCommand],
  },
  validateCommand,
  lintCommand,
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
