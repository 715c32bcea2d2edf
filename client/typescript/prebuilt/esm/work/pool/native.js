// The code that differs between ESM and CommonJS. scripts/build.js writes the CommonJS form of this file.
/** The URL of this module. In a bundle, it is the bundle's URL or undefined. */
export const ownUrl = import.meta.url;
export const importModule = (url) => import(url);
