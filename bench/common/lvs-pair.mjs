// A keepalived pair in which each service has a VIP and real servers of its own, as at large sites.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ADDRESSES_PER_BLOCK = 250;
const PRIORITIES = { lb1: 150, lb2: 100 };
const NAT_GATEWAY = '10.1.255.1';

/** The files of a pair, relative to its folder. */
export const PAIR_FILES = Object.keys(PRIORITIES).map((name) => `${name}/keepalived.conf`);

function getAddress(network, firstBlock, index) {
  return `${network}.${firstBlock + Math.floor(index / ADDRESSES_PER_BLOCK)}.${(index % ADDRESSES_PER_BLOCK) + 1}`;
}

/**
 * Describes a pair, so that a caller can change it before it is written. `mode` is DR, TUN or NAT.
 * Returns `{ lb1, lb2 }`, each `{ priority, gateway?, vips, services }`. A service is `{ vip, port, mark?, mode, servers }`,
 * and a server `{ address, port, weight, checkPath? }`.
 */
export function describeLvsPair(serviceCount, serversPerService, mode = 'DR') {
  const describeServer = (index) => ({
    address: getAddress(mode === 'NAT' ? '10.1' : '10.0', 1, index),
    port: 80,
    weight: 1,
    checkPath: '/health',
  });
  const describeService = (_, index) => ({
    vip: getAddress('10.0', 100, index),
    port: 80,
    mode,
    servers: Array.from({ length: serversPerService }, (_, n) => describeServer(index * serversPerService + n)),
  });
  const describeDirector = (priority) => {
    const services = Array.from({ length: serviceCount }, describeService);
    const gateway = mode === 'NAT' ? NAT_GATEWAY : undefined;
    return { priority, gateway, vips: services.map(({ vip }) => vip), services };
  };
  return { lb1: describeDirector(PRIORITIES.lb1), lb2: describeDirector(PRIORITIES.lb2) };
}

function renderAddresses(keyword, addresses) {
  if (addresses.length === 0) return '';
  return `    ${keyword} {\n${addresses.map((address) => `        ${address}/16\n`).join('')}    }\n`;
}

function renderInstance({ name, device, id, priority, addresses: [first, ...others] }) {
  return `vrrp_instance ${name} {
    state BACKUP
    interface ${device}
    virtual_router_id ${id}
    priority ${priority}
    advert_int 1
${renderAddresses('virtual_ipaddress', [first])}${renderAddresses('virtual_ipaddress_excluded', others)}}
`;
}

function renderCheck(path) {
  return `        HTTP_GET {
            url {
                path ${path}
                status_code 200
            }
            connect_timeout 2
        }
`;
}

function renderServer({ address, port, weight, checkPath }) {
  return `    real_server ${address} ${port} {
        weight ${weight}
${checkPath === undefined ? '' : renderCheck(checkPath)}    }
`;
}

function renderService({ vip, port, mark, mode, servers }) {
  return `virtual_server ${mark === undefined ? `${vip} ${port}` : `fwmark ${mark}`} {
    delay_loop 3
    lb_algo wrr
    lb_kind ${mode}
    protocol TCP
${servers.map(renderServer).join('')}}
`;
}

function renderGateway(priority, address) {
  const group = 'vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}\n';
  return group + renderInstance({ name: 'VI_2', device: 'eth1', id: 52, priority, addresses: [address] });
}

/** Returns the keepalived.conf of one director of `describeLvsPair`. */
export function renderDirector({ priority, gateway, vips, services }) {
  return [
    gateway === undefined ? '' : renderGateway(priority, gateway),
    renderInstance({ name: 'VI_1', device: 'eth0', id: 51, priority, addresses: vips }),
    ...services.map(renderService),
  ].join('');
}

/** Writes the files of a pair into a folder, and returns their paths. */
export function writeLvsPair(folder, pair) {
  return Object.entries(pair).map(([name, director]) => {
    mkdirSync(join(folder, name), { recursive: true });
    const path = join(folder, name, 'keepalived.conf');
    writeFileSync(path, renderDirector(director));
    return path;
  });
}

/** Writes a pair, and its old version in which one server has another weight. Returns the arguments of `lab test`. */
export function writeChangedLvsPair(folder, pair) {
  writeLvsPair(join(folder, 'old'), pair);
  const changed = structuredClone(pair);
  for (const { services } of Object.values(changed)) services[services.length >> 1].servers[0].weight = 2;
  return [...writeLvsPair(join(folder, 'new'), changed), '--since', join(folder, 'old')];
}
