import { defineBuiltInHttpApp } from './built-in-http.ts';

/** HTTP where long-lived connections are endless downloads at 100 kB/s. */
export const downloadApp = defineBuiltInHttpApp('download', 'download', 'download');
