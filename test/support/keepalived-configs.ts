/** Renders a vrrp_instance on 10.40.0.100. A keyword in `lines` overrides the default before it. */
export function renderInstance(priority: number, lines = '', name = 'FRONT', vips = '10.40.0.100/24'): string {
  return `vrrp_instance ${name} {
  interface eth0
  virtual_router_id 40
  priority ${priority}
  virtual_ipaddress {
    ${vips}
  }
  ${lines}
}
`;
}

/** Renders a DR service with a TCP check on each real server. */
export function renderVirtualServer(lines = '', vip = '10.40.0.100', servers = ['10.40.0.21', '10.40.0.22']): string {
  const check = 'TCP_CHECK {\n      connect_timeout 1\n    }';
  return `virtual_server ${vip} 80 {
  delay_loop 1
  protocol TCP
  lb_algo rr
  lb_kind DR
  ${lines}
${servers.map((server) => `  real_server ${server} 80 {\n    ${check}\n  }\n`).join('')}}
`;
}

/** Renders a pair with NAT services on the ports from 8000. Service N has the servers N and N + 1, from 10.41.0.21. */
export function renderManyServices(count: number): Readonly<Record<string, string>> {
  const services = Array.from({ length: count }, (_, i) =>
    renderVirtualServer('lb_kind NAT', '10.40.0.100', [`10.41.0.${21 + i}`, `10.41.0.${22 + i}`]).replace(
      ' 80 ',
      ` ${8000 + i} `,
    ),
  );
  return renderRouterPair(`vrrp_sync_group G {\n  group {\n    FRONT\n    INSIDE\n  }\n}\n${services.join('')}`);
}

/** Renders a pair with DR services. Service N has the VIP 10.40.0.(100 + N), and two servers of its own from 10.40.0.21. */
export function renderManyVips(count: number): Readonly<Record<string, string>> {
  const vips = Array.from({ length: count }, (_, i) => `10.40.0.${100 + i}`);
  const services = vips.map((vip, i) =>
    renderVirtualServer('', vip, [`10.40.0.${21 + 2 * i}`, `10.40.0.${22 + 2 * i}`]),
  );
  const addresses = vips.map((vip) => `${vip}/24`).join('\n    ');
  return renderPair((priority) => renderInstance(priority, '', 'FRONT', addresses) + services.join(''));
}

/** Renders a director whose only real server is its own database. /opt/down.sh runs when that fails. */
export function renderDatabaseDirector(priority: number, address: string, instanceLines = ''): string {
  const service = renderVirtualServer('', '10.40.0.100', [address]).replaceAll(' 80 ', ' 3306 ');
  return (
    renderInstance(priority, instanceLines) + service.replace('TCP_CHECK', 'notify_down /opt/down.sh\n    TCP_CHECK')
  );
}

export function renderScript(command: string, lines = ''): string {
  return `vrrp_script alive {\n  script "${command}"\n  interval 1\n  ${lines}\n}\n`;
}

export const TRACK_SCRIPT = 'track_script {\n    alive\n  }';

/** Renders the files of two directors with the priorities 150 and 100. */
export function renderPair(render: (priority: number) => string): Readonly<Record<string, string>> {
  return { 'a.conf': render(150), 'b.conf': render(100) };
}

/** Renders a pair that tracks a script. */
export function renderTrackingPair(command: string, scriptLines = '', instanceLines = '') {
  return renderPair(
    (p) => renderScript(command, scriptLines) + renderInstance(p, `${instanceLines}\n  ${TRACK_SCRIPT}`),
  );
}

/** Renders a pair of routers with an instance on each of two interfaces. */
export function renderRouterPair(prefix = '') {
  const inside = 'interface eth1\n  virtual_router_id 41';
  return renderPair((p) => prefix + renderInstance(p) + renderInstance(p, inside, 'INSIDE', '10.41.0.1/24'));
}

/** Renders a pair of routers with a third side, DMZ, and one sync group with the given members. */
export function renderDmzRouterPair(members: readonly string[]) {
  const group = `vrrp_sync_group G {\n  group {\n    ${members.join('\n    ')}\n  }\n}\n`;
  const renderSide = (priority: number, n: number, name: string) =>
    renderInstance(priority, `interface eth${n}\n  virtual_router_id 4${n}`, name, `10.4${n}.0.1/24`);
  return renderPair((p) => group + renderInstance(p) + renderSide(p, 1, 'INSIDE') + renderSide(p, 2, 'DMZ'));
}
