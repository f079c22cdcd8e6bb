// SPDX-License-Identifier: Apache-2.0
// The session, and the cluster's status and events as the watch stream delivers them. A site behind a hub is polled instead,
// and so is the status for the role console.
import { ApiError, call, messageOf, path, rpc, site, socketUrl, whenUnauthorized } from './api';
import { redraw } from './dom';
import { preference, setPreference } from './preferences';
import { ClusterEvent, Doc, Events, FleetOverview, Kind, MethodOf, Role, Session, Status, UserCredential } from './types';

/** Each includes the ones before it, except that an operator is no auditor. */
const ROLES: Role[] = ['viewer', 'auditor', 'operator', 'admin'];
/** Set while this browser's next login must prompt, although the identity provider may have a session. */
export const REAUTHENTICATE = 'reauthenticate';
/** Ends that session. */
const LOGOUT_URL = 'logout-url';
const SILENCE_MS = 4000; // the server sends something every 2 s
const GIVE_UP_MS = 12e3; // longer, so that a large status can still arrive over a slow link
const RETRY_MS = 1000;
const SITE_POLL_MS = 2000;
const HIDDEN_POLL_MS = 60e3;
const ROLES_MS = 30e3;
export const EVENTS_MAX = 1000;

/** Only a local user's session has `totp`. With `required`, it can do nothing but set that up; likewise with `must_change_password`. */
type Login = Session & {
  totp?: 'on' | 'off' | 'required'; idle_timeout_sec?: number; must_change_password?: boolean; password_rule?: string;
  /** The VMs for which the user has the role console. */
  consoles?: string[];
};

function isRestricted(session: Login): boolean {
  return session.totp === 'required' || !!session.must_change_password;
}

/** The fields with which a new VM begins. */
interface Presets {
  memory: string; disk_gib: number; installer: { memory: string };
  windows: { vcpus: string; memory: string; disk_gib: number; fields: Doc };
}

export const state = {
  /** Undefined until the server has responded, null without a session. */
  session: undefined as Login | null | undefined,
  /** Why the login page is shown, or why nothing is. */
  notice: '',
  kinds: [] as Kind[],
  presets: {} as Presets,
  status: undefined as Status | undefined,
  /** Oldest first. */
  events: [] as ClusterEvent[],
  /** Why the earlier events are missing. */
  eventsError: '',
  isLive: false,
  heardAt: 0,
  /** Grows whenever cached responses may be outdated. */
  version: 0,
  /** When this page last changed something. */
  changedAt: 0,
};

interface Frame { status?: Status; events?: ClusterEvent[] }

/** Grows at each disconnection, which outdates the requests in progress. */
let connection = 0;
let rolesReadAt = 0;
let socket: WebSocket | undefined;
let timers: number[] = [];
let eventsWanted = 50;

/** In the whole cluster or, with `orInProject`, in any project. The server decides for each object. */
export function hasRole(role: Role, orInProject = false): boolean {
  if (role === 'auditor') return !!state.session?.auditor || hasRole('admin');
  const needed = ROLES.indexOf(role);
  const held = [state.session?.role, ...orInProject ? Object.values(state.session?.projects ?? {}) : []];
  return needed >= 0 && held.some(other => ROLES.indexOf(other as Role) >= needed);
}

/** The user has roles only in projects. */
export function isMember(): boolean {
  return state.session?.role === 'member';
}

/** The user has no role but console, which reads the status of its VMs and nothing else. */
export function hasOnlyConsoles(): boolean {
  return !!state.session?.consoles && !hasRole('viewer', true);
}

export function presetDiskSize(): string {
  return `${state.presets.disk_gib}GiB`;
}

export function canRead({ roles }: Kind): boolean {
  return hasRole(roles.read, roles.project_read);
}

/** Why no change is possible at the moment, or the empty string. */
export function obstacle(): string {
  if (!state.isLive) return 'Not connected to the cluster';
  return state.status?.quorum ? '' : 'Changes need a quorum';
}

export function kindNamed(name: string): Kind | undefined {
  return state.kinds.find(kind => kind.kind === name);
}

export function invalidate(): void {
  state.version++;
  state.changedAt = Date.now();
  redraw();
}

function addEvents(events: ClusterEvent[]): void {
  const byId = new Map([...state.events, ...events].map(event => [event.id, event]));
  state.events = [...byId.values()].sort((a, b) => a.id - b.id).slice(-EVENTS_MAX);
}

function loadEvents(): void {
  call<Events>('GET', `${path('events')}?stale=true&limit=${eventsWanted}`).then(result => {
    addEvents(result.events);
    state.eventsError = '';
  }, error => state.eventsError = messageOf(error)).finally(redraw); // repeated at the next connection
}

/** The first view needs only the latest events. Views that filter them load the rest. */
export function allEvents(): ClusterEvent[] {
  if (eventsWanted < EVENTS_MAX) {
    eventsWanted = EVENTS_MAX;
    loadEvents();
  }
  return state.events;
}

function disconnect(): void {
  connection++;
  timers.forEach(clearTimeout);
  if (socket) {
    socket.onopen = socket.onmessage = socket.onclose = null;
    socket.close();
  }
  socket = undefined;
  state.isLive = false;
  redraw();
}

function reconnectSoon(): void {
  disconnect();
  timers = [setTimeout(resume, RETRY_MS)];
}

