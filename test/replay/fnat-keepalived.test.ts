import { defineReplays } from '../support/replayed-variants.ts';

defineReplays('fnat-keepalived');
