import type { Lab } from '../../src/core/model/lab.ts';
import { importFixture } from './import-fixtures.ts';

function renderConf(priority: number, delayLoopSeconds: number, ports: readonly number[]): string {
  const renderServer = (host: number, port: number) =>
    `real_server 10.0.0.${host} ${port} {\nTCP_CHECK {\nconnect_timeout 1\n}\n}\n`;
  const renderService = (port: number) => `virtual_server 10.0.0.100 ${port} {
delay_loop ${delayLoopSeconds}
lb_algo rr
lb_kind DR
protocol TCP
${renderServer(21, port)}${renderServer(22, port)}}
`;
  return `vrrp_instance VI {
interface eth0
virtual_router_id 51
priority ${priority}
virtual_ipaddress {
10.0.0.100/24
}
}
${ports.map(renderService).join('')}`;
}

/** Returns the lab of two directors with a DR service on each port, and its derived scenario. */
export function importLvsPair(delayLoopSeconds: number, ports: readonly number[] = [80]): Lab {
  const render = (priority: number) => renderConf(priority, delayLoopSeconds, ports);
  return importFixture({ 'lb1.conf': render(100), 'lb2.conf': render(90) }).lab;
}
