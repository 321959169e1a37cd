import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';

const VIPS = [80, 81, 82, 83].map((host) => `192.0.2.${host}`);

/** Writes two directors with four VIPs behind a chain of three FRR switches, and returns the path of the lab file. */
export function writeBgpChain(folder, holdSeconds) {
  const writeRouter = (name, as, id, neighbours) => {
    const lines = [
      `router bgp ${as}`,
      ` bgp router-id ${id}`,
      ' no bgp ebgp-requires-policy',
      ` timers bgp ${holdSeconds / 3} ${holdSeconds}`,
      ...neighbours.map((address) => ` neighbor ${address} remote-as external`),
      ' address-family ipv4 unicast',
      '  redistribute connected',
    ];
    writeFileSync(join(folder, `${name}.conf`), `${lines.join('\n')}\n`);
    return `${name}.conf`;
  };
  const createDirector = (name, rack) => ({
    kind: 'director',
    rack,
    loopbacks: [...VIPS],
    routes: { default: '10.8.1.1' },
    frr: writeRouter(name, 64604, rack, ['10.8.1.1']),
  });
  const createSwitch = (name, as, links, neighbours) => ({
    kind: 'switch',
    ...links,
    frr: writeRouter(name, as, Object.values(links)[0], neighbours),
  });
  const lab = {
    lab: 'bench-hold',
    segments: { net: '10.8.0.0/24', up: '10.8.3.0/30', mid: '10.8.4.0/30', rack: '10.8.1.0/24' },
    nodes: {
      client: { kind: 'client', net: '10.8.0.9', routes: { default: '10.8.0.1' } },
      edge: createSwitch('edge', 64601, { net: '10.8.0.1', up: '10.8.3.1' }, ['10.8.3.2']),
      spine: createSwitch('spine', 64602, { up: '10.8.3.2', mid: '10.8.4.1' }, ['10.8.3.1', '10.8.4.2']),
      leaf: createSwitch('leaf', 64603, { mid: '10.8.4.2', rack: '10.8.1.1' }, ['10.8.4.1', '10.8.1.11', '10.8.1.12']),
      lb1: createDirector('lb1', '10.8.1.11'),
      lb2: createDirector('lb2', '10.8.1.12'),
    },
  };
  const file = join(folder, 'lab.yaml');
  writeFileSync(file, stringify(lab));
  return file;
}
