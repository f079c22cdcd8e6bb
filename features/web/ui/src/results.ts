// SPDX-License-Identifier: Apache-2.0
// The results of the API's methods. Generated from their tables (docs/internals/results.md); do not edit.

export type Json = string | number | boolean | null | undefined | Json[] | Doc;
export interface Doc { [key: string]: Json }

export type Change = {
  kind: string; name: string; action: 'create' | 'update' | 'none'; fields?: ChangedField[]; restart?: boolean;
  taken?: TakenVolume[]; deleted_uuid?: string; networks?: string[];
};

export type ChangedField = {
  field: string; from: string | null; to: string | null; counts: 'at once' | 'next start' | 'never';
};

export type Changes = {
  source?: string; changes: Change[]; prunes?: string[]; partial?: boolean; warning?: string; effects?: Effect[];
  effects_omitted?: number;
};

export type Document = {
  kind: string; name: string; project: string; uid: number | null; revision: number | null; owner: Reference | null;
  text: string;
};

export type DocumentList = {
  documents: Document[]; next: string | null; outdated?: boolean;
};

export type DryRun = {
  dry_run: boolean; effects?: Effect[]; effects_omitted?: number; warnings?: string[]; manual?: string[];
};

export type Effect = {
  effect: string; kind: string; name: string; text: string;
};

export type Health = {
  state: 'ready' | 'progressing' | 'failed'; reason: string | null;
  needs: 'restart' | 'resume' | 'others' | 'repair' | null; revision: number | null;
};

export type HealthList = {
  objects: ObjectHealth[]; outdated?: boolean;
};

export type Impact = {
  effects?: Effect[]; effects_omitted?: number; outdated?: boolean;
};

export type Job = {
  id: string; kind: string; object: string; project: string | null; summary: string;
  state: 'pending' | 'running' | 'succeeded' | 'failed' | 'cancelled'; node: string | null; attempt: number;
  done_bytes?: number; total_bytes?: number; point_time?: string; waiting?: string; error: string | null;
  warning: string | null; result?: string; actor: string; created: string | null; updated: string | null;
  next_attempt: string | null;
};

export type JobDetails = {
  job: Job; outdated?: boolean;
};

export type JobId = {
  id: string;
};

export type JobList = {
  jobs: Job[]; outdated?: boolean;
};

export type NodeDrain = {
  node: string; vms: number; ended: number; shutdown_timeout_sec: number; recording: boolean; has_lease: boolean;
  migrated: string[]; restarted: RestartedVm[]; migrating: string | null; outdated?: boolean;
};

export type NodeReference = {
  kind: string; name: string; text: string;
};

export type NodeRemoval = {
  node: string; up: boolean; down: boolean; leaving: boolean; obstacle: string | null;
  step: 'copy' | 'drain' | 'hand-over' | 'remove'; progress: string; nodes_left: number;
  reduced_volumes: ReducedVolume[]; references: NodeReference[]; effects?: Effect[]; effects_omitted?: number;
  outdated?: boolean;
};

export type ObjectHealth = {
  kind: string; name: string; revision: number; health: Health;
};

export type ReducedVolume = {
  name: string; replicas_wanted: number; replicas_left: number;
};

export type Reference = {
  kind: string; name: string;
};

export type Resource = {
  kind: string; name: string; project: string; uid: number | null; revision: number | null; owner: Reference | null;
  used_by: Reference[]; spec: Doc; status: Doc; health: Health; outdated?: boolean;
};

export type ResourceList = {
  resources: Resource[]; next: string | null; outdated?: boolean;
};

export type RestartedVm = {
  vm: string; reason: string;
};

export type TakenVolume = {
  disk: string; firmware?: boolean; volume: string; used: string | null; created: string | null; age_sec: number;
};

export type VmStarted = {
  warning?: string;
};

