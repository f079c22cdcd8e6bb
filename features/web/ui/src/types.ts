// SPDX-License-Identifier: Apache-2.0
// The API's responses: the generated results, shorter names for some, and the responses that are no method's result.
import {
  Changes, ClusterStatus, Event, JobId, Json, NetworkOverview, Node, PointJobId, PowerOperation, ProjectAmounts, ProjectOverview,
  Results, VmStatus, VolumeStatus,
} from './results';

export * from './results';

export type ClusterEvent = Event;
export type ClusterNode = Node;
export type Network = NetworkOverview;
export type Power = PowerOperation;
export type Project = ProjectOverview;
export type Status = ClusterStatus;
export type Vm = VmStatus;
export type Volume = VolumeStatus;

export type MethodName = keyof Results;
/** The methods whose result is `T`. */
export type MethodOf<T> = { [M in MethodName]: [Results[M], T] extends [T, Results[M]] ? M : never }[MethodName];
/** The methods that have a dry run. */
export type Previewable = { [M in MethodName]: `dry_run.${M}` extends MethodName ? M : never }[MethodName];
/** The methods that start a job. A result with nothing but a warning fits `PointJobId` too, so the key is asked for. */
export type JobMethod = { [M in MethodOf<JobId> | MethodOf<PointJobId>]: 'id' extends keyof Results[M] ? M : never }[
  MethodOf<JobId> | MethodOf<PointJobId>];
/** What the result of a change, or of its dry run, says about consequences. */
export type Plan = Pick<Changes, 'effects' | 'effects_omitted' | 'warning'>;

export type Role = 'viewer' | 'auditor' | 'operator' | 'admin';
export type Labels = Record<string, string>;

/** `node` serves the page. The status may come from another one, the leader. */
export interface Session { user: string; role: Role | 'member'; auditor?: boolean; projects: Record<string, Role>; node: string }

export type Quota = keyof ProjectAmounts;

/** The subset of JSON Schema that `kedge schema` prints. */
export interface Schema {
  type?: string | string[]; title?: string; description?: string; default?: Json; const?: string; enum?: string[];
  format?: string; pattern?: string; minimum?: number; maximum?: number; maxItems?: number; maxProperties?: number;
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
