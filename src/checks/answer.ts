import { appOf } from '../apps/index.ts';
import type { Engine } from '../engine/engine.ts';
import type { EventSink } from '../events.ts';
import type { Lab } from '../model/lab.ts';
import { clientOf, domainOf, found, moverOf } from '../model/lookup.ts';
import type { Service } from '../model/service.ts';
import { masterDownInterval } from '../model/vrrp-timers.ts';
import { formatMs } from '../net/duration.ts';
import { LabExecutor } from '../plan/hand.ts';
import type { RunningLab } from '../plan/lab-state.ts';
import { script, shell } from '../shell.ts';
import { SCHEDULING_MARGIN_MS } from './adverts.ts';
import { joining } from './routes.ts';
import { keepalivedStarts } from './starting.ts';
import { askCommand, url } from './traffic.ts';

/**
 * With more services than this, wait for one service first. Hundreds of polling loops would slow down the VRRP
 * election.
 */
const AT_ONCE = 8;

/** Time allowed for a service to respond once a director has its VIP. */
const ANSWER_MS = 2000;

/**
 * Waits for every service of a newly started lab to respond, and reports each response. A VIP is only up after its
 * directors have started and elected a master. A timeout is reported rather than thrown, so the lab stays up for
 * debugging.
 */
export async function firstAnswers(
  engine: Engine,
  running: RunningLab,
  emit: EventSink,
  signal: AbortSignal,
): Promise<void> {
  const { lab } = running;
  const services = lab.services.filter((s) => !appOf(s).oneWay);
  if (services.length === 0) return;
  const began = performance.now();
  const members = lab.vrrp.flatMap((vrrp) => vrrp.members.map((m) => m.node));
  await keepalivedStarts(new LabExecutor(engine, running, signal), [...new Set(members)]);
  const tell = (service: Service, code: number, printed: string) => {
    const answered = `responded at ${url(service)} after ${formatMs(performance.now() - began)}: ${printed.trim().replaceAll('\r', ' / ')}`;
    const silent = `did not respond at ${url(service)} within ${waitOf(lab, service)} s; run \`lab inspect ${lab.name}\` or \`lab logs ${lab.name}\` for details`;
    emit({ type: 'note', text: `${service.name} ${code === 0 ? answered : silent}` });
  };
  const askFrom = async (client: string, asked: readonly Service[]) => {
    const each = script('run-parallel', ...asked.map((service) => untilAnswered(lab, service).join('\n')));
    const open = new Set(asked);
    const onLine = (line: string) => {
      const [, number, code, printed = ''] = /^(\d+) (\d+) (.*)$/s.exec(line) ?? [];
      const service = asked[Number(number)];
      if (service && open.delete(service)) tell(service, Number(code), printed);
    };
    const command = ['nodectl', 'exec', '--tether', '--', ...each];
    await engine.exec(found(running.nodes.get(client), client).id, command, { signal, onLine });
    for (const service of open) tell(service, 1, ''); // the client exited
  };
  const askAll = async (asked: readonly Service[]) => {
    for (const service of asked)
      emit({ type: 'wait', lab: lab.name, text: `service ${service.name} to respond at ${url(service)}` });
    const clients = new Set(asked.map((service) => clientOf(lab, service).name));
    const of = (client: string) => asked.filter((service) => clientOf(lab, service).name === client);
    await Promise.all([...clients].map((client) => askFrom(client, of(client))));
  };
  const first = services.length > AT_ONCE ? 1 : 0;
  await askAll(services.slice(0, first));
  await askAll(services.slice(first));
}

/** Returns how long a service may take to respond after its directors have started. */
function waitOf(lab: Lab, service: Service): number {
  const vrrp = moverOf(lab, service.vip);
  const election = vrrp ? Math.max(...vrrp.members.map((m) => masterDownInterval(vrrp, m.priority))) : 0;
  const domain = domainOf(lab, service.name);
  const announced = domain ? joining(domain).ms : 0;
  return Math.ceil((election + announced + SCHEDULING_MARGIN_MS + (appOf(service).startMs ?? ANSWER_MS)) / 1000);
}

/** Builds a command that polls a service until it responds. `timeout` stops it even if this process exits. */
function untilAnswered(lab: Lab, service: Service): readonly string[] {
  const loop =
    appOf(service).show?.(service) ??
    shell(`until "$@" | grep '"status":200'; do sleep 0.05; done`, ...askCommand(service, { count: 1, timeout: 1000 }));
  return ['timeout', String(waitOf(lab, service)), ...loop];
}
