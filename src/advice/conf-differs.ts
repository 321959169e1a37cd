import { silentBudget } from '../faults/health-budget.ts';
import type { RealServerConfig, VirtualServerConfig } from '../import/conf.ts';
import { timeText } from '../import/time-format.ts';
import { bestOf, modeOf } from '../model/lookup.ts';
import type { RealServer, Service } from '../model/service.ts';
import { modes } from '../modes/index.ts';
import { endpoint } from '../net/cidr.ts';
import { formatMs } from '../net/duration.ts';
import { isOf } from './confs.ts';
import { electionsOf, fromLab, type VrrpElection } from './elections.ts';
import type { LintFinding, LintRule, LintSubject } from './rule.ts';

export const confDiffers: LintRule = {
  id: 'config-mismatch',
  title: 'keepalived.conf does not match the lab file',
  why: 'A director with a custom keepalived.conf runs the services and instances defined there, but contracts verify them against the lab file and fail on any difference. If two directors have different tables, clients reach different real servers after a failover. If they have different addresses, some become unreachable (and keepalived before 2.3.3 rejects adverts whose addresses differ from its own).',
  instead: "Keep the lab file and every director's keepalived.conf consistent.",
  find: (subject) => {
    const elections = electionsOf(subject);
    return [
      ...elections.flatMap(ofInstance),
      ...elections.flatMap(ofAddresses),
      ...elections.flatMap(({ name, candidates }) =>
        candidates
          .filter((c) => c.lacks.length > 0)
          .map(({ node, lacks, at }) => ({
            at: at.instance,
            message: `${name} on ${node}: it is missing ${lacks.join(' and ')}`,
          })),
      ),
      ...ofStart(subject),
      ...ofServices(subject),
    ];
  },
};

/**
 * Compares the highest-priority director's settings with the lab file. Other rules cover differences between directors.
 */
function ofInstance({ name, vrrp, candidates: [best] }: VrrpElection): readonly LintFinding[] {
  const member = vrrp.members.find((m) => m.node === best?.node);
  if (!best || !member) return [];
  const meant = fromLab(vrrp, member);
  const rightful = bestOf(vrrp).map((m) => m.node);
  const others = best.claims.flatMap(({ what, value, secret, at }, i) => {
    const right = meant.claims[i]?.value;
    if (value === right) return [];
    return [
      {
        at,
        text: secret
          ? `the ${what} does not match the lab file`
          : `the ${what} is ${value}, but ${right} in the lab file`,
      },
    ];
  });
  // keepalived ignores nopreempt on a director that starts as master.
  const preempts = best.preempt || best.startsAsMaster;
  return [
    ...others,
    ...(rightful.includes(best.node)
      ? []
      : [
          {
            at: best.at.priority,
            text: `it has the highest priority, but the lab file gives that to ${rightful.join(' and ')}`,
          },
        ]),
    ...(best.advert === meant.advert
      ? []
      : [
          {
            at: best.at.advert,
            text: `the advert interval is ${formatMs(best.advert)}, but ${formatMs(meant.advert)} in the lab file`,
          },
        ]),
    ...(preempts === meant.preempt
      ? []
      : [
          {
            at: best.at.preempt,
            text: preempts
              ? 'preemption is enabled, but the lab file disables it'
              : 'preemption is disabled, but the lab file enables it',
          },
        ]),
  ].map(({ at, text }) => ({ at, message: `${name} on ${best.node}: ${text}` }));
}

/** Finds virtual addresses that appear only in keepalived.conf or only in the lab file. */
function ofAddresses({ name, vrrp, candidates }: VrrpElection): readonly LintFinding[] {
  const meant = vrrp.addresses.map((a) => a.address);
  return candidates.flatMap(({ node, addresses, at }) => {
    const more = [...new Set(addresses)].filter((a) => !meant.includes(a));
    const less = meant.filter((a) => !addresses.includes(a));
    const text = [
      ...(less.length > 0 ? [`it does not manage ${less.join(' and ')}`] : []),
      ...(more.length > 0
        ? [`it manages ${more.join(' and ')}, which the lab file does not list for this instance`]
        : []),
    ].join('; ');
    return text === '' ? [] : [{ at: at.addresses, message: `${name} on ${node}: ${text}` }];
  });
}

/** Finds directors with a longer startup delay than the lab file declares. A contract would then find no master. */
function ofStart({ lab, confs }: LintSubject): readonly LintFinding[] {
  // All instances share the same startup delay.
  const [vrrp] = lab.vrrp;
  return [...confs].flatMap(([node, { instances }]) => {
    const [own] = instances;
    if (!vrrp || !own || own.startupDelay <= vrrp.startupDelay) return [];
    const waits = `${node} waits ${formatMs(own.startupDelay)} after startup (vrrp_startup_delay)`;
    return [{ at: { place: own.place }, message: `${waits}; set startup: ${timeText(own.startupDelay)}` }];
  });
}

function ofServices({ lab, confs }: LintSubject): readonly LintFinding[] {
  return [...confs].flatMap(([node, { services }]) =>
    lab.services.flatMap((service) => {
      const own = services.find((s) => isOf(s, service));
      const differences = own && !own.beyond ? differencesOf(own, service) : [];
      return own && differences.length > 0
        ? [{ at: { place: own.place }, message: `${service.name} on ${node}: ${differences.join('; ')}` }]
        : [];
    }),
  );
}

