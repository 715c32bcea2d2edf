import type { Platform } from "./platform.js";
/** The platform for Node.js. It uses node:http, which is faster than fetch and accepts custom certificates. */
export declare const nodePlatform: Platform;
