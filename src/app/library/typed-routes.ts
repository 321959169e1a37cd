// Finds the routes that the user has added to a node that is not blank, such as a tutorial's route on the client.

import * as z from 'zod';
import { findDestinationError, findGatewayError } from '../../config/resolve/links.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import { getLinks, requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { formatSubnet, parseAddress, parseDestination } from '../../core/net/cidr.ts';
import { uniqueBy } from '../../core/util/lists.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';

/** The output of `ip -json route`. */
const ROUTES_SCHEMA = z.array(
  z.object({
    dst: z.string().refine((text) => parseDestination(text, 4) !== undefined),
    type: z.string().optional(),
    dev: z.string().optional(),
    gateway: z.string().optional(),
    nexthops: z.array(z.object({ gateway: z.string().default('') })).optional(),
  }),
);

/** An entry of a node's `routes`. It has no next hop if the lab file cannot express it. */
interface TypedRoute {
  readonly to: string;
  readonly nextHop?: string | readonly string[];
}

/** @throws ObservationError if the node is not running. */
export async function readTypedRoutes(executor: LabExecutor, node: LabNode): Promise<readonly TypedRoute[]> {
  const read = async (family: 4 | 6) => {
    // The kernel and routing daemons mark their routes with other protocols.
    const command = ['ip', `-${family}`, '-json', 'route', 'show', 'protocol', 'boot'];
    return parseTypedRoutes(node, family, (await executor.runTimedWithOutput(node.name, command)).stdout);
  };
  return [...(await read(4)), ...(await read(6))];
}

export function parseTypedRoutes(node: LabNode, family: 4 | 6, json: string): readonly TypedRoute[] {
  const routes = parseJsonWithSchema(ROUTES_SCHEMA, json);
  if (!routes) throw new ObservationError(`cannot read the routes of ${node.name}`);
  const toSubnet = (to: string) => requireDefined(parseDestination(to, 4), `destination ${to}`);
  // Of several routes to a destination, the kernel lists the one that it uses first.
  return uniqueBy(routes, ({ dst }) => dst).flatMap(({ dst, type, dev, gateway, nexthops }): TypedRoute | [] => {
    const destination = dst === 'default' && family === 6 ? '::/0' : dst;
    const target = toSubnet(destination);
    const declared = node.routes.find((route) => formatSubnet(toSubnet(route.to)) === formatSubnet(target));
    const to = declared?.to ?? destination;
    const gateways = nexthops?.map((hop) => hop.gateway) ?? (gateway ? [gateway] : []);
    const hasSameGateways = gateways.join() === (declared?.gateways ?? [declared?.via]).join();
    if (declared && hasSameGateways && (gateways.length > 0 || declared.dev === dev)) return [];
    const isUsable = (text: string) => {
      const address = parseAddress(text);
      return address !== undefined && findGatewayError(node, address, target) === undefined;
    };
    if (findDestinationError(node, to, target) || !gateways.every(isUsable)) return { to };
    if (gateways.length > 0) return { to, nextHop: gateway ?? gateways };
    const nextHop = type === 'blackhole' ? type : getLinks(node).find(({ name }) => name === dev)?.name;
    return { to, ...(nextHop && { nextHop }) };
  });
}
