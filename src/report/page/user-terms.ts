// Puts the page of a lab into the words of its result table. Commands, file names and log lines keep the lab's own names.

import type { Diagnosis } from '../../core/events.ts';
import type { ResultTable } from '../../core/model/result-table.ts';
import { mapStrings } from '../../core/text/escape.ts';
import { RESPONDER } from '../../nodes/apps/responder.ts';
import { replaceNames } from '../../verify/steps/step-names.ts';
import type {
  CheckViewModel,
  FrameViewModel,
  LabPage,
  LostRequest,
  ServiceView,
  StepViewModel,
  Timeline,
  Trace,
} from './data.ts';

export type Translator = (text: string) => string;

/** Returns a function that replaces the names which lvslab has invented. */
export function createPageTranslator({ partNames = {} }: ResultTable): Translator {
  const names = new Map(Object.entries(partNames));
  return (text) => replaceNames(text.replaceAll(`${RESPONDER} on `, 'the server on '), names);
}

/** The diagram is left as it is, because its layout already depends on the names. */
export function translateLabPage(page: LabPage, table: ResultTable): LabPage {
  const translate = createPageTranslator(table);
  const { trace, caveats } = page;
  const faultNames = new Map(Object.entries(table.faultNames ?? {}));
  const injections = trace?.timeline.markers.filter(({ kind }) => kind === 'fault') ?? [];
  const specsByText = new Map(injections.map(({ text, spec }) => [text, spec]));
  // The recording describes a fault in words of its own, and a check has its spec as the subject.
  const nameEvent = (text: string) => faultNames.get(specsByText.get(text) ?? text) ?? translate(text);
  return {
    ...page,
    diagnoses: page.diagnoses.map((diagnosis) => translateDiagnosis(diagnosis, translate)),
    nodes: page.nodes.map((node) => ({ ...node, name: translate(node.name) })),
    steps: page.steps.map((step) => translateStep(step, translate, nameEvent)),
    ...(caveats && { caveats: mapStrings(caveats, translate) }),
    ...(trace && { trace: translateTrace(trace, translate, nameEvent) }),
  };
}

/** What it quotes from a file or a program must stay as it is. */
function translateDiagnosis(diagnosis: Diagnosis, translate: Translator): Diagnosis {
  const { cause: _, source: __, quote: ___, ...texts } = diagnosis;
  return { ...diagnosis, ...mapStrings(texts, translate) };
}

function translateStep(step: StepViewModel, translate: Translator, nameEvent: Translator): StepViewModel {
  return {
    ...step,
    checks: step.checks.map((check) => translateCheck(check, translate, nameEvent)),
    outages: step.outages.map((outage) => ({
      ...outage,
      change: nameEvent(outage.change),
      subject: translate(outage.subject),
      service: translate(outage.service),
    })),
  };
}

function translateCheck(check: CheckViewModel, translate: Translator, nameEvent: Translator): CheckViewModel {
  return {
    ...check,
    subject: nameEvent(check.subject),
    service: check.service && translate(check.service),
    expected: translate(check.expected),
    actual: translate(check.actual),
    value: check.value && translate(check.value),
    frames: check.frames.map((frame) => translateFrame(frame, translate)),
  };
}

function translateFrame(frame: FrameViewModel, translate: Translator): FrameViewModel {
  return { ...frame, from: translate(frame.from), to: translate(frame.to) };
}

function translateTrace(trace: Trace, translate: Translator, nameEvent: Translator): Trace {
  const { timeline, serviceViews, logs, frames, lostRequests } = trace;
  return {
    ...trace,
    timeline: translateTimeline(timeline, translate, nameEvent),
    serviceViews: serviceViews.map((view) => translateServiceView(view, translate)),
    logs: { ...logs, items: logs.items.map((line) => ({ ...line, node: translate(line.node) })) },
    frames: { ...frames, items: frames.items.map((frame) => translateFrame(frame, translate)) },
    lostRequests: { ...lostRequests, items: lostRequests.items.map((one) => translateRequest(one, translate)) },
  };
}

function translateTimeline(timeline: Timeline, translate: Translator, nameEvent: Translator): Timeline {
  return {
    ...timeline,
    probes: timeline.probes.map((probe) => ({ ...probe, service: translate(probe.service) })),
    // The user has named the VRRP instances, and the diagram finds a master by them.
    lanes: timeline.lanes.map((lane) =>
      lane.kind === 'master' ? lane : { ...lane, node: translate(lane.node), subject: translate(lane.subject) },
    ),
    markers: timeline.markers.map((marker) => ({ ...marker, text: nameEvent(marker.text) })),
  };
}

function translateServiceView(view: ServiceView, translate: Translator): ServiceView {
  const realServers = view.realServers.map((server) => ({ ...server, label: translate(server.node) }));
  return { ...view, name: translate(view.name), realServers };
}

function translateRequest(request: LostRequest, translate: Translator): LostRequest {
  return {
    ...request,
    service: translate(request.service),
    reason: translate(request.reason),
    outcome: translate(request.outcome),
    hops: request.hops.map((hop) => translateFrame(hop, translate)),
  };
}
