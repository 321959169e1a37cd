import { type LintRule, locateKey } from '../rule.ts';
import { getUpstreamConfigs, hasGeneratedConfig, reportAt } from '../upstream-keepalived.ts';

const MESSAGE = 'if this script exits with 0, a reload of keepalived sets the weight of its healthy real server to 0';

export const dynamicWeightReloadRule: LintRule = {
  id: 'dynamic-weight-reload',
  title: 'a dynamic weight that a reload can set to 0',
  reason:
    'With misc_dynamic (`dynamic: true`), exit code 0 keeps the configured weight. On a reload, even of an unchanged file, keepalived 2.3.3 and 2.4.3 take it for weight 0 instead (migrate_misc_check in check_misc.c). The weight stays 0 until the exit code changes.',
  fix: 'Make the script exit with the weight plus 2 when the server is healthy, never with 0. Then suppress this warning.',
  find: (subject) => [
    ...(hasGeneratedConfig(subject) ? subject.lab.services : [])
      .filter(({ health }) => health?.probe.kind === 'misc' && health.probe.dynamic)
      .map(({ name }) => ({ location: locateKey('services', name, 'health', 'misc'), message: MESSAGE })),
    ...getUpstreamConfigs(subject)
      .flatMap(({ services }) => services.flatMap((s) => s.realServers.flatMap((r) => r.checkers)))
      .filter((checker) => checker.dynamic)
      .map(({ statement }) => reportAt(statement, MESSAGE)),
  ],
};
