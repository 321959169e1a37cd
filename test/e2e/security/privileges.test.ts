import { drivers } from '../../../src/programs/drivers/index.ts';
import { definePrivilegeTests } from '../../support/privilege-tests.ts';

definePrivilegeTests([
  'nat-mysql',
  'nat-masquerade',
  ...(drivers.dpvs.checkBuild() === undefined ? ['dpvs-lips'] : []),
]);
