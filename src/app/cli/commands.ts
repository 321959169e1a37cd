import type { CliCommand } from './define-command.ts';

/** A command as `lab --help` lists it. Its file is loaded on demand, so that one command does not pay for all. */
export interface CommandEntry {
  readonly name: string;
  readonly summary: string;
  load(): Promise<CliCommand>;
}

/** Commands with a common prefix, such as `lab images`. */
export interface CommandGroup {
  readonly name: string;
  readonly summary: string;
  readonly commands: readonly CommandEntry[];
}

/** All commands, under the headings of `lab --help`. */
export const commandsByTask: Readonly<Record<string, readonly (CommandEntry | CommandGroup)[]>> = {
  'Write a lab': [
    {
      name: 'init',
      summary: 'Create a lab from a template',
      load: async () => (await import('./commands/init.ts')).initCommand,
    },
    {
      name: 'import',
      summary: 'Write a lab file for your keepalived.conf, haproxy.cfg, nginx.conf or ipvsadm rules',
      load: async () => (await import('./commands/import.ts')).importCommand,
    },
    {
      name: 'validate',
      summary: 'Check lab files for errors and lint warnings',
      load: async () => (await import('./commands/validate.ts')).validateCommand,
    },
    {
      name: 'lint',
      summary: 'Warn about likely mistakes in your configuration files, without starting anything',
      load: async () => (await import('./commands/validate.ts')).lintCommand,
    },
    {
      name: 'graph',
      summary: 'Draw the topology: segments, nodes, addresses, VIPs and packet paths',
      load: async () => (await import('./commands/graph.ts')).graphCommand,
    },
    {
      name: 'explain',
      summary: 'Explain the path of a packet hop by hop, with the checks that verify it',
      load: async () => (await import('./commands/explain.ts')).explainCommand,
    },
    {
      name: 'schema',
      summary: 'Print the JSON Schema for lab files',
      load: async () => (await import('./commands/schema.ts')).schemaCommand,
    },
  ],
  'Run a lab': [
    {
      name: 'up',
      summary: 'Start a lab, or apply the changes in its files to the running lab',
      load: async () => (await import('./commands/up.ts')).upCommand,
    },
    {
      name: 'down',
      summary: 'Stop and remove labs and their resources',
      load: async () => (await import('./commands/down.ts')).downCommand,
    },
    {
      name: 'ls',
      summary: 'List running labs, or the bundled ones',
      load: async () => (await import('./commands/ls.ts')).lsCommand,
    },
    {
      name: 'inspect',
      summary: 'Show node state, addresses, service tables, VRRP masters and active faults',
      load: async () => (await import('./commands/inspect.ts')).inspectCommand,
    },
    {
      name: 'ui',
      summary: 'Open a web UI to monitor labs, inject faults, capture packets, run tests and edit lab files',
      load: async () => (await import('./commands/ui.ts')).uiCommand,
    },
    {
      name: 'logs',
      summary: 'Show node logs',
      load: async () => (await import('./commands/logs.ts')).logsCommand,
    },
    {
      name: 'exec',
      summary: 'Run a command in a node',
      load: async () => (await import('./commands/exec.ts')).execCommand,
    },
    {
      name: 'shell',
      summary: 'Open a shell in a node',
      load: async () => (await import('./commands/exec.ts')).interactiveShellCommand,
    },
    {
      name: 'cp',
      summary: 'Copy a file between this machine and a node',
      load: async () => (await import('./commands/cp.ts')).cpCommand,
    },
    {
      name: 'port-forward',
      summary: "Make TCP services reachable on this machine's loopback address",
      load: async () => (await import('./commands/port-forward.ts')).portForwardCommand,
    },
    {
      name: 'capture',
      summary: 'Capture packets and print them or write them to a pcap file',
      load: async () => (await import('./commands/capture.ts')).captureCommand,
    },
    {
      name: 'fault',
      summary: 'Inject a fault into a running lab (undo it with `lab heal`)',
      load: async () => (await import('./commands/fault.ts')).faultCommand,
    },
    {
      name: 'heal',
      summary: 'Heal active faults, restore killed nodes, and undo changes left by an aborted test',
      load: async () => (await import('./commands/fault.ts')).healCommand,
    },
  ],
  'Test and measure': [
    {
      name: 'test',
      summary: 'Run the checks and scenarios of one or more labs',
      load: async () => (await import('./commands/test.ts')).testCommand,
    },
    {
      name: 'explore',
      summary: 'Try every single fault, then pairs, and show what takes the cluster down',
      load: async () => (await import('./commands/explore.ts')).exploreCommand,
    },
    {
      name: 'measure',
      summary: 'Measure the impact of a fault on clients over repeated runs',
      load: async () => (await import('./commands/measure.ts')).measureCommand,
    },
    {
      name: 'load',
      summary: 'Send HTTP load through a VIP, alone or during a fault, and report its rate, errors and latency',
      load: async () => (await import('./commands/load.ts')).loadCommand,
    },
    {
      name: 'checklist',
      summary: "Run DPVS's release checklist against a build",
      load: async () => (await import('./commands/checklist.ts')).checklistCommand,
    },
    {
      name: 'bisect',
      summary: 'Find the commit of a program that broke a check',
      load: async () => (await import('./commands/bisect.ts')).bisectCommand,
    },
    {
      name: 'task',
      summary: 'Run one task of a `lab test --on` job (called by a scheduler)',
      load: async () => (await import('./commands/task.ts')).taskCommand,
    },
  ],
  'Read results': [
    {
      name: 'report',
      summary: 'Open, merge or replay test reports',
      commands: [
        {
          name: 'open',
          summary: 'Open an HTML report in a browser (prints the URL if there is no terminal)',
          load: async () => (await import('./commands/report.ts')).reportOpenCommand,
        },
        {
          name: 'merge',
          summary: 'Merge several reports, such as those of shards, into one',
          load: async () => (await import('./commands/report.ts')).reportMergeCommand,
        },
        {
          name: 'replay',
          summary: 'Evaluate the checks of a saved report again, without a container engine',
          load: async () => (await import('./commands/report.ts')).reportReplayCommand,
        },
      ],
    },
    {
      name: 'compare',
      summary: 'Compare the verdicts and metrics of two sets of reports',
      load: async () => (await import('./commands/compare.ts')).compareCommand,
    },
  ],
  'Set up': [
    {
      name: 'doctor',
      summary: 'Check what this host and its container engine support',
      load: async () => (await import('./commands/doctor.ts')).doctorCommand,
    },
    {
      name: 'images',
      summary: 'Manage node images',
      commands: [
        {
          name: 'list',
          summary: 'List images and whether the engine has them',
          load: async () => (await import('./commands/images.ts')).imagesListCommand,
        },
        {
          name: 'build',
          summary: 'Pull or build missing images',
          load: async () => (await import('./commands/images.ts')).imagesBuildCommand,
        },
        {
          name: 'push',
          summary: 'Push images to a registry and record their digests',
          load: async () => (await import('./commands/images.ts')).imagesPushCommand,
        },
        {
          name: 'pull',
          summary: 'Pull missing images from a registry',
          load: async () => (await import('./commands/images.ts')).imagesPullCommand,
        },
        {
          name: 'save',
          summary: 'Save images to a tar archive',
          load: async () => (await import('./commands/images.ts')).imagesSaveCommand,
        },
        {
          name: 'load',
          summary: 'Load images from an archive created by `lab images save`',
          load: async () => (await import('./commands/images.ts')).imagesLoadCommand,
        },
        {
          name: 'prune',
          summary: 'Remove unused images from other lvslab versions',
          load: async () => (await import('./commands/images.ts')).imagesPruneCommand,
        },
      ],
    },
    {
      name: 'completion',
      summary: 'Set up shell completion for bash, zsh or fish',
      commands: [
        ...(['bash', 'zsh', 'fish'] as const).map((shell) => ({
          name: shell,
          summary: `Print the completion script for ${shell}`,
          load: async () => (await import('./commands/completion.ts')).defineScriptCommand(shell),
        })),
        {
          name: 'install',
          summary: 'Install completion for your shell (edits .bashrc or .zshrc for bash and zsh)',
          load: async () => (await import('./commands/completion.ts')).completionInstallCommand,
        },
      ],
    },
    {
      name: 'docs',
      summary: 'Open the manual in a browser',
      load: async () => (await import('./commands/docs.ts')).docsCommand,
    },
  ],
};

/** All commands, in the order of `lab --help`. */
export const cliCommands = Object.values(commandsByTask).flat();
