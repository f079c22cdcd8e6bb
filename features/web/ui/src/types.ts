// SPDX-License-Identifier: Apache-2.0
// The parts of the API's responses that the UI reads. docs/internals/wire.md defines them.

export type Role = 'viewer' | 'auditor' | 'operator' | 'admin';
export type Json = string | number | boolean | null | undefined | Json[] | Doc;
export interface Doc { [key: string]: Json }
export type Labels = Record<string, string>;

/** `node` serves the page. The status may come from another one, the leader. */
export interface Session { user: string; role: Role | 'member'; auditor?: boolean; projects: Record<string, Role>; node: string }

/** A member of projects gets only the fields up to `leaving`. */
export interface ClusterNode {
  id: number; name: string; state: string; role: string; address: string; zone: string; leader: boolean; leaving?: boolean; vms: number;
  labels?: Labels; sleep?: string;
  memory_bytes: number; memory_free_bytes: number; cpus: number; accel: string; agent_version: string | null;
  disk_free_bytes: number; disk_room_bytes: number; disk_promised_bytes: number; problems: string[];
  takeover_wait_ms?: number; unreliable?: string | null;
}

export interface Migration {
  from: string; to: string; state: 'queued' | 'syncing' | 'copying' | 'switching' | 'done' | 'failed'; percent: number;
  reason: string | null; pause_ms: number | null; duration_ms: number | null;
}

export interface Vm {
  name: string; project?: string; uuid: string; want: string; state: string; node: string | null; reason: string; settled: boolean;
  program_ended?: boolean; fails: number; guest?: string;
  deleting: boolean; isolated?: boolean; generation: number; vcpus: number; memory_bytes: number; priority: number;
  answers_at: string | null; since: string; next_start: string | null; description?: string | null; labels?: Labels;
  networks?: { network: string; mac?: string; address?: string }[] | null; migration?: Migration | null;
  firmware?: string | null; 'secure-boot'?: boolean | null; tpm?: boolean | null; devices?: string | null;
  'shutdown-timeout'?: string | null;
  cdrom?: string[] | null; passthrough?: string[] | null; container?: { image?: string; digest?: string } | null;
}

export interface Replica {
  node: string; state: string; primary: boolean; behind_bytes: number | null; seconds_left?: number;
  kept: boolean; reachable?: boolean; half_resynced?: boolean; problem: string | null;
}

export interface Volume {
  name: string; project?: string; size: number; grow_to: number | null; vm: string | null; exported: boolean; export_node?: string;
  image: string | null; encrypted?: boolean; filling: boolean; restoring?: { absent_bytes?: number; remaining_ms?: number };
  replicas_wanted: number; replicas: Replica[]; problem: string | null;
  attachment?: { owner: string; serial: string; plugged: boolean }; detaching?: boolean;
  active?: { bytes: number; size: number; limit_bytes: number };
  scrub?: { running: boolean; at_bytes: number; bad_blocks: number; passes: number };
  description?: string | null; labels?: Labels;
}

/** With `node` or `window`, it follows from the silence of that node, or from that maintenance window. */
export interface Silence { code: string; object: string; until: string; by: string; reason: string; node?: string; window?: string }

export interface Alert {
  code: string; severity: 'warning' | 'critical'; object: string; text: string; since: string | null;
  remedy: string | null; silence?: Silence; symptom_of?: string; caused_by?: { code: string; object: string };
}

export interface Power { operation: 'shutdown' | 'reboot'; is_update?: boolean; stays_off?: boolean; active: boolean; text: string }

export interface Status {
  cluster: string; id: string; node: string; quorum: boolean; may_fail: string | null; level?: number;
  nodes: ClusterNode[]; vms: Vm[]; volumes: Volume[]; alerts: Alert[]; silences?: Silence[]; power?: Power | null;
}

export interface ClusterEvent { id: number; time: string; kind: string; object: string; text: string }

export interface Network {
  name: string; vms: string[]; managed?: boolean; subnet?: string | null; encrypt?: boolean;
  description?: string | null; labels?: Labels;
  nodes: { node: string; device: string | null; vlan: number | null; problem: string | null }[];
}

export interface Image {
  name: string; project?: string; digest: string; format: string; size: number; bytes: number; copies_wanted: number;
  nodes: string[]; created: string;
}

export type Quota = 'vms' | 'vcpus' | 'memory' | 'disk';
export interface Project {
  name: string; defined: boolean; description: string; used: Record<Quota, number>; quota: Record<Quota, number | null>;
}

/** Also a scheduled backup or a migration, which has no `id` and no `actor`. */
export interface Job {
  id: string; kind: string; object: string; summary: string; state: string; node: string | null; attempt: number;
  error: string | null; warning: string | null; actor: string; created: string; updated: string;
  done_bytes?: number; total_bytes?: number; percent?: number; waiting?: string;
}

export interface Phase { name: string; start_ms: number; duration_ms: number | null }
export interface Failover { vm: string; from: string | null; to: string; time: string; phases: Phase[] }

export interface Series { name: string; unit: string; node?: string; values: (number | null)[]; peaks?: (number | null)[] }
export interface History { start: number; step_sec: number; series: Series[] }
export type Waits = Partial<Record<'cpu_wait' | 'cpu_throttled' | 'disk_throttled' | 'disk_latency', number | null>> & { waits_for?: string | null };
export interface Top {
  vms: (Waits & { name: string; cpu: number | null; dropped_inbound?: number; dropped_outbound?: number; spoofed_frames?: number })[];
  nodes: { name: string; cpu: number | null; memory_used_bytes: number | null }[];
  volumes?: { name: string; allocated_bytes: number | null }[];
}

export interface Resource {
  name: string; project?: string; uid: number | null; revision: number | null; spec: Doc; status: Doc; used_by: { kind: string; name: string }[];
  health?: { state: 'ready' | 'progressing' | 'failed'; reason: string | null };
}

export interface Effect { effect: string; kind: string; name: string; text: string }
export interface Plan { effects?: Effect[]; effects_omitted?: number; warning?: string }

export interface Change {
  kind: string; name: string; action: 'create' | 'update' | 'none'; restart?: boolean; networks?: string[];
  fields?: { field: string; from: string | null; to: string | null; counts: string }[];
  taken?: { disk: string; volume: string; firmware?: boolean }[];
}

/** The subset of JSON Schema that `kedge schema` prints. */
export interface Schema {
  type?: string | string[]; title?: string; description?: string; default?: Json; const?: string; enum?: string[];
  pattern?: string; minimum?: number; maximum?: number; maxItems?: number; maxProperties?: number;
  required?: string[]; properties?: Record<string, Schema>; items?: Schema; anyOf?: Schema[]; writeOnly?: boolean;
  'x-kedge-immutable'?: boolean; 'x-kedge-computed'?: boolean; 'x-kedge-multiline'?: boolean;
  'x-kedge-refers-to'?: string; 'x-kedge-example'?: string;
}

export interface Parameter { name: string; type: string; required?: boolean; description: string }
export interface Action { name: string; role: Role; projects?: boolean; verb?: string; description?: string; parameters?: Parameter[] }

export interface Kind {
  kind: string; path: string; description: string; columns: string[];
  roles: { read: Role; write: Role; project_read: boolean; project_write: boolean };
  actions: Action[]; schema: Schema;
}
