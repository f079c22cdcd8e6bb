// SPDX-License-Identifier: Apache-2.0
// Lets lint.py check the tests' JavaScript for unknown and unused names, without the types of Node.js.
declare module 'node:*';
declare const Buffer: any;