/** Describes how a virtual_server differs from the service in the lab file. */
function differencesOf(own: VirtualServerConfig, service: Service): readonly string[] {
  const { scheduler, persistence } = service;
  // Real server ports matter only if the director rewrites ports.
  const byPort = service.entry === undefined && modes[service.mode].mapsPorts;
  const name = (address: string, port: number) => (byPort ? endpoint(address, port) : address);
  const there = new Map(own.reals.map((r) => [name(r.address.text, r.port), r]));
  const meant = new Map(service.reals.map((r) => [name(r.address, r.port), r]));
  const more = [...there.keys()].filter((key) => !meant.has(key));
  const less = [...meant.keys()].filter((key) => !there.has(key));
  const times = [own.persistence, persistence].map((p) => (p ? formatMs(p.time) : 'none'));
  return [
    ...(less.length > 0 ? [`it is missing real server ${less.join(' and ')}`] : []),
    ...(more.length > 0 ? [`it has real server ${more.join(' and ')}, which the lab file does not list`] : []),
    ...[...meant].flatMap(([key, real]) => ofReal(key, there.get(key), real, service)),
    ...ofHealth(own, service),
    ...ofWarmup(own, service),
    ...ofSupervision(own, service),
    ...ofFlags(own, service),
    ...(own.scheduler === scheduler ? [] : [`its scheduler is ${own.scheduler}, not ${scheduler}`]),
    ...(times[0] === times[1] ? [] : [`its persistence is ${times[0]}, not ${times[1]}`]),
    // Lab files do support connection thresholds.
    ...own.unsupported.filter(({ at }) => !at.words[0]?.endsWith('threshold')).map(({ text }) => text),
  ];
}

/** Finds health and quorum options in the lab file that the configuration does not match. */
function ofSupervision(own: VirtualServerConfig, { health, quorum, alpha, omega, sorry }: Service): readonly string[] {
  if (!health) return [];
  const weight = own.quorum?.weight ?? 1;
  const words: readonly (readonly [string, unknown, unknown])[] = [
    ['alpha', alpha, own.alpha],
    ['omega', omega, own.omega],
    ['quorum_up', quorum?.up, own.quorum?.up],
    ['quorum_down', quorum?.down, own.quorum?.down],
    ['inhibit_on_failure', health.inhibit, own.reals.every((r) => r.inhibit)],
    [`sorry_server ${sorry?.address}`, sorry, own.sorry?.address.text === sorry?.address],
  ];
  const lacks = words.flatMap(([word, meant, there]) => (meant && !there ? [word] : []));
  return [
    ...(lacks.length > 0 ? [`it is missing ${lacks.join(' and ')}`] : []),
    ...(quorum && quorum.weight !== weight ? [`its quorum is ${weight}, not ${quorum.weight}`] : []),
  ];
}

/** Returns how the flags of a service differ. */
function ofFlags(own: VirtualServerConfig, service: Service): readonly string[] {
  const words = [
    [`${service.scheduler}-port`, service.hashesPort, own.hashesPort],
    [`${service.scheduler}-fallback`, service.fallsBack === true, own.fallsBack],
    ['ops', service.ops === true, own.ops],
  ] as const;
  return words.flatMap(([word, meant, there]) =>
    meant === there ? [] : [`it ${there ? 'has' : 'is missing'} ${word}`],
  );
}

/** Reports a configuration whose first checks start later than the lab file declares. */
function ofWarmup({ reals, every }: VirtualServerConfig, { health }: Service): readonly string[] {
  if (!health) return [];
  const waits = Math.max(0, ...reals.flatMap((r) => r.checkers.map((c) => c.warmup ?? c.every ?? every)));
  if (waits <= Math.max(health.every, health.warmup ?? 0)) return [];
  return [
    `its first checks are delayed by up to ${formatMs(waits)} (warmup); set warmup: ${timeText(waits)} under health`,
  ];
}

/** Reports a configuration that detects a failed real server later than the lab file declares, or never. */
function ofHealth({ reals, every }: VirtualServerConfig, { health }: Service): readonly string[] {
  if (!health) return [];
  const promised = silentBudget(health).ms;
  const noticed = reals.map(({ checkers }) =>
    Math.min(...checkers.map((c) => silentBudget({ ...c, every: c.every ?? every }).ms)),
  );
  const slowest = Math.max(0, ...noticed);
  if (slowest <= promised) return [];
  const takes = slowest === Number.POSITIVE_INFINITY ? 'never detects' : `takes up to ${formatMs(slowest)} to detect`;
  return [`it ${takes} an unresponsive real server, but the lab file allows ${formatMs(promised)}`];
}

function ofReal(
  name: string,
  own: RealServerConfig | undefined,
  real: RealServer,
  service: Service,
): readonly string[] {
  if (!own) return [];
  const mode = modeOf(service, real);
  return [
    ...(own.mode === mode ? [] : [`it forwards to ${name} in ${own.mode} mode, not ${mode}`]),
    ...(own.weight === real.weight ? [] : [`${name} has weight ${own.weight}, not ${real.weight}`]),
  ];
}