export interface Results {
  'access.list': Record<string, never>; 'advice.list': Record<string, never>; 'alert.silence': Record<string, never>;
  'alert.unsilence': Record<string, never>; 'api.describe': Record<string, never>; 'apply': Changes;
  'audit.list': Record<string, never>; 'audit.verify': Record<string, never>;
  'availability.report': Record<string, never>; 'backup-target.test': Record<string, never>;
  'backup.adopt': Record<string, never>; 'backup.clone': Record<string, never>;
  'backup.destroy': Record<string, never>; 'backup.drill': Record<string, never>;
  'backup.export': Record<string, never>; 'backup.export_key': Record<string, never>;
  'backup.fetch': Record<string, never>; 'backup.files': Record<string, never>;
  'backup.forget': Record<string, never>; 'backup.list': Record<string, never>;
  'backup.points': Record<string, never>; 'backup.prune': Record<string, never>;
  'backup.release': Record<string, never>; 'backup.restore': Record<string, never>;
  'backup.rollback': Record<string, never>; 'backup.run': Record<string, never>;
  'backup.verify': Record<string, never>; 'balance.apply': Record<string, never>;
  'balance.show': Record<string, never>; 'capacity.forecast': Record<string, never>;
  'capacity.show': Record<string, never>; 'capacity.simulate': Record<string, never>;
  'cert.list': Record<string, never>; 'cert.pin': Record<string, never>; 'cert.record': Record<string, never>;
  'cert.revoke': Record<string, never>; 'cert.rotate_ca': Record<string, never>;
  'compliance.assess': Record<string, never>; 'compliance.fixes': Record<string, never>;
  'compliance.results': Record<string, never>; 'compliance.scan': Record<string, never>;
  'compliance.summary': Record<string, never>; 'compliance.vulnerabilities': Record<string, never>;
  'delete': Record<string, never>; 'directory-user.reset': Record<string, never>;
  'directory-user.unlock': Record<string, never>; 'disk.close': Record<string, never>;
  'disk.io': Record<string, never>; 'disk.open': Record<string, never>; 'disk.status': Record<string, never>;
  'dry_run.alert.silence': DryRun; 'dry_run.alert.unsilence': DryRun; 'dry_run.backup.adopt': DryRun;
  'dry_run.backup.clone': DryRun; 'dry_run.backup.destroy': DryRun; 'dry_run.backup.drill': DryRun;
  'dry_run.backup.export': DryRun; 'dry_run.backup.export_key': DryRun; 'dry_run.backup.forget': DryRun;
  'dry_run.backup.prune': DryRun; 'dry_run.backup.release': DryRun; 'dry_run.backup.restore': DryRun;
  'dry_run.backup.rollback': DryRun; 'dry_run.backup.run': DryRun; 'dry_run.backup.verify': DryRun;
  'dry_run.cert.pin': DryRun; 'dry_run.cert.record': DryRun; 'dry_run.cert.revoke': DryRun;
  'dry_run.cert.rotate_ca': DryRun; 'dry_run.compliance.scan': DryRun; 'dry_run.delete': DryRun;
  'dry_run.directory-user.reset': DryRun; 'dry_run.directory-user.unlock': DryRun;
  'dry_run.encryption.rewrap': DryRun; 'dry_run.fleet-rollout.approve': DryRun; 'dry_run.fleet-rollout.retry': DryRun;
  'dry_run.fleet-site.token': DryRun; 'dry_run.fleet.cancel_revocation': DryRun; 'dry_run.fleet.revoke': DryRun;
  'dry_run.image.capture': DryRun; 'dry_run.image.convert': DryRun; 'dry_run.image.download': DryRun;
  'dry_run.image.install': DryRun; 'dry_run.image.rm': DryRun; 'dry_run.incident.annotate': DryRun;
  'dry_run.job.cancel': DryRun; 'dry_run.login.revoke': DryRun; 'dry_run.node.abandon': DryRun;
  'dry_run.node.clear_disk_errors': DryRun; 'dry_run.node.create_pool': DryRun; 'dry_run.node.discard_kept': DryRun;
  'dry_run.node.drain': DryRun; 'dry_run.node.evacuate': DryRun; 'dry_run.node.fence_ack': DryRun;
  'dry_run.node.mount_pool': DryRun; 'dry_run.node.reboot': DryRun; 'dry_run.node.remove': DryRun;
  'dry_run.node.set_aside': DryRun; 'dry_run.node.shutdown': DryRun; 'dry_run.node.sleep': DryRun;
  'dry_run.node.take_back': DryRun; 'dry_run.node.wake': DryRun; 'dry_run.patch-plan.cancel': DryRun;
  'dry_run.pool.import': DryRun; 'dry_run.site.cancel_reboot': DryRun; 'dry_run.site.end_test': DryRun;
  'dry_run.site.failover': DryRun; 'dry_run.site.handover': DryRun; 'dry_run.site.reboot': DryRun;
  'dry_run.site.rebuild': DryRun; 'dry_run.site.resume': DryRun; 'dry_run.site.shutdown': DryRun;
  'dry_run.site.sync': DryRun; 'dry_run.site.test': DryRun; 'dry_run.timing.set': DryRun;
  'dry_run.token.create': DryRun; 'dry_run.token.seed': DryRun; 'dry_run.user.reset_totp': DryRun;
  'dry_run.user.unlock': DryRun; 'dry_run.vm-set.drained': DryRun; 'dry_run.vm.cancel_move': DryRun;
  'dry_run.vm.encrypt': DryRun; 'dry_run.vm.erase': DryRun; 'dry_run.vm.isolate': DryRun; 'dry_run.vm.kill': DryRun;
  'dry_run.vm.move': DryRun; 'dry_run.vm.reconnect': DryRun; 'dry_run.vm.rename': DryRun; 'dry_run.vm.repair': DryRun;
  'dry_run.vm.restart': DryRun; 'dry_run.vm.start': DryRun; 'dry_run.vm.stop': DryRun; 'dry_run.vm.undelete': DryRun;
  'dry_run.volume.attach': DryRun; 'dry_run.volume.detach': DryRun; 'dry_run.volume.encrypt': DryRun;
  'dry_run.volume.export': DryRun; 'dry_run.volume.force': DryRun; 'dry_run.volume.set_aside': DryRun;
  'dry_run.volume.unexport': DryRun; 'dry_run.volume.unlock': DryRun; 'dry_run.volume.verify': DryRun;
  'encryption.recovery_key': Record<string, never>; 'encryption.rewrap': Record<string, never>;
  'encryption.status': Record<string, never>; 'events': Record<string, never>; 'failover.list': Record<string, never>;
  'fleet-link.read': Record<string, never>; 'fleet-rollout.approve': Record<string, never>;
  'fleet-rollout.retry': Record<string, never>; 'fleet-site.call': Record<string, never>;
  'fleet-site.token': Record<string, never>; 'fleet.cancel_revocation': Record<string, never>;
  'fleet.revocations': Record<string, never>; 'fleet.revoke': Record<string, never>;
  'fleet.status': Record<string, never>; 'get': DocumentList; 'image.capture': Record<string, never>;
  'image.catalog': Record<string, never>; 'image.convert': Record<string, never>; 'image.download': JobId;
  'image.have': Record<string, never>; 'image.install': Record<string, never>; 'image.list': Record<string, never>;
  'image.rm': Record<string, never>; 'incident.annotate': Record<string, never>;
  'incident.list': Record<string, never>; 'incident.show': Record<string, never>; 'job.cancel': JobId;
  'job.list': JobList; 'job.show': JobDetails; 'key-provider.test': Record<string, never>;
  'login.end': Record<string, never>; 'login.list': Record<string, never>; 'login.revoke': Record<string, never>;
  'metrics': Record<string, never>; 'metrics.history': Record<string, never>; 'metrics.top': Record<string, never>;
  'network.list': Record<string, never>; 'node.abandon': Record<string, never>; 'node.address': Record<string, never>;
  'node.block_devices': Record<string, never>; 'node.check_updates': Record<string, never>;
  'node.clear_disk_errors': Record<string, never>; 'node.create_pool': Record<string, never>;
  'node.devices': Record<string, never>; 'node.discard_kept': Record<string, never>;
  'node.disks': Record<string, never>; 'node.drain': NodeDrain; 'node.evacuate': Record<string, never>;
  'node.fence_ack': Record<string, never>; 'node.hardware': Record<string, never>;
  'node.last_selftest': Record<string, never>; 'node.list': Record<string, never>; 'node.logs': Record<string, never>;
  'node.mount_pool': Record<string, never>; 'node.packages': Record<string, never>;
  'node.power': Record<string, never>; 'node.reboot': Record<string, never>; 'node.removal': NodeRemoval;
  'node.remove': Record<string, never>; 'node.selftest': Record<string, never>;
  'node.set_aside': Record<string, never>; 'node.show': Record<string, never>; 'node.shutdown': Record<string, never>;
  'node.sleep': Record<string, never>; 'node.start_selftest': Record<string, never>;
  'node.take_back': Record<string, never>; 'node.undrain': NodeDrain; 'node.wake': Record<string, never>;
  'notification.test': Record<string, never>; 'patch-plan.cancel': Record<string, never>;
  'patch-plan.run': Record<string, never>; 'pool.import': Record<string, never>; 'pool.list': Record<string, never>;
  'pool.show': Record<string, never>; 'project.list': Record<string, never>; 'recovery.plan': Record<string, never>;
  'recovery.run': Record<string, never>; 'recovery.skip': Record<string, never>;
  'rehearsal.list': Record<string, never>; 'rehearsal.start': Record<string, never>; 'resource.apply': Changes;
  'resource.get': Resource; 'resource.health': HealthList; 'resource.impact': Impact; 'resource.list': ResourceList;
  'site.cancel_reboot': Record<string, never>; 'site.end_test': Record<string, never>;
  'site.failover': Record<string, never>; 'site.handover': Record<string, never>;
  'site.reboot': Record<string, never>; 'site.rebuild': Record<string, never>;
  'site.rebuild_plan': Record<string, never>; 'site.resume': Record<string, never>;
  'site.show': Record<string, never>; 'site.shutdown': Record<string, never>; 'site.sync': Record<string, never>;
  'site.test': Record<string, never>; 'site.versions': Record<string, never>; 'site.vms': Record<string, never>;
  'source.sync': Record<string, never>; 'stack.list': Record<string, never>; 'status': Record<string, never>;
  'task.list': Record<string, never>; 'timing.set': Record<string, never>; 'timing.show': Record<string, never>;
  'token.create': Record<string, never>; 'token.seed': Record<string, never>; 'usage.report': Record<string, never>;
  'user.activity': Record<string, never>; 'user.change_password': Record<string, never>;
  'user.enrol_totp': Record<string, never>; 'user.new_totp': Record<string, never>;
  'user.password': Record<string, never>; 'user.remove_totp': Record<string, never>;
  'user.reset_totp': Record<string, never>; 'user.set_totp': Record<string, never>;
  'user.token': Record<string, never>; 'user.unlock': Record<string, never>; 'vm-set.drained': Record<string, never>;
  'vm.agent': Record<string, never>; 'vm.cancel_move': Record<string, never>; 'vm.console': Record<string, never>;
  'vm.deleted': Record<string, never>; 'vm.drops': Record<string, never>; 'vm.encrypt': Record<string, never>;
  'vm.erase': Record<string, never>; 'vm.explain': Record<string, never>; 'vm.files': Record<string, never>;
  'vm.inside': Record<string, never>; 'vm.isolate': Record<string, never>; 'vm.isolation': Record<string, never>;
  'vm.kill': Record<string, never>; 'vm.list': Record<string, never>; 'vm.move': Record<string, never>;
  'vm.patch': Record<string, never>; 'vm.reach': Record<string, never>; 'vm.reconnect': Record<string, never>;
  'vm.rename': Record<string, never>; 'vm.repair': Record<string, never>; 'vm.restart': Record<string, never>;
  'vm.screen': Record<string, never>; 'vm.show': Record<string, never>; 'vm.start': VmStarted;
  'vm.stop': Record<string, never>; 'vm.undelete': Record<string, never>; 'volume.attach': Record<string, never>;
  'volume.detach': Record<string, never>; 'volume.encrypt': Record<string, never>;
  'volume.export': Record<string, never>; 'volume.force': Record<string, never>; 'volume.list': Record<string, never>;
  'volume.set_aside': Record<string, never>; 'volume.show': Record<string, never>;
  'volume.unexport': Record<string, never>; 'volume.unlock': Record<string, never>;
  'volume.verify': Record<string, never>; 'web.show': Record<string, never>;
}
