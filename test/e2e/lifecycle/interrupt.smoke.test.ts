import { defineInterruptTests } from '../../support/interrupt-tests.ts';

// The other points are in test/release/lifecycle.
defineInterruptTests('broken-off', { up: [1, 7, 13], down: [4], test: [8] });
