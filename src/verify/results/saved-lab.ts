// What a report's lab.json may hold. A field that has no row here is not written, and a new one does not compile without a row.

import { basename } from 'node:path';
import type { Lab } from '../../core/model/lab.ts';
import { collectLabSecrets } from '../../core/model/lab-secrets.ts';
import { getNode } from '../../core/model/lookup.ts';
import { isUserFile, type LabNode, type StandInPort, type UserProgram } from '../../core/model/node.ts';
import type { Step } from '../../core/model/step.ts';
import { mapStrings } from '../../core/text/escape.ts';
import { maskConfigFiles } from '../../core/text/mask-config.ts';
import { MASK } from '../../core/text/secrets.ts';
import { readFileText } from '../../nodes/base/node-config.ts';

/**
 * What is saved of each field: all of it, nothing, or what a function returns. Keep only what a check, the diagnosis or the
 * page reads, and no text that is copied from the user's files. A `UserFile` loses its content wherever it is.
 */
type FieldRules<T> = {
  readonly [K in keyof Required<T>]: 'keep' | 'omit' | ((value: NonNullable<T[K]>) => T[K] | undefined);
};

const PROGRAM_FIELDS: FieldRules<UserProgram> = {
  name: 'keep',
  isStandIn: 'keep',
  ready: 'keep',
  configPaths: 'keep',
  followsMaster: 'keep',
  check: 'keep',
  restartDelayMs: 'keep',
  // The command of a systemd unit has its environment. A prediction asks only whether it runs conntrackd.
  command: (command) => /\bconntrackd\b/.exec(command)?.[0] ?? '',
};

const STAND_IN_FIELDS: FieldRules<StandInPort> = {
  port: 'keep',
  address: 'keep',
  socket: 'keep',
  program: 'keep',
  startsLast: 'keep',
  mailbox: 'keep',
  certificateName: 'keep',
  greetingDelayMs: 'keep',
  // These are what a health check sends and expects, which may be a login.
  greeting: 'omit',
  dialogue: 'omit',
};

const NODE_FIELDS: FieldRules<LabNode> = {
  name: 'keep',
  kind: 'keep',
  kernel: 'keep',
  needs: 'keep',
  driver: 'keep',
  workers: 'keep',
  ports: 'keep',
  uoa: 'keep',
  interfaces: 'keep',
  carrier: 'keep',
  replacedKernel: 'keep',
  devices: 'keep',
  routes: 'keep',
  loopbacks: 'keep',
  declaredLoopbacks: 'keep',
  lips: 'keep',
  kni: 'keep',
  kernelVips: 'keep',
  sysctls: 'keep',
  scriptedAddresses: 'keep',
  omittedTuning: 'keep',
  serve: 'keep',
  responder: 'keep',
  manual: 'keep',
  isBlank: 'keep',
  isCopy: 'keep',
  isMirrored: 'keep',
  hasBootFiles: 'keep',
  customMacs: 'keep',
  ipvsSysctls: 'keep',
  hostnames: 'keep',
  extraHosts: 'keep',
  hasFirewall: 'keep',
  claimedVips: 'keep',
  blockedVips: 'keep',
  claimedRoutes: 'keep',
  scriptTraces: 'keep',
  drain: 'keep',
  keepalivedLauncher: 'keep',
  configId: 'keep',
  allowsConfigErrors: 'keep',
  packages: 'keep',
  container: 'keep',
  dpvsConf: 'keep',
  restore: 'keep',
  configPaths: 'keep',
  setup: 'keep',
  keepalived: 'keep',
  tableManager: 'keep',
  routing: 'keep',
  files: 'keep',
  pooledServers: (servers) => servers.map((server) => selectFields(server, NODE_FIELDS)),
  programs: (programs) => programs.map((program) => selectFields(program, PROGRAM_FIELDS)),
  standIns: (standIns) => standIns.map((standIn) => selectFields<StandInPort>(standIn, STAND_IN_FIELDS)),
  pages: (pages) => pages.map(({ path, status }) => ({ path, status, content: '' })),
  preparation: () => [],
  pageTexts: 'omit',
  setupArguments: 'omit',
  environment: 'omit',
  builds: 'omit',
};

