import { defineReplays } from '../support/replayed-variants.ts';

defineReplays('check-warnings');
