import { setUpLabSuite } from '../../support/docker.ts';
import { FAILOVER_MATRIX, MATRIX_PREFIX, MODE_MATRIX } from '../../support/matrices.ts';
import { defineTemplateTests } from '../../support/template-tests.ts';

const folder = setUpLabSuite('templates', (lab) => lab.startsWith(MATRIX_PREFIX));

defineTemplateTests(folder, [...MODE_MATRIX, ...FAILOVER_MATRIX]);