const LAB_FIELDS: FieldRules<Lab> = {
  name: 'keep',
  lab: 'keep',
  source: 'keep',
  observedRoutes: 'keep',
  segments: 'keep',
  services: 'keep',
  blackBoxServices: 'keep',
  outlinedServices: 'keep',
  hasSavedStandIns: 'keep',
  preparedServices: 'keep',
  untestedServices: 'keep',
  requiredServers: 'keep',
  noServiceReason: 'omit',
  startsUnconfigured: 'keep',
  snat: 'keep',
  floatingAddresses: 'keep',
  ospf: 'keep',
  bgp: 'keep',
  staticDomains: 'keep',
  syncSegment: 'keep',
  timeouts: 'keep',
  clientSites: 'keep',
  idleTimeouts: 'keep',
  hasDerivedScenario: 'keep',
  omittedServices: 'omit',
  omittedGroups: 'omit',
  representatives: 'keep',
  minUptimeMs: 'keep',
  replacedTrackers: 'keep',
  partStarts: 'keep',
  findings: 'keep',
  expectedMasquerading: 'omit',
  inventedParts: 'keep',
  rateLimitStatus: 'keep',
  proxyTimers: 'keep',
  isStrict: 'keep',
  maxOutageMs: 'keep',
  clock: 'keep',
  caveats: 'keep',
  // Its lines are masked when it is built.
  sourceMap: 'keep',
  nodes: (nodes) => nodes.map((node) => selectFields(node, NODE_FIELDS)),
  vrrp: (instances) => instances.map(({ password: _, ...instance }) => instance),
  scenario: (steps) => steps.map(withoutBuildFolder),
  proxies: (proxies) => proxies.map(({ node, program }) => ({ node, program })),
  change: ({ rollout, affected = [] }) => rollout && { rollout, affected },
  from: 'omit',
  origin: 'omit',
  inventory: 'omit',
  builds: 'omit',
  labels: 'omit',
  lintSuppressions: 'omit',
  scripts: 'omit',
  scriptObservation: 'omit',
  blankProxies: 'omit',
  proxyObservations: 'omit',
  proxyRejection: 'omit',
  daemons: 'omit',
  daemonObservations: 'omit',
  jobs: 'omit',
  jobObservations: 'omit',
};

/** Returns the part of a lab that a report may hold, with its secrets masked. */
export function redactLab(lab: Lab): Lab {
  const { redact } = collectLabSecrets(lab);
  const maskedCommands = maskScriptArguments(lab);
  const selected = withoutFileContents(selectFields(lab, LAB_FIELDS));
  const saved = mapStrings(selected, (text) => redact(maskedCommands.get(text) ?? text));
  // The diagnosis reads the routing files. They are masked like the lines of the source map.
  const nodes = saved.nodes.map((node, i) => {
    if (!node.routing) return node;
    const lines = readFileText(lab.nodes[i]?.routing?.file).split('\n');
    const text = maskConfigFiles([lines.map(redact)])
      .flat()
      .join('\n');
    const file = { ...node.routing.file, base64: Buffer.from(text).toString('base64') };
    return { ...node, routing: { ...node.routing, file } };
  });
  return { ...saved, nodes };
}

/** Maps each command that runs a script of the user's to one without arguments. A number still links it to its trace. */
function maskScriptArguments(lab: Lab): ReadonlyMap<string, string> {
  const masked = new Map<string, string>();
  for (const [i, { node, command, argv }] of (lab.scripts ?? []).entries()) {
    const [script = ''] = argv;
    if (script in getNode(lab, node).files && command !== script) masked.set(command, `${script} ${MASK} #${i + 1}`);
  }
  return masked;
}

function selectFields<T extends object>(value: T, rules: FieldRules<T>): T {
  const selected: Partial<T> = {};
  for (const key of Object.keys(value) as (keyof T)[]) {
    const field = value[key];
    const rule: FieldRules<T>[keyof T] | undefined = rules[key];
    if (field === undefined || field === null) continue;
    if (rule === 'keep') selected[key] = field;
    const saved = typeof rule === 'function' ? rule(field) : undefined;
    if (saved !== undefined) selected[key] = saved;
  }
  return selected as T;
}

/** Replaces each `UserFile` in a value by an empty one of the same name. */
function withoutFileContents<T>(value: T): T {
  if (isUserFile(value)) return { path: value.path, base64: '', mode: value.mode } as T;
  if (Array.isArray(value)) return value.map(withoutFileContents) as T;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, withoutFileContents(field)])) as T;
}

function withoutBuildFolder(step: Step): Step {
  return step.kind === 'fault' && step.upgrade ? { ...step, upgrade: basename(step.upgrade) } : step;
}
