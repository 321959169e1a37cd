import { defineBuiltInHttpApp } from './built-in-http.ts';

/**
 * An HTTP server that reads the original client address from the TOA option, without a kernel module, and reports it
 * next to the peer address. Without TOA it reports `none`. Responses otherwise match `httpApp`.
 */
export const toaApp = defineBuiltInHttpApp('toa', 'TOA', 'http');
