import { drivers } from '../../../src/nodes/drivers/index.ts';
import { definePrivilegeTests } from '../../support/privilege-tests.ts';

definePrivilegeTests([
  'nat-mysql',
  'nat-masquerade',
  ...(drivers.dpvs.checkBuild() === undefined ? ['dpvs-lips'] : []),
]);