/** At a site, the role is the lesser of the user's and the one that the site has granted. The site enforces that. */
async function loadSession(): Promise<Login> {
  const session = await call<Login>('GET', path('session'), { timeoutMs: GIVE_UP_MS });
  if (!site || isRestricted(session)) return session;
  const { sites } = await call<FleetOverview>('GET', `${path('fleet')}?name=${encodeURIComponent(site)}`, { isForHub: true });
  const granted = sites[0]?.report?.role;
  if (!granted) throw new Error(`The site ${site} is not connected to this hub.`);
  const auditor = (!!session.auditor || session.role === 'admin') && ['auditor', 'admin'].includes(granted);
  const lesser = ROLES.find(role => role === granted || role === session.role) ?? 'viewer';
  return { ...session, projects: {}, auditor, role: lesser === 'auditor' && !auditor ? 'viewer' : lesser };
}

/** A node that loses power closes no connection. If another node has taken over the address, waiting is pointless. */
function noteSilence(): void {
  const own = connection;
  state.isLive = false;
  loadSession().then(({ node }) => own === connection && node !== state.session?.node && reconnectSoon(), () => {});
  redraw();
}

function armWatchdog(): void {
  timers.forEach(clearTimeout);
  timers = [setTimeout(reconnectSoon, GIVE_UP_MS), setTimeout(noteSilence, SILENCE_MS)];
}

/** Roles change when a grant begins or ends. Members of projects do not get those events. */
function refreshRoles(events: ClusterEvent[] = []): void {
  if (Date.now() < rolesReadAt + ROLES_MS && !events.some(event => ['role-grant', 'login-policy'].includes(event.kind))) return;
  rolesReadAt = Date.now();
  loadSession().then(session => {
    if (!state.session || JSON.stringify(session) === JSON.stringify(state.session)) return;
    const wasPolled = hasOnlyConsoles();
    state.session = session;
    if (wasPolled !== hasOnlyConsoles()) watch();
    invalidate();
  }, () => undefined); // the WebSocket notices a lost connection
}

function receive(frame: Frame): void {
  if (frame.events || !state.isLive || (frame.status && frame.status.quorum !== state.status?.quorum)) state.version++;
  if (frame.events) addEvents(frame.events);
  refreshRoles(frame.events);
  state.status = frame.status ?? state.status;
  state.isLive = true;
  state.heardAt = Date.now();
  redraw();
}

async function pollSite(): Promise<void> {
  const own = connection, after = state.events[state.events.length - 1]?.id ?? 0;
  const options = { isUnrepeatable: true, timeoutMs: GIVE_UP_MS };
  try {
    const [status, { events }] = await Promise.all([call<Status>('GET', path('status'), options),
      hasOnlyConsoles() ? {} as Frame : call<Frame>('GET', `${path('events')}?stale=true&after=${after}&limit=${eventsWanted}`, options)]);
    if (own !== connection) return;
    receive({ status, events: events?.length ? events : undefined });
  } catch (error) {
    if (own !== connection) return;
    Object.assign(state, { isLive: false, notice: messageOf(error) });
    redraw();
  }
  pollSiteSoon();
}

/** A tab in the background spares the site's uplink. */
function pollSiteSoon(): void {
  timers = [setTimeout(() => document.hidden && Date.now() < state.heardAt + HIDDEN_POLL_MS ? pollSiteSoon() : pollSite(), SITE_POLL_MS)];
}

function watch(): void {
  disconnect();
  if (site || hasOnlyConsoles()) return void pollSite();
  socket = new WebSocket(socketUrl('watch'));
  socket.onopen = loadEvents;
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    receive(JSON.parse(data) as Frame);
    armWatchdog();
  };
  socket.onclose = reconnectSoon;
  armWatchdog();
}

/** A closed WebSocket does not tell whether the session or the connection was lost, so each attempt checks. */
export async function resume(): Promise<void> {
  try {
    const [session, schema] = await Promise.all([loadSession(), call<{ kinds: Kind[]; presets: Presets }>('GET', path('schema'), { isForHub: true })]);
    Object.assign(state, { session, kinds: schema.kinds, presets: schema.presets, notice: '' });
    rolesReadAt = Date.now();
    if (session.idle_timeout_sec) setPreference(REAUTHENTICATE, 'yes');
    if (isRestricted(session)) disconnect();
    else watch();
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) return;
    state.notice = messageOf(error);
    reconnectSoon();
  }
}

export async function logIn(credentials: Record<string, string>): Promise<void> {
  const { logout_url } = await call<{ logout_url?: string }>('POST', path('session'), { json: credentials, isUnrepeatable: true });
  setPreference(LOGOUT_URL, logout_url ?? '');
  if (credentials.ticket) setPreference(REAUTHENTICATE, '');
  await resume();
}

/** A change of the user's own credentials ends the session, and returns a code for a new one. */
export async function changeCredentials(method: MethodOf<UserCredential>, json: Doc): Promise<void> {
  const { code = '' } = await rpc(method, json, { isUnrepeatable: true, isForHub: true });
  await logIn({ code }).catch(() => {}); // the login page is the fallback
}

export async function logOut(): Promise<void> {
  const url = preference(LOGOUT_URL);
  await call('DELETE', path('session'));
  disconnect();
  setPreference(REAUTHENTICATE, 'yes');
  setPreference(LOGOUT_URL, '');
  // Both leave nothing of the cluster in memory.
  if (url?.startsWith('https://')) location.replace(url);
  else location.reload();
}

whenUnauthorized(() => {
  if (state.session) state.notice = 'Your session has expired. Log in again to continue.';
  else if (state.session === undefined) state.notice = '';
  state.session = null;
  disconnect();
});
