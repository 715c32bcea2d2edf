"use strict";
// The client's interface to its runtime. web-platform.ts implements it with fetch, and node-platform.ts implements it for Node.js.
Object.defineProperty(exports, "__esModule", { value: true });
