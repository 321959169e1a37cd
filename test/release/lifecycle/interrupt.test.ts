import { defineInterruptTests } from '../../support/interrupt-tests.ts';

defineInterruptTests('cut-short', {
  up: [2, 3, 4, 5, 6, 8, 9, 10, 11, 12, 14],
  down: [1, 2, 6, 9, 12, 15, 18],
  test: [1, 4, 12, 16, 24, 40],
});
