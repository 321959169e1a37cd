// The routes of a proxy that clients reach through a virtual service or another proxy.

import { isDeepStrictEqual } from 'node:util';
import { findNodeByAddress, findWellKnownApp } from '../../core/model/lookup.ts';
import { type Listener, listensOn, listFallbacks, type Route } from '../../core/model/proxy.ts';
import { modes } from '../../core/modes/index.ts';
import type { VirtualServerConfig } from '../../programs/keepalived/config-model.ts';
import type { RawEntry } from '../schema/lab.ts';
import type { Definition, DeriveContext, DerivedProxy, NextHop } from './context.ts';

type DerivedService = Definition<'services'>;
type Exchange = Pick<RawEntry<'services'>, 'request' | 'app'>;

/** Returns the routes for connections to a hop, or undefined if no proxy listens there. */
export function findStageRoutes({ proxies }: DeriveContext, { node, address, port, protocol }: NextHop) {
  const listeners = proxies.filter((proxy) => proxy.node === node).flatMap((proxy) => proxy.listeners);
  const listener = listeners.find((l) => l.port === port && l.protocol === protocol && listensOn(l, address));
  return listener?.routes.filter(({ vip }) => vip === address);
}

/** Lists where the directors' tables send the connections of a virtual service. */
export function listRealServerHops(
  { nodes }: Pick<DeriveContext, 'nodes'>,
  service: VirtualServerConfig,
): readonly NextHop[] {
  return service.realServers.flatMap(({ address, port, mode }) => {
    const node = findNodeByAddress({ nodes }, address.text)?.name;
    const target =
      modes[mode].forwardingPath.target === 'vip'
        ? { address: service.vip.text, port: service.port }
        : { address: address.text, port };
    return node ? { ...target, node, protocol: service.protocol, isTransparent: true } : [];
  });
}

/** Gives each service that leads to another proxy the request of that proxy's first route, and adds a service for each other one. */
export function addStageRoutes(entries: readonly DerivedService[], context: DeriveContext): readonly DerivedService[] {
  const expanded = entries.map((entry) => {
    const { hops = [], value } = entry;
    const [hop] = hops;
    const stageRoutes = hop && !entry.obstacle ? findStageRoutes(context, hop) : undefined;
    if (!stageRoutes || !value) return { entry, added: [], reached: [] };
    const own = value.request ?? {};
    const fits = ({ request }: Route) => isDeepStrictEqual({ ...own, ...request }, { ...request, ...own });
    const routes = stageRoutes
      .filter(fits)
      .sort((a, b) => Object.keys(a.request).length - Object.keys(b.request).length);
    const describe = ({ request, usesTls, sendsProxyHeader }: Route): Exchange => ({
      // A request tells the lab that the responses are not those of its own servers.
      request: {
        path: '/',
        ...request,
        ...own,
        ...(hop?.isTransparent && sendsProxyHeader && !entry.backends && { proxy_protocol: true }),
      },
      ...(hop?.isTransparent && value.protocol === 'tcp' && { app: usesTls ? 'https' : 'http' }),
    });
    const isHttp3 =
      (value.app ?? findWellKnownApp({ port: value.port, protocol: value.protocol ?? 'tcp' })) === 'http3';
    const hasRequests = value.protocol === 'tcp' || isHttp3;
    const [first, ...others] = hasRequests ? routes : [];
    // Only a virtual service knows when its last real server is gone.
    const isFragile = !entry.backends && !(hops[1] && value.health);
    const added = others.map((route, i): DerivedService => {
      const { vip, port, protocol, app } = value;
      return { ...entry, name: `${entry.name}-route${i + 2}`, value: { vip, port, protocol, app, ...describe(route) } };
    });
    const tested = routes.slice(0, isFragile ? 1 : undefined);
    return {
      entry: first ? { ...entry, value: { ...value, ...describe(first) } } : entry,
      added: isFragile ? [] : added,
      reached: tested.flatMap(({ backends }) => backends),
    };
  });
  return [
    ...expanded.map(({ entry, reached }) => ({ ...entry, stageBackends: reached })),
    ...expanded.flatMap(({ added }) => added),
  ];
}

/** Returns whether a virtual service has a listener's port on a VIP. It gets the packets before any socket does. */
export function isShadowed({ port, protocol }: Listener, vip: string, { cluster }: DeriveContext): boolean {
  return cluster.services.some((s) => s.vip.text === vip && s.port === port && s.protocol === protocol);
}

/** Lists the backends of a proxy through which a request to a VIP passes. */
export function listReachedBackends(
  proxy: DerivedProxy,
  entries: readonly Definition[],
  context: DeriveContext,
): readonly string[] {
  const direct = proxy.listeners.flatMap((listener) =>
    listener.routes.flatMap((route) =>
      proxy.publicVips.includes(route.vip) && !isShadowed(listener, route.vip, context)
        ? [...route.backends, ...listFallbacks(proxy.hints, listener.port, route)]
        : [],
    ),
  );
  const observed = proxy.listeners.flatMap(({ routes }) => routes.flatMap(({ backends }) => backends));
  const staged = entries.flatMap(({ stageBackends = [] }) => stageBackends);
  return [...direct, ...staged.filter((name) => observed.includes(name))];
}
