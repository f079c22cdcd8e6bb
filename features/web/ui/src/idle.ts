// SPDX-License-Identifier: Apache-2.0
// Tells the server when the user does something. No other request restarts the session's idle timeout.
import { rpc } from './api';
import { state } from './state';

const REPORTS_PER_TIMEOUT = 10;
const PAUSE_MAX_MS = 60e3;

let reportedAt = -Infinity;

function report(event: Event): void {
  const seconds = state.session?.idle_timeout_sec;
  if (!seconds || !event.isTrusted || performance.now() < reportedAt + Math.min(seconds * 1000 / REPORTS_PER_TIMEOUT, PAUSE_MAX_MS)) return;
  reportedAt = performance.now();
  rpc('user.activity', {}, { isUnrepeatable: true, isForHub: true }).catch(() => {}); // the next input retries
}

/** Captures the events, because consoles stop them. */
export function reportActivity(): void {
  for (const type of ['keydown', 'pointerdown', 'wheel']) addEventListener(type, report, { capture: true, passive: true });
}
