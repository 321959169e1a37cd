/** Builds what `read-machine services` prints for a blank node, and loads a lab with it. */
import { loadLab } from '../../src/app/library/load-lab.ts';
import type { Lab } from '../../src/core/model/lab.ts';
import type { Sections } from '../../src/deploy/machines/state.ts';
import { withMachineStates } from '../../src/verify/actions/discover-machines.ts';

export interface MachineState {
  /** The local endpoint of each running unit. Without one, it only runs. */
  readonly units?: Readonly<Record<string, string | undefined>>;
  /** The command lines of processes, each after the name of its unit. */
  readonly commands?: readonly string[];
  readonly failed?: readonly string[];
  /** On eth0, unless they end with `%DEVICE`. */
  readonly addresses?: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
  /** The lines of `ipvsadm -Sn`. */
  readonly table?: readonly string[];
  /** Further sections, such as those of DPVS. */
  readonly sections?: Sections;
}

export function toSections(state: MachineState): Sections {
  const { units = {}, commands = [], failed = [], addresses = [], files = {}, table = [] } = state;
  const links = addresses.map((text) => {
    const [local, ifname = 'eth0'] = text.split('%');
    return { ifname, flags: [], mtu: 1500, addr_info: [{ local, prefixlen: 32, scope: 'global' }] };
  });
  const running = Object.entries(units);
  return {
    links: [JSON.stringify(links)],
    units: [
      ...running.map(([name]) => `${name}.service loaded active running`),
      ...failed.map((name) => `${name}.service loaded failed failed`),
    ],
    processes: running.map(([name], pid) => `${pid} ${name}.service ${name}`),
    commands,
    listeners: running.flatMap(([, local], pid) =>
      local ? `tcp LISTEN 0 1 ${local} *:* users:(("x",pid=${pid},fd=3))` : [],
    ),
    contents: Object.entries(files).map(([path, text]) => `${path}\t${Buffer.from(text).toString('base64')}`),
    'ipvs-table': table,
    ...state.sections,
  };
}

/** Loads a lab as if its blank nodes were running in these states. */
export function loadTypedLab(file: string, states: Readonly<Record<string, MachineState>>): Lab {
  const lab = loadLab(file);
  const blank = lab.nodes.filter(({ isBlank }) => isBlank);
  return withMachineStates(lab, new Map(blank.map((node) => [node, toSections(states[node.name] ?? {})]))).lab;
}
