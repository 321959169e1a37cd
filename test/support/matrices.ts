/** The labs from `lab init` that the tests run. */
import {
  type LabTemplate,
  TEMPLATE_ARMS,
  TEMPLATE_FAMILIES,
  TEMPLATE_HA,
  TEMPLATE_MODES,
  validateTemplate,
} from '../../src/config/template.ts';
import { DRIVERS } from '../../src/core/model/keywords.ts';

type Options = Omit<LabTemplate, 'name'>;

export const MATRIX_PREFIX = 'matrix-';

export function createTemplate(options: Options): LabTemplate {
  const { mode, arm, family, ha, driver, protocol } = options;
  return { ...options, name: MATRIX_PREFIX + [mode, arm, family, ha, driver, protocol].join('-') };
}

function listPairs(options: Options): readonly string[] {
  const values = Object.entries(options).map((entry) => entry.join('='));
  return values.flatMap((first, i) => values.slice(i + 1).map((second) => `${first} ${second}`));
}

/** Selects, greedily, few valid combinations that contain every pair of values that any valid one has. */
function selectPairwise(combinations: readonly Options[]): readonly LabTemplate[] {
  const valid = combinations.filter((options) => validateTemplate(createTemplate(options)) === undefined);
  const uncovered = new Set(valid.flatMap(listPairs));
  const countNew = (options: Options) => listPairs(options).filter((pair) => uncovered.has(pair)).length;
  const selected = new Set<Options>();
  while (uncovered.size > 0) {
    const best = valid.reduce((a, b) => (countNew(b) > countNew(a) ? b : a));
    for (const pair of listPairs(best)) uncovered.delete(pair);
    selected.add(best);
  }
  return valid.filter((options) => selected.has(options)).map(createTemplate);
}

const LAYOUTS = TEMPLATE_MODES.flatMap((mode) => TEMPLATE_ARMS.map((arm) => ({ mode, arm })));

export const MODE_MATRIX = selectPairwise(
  LAYOUTS.flatMap((layout) =>
    TEMPLATE_FAMILIES.map((family): Options => ({ ...layout, family, ha: 'none', driver: 'ipvs', protocol: 'both' })),
  ),
);

export const FAILOVER_MATRIX = [
  ...selectPairwise(
    LAYOUTS.flatMap((layout) =>
      TEMPLATE_HA.flatMap((ha) =>
        DRIVERS.map((driver): Options => ({ ...layout, ha, driver, family: '4', protocol: 'tcp' })),
      ),
    ),
  ),
  createTemplate({ mode: 'nat', arm: 'two', ha: 'vrrp', driver: 'dpvs', family: '6', protocol: 'tcp' }),
  createTemplate({ mode: 'dr', arm: 'one', ha: 'ospf', driver: 'ipvs', family: '6', protocol: 'tcp' }),
];
