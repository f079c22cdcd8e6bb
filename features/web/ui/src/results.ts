// SPDX-License-Identifier: Apache-2.0
// The results of the API's methods. Generated from their tables (docs/internals/results.md); do not edit.

export type Json = string | number | boolean | null | undefined | Json[] | Doc;
export interface Doc { [key: string]: Json }

export type Abandonment = {
  volumes: StrandedVolume[];
};

export type Access = {
  name: string;
  by: 'password' | 'user-token' | 'login' | 'web-session' | 'certificate' | 'role-grant' | 'identity-provider';
  id: string | null; roles: string; expires: string | null; last_used: string | null; subject: string | null;
  alias: string | null; source: string | null;
};

export type AccessList = {
  access: Access[]; outdated?: boolean;
};

export type ActiveExtents = {
  bytes: number; size: number; limit_bytes: number;
};

export type Advice = {
  kind: 'vm' | 'volume' | 'image'; name: string; finding: 'idle' | 'oversized' | 'starved' | 'unused'; reason: string;
  command: string;
};

export type AdviceList = {
  advice: Advice[]; vms_with_short_history: number; outdated?: boolean;
};

export type Alert = {
  code: string; severity: 'warning' | 'critical'; object: string; project?: string; object_kind?: string;
  text: string; since: string | null; remedy: string | null; caused_by?: Cause; symptom_of?: string;
  silence?: Silence; advisory?: boolean;
};

export type Assessment = {
  site: string; time: string; notice: string; checks: AssessmentCheck[]; manual: number; passed: number;
  failed: number; outdated?: boolean;
};

export type AssessmentCheck = {
  section: string; id: string; pci_dss: string | null; title: string; result: 'passed' | 'failed' | 'manual';
  evidence: string; remedy: string | null;
};

export type Attachment = {
  owner: string; serial: string; plugged: boolean;
};

export type AuditCheck = {
  entries: number; anchored: number; anchors: Json[]; problems: AuditCheckProblem[]; outdated?: boolean;
};

export type AuditCheckProblem = {
  file: string; text: string;
};

export type AuditCopy = {
  bytes: number; outdated?: boolean;
};

export type AuditEntry = {
  seq: number; time: string; node: string; user: string; role: string; source: string; via: string; action: string;
  object: string; detail: string; outcome: string; credential: string; repeats: number; prev: string; hash: string;
};

export type AuditNode = {
  node: string; entries: number; anchored: number;
};

export type AuditProblem = {
  node: string; file: string; copy: boolean; text: string;
};

export type AuditSearch = {
  lines: string; outdated?: boolean;
};

export type AuditTrail = {
  entries: AuditEntry[]; next: string | null; unreachable: AuditUnreachable[]; outdated?: boolean;
};

export type AuditUnreachable = {
  node: string; reason: string;
};

export type AuditVerification = {
  intact: boolean; problems: AuditProblem[]; nodes: AuditNode[]; unreachable: AuditUnreachable[]; outdated?: boolean;
};

export type AvailabilityReport = {
  target: number; rows: MonthlyAvailability[]; outdated?: boolean;
};

export type Backup = {
  vm: string; project: string | null; vm_exists: boolean; target: string; repository: string; scheduled: boolean;
  overdue: boolean; paused_until?: string; next_run: string | null; next_drill: string | null; points: number;
  newest: string | null; stored_bytes: number; failures: number; error: string | null; problem: string | null;
  damage: string | null; hold: string | null; verified: string | null; sampled: string | null;
  verified_since?: string | null; pruned: string | null; prune_failures: number; prune_error: string | null;
  earlier_retention?: string | null; drill: Drill | null; skipped_disks?: string[];
};

export type BackupApplied = {
  index: number;
};

export type BackupKey = {
  target: string; key: string;
};

export type BackupList = {
  backups: Backup[]; uncovered?: Uncovered[]; outdated?: boolean;
};

export type BackupPause = {
  policies: string[]; until?: string;
};

export type BackupPolicyStatus = {
  paused_until?: string; paused_by?: string; pause_reason?: string;
};

export type BackupRelease = {
  released: number;
};

export type BackupTargetStatus = {
  key_saved: boolean; problem: string | null; measured?: string; total_bytes?: number; free_bytes?: number;
  recycle_bin?: string | null; bucket?: BucketRules; limit_in_hours?: number;
};

export type BalanceMove = {
  vm: string; from: string; to: string; reason: string; command: string; text: string; replica_from: string | null;
  replica_to: string | null;
};

export type BalanceNode = {
  name: string; available: boolean; load: number | null; load_after: number | null; temperature: number | null;
  overheating: boolean; replicas: number; spare: boolean; needed_because: string | null;
  overloaded_because: string | null;
};

export type BalancePlan = {
  mode: string; strategy: string; threshold: number; partial: boolean; deferred: boolean; nodes: BalanceNode[];
  moves: BalanceMove[]; replica_moves: BalanceMove[]; has_reserve_after: boolean; applying: boolean;
  moving: string | null; waiting: string | null; moved: number; failure: string | null; outdated?: boolean;
};

export type BlockDevice = {
  id: string; name: string; parent: string | null; size_bytes: number; model: string | null; serial: string | null;
  content: string | null; label: string | null; use: string | null;
};

export type BlockDeviceList = {
  disks: BlockDevice[]; change: DiskChange | null; outdated?: boolean;
};

export type BucketRules = {
  summary: string; lifecycle_readable: boolean; expiry_rule: string | null; expiry_days?: number; versions: boolean;
  versions_days?: number; versions_erasable: boolean; lock_days?: number; lock_mode?: string; lock_extended: boolean;
  credentials_expire?: string;
};

export type BudgetStatus = {
  spent: number | null;
};

export type CaRotation = {
  rotations: number;
};

export type Capacity = {
  nodes: NodeCapacity[]; zones: ZoneCapacity[]; n_plus_1: boolean; failover: 'yes' | 'unverified' | 'no';
  may_fail: string; waiting_vms: number; admission: string; outdated?: boolean;
};

export type CapacityForecast = {
  start: number; step_sec: number; history_hours_min: number; resources: ResourceForecast[]; outdated?: boolean;
};

export type Catalog = {
  images: CatalogImage[]; outdated?: boolean;
};

export type CatalogImage = {
  name: string; description: string; directory: string; file: string; checksums: string;
};

export type Cause = {
  code: string; object: string;
};

export type CertificateAuthority = {
  id: string | null; expires: string | null; rotations: number; rotation: 'complete' | 'replacing' | 'waiting' | null;
};

export type CertificateEntry = {
  kind: 'node' | 'witness' | 'admin' | 'user'; id: string | null; name: string; role: string | null;
  project: string | null; node: string | null; state: 'valid' | 'expired' | 'revoked' | 'old-ca' | 'unpinned';
  expires: string | null;
};

export type CertificateList = {
  ca: CertificateAuthority; certificates: CertificateEntry[]; outdated?: boolean;
};

export type CertificateRevoked = {
  id: string | null; name: string;
};

export type Change = {
  kind: string; name: string; action: 'create' | 'update' | 'none'; fields?: ChangedField[]; restart?: boolean;
  taken?: TakenVolume[]; deleted_uuid?: string; networks?: string[];
};

export type ChangedField = {
  field: string; from: string | null; to: string | null; counts: 'at once' | 'next start' | 'never' | 'first boot';
};

export type Changes = {
  source?: string; changes: Change[]; prunes?: string[]; partial?: boolean; warning?: string; effects?: Effect[];
  effects_omitted?: number;
};

export type ClearedDiskErrors = {
  cleared: number; outdated?: boolean;
};

export type CliLogin = {
  id: string; user: string; source: string; created: string; expires: string; last_used: string;
};

export type CliLogins = {
  fingerprint: string; addresses: string[]; logins: CliLogin[]; outdated?: boolean;
};

export type ClusterStatus = {
  cluster: string; id: string; term: number; leader: string | null; quorum: boolean; removed: boolean; nodes: Node[];
  vms: VmStatus[]; volumes: VolumeStatus[]; problems: string[]; alerts: Alert[]; silences?: ListedSilence[];
  survives_node_failure?: boolean; failover?: 'yes' | 'unverified' | 'no' | null; may_fail: string | null;
  survives_failure_of?: string[]; only_voter?: string | null; node: string; applied: number; hash?: number;
  level: number; timing: string; level_rises: string | null; level_waits_for: string[]; power?: PowerOperation | null;
  stale: boolean; outdated?: boolean;
};

export type ComplianceResult = {
  kind: string; name: string; project: string | null; result: 'passed' | 'violated' | 'exempted' | 'unchecked';
  evidence: string; skipped_disks?: string[]; exempt_until: string | null; exemption_reason: string | null;
};

export type ComplianceResultList = {
  results: ComplianceResult[]; next: string | null; outdated?: boolean;
};

export type ComplianceSummary = {
  policies: number; violations: number; exempted: number; outdated?: boolean;
};

export type ConsoleOutput = {
  node: number; after: number; modified_ms: number; data: string; outdated?: boolean;
};

export type ContainerFiles = {
  files_disk: string; former_root: string; has_data_disk: boolean; is_root_older: boolean; is_former_needed: boolean;
  is_current: boolean; has_runtime: boolean; encrypts: boolean; outdated?: boolean;
};

export type DeletedVm = {
  name: string; uuid: string; project: string; deleted: string | null; deleted_by: string; run: boolean;
  obstacle: string | null; erase_snapshots: boolean; volumes: DeletedVolume[]; erase_at: string | null;
};

export type DeletedVmList = {
  available: boolean; vms: DeletedVm[]; omitted: number; outdated?: boolean;
};

export type DeletedVolume = {
  name: string; size: number; erase: boolean;
};

export type DeviceOnNode = {
  node: string; available: boolean; problem: string | null;
};

export type DeviceStatus = {
  vm: string | null; nodes: DeviceOnNode[];
};

export type DirectoryAccount = {
  name: string; user?: string;
};

export type DirectoryUserStatus = {
  user: string | null; totp: boolean;
  state: 'active' | 'locked' | 'inactive' | 'must-change' | 'unchecked' | 'disabled' | 'no-password' | 'not-a-sid';
  last_login: string | null; locked_until: string | null;
};

export type DiskChange = {
  pool: string; disk: string; state: 'running' | 'done' | 'failed'; error: string | null; outdated?: boolean;
};

export type DiskExchange = {
  taken: number; data: string; ended: boolean; outdated?: boolean;
};

export type DiskHealth = {
  name: string; model: string | null; serial: string | null; has_volumes: boolean; has_state: boolean;
  health: 'unknown' | 'ok' | 'warning' | 'degraded' | 'failed'; problem: string | null; failed_in?: string;
  health_age_sec: number | null; temperature_celsius: number | null; wear_percent: number | null;
  bad_sectors: number | null;
};

export type DiskStream = {
  node: string; stream: number; outdated?: boolean;
};

export type DiskStreamStatus = {
  ready: boolean; frozen: boolean; window: number; disks: StreamDisk[]; outdated?: boolean;
};

export type Document = {
  kind: string; name: string; project: string; uid: number | null; revision: number | null; owner: Reference | null;
  text: string;
};

export type DocumentList = {
  documents: Document[]; next: string | null; outdated?: boolean;
};

export type DomainController = {
  url: string; state: 'ready' | 'checking' | 'failing'; error: string | null;
};

export type DrainBlocker = {
  vm: string; reason: string;
};

export type Drill = {
  passed: string; restore_ms: number; boot_ms: number; goal_ms: number;
};

export type DroppedPacket = {
  nic: number; network: string; age_seconds: number; direction: string; protocol: string | null; source: string;
  destination: string | null; port: number | null;
  reason: 'rule' | 'no-rule' | 'priority-tag' | 'mac' | 'vlan' | 'address' | 'foreign-address' | 'bandwidth' | 'trusts-node';
  rule: number | null; text: string;
};

export type DroppedPacketList = {
  name: string; drops: DroppedPacket[]; outdated?: boolean;
};

export type DryRun = {
  dry_run: boolean; retention?: string; effects?: Effect[]; effects_omitted?: number; warnings?: string[];
  manual?: string[];
};

export type Effect = {
  effect: string; kind: string; name: string; text: string; field?: string;
};

export type EncryptionGroup = {
  'any-of': string[];
};

export type EncryptionJob = {
  id: string; volume: string; overwrite?: 'in-place' | 'flash' | 'copy-on-write' | 'unknown';
};

export type EncryptionJobs = {
  jobs: EncryptionJob[]; unencrypted_snapshots: string | null;
};

export type EncryptionNode = {
  name: string; state: 'plaintext' | 'waiting' | 'converting' | 'joining' | 'encrypted'; up: boolean;
  checked: boolean; follows_policy: boolean; can_unlock: boolean; recovery_key_id: string; problem: string;
  depends_on: string[]; providers: EncryptionProvider[]; unencrypted?: UnencryptedFiles;
};

export type EncryptionPolicyStatus = {
  active: boolean;
};

export type EncryptionProvider = {
  name: string; state: 'ok' | 'unreachable' | 'refused' | 'rejected'; has_slot: boolean; opens: boolean;
  error: string;
};

export type EncryptionState = {
  state: 'off' | 'enabling' | 'active'; require: EncryptionGroup[]; recovery_key_id: string;
  recovery_public_key: string; new_volumes: 'encrypted' | 'plain'; unencrypted_volumes: string[];
  unencrypted_snapshots: string[]; unencrypted_images?: string[]; unencrypted_boot_files?: string[];
  nodes: EncryptionNode[]; outdated?: boolean;
};

export type Event = {
  id: number; time: string; kind: string; object: string; text: string; actor: string | null; project: string | null;
  uid: number | null;
};

export type EventSelection = {
  kind: string | null; name: string | null; uid: number | null; before?: number; since: string | null;
  until: string | null; is_past: boolean;
};

export type Events = {
  events: Event[]; selection?: EventSelection; outdated?: boolean;
};

export type Failover = {
  vm: string; from: string | null; to: string; time: string; phases: FailoverPhase[];
};

export type FailoverList = {
  failovers: Failover[]; outdated?: boolean;
};

export type FailoverPhase = {
  name: 'lease-expiry' | 'takeover' | 'start' | 'boot'; start_ms: number; duration_ms: number | null;
};

export type FailureCost = {
  failover: 'yes' | 'unverified' | 'no'; cause: string | null; standby: string | null; quorum: boolean;
  stopped_vms: number; shortfall_bytes: number; overcommitted: string | null;
};

export type FailureOutcome = {
  name: string; outcome: 'restarts' | 'stops' | 'freezes' | 'preempted'; from: string | null; to: string | null;
  reason: string | null; failover: 'yes' | 'unverified' | 'no';
};

export type FailureSimulation = {
  failed: string[]; quorum: boolean; tolerated: boolean; failover: 'yes' | 'unverified' | 'no'; cause: string | null;
  standby: string | null; overcommitted: string | null; vms: FailureOutcome[]; outdated?: boolean;
};

export type FileCopies = {
  nodes: number; nodes_down: number; copies: number[]; outdated?: boolean;
};

export type FixPrecondition = {
  kind: string; name: string; revision: number;
};

export type FleetCompliance = {
  policies: number; violations: number; exempted: number;
};

export type FleetLinkStatus = {
  state: 'connected' | 'connecting' | 'unknown'; error: string | null; hub_addresses?: string;
};

export type FleetMonth = {
  month: string; lowest: number; vm: string | null; vms: number; missed: number; interruptions: number;
  incidents: number;
};

export type FleetOutcome = {
  name: string; state: 'pending' | 'soaking' | 'passed' | 'refused' | 'alerted' | 'unknown'; reason: string | null;
  previous?: string; drift?: string;
};

export type FleetOverview = {
  sites: FleetSiteOverview[]; next: string | null; rollouts: FleetRolloutOverview[]; outdated?: boolean;
};

export type FleetPiece = {
  size: number; data: string; outdated?: boolean;
};

export type FleetReport = {
  role: string; delegate_identity: boolean; delegate_secrets: boolean; versions: string; nodes: number;
  nodes_up: number; nodes_asleep: number; vms: number; vms_running: number; vms_not_up: number; alerts: number;
  alert: string | null; backups: 'ok' | 'failing' | 'none'; failover: 'ok' | 'unverified' | 'at-risk' | null;
  risk: string | null; level: number; witnesses?: number; updates: FleetUpdates; scan: FleetScan | null;
  availability: FleetMonth[]; compliance: FleetCompliance | null;
};

export type FleetRevocation = {
  user: string; id: string | null; by: string; created: string; state: 'starting' | 'open' | 'complete' | 'unmatched';
  matched: boolean; counts: FleetRevocationCounts; sites?: FleetRevocationSite[];
};

export type FleetRevocationCounts = {
  pending: number; offline: number; refused: number; outdated: number; failed: number; ended: number;
  unmatched: number; removed: number;
};

export type FleetRevocationList = {
  revocations: FleetRevocation[]; outdated?: boolean;
};

export type FleetRevocationSite = {
  name: string | null;
  state: 'pending' | 'offline' | 'refused' | 'outdated' | 'failed' | 'ended' | 'unmatched' | 'removed';
  logins: number; sessions: number; tokens: number; id: string | null; reason: string | null;
};

export type FleetRolloutOverview = {
  name: string; revision: number; state: 'running' | 'paused' | 'stopped' | 'complete'; ring: number | null;
  revert: boolean; next_window: string | null; sites: number; passed: number; failed: number;
  awaits_approval: boolean; blocked: boolean; reason: string | null; next_run?: string;
};

export type FleetRolloutStatus = {
  rebuilt?: string; state?: 'running' | 'stopped' | 'complete'; ring?: number; reason?: string | null;
  awaits_approval?: boolean; blocked?: boolean; tolerate?: number; proven_revision?: number; lacks_values?: boolean;
  lacks_sites?: boolean; has_rival?: boolean; site?: string; site_digest?: number; version?: number;
  revision?: number; proven: number; id?: number; epoch?: number; runs?: number; proven_runs?: number;
  schedule?: number; due?: number; run_ring?: number; run_version?: string; proven_version?: string;
  digests?: number[];
};

export type FleetScan = {
  clean: number; vulnerable: number; unknown: number;
};

export type FleetSiteOverview = {
  name: string; ring: number; health: 'ok' | 'warning' | 'critical' | 'offline' | 'unenrolled'; seen: string | null;
  labels: Record<string, string>; report: FleetReport | null; rollouts: FleetOutcome[];
  problems?: ('offline' | 'critical' | 'nodes' | 'rollout' | 'drift' | 'witness' | 'revocation' | 'replaced' | 'backups' | 'failover' | 'update' | 'version' | 'address')[];
};

export type FleetSiteResponse = {
  outdated?: boolean;
};

export type FleetSiteStatus = {
  state: 'enrolled' | 'unenrolled'; secrets?: string[]; replaced?: boolean;
};

export type FleetToken = {
  token: string; expires: string;
};

export type FleetUpdates = {
  pending: number | null; security: number | null; reboots: number;
};

export type GuestAgentAnswer = {
  answer: string; outdated?: boolean;
};

export type GuestFileSystem = {
  mount: string; type: string | null; serial: string | null; used_bytes: number; total_bytes: number;
  space: 'fine' | 'low' | 'full';
};

export type GuestLogin = {
  user: string; outdated?: boolean;
};

export type Health = {
  state: 'ready' | 'progressing' | 'failed'; reason: string | null;
  needs: 'restart' | 'resume' | 'others' | 'repair' | null; revision: number | null; awaits_turn?: boolean;
};

export type HealthList = {
  objects: ObjectHealth[]; outdated?: boolean;
};

export type HistorySeries = {
  name: string; unit: 'ratio' | 'bytes' | 'bytes_per_second' | 'seconds' | 'count'; node?: string;
  values: (number | null)[]; peaks?: (number | null)[];
};

export type HostDevice = {
  type: 'usb' | 'pci'; id: string; port: string | null; address: string | null; serial: string | null;
  driver: string | null; iommu_group: string | null; description: string | null; device: string | null;
};

export type HostDeviceList = {
  hardware: HostDevice[]; outdated?: boolean;
};

export type HostInterface = {
  name: string; type: string; state: 'up' | 'down' | 'no-carrier'; mac: string | null; mtu: number;
  speed_mbit: number | null; addresses: string[]; member_of: string | null; parent: string | null;
  vlan: number | null; bond_mode: string | null;
};

export type HostUpdateStatus = {
  state: 'new' | 'checking' | 'downloading' | 'waiting' | 'installing' | 'done' | 'failed' | 'idle' | 'unknown';
  target: string | null; remaining: string[]; error: string | null; next_run: string | null; left_out: string | null;
};

export type IdentityProviderStatus = {
  type?: 'oidc' | 'ldap'; state?: 'ready' | 'checking' | 'failing' | 'disabled'; node?: string; error?: string | null;
  keys?: number; keys_fetched?: string | null; device_flow?: boolean; controllers?: DomainController[];
};

export type Image = {
  name: string; project: string | null; digest: string; format: string; size: number; bytes: number;
  copies_wanted: number; nodes: string[]; created: string; volumes?: string;
};

export type ImageList = {
  images: Image[]; upload_project: string | null; outdated?: boolean;
};

export type ImageSourceStatus = {
  state: 'ready' | 'pending' | 'downloading' | 'failed'; job: string | null; error?: string | null;
  reason?: string | null;
};

export type Impact = {
  effects?: Effect[]; effects_omitted?: number; outdated?: boolean;
};

export type ImportPlacement = {
  elsewhere?: boolean; encrypted?: boolean;
};

export type ImportedFiles = {
  id: string; name: string; action: 'created' | 'continued' | 'resynced' | 'kept' | 'refused'; text: string;
};

export type Incident = {
  id: number;
  cause: 'stop' | 'restart' | 'patch' | 'migration' | 'drain' | 'site-shutdown' | 'no-node' | 'start-failed' | 'exit' | 'unhealthy' | 'reset' | 'evicted' | 'disk' | 'frozen' | 'node-lost' | 'node-power' | 'site-power';
  planned: boolean; severity: 'warning' | 'critical' | null; can_be_annotated: boolean; note: IncidentNote | null;
  title: string; advice: string | null; start: string; end: string | null; duration_ms: number; vms: string[];
};

export type IncidentDetails = {
  id: number;
  cause: 'stop' | 'restart' | 'patch' | 'migration' | 'drain' | 'site-shutdown' | 'no-node' | 'start-failed' | 'exit' | 'unhealthy' | 'reset' | 'evicted' | 'disk' | 'frozen' | 'node-lost' | 'node-power' | 'site-power';
  planned: boolean; severity: 'warning' | 'critical' | null; can_be_annotated: boolean; note: IncidentNote | null;
  title: string; advice: string | null; start: string; end: string | null; duration_ms: number; vms: string[];
  interruptions: Interruption[]; timeline: IncidentMoment[];
};

export type IncidentList = {
  incidents: Incident[]; more: boolean; outdated?: boolean;
};

export type IncidentMoment = {
  time: string; offset_ms: number; vm: string; text: string;
};

export type IncidentNote = {
  text: string; by: string | null; window: string | null; time: string | null;
};

export type IncidentReport = {
  incident: IncidentDetails; outdated?: boolean;
};

export type Interruption = {
  vm: string; uuid: string; project: string; deleted: boolean;
  cause: 'stop' | 'restart' | 'patch' | 'migration' | 'drain' | 'site-shutdown' | 'no-node' | 'start-failed' | 'exit' | 'unhealthy' | 'reset' | 'evicted' | 'disk' | 'frozen' | 'node-lost' | 'node-power' | 'site-power';
  planned: boolean; detail: string | null; from: string | null; to: string | null; start: string;
  uncertainty_ms: number; placed: string | null; booted: string | null; end: string | null;
  ended_by: 'running' | 'network' | 'check' | 'superseded' | null; duration_ms: number;
};

export type IsolationDetails = {
  name: string; isolated: boolean; in_effect: boolean; since: string | null; by: string | null;
  snapshot: string | null; job: string | null; awaits_restore: boolean; has_passthrough: boolean; outdated?: boolean;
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

export type JoinToken = {
  token: string; expires: string; effects?: Effect[]; effects_omitted?: number;
};

export type KeptReplica = {
  name: string; discarded: boolean;
};

export type KeptReplicaList = {
  volumes: KeptReplica[];
};

export type KeyProviderStatus = {
  on_node?: boolean;
};

export type KeyProviderTest = {
  node: string; wrapped: boolean; outdated?: boolean;
};

export type ListedSilence = {
  code: string; object: string; until: string; by: string; reason: string; node?: string; window?: string;
  project?: string;
};

export type LoadBalancerStatus = {
  state: 'pending' | 'ready' | 'empty' | 'degraded' | 'down' | 'standby' | 'unknown'; node: string | null;
  error: string | null; detail?: 'address-taken'; up: number; down: number; backends: ServiceTarget[];
};

export type LoginIndex = {
  index: number;
};

export type LoginLink = {
  code: string; expires: string; outdated?: boolean;
};

export type LoginRevocation = {
  revoked: number; sessions: number; tokens: number; namesake?: string; people: RevokedPerson[];
};

export type LostVolume = {
  name: string; outdated_replicas: string[]; newest_backup: string | null; backup_may_be_newer: boolean;
};

export type MaintenanceWindowStatus = {
  state: 'open' | 'scheduled' | 'ended'; opens: string | null; closes: string | null;
};

export type ManagementAddressStatus = {
  state: 'pending' | 'ready' | 'empty' | 'degraded' | 'down' | 'standby' | 'unknown'; node: string | null;
  error: string | null; detail?: 'address-taken'; url: string;
};

export type Method = {
  name: string; verb: string; kind: string | null; role: string; projects: boolean; internal: boolean;
  dry_run: boolean; summary: string | null; route: string | null; result?: string | null;
  parameters: MethodParameter[];
};

export type MethodList = {
  methods: Method[]; outdated?: boolean;
};

export type MethodParameter = {
  name: string; type: 'string' | 'integer' | 'boolean' | 'binary' | 'array' | 'object'; required: boolean;
  description: string | null;
};

export type MetricsHistory = {
  start: number; step_sec: number; series: HistorySeries[]; outdated?: boolean;
};

export type MetricsTargetStatus = {
  last_success?: string | null; failures?: number; error?: string | null;
};

export type MetricsText = {
  text: string; outdated?: boolean;
};

export type MetricsTop = {
  vms: VmLoad[]; nodes: NodeLoad[]; volumes?: VolumeLoad[]; outdated?: boolean;
};

export type Migration = {
  id: number; from: string | null; to: string | null;
  state: 'syncing' | 'queued' | 'copying' | 'switching' | 'done' | 'failed'; percent: number; reason: string | null;
  pause_ms: number | null; duration_ms: number | null;
};

export type MonthlyAvailability = {
  vm: string; uuid: string; project: string; deleted: boolean; month: string; availability: number;
  meets_target: boolean; interruptions: number; downtime_sec: number; expected_sec: number; planned_sec: number;
  stopped_sec: number; notes: NotedInterruption[]; marked_planned_sec: number;
};

export type NetworkOnNode = {
  node: string; device: string | null; vlan: number | null; problem: string | null;
};

export type NetworkOverview = {
  name: string; project: string | null; nodes: NetworkOnNode[]; vms: string[]; bridge?: string | null;
  uplink?: string | null; vlan?: number | null; managed?: boolean | null; subnet?: string | null;
  number?: number | null; encrypt?: boolean | null; gateway?: boolean | null; dhcp?: boolean | null;
  'managed-range'?: string | null; description?: string | null; labels?: Record<string, string>;
};

export type NetworkOverviewList = {
  networks: NetworkOverview[]; outdated?: boolean;
};

export type NetworkStatus = {
  nodes: NetworkOnNode[];
};

export type Node = {
  name: string; id: number; state: 'up' | 'draining' | 'suspect' | 'down' | 'asleep' | 'waking';
  role: 'voter' | 'standby' | 'witness'; address: string; zone: string; labels: Record<string, string>;
  leaving: boolean;
  sleep: 'awake' | 'arming' | 'copying' | 'draining' | 'powering-off' | 'asleep' | 'waking' | 'missing';
  leader: boolean; vms?: number; memory_bytes?: number; memory_free_bytes?: number; memory_foreign_bytes?: number;
  cpus?: number; accel?: string; best_cpu?: string | null; version?: string;
  guard?: 'realtime' | 'normal' | 'unknown' | 'none'; engine?: boolean; engine_unsound?: boolean;
  agent_version?: string | null; engine_version?: string | null; guard_version?: string | null;
  disk_free_bytes?: number; disk_room_bytes?: number; disk_promised_bytes?: number; applied?: number;
  takeover_wait_ms?: number; unreliable?: string | null; time_us?: number; leased_address?: boolean;
  silent_us?: number | null; problems?: string[];
};

export type NodeAdded = {
  node: number; name: string; role: string; cluster: string; cluster_name: string;
};

export type NodeCapacity = {
  name: string; zone: string; witness: boolean; available: boolean; flapping: boolean; failing: boolean; vms: number;
  vcpus: number; vcpus_max: number; memory_assigned_bytes: number; memory_free_bytes: number;
  disk_unprovisioned_bytes: number; failure: FailureCost;
};

export type NodeCheck = {
  check: string; result: 'ok' | 'unknown' | 'warning' | 'failed'; detail: string; remedy: string | null;
};

export type NodeCheckList = {
  checks: NodeCheck[]; time_us: number; outdated?: boolean;
};

export type NodeDetails = {
  node: Node; drain_blockers?: DrainBlocker[]; departure?: 'safe' | 'pending' | 'blocked';
  departure_reason?: string | null; outdated?: boolean;
};

export type NodeDisks = {
  volumes_disk: string | null; state_disk: string | null; errors: number; has_recent_errors: boolean;
  is_failing: boolean; is_dead: boolean; is_unmounted: boolean; sync_us: number | null; is_slow: boolean;
  unchecked_bytes: number; lacks_checksums: boolean; is_smart_stale: boolean; unused_bytes?: number;
  pools?: PoolHealth[]; devices: DiskHealth[]; outdated?: boolean;
};

export type NodeDrain = {
  node: string; vms: number; ended: number; shutdown_timeout_sec: number; recording: boolean; has_lease: boolean;
  migrated: string[]; restarted: RestartedVm[]; migrating: string | null; outdated?: boolean;
};

export type NodeHardware = {
  vendor: string | null; product: string | null; cpu_model: string | null; cpus: number; system: string | null;
  kernel: string; uptime_sec: number; interfaces: HostInterface[]; outdated?: boolean;
};

export type NodeList = {
  nodes: Node[]; outdated?: boolean;
};

export type NodeLoad = {
  name: string; cpu: number | null; memory_used_bytes: number | null; memory_bytes: number | null;
};

export type NodeLog = {
  node: string; text: string; outdated?: boolean;
};

export type NodePackages = {
  release: string; packages: string; kernel: string; outdated?: boolean;
};

export type NodePower = {
  node: string; sleep: 'awake' | 'arming' | 'copying' | 'draining' | 'powering-off' | 'asleep' | 'waking' | 'missing';
  progress: string | null; failure: string | null; wake_tested: boolean; outdated?: boolean;
};

export type NodeProfileStatus = {
  node_exists: boolean; paths?: Doc[];
};

export type NodeReference = {
  kind: string; name: string; text: string;
};

export type NodeRemoval = {
  node: string; up: boolean; down: boolean; leaving: boolean; obstacle: string | null;
  step: 'copy' | 'drain' | 'hand-over' | 'remove'; progress: string; nodes_left: number;
  reduced_volumes: ReducedVolume[]; references: NodeReference[]; confirmed?: boolean; effects?: Effect[];
  effects_omitted?: number; outdated?: boolean;
};

export type NodeVerdict = {
  name: string; zone: string; eligible: boolean; obstacle: string | null; reason: string | null;
};

export type NodeVersions = {
  name: string; version: string | null; available: string | null; os: string | null; kernel: string | null;
  qemu: string | null; pending: number | null; security: number | null; checked_sec_ago: number | null;
  needs_reboot: boolean; is_checking: boolean; problem: string | null; image_age_sec: number | null;
  previous: string | null;
};

export type NodeWebServer = {
  node: string; address: string; settings: string | null; enabled: boolean; ready: boolean; problem: string | null;
  certificate: WebCertificate | null; management_address?: string; management_certificate?: WebCertificate | null;
  outdated?: boolean;
};

export type NotedInterruption = {
  incident: number; planned: boolean; duration_sec: number; note: IncidentNote;
};

export type NotificationProbe = {
  node: string; tested: boolean; error: string | null;
};

export type NotificationStatus = {
  firing: boolean; last_sent: string | null; error: string | null; incidents_through: number;
  last_incident: string | null; incident_error: string | null; last_summary: string | null;
  summary_error: string | null; last_heartbeat: string | null; heartbeat_error: string | null;
};

export type NotificationTest = {
  node: string; message: boolean; heartbeat: boolean; other_nodes: NotificationProbe[]; outdated?: boolean;
};

export type ObjectHealth = {
  kind: string; name: string; revision: number; health: Health;
};

export type OvaImportStatus = {
  state: 'importing' | 'imported' | 'failed'; job: string | null; error: string | null; warning?: string;
  left_out?: string[];
};

export type PatchPlanStatus = {
  state: 'idle' | 'running' | 'done' | 'incomplete' | 'failed' | 'halted'; progress: string | null;
  started: string | null; next_run: string | null; patched: number; up_to_date: number; skipped: number;
  incomplete: number; failed: number; remaining: string | null; error: string | null;
};

export type PatchRun = {
  plan: string; reboot: string; rollback: boolean; vms: PatchedVm[];
};

export type PatchedVm = {
  name: string; skipped: string | null; has_check: boolean;
};

export type Point = {
  id: string; time: string; reflink: boolean; snapshot: string | null; frozen: boolean; freeze_failed: boolean;
  bytes: number; added_bytes: number; lost_bytes: number; skipped_disks?: string[]; renamed?: boolean;
  vm_exists: boolean; vm: string; uuid: string; target: string; cluster: string; repository: string;
  holders?: PointHolder[];
};

export type PointFile = {
  name: string; type: 'directory' | 'file' | 'link' | 'other'; filesystem?: string; bytes?: number; mode?: number;
  uid?: number; gid?: number; modified?: string | null;
};

export type PointFileChunk = {
  pending: boolean; bytes?: number; data?: string; next?: number; outdated?: boolean;
};

export type PointFileList = {
  pending: boolean; entries?: PointFile[]; next?: number; outdated?: boolean;
};

export type PointHolder = {
  node: string; available: boolean;
};

export type PointJobId = {
  id?: string; warning?: string;
};

export type PointList = {
  points: Point[]; repositories: Repository[]; omitted: number; next?: string | null; warnings: string[];
  outdated?: boolean;
};

export type PolicyFix = {
  object: FixPrecondition; note: string | null; document?: Doc;
};

export type PolicyFixList = {
  fixes: PolicyFix[]; next: string | null; outdated?: boolean;
};

export type PolicyStatus = {
  passed?: number; violated?: number; exempted?: number;
};

export type Pool = {
  name: string; state: 'checking' | 'ok' | 'failing' | 'unresponsive' | 'unmounted' | 'dead' | 'unknown';
  size_bytes: number | null; used_bytes: number | null; free_bytes: number | null; reserved_bytes: number;
  node: string; available_bytes: number | null; replicas: number; unused: UnusedFiles[];
};

export type PoolHealth = {
  name: string; state: 'checking' | 'ok' | 'failing' | 'unresponsive' | 'unmounted' | 'dead' | 'unknown';
  size_bytes: number | null; used_bytes: number | null; free_bytes: number | null; reserved_bytes: number;
  errors: number;
};

export type PoolImport = {
  volumes: ImportedFiles[];
};

export type PoolList = {
  pools: Pool[]; outdated?: boolean;
};

export type PoolMove = {
  copied_bytes: number; total_bytes: number; problem: string | null;
};

export type PowerCancelled = {
  cancelled: boolean;
};

export type PowerOperation = {
  id: string; operation: 'shutdown' | 'reboot'; active: boolean;
  state: 'stopping' | 'stopped' | 'powering-off' | 'checking' | 'draining' | 'installing' | 'rebooting' | 'syncing' | 'confirming' | 'done' | 'failed' | 'cancelled';
  node: string | null; pending: string[]; is_update: boolean; stays_off: boolean; keep_on: boolean; text: string;
  since: string; deadline: string;
};

export type ProjectAmounts = {
  vms: number; vcpus: number; memory: number; disk: number;
};

export type ProjectLimits = {
  vms: number | null; vcpus: number | null; memory: number | null; disk: number | null;
};

export type ProjectOverview = {
  name: string; defined: boolean; used: ProjectAmounts; quota: ProjectLimits; networks: string[]; devices: string[];
  images: string[]; addresses: Doc[]; description: string; labels: Record<string, string>;
};

export type ProjectOverviewList = {
  projects: ProjectOverview[]; outdated?: boolean;
};

export type ProjectStatus = {
  used: ProjectAmounts;
};

export type QuorumRecoveryPlan = {
  survivors: string[]; lost: string[]; may_be_locked: string[]; crashing: string[]; witnesses: string[];
  survivor_ids: number[]; last_change: string | null; vms_on_lost_nodes: RecoveredVm[]; restarted_vms: RecoveredVm[];
  lost_volumes: LostVolume[]; lost_images: string[]; lost_snapshots: string[]; has_backup_targets: boolean;
  outdated?: boolean;
};

export type ReachDiagnosis = {
  name: string; direction: 'inbound' | 'outbound'; address: string | null; protocol: string; network: string | null;
  reachable: 'yes' | 'unverified' | 'no'; step: string | null; steps: ReachStep[]; outdated?: boolean;
};

export type ReachStep = {
  step: string; result: 'passed' | 'unverified' | 'failed'; text: string;
};

export type RebootStarted = {
  id: string; warnings: string[];
};

export type RebuildObject = {
  kind: string; name: string; action: 'restore' | 'keep' | 'withhold' | 'lost' | 'blocked'; time: string | null;
  reason: string | null;
};

export type RebuildPlan = {
  cluster: string; target: string; repository: string; point: string; time: string | null; not_included: string;
  objects: RebuildObject[]; omitted: number; outdated?: boolean;
};

export type RecoveredVm = {
  name: string; node: string;
};

export type RecoveryProgress = {
  done: boolean; outdated?: boolean;
};

export type ReducedVolume = {
  name: string; replicas_wanted: number; replicas_left: number;
};

export type Reference = {
  kind: string; name: string;
};

export type Rehearsal = {
  node: string; kind: string; name: string; result: 'pending' | 'passed' | 'failed'; age_s: number | null;
  cause: string | null;
};

export type RehearsalList = {
  rehearsals: Rehearsal[]; pending?: number; passed?: number; failed?: number; complete: boolean; due_again?: number;
  enabled: boolean; round?: number; failover: 'yes' | 'unverified' | 'no' | null; may_fail: string | null;
  outdated?: boolean;
};

export type RehearsalRound = {
  round: number; outdated?: boolean;
};

export type RenameApplied = {
  index: number;
};

export type Replica = {
  node: string | null; state: 'in-sync' | 'damaged' | 'syncing' | 'stale' | 'leaving'; primary: boolean;
  behind_bytes: number | null; seconds_left?: number; reachable: boolean; lost_power: boolean; kept: boolean;
  complete: boolean; half_resynced: boolean; has_bytes: number | null; problem: string | null; pool: string;
  move?: PoolMove;
};

export type Repository = {
  vm: string; uuid: string; target: string; cluster: string; repository: string; description?: string;
};

export type Resource = {
  kind: string; name: string; project: string; uid: number | null; revision: number | null; owner: Reference | null;
  used_by: Reference[]; spec: Doc; status: Doc; health: Health; outdated?: boolean;
};

export type ResourceForecast = {
  name: string; pool?: string; target?: string; unit: 'count' | 'bytes' | 'ratio'; current: number | null;
  limit: number | null; history: (number | null)[]; forecast: Trend | null; history_hours: number;
};

export type ResourceList = {
  resources: Resource[]; next: string | null; outdated?: boolean;
};

export type Restart = {
  time: string; cause: string; text: string; planned: boolean;
};

export type RestartedVm = {
  vm: string; reason: string;
};

export type Restoring = {
  absent_bytes?: number; damaged_bytes?: number; remaining_ms?: number;
};

export type RevokedPerson = {
  user: string; subject: string | null;
};

export type ScanReport = {
  enabled: boolean; scanned: string | null; systems: ScannedSystem[]; outdated?: boolean;
};

export type ScannedSystem = {
  kind: string; name: string; id: number; skipped: string | null; result: 'clean' | 'vulnerable' | 'unknown';
  reason: string | null; scanned: string | null; high?: number; medium?: number; unrated?: number; low?: number;
  unfixed?: number; unfixed_high?: number; findings?: string[];
};

export type ScreenOutput = {
  stream: number; data: string; outdated?: boolean;
};

export type Scrub = {
  running: boolean; at_bytes: number; bad_blocks: number; passes: number;
};

export type SecretStatus = {
  has_value?: boolean; last_success?: string | null; failures?: number; error?: string | null;
};

export type SelftestFinding = {
  node: string; check: string; result: 'ok' | 'unknown' | 'warning' | 'failed'; detail: string; remedy: string | null;
};

export type SelftestReport = {
  state: 'none' | 'running' | 'done' | 'failed'; finished: string | null; error: string | null;
  checks: SelftestFinding[]; outdated?: boolean;
};

export type ServiceTarget = {
  name: string; state: 'up' | 'down' | 'checking' | 'withheld'; reason: string | null;
};

export type Silence = {
  code: string; object: string; until: string; by: string; reason: string; node?: string; window?: string;
};

export type SiteMember = {
  plan: string; name: string; subject: string; uuid: string | null;
  state: 'active' | 'conflict' | 'leaving' | 'missing' | 'syncing' | 'ready' | 'testing'; blocked: boolean;
  unverified: boolean; peer_reported: string | null; point_time: string | null; released: boolean;
  handed_over: boolean; diverged: boolean; snapshot: string | null; problem: string | null; obstacle: string | null;
  stall: string | null; rpo_ms: number | null; lag_ms: number | null; lag_is_estimate: boolean; loss: string | null;
  delta_error: string | null; skipped_disks?: string[]; last_test: SiteRecord | null;
  last_failover: SiteRecord | null;
};

export type SiteMembers = {
  cluster: string; objects: SiteObject[]; remarks: SiteRemark[]; volumes: SiteMember[]; vms: SiteMember[];
  outdated?: boolean;
};

export type SiteObject = {
  plan: string; kind: string; name: string; problem: string | null; state: 'carried' | 'own' | 'missing';
  blocked: boolean;
};

export type SitePower = {
  power: PowerOperation | null; outdated?: boolean;
};

export type SiteRecord = {
  time: string; duration_ms: number;
};

export type SiteRemark = {
  plan: string; kind: string; name: string; problem: string | null;
};

export type SiteShutdown = {
  id: string; manual: string[];
};

export type SiteVersions = {
  nodes: NodeVersions[]; witness?: WitnessVersion; outdated?: boolean;
};

export type SkippedEntry = {
  entry: number; skipped: boolean; outdated?: boolean;
};

export type SnapshotAdoption = {
  node: string; time: string;
};

export type SourceChange = {
  kind: string; name: string; action: 'create' | 'update'; fields: SourceChangedField[];
};

export type SourceChangedField = {
  field: string; counts: 'at once' | 'next start' | 'never' | 'first boot';
};

export type SourcePlan = {
  error: string | null; commit?: string; applies?: string[]; changes?: SourceChange[]; prunes?: string[];
  effects?: Effect[]; effects_omitted?: number;
};

export type SourceStatus = {
 
  state: 'pending' | 'synced' | 'drifted' | 'paused' | 'unreachable' | 'unsigned' | 'rewritten' | 'invalid' | 'refused';
  commit: string | null; objects: number; drifted: number; drift: string[]; error: string | null; head: string | null;
  checked: string | null; syncing: boolean; plan?: SourcePlan;
};

export type Stack = {
  name: string; project: string;
  state: 'healthy' | 'starting' | 'partial' | 'failing' | 'stopped' | 'standby' | 'testing'; ready_vms: number;
  address: string | null; reserved_bytes: number; last_backup: string | null; last_drill: string | null;
  has_configuration_backup: boolean; recovery_plan: string | null; vms: StackMember[];
};

export type StackBackup = {
  jobs: StackBackupJob[]; warning?: string;
};

export type StackBackupJob = {
  subject: string; id: string;
};

export type StackInventory = {
  exists: boolean; address: string | null; project: string | null; directory: string | null; vms: Doc[];
  volumes: string[]; outdated?: boolean;
};

export type StackList = {
  stacks: Stack[]; outdated?: boolean;
};

export type StackMember = {
  name: string; state: string; run: boolean; completed: boolean; disabled: boolean; has_points: boolean;
  health: Health; after: string[]; reports_services: boolean; services: StackService[];
};

export type StackObject = {
  kind: string; name: string;
};

export type StackRemoval = {
  id: string; deleted: StackObject[]; kept: StackObject[];
};

export type StackService = {
  name: string; image: string | null;
};

export type StackStart = {
  vms: string[]; warning?: string;
};

export type StrandedVolume = {
  name: string; vm: string | null; forced: boolean; node: string | null;
  replica: 'unchanged' | 'outdated' | 'half-resynced' | 'incomplete' | 'none'; outdated_since: string | null;
  newest_backup: string | null; text: string;
};

export type StreamDisk = {
  volume: string; size: number;
};

export type TakenVolume = {
  disk: string; firmware?: boolean; volume: string; used: string | null; created: string | null; age_sec: number;
};

export type TargetTest = {
  nodes: TargetTestNode[]; total_bytes?: number; free_bytes?: number; recycle_bin: string | null;
  bucket?: BucketRules; warnings: string[]; outdated?: boolean;
};

export type TargetTestNode = {
  node: string; tested: boolean;
};

export type Task = {
  id: string | null; kind: string; object: string; project: string | null; summary: string;
  state: 'pending' | 'running' | 'succeeded' | 'failed' | 'cancelled'; node: string | null; attempt: number;
  percent?: number; done_bytes?: number; total_bytes?: number; point_time?: string; waiting?: string;
  error: string | null; warning: string | null; result?: string; actor: string | null; created: string | null;
  updated: string | null; next_attempt?: string | null;
};

export type TaskList = {
  active: number; tasks: Task[]; outdated?: boolean;
};

export type Timing = {
  profile: 'lan' | 'wan'; changing: boolean; round_trip_max_ms: number; election_ms: number; lease_ms: number;
  takeover_ms: number; outdated?: boolean;
};

export type TotpOffer = {
  secret: string; uri: string; qr: string[]; outdated?: boolean;
};

export type Trend = {
  weekly: boolean; trend_per_day: number | null; expected: (number | null)[]; limit_in_hours: number | null;
  high: (number | null)[]; limit_earliest_in_hours: number | null; low: (number | null)[]; error: number | null;
  baseline_error: number | null; within_range: number | null;
};

export type Uncovered = {
  kind: string; name: string;
};

export type UnencryptedFiles = {
  images: number; audit_files: number; layers: number; swap: string | null;
};

export type UnusedFiles = {
  id: string; content: 'replica' | 'incomplete' | 'damaged' | 'snapshots' | 'unknown'; is_set_aside: boolean;
  volume: string | null; vm: string | null; project: string | null; from_node: string | null;
  from_cluster: string | null; encrypted: boolean; size_bytes: number; used_bytes: number; written: string | null;
};

export type Upload = {
  digest: string; bytes: number; name?: string; size?: number; format?: string; copies?: number; needs_uefi?: boolean;
  has_check?: boolean; volumes?: string; node: string; outdated?: boolean;
};

export type UploadBegun = {
  max_zeroes: number; outdated?: boolean;
};

export type UsageDay = {
  date: string; vm_hours: number; vcpu_hours: number; memory_gib_hours: number; disk_gib_hours: number;
  energy_kwh: number | null; cost: number | null; availability: number | null; downtime_sec: number;
  meets_target: boolean | null;
};

export type UsageFigures = {
  vm_hours: number; vcpu_hours: number; memory_gib_hours: number; disk_gib_hours: number; energy_kwh: number | null;
  cost: number | null; availability: number | null; downtime_sec: number; meets_target: boolean | null;
};

export type UsageGroup = {
  name: string | null; vm_hours: number; vcpu_hours: number; memory_gib_hours: number; disk_gib_hours: number;
  energy_kwh: number | null; cost: number | null; availability: number | null; downtime_sec: number;
  meets_target: boolean | null;
};

export type UsageReport = {
  since: string; before: string; label: string | null; currency: string | null; availability_target: number;
  days: UsageDay[]; measured_hours: number; groups: UsageGroup[]; total: UsageFigures; outdated?: boolean;
};

export type UserCredential = {
  user: string; role: string; project: string | null; token?: string; id?: string; expires?: string; code?: string;
  vm?: string; password?: string; addresses?: string[]; outdated?: boolean;
};

export type UserStatus = {
  totp: boolean;
  state: 'active' | 'locked' | 'inactive' | 'must-change' | 'unchecked' | 'disabled' | 'no-password' | 'not-a-sid';
  last_login: string | null; locked_until: string | null;
};

export type UserTokenStatus = {
  valid_until: string;
};

export type VmAttachment = {
  volume: string; owner: string; serial: string; plugged: boolean;
};

export type VmDetails = {
  vm: VmStatus; detaching?: string[]; outdated?: boolean;
};

export type VmExplanation = {
  name: string; state: string; node: string | null; reason: string; failover: FailureOutcome | null;
  nodes: NodeVerdict[]; outdated?: boolean;
};

export type VmInside = {
  time: string | null; os: string | null; kernel: string | null; memory_bytes?: number;
  memory_available_bytes?: number; file_systems: GuestFileSystem[]; console: string | null; outdated?: boolean;
};

export type VmLoad = {
  name: string; node: string; cpu: number | null; memory_bytes: number | null; disk_read: number | null;
  disk_write: number | null; net_receive: number | null; net_transmit: number | null; cpu_wait: number | null;
  cpu_throttled: number | null; disk_wait: number | null; disk_throttled: number | null; disk_latency: number | null;
  waits_for: string | null; guest_memory_bytes?: number; spoofed_frames?: number; dropped_inbound?: number;
  dropped_outbound?: number;
};

export type VmSetMember = {
  name: string; state: 'starting' | 'ready' | 'unready' | 'failed' | 'draining' | 'deleting' | 'unknown';
  node: string | null; updated: boolean; reason: string | null; awaits_drain?: boolean;
};

export type VmSetStatus = {
 
  state: 'pending' | 'ready' | 'scaling' | 'updating' | 'degraded' | 'limited' | 'halted' | 'paused' | 'refused' | 'standby' | 'unknown';
  desired: number; ready: number; updated: number; scaled: string | null; error: string | null; limit: string | null;
  delay: string | null; next_period: string | null; kernel_digest: string | null; initrd_digest: string | null;
  forecast_percent: number | null; members: VmSetMember[];
};

export type VmStarted = {
  warning?: string;
};

export type VmStatus = {
  name: string; project: string | null; want: 'running' | 'stopped';
  state: 'stopped' | 'starting' | 'running' | 'frozen' | 'stopping' | 'waiting' | 'unknown';
  guest: 'stopped' | 'down' | 'unknown' | 'booting' | 'not-responding' | 'up'; node: string | null;
  attachments?: VmAttachment[]; reason: string; reason_code?: string; program_ended: boolean; settled: boolean;
  deleting: boolean; isolated?: boolean; generation: number; vcpus: number; memory_bytes: number; kernel: string;
  initrd: string; kernel_digest: string | null; initrd_digest: string | null; cmdline: string; priority: number;
  uuid: string; mac: string; macs?: string[]; disk_serials?: string[]; shutdown_timeout_sec?: number;
  forced_off?: boolean; unmounted_volumes?: string; answers_at: string | null; since: string; booted?: string | null;
  last_restart?: Restart | null; boot_image?: string; fails: number; next_start: string | null;
  migration: Migration | null; machine: string; sockets?: number | null; cpu?: string | null; nested?: boolean | null;
  size?: string | null; hardware?: number | null; devices?: string | null; firmware?: string | null;
  'secure-boot'?: boolean | null; tpm?: boolean | null; 'find-loader'?: boolean | null; 'bios-uuid'?: string | null;
  'bios-serial'?: string | null;
  smbios?: { manufacturer?: string; product?: string; version?: string; sku?: string; family?: string } | null;
  com1?: string | null; clock?: string | null; hyperv?: boolean | null; rng?: boolean | null; cdrom?: string[];
  'boot-order'?: { device?: string }[]; 'on-shutdown'?: string | null; 'shutdown-timeout'?: string | null;
  check?: { type?: string; port?: number; path?: string; host?: string; interval?: string; timeout?: string; failures?: number; 'start-period'?: string } | null;
  'takeover-wait'?: string | null; 'volume-slots'?: number | null;
  networks?: { network?: string; mac?: string; slot?: number; address?: string; prefix?: number; gateway?: string; dns?: { server?: string }[]; search?: { domain?: string }[]; aliases?: { alias?: string }[]; unplugged?: boolean; trunk?: { vlan?: string }[]; 'any-mac'?: boolean; forwards?: boolean; 'extra-addresses'?: { address?: string }[]; model?: string; 'pci-slot'?: number }[];
  'dhcp-by-mac'?: boolean | null;
  firewall?: { from?: string; to?: string; ports?: { port?: string }[]; protocol?: string; deny?: boolean }[];
  'filter-ping'?: boolean | null; internal?: boolean | null; passthrough?: string[];
  placement?: { nodes?: string[]; zones?: string[]; 'node-labels'?: Record<string, string>; 'prefer-labels'?: Record<string, string>; affinity?: { group?: string; mode?: string; scope?: string }; 'anti-affinity'?: { group?: string; mode?: string; scope?: string }; 'spread-replicas'?: boolean; preemptible?: boolean; 'skip-balancing'?: boolean; after?: string[]; 'after-healthy'?: string[]; 'after-completed'?: string[]; 'after-delay'?: string; 'after-timeout'?: string } | null;
  qos?: { 'cpu-weight'?: number; 'cpu-limit'?: number; 'cpu-pins'?: string; 'disk-iops'?: number; 'disk-bandwidth'?: number; 'network-bandwidth'?: number; 'free-page-reporting'?: boolean; 'parallel-io'?: boolean } | null;
  scaling?: { 'max-vcpus'?: number; 'max-memory'?: number; automatic?: boolean; 'min-vcpus'?: number; 'min-memory'?: number; period?: string } | null;
  'network-config'?: string | null; login?: { user?: string; 'ssh-keys'?: { key?: string }[] } | null;
  container?: { image?: string; digest?: string; entrypoint?: string; command?: { argument?: string }[]; env?: { variable?: string }[]; secrets?: { secret?: string }[]; mounts?: { mount?: string }[]; files?: { path?: string; source?: string; mode?: string }[]; 'volume-size'?: number; user?: string; workdir?: string; healthcheck?: string; check?: { command?: { argument?: string }[]; interval?: string; timeout?: string; 'start-period'?: string; 'start-interval'?: string; retries?: number }; restart?: string; 'max-retries'?: number; hosts?: { host?: string }[]; space?: number; root?: string; 'root-version'?: number; volumes?: { volume?: string }[]; 'disk-limit'?: number; hostname?: string; init?: boolean; 'stop-signal'?: string; 'shm-size'?: number; tmpfs?: { tmpfs?: string }[]; sysctls?: { sysctl?: string }[]; dns?: { server?: string }[]; groups?: { group?: string }[]; 'entrypoint-words'?: number; services?: { name?: string; image?: string; digest?: string; settings?: string }[]; repair?: string } | null;
  protect?: boolean | null; description?: string | null; labels?: Record<string, string>;
};

export type VmStatusList = {
  vms: VmStatus[]; outdated?: boolean;
};

export type VmUndeleted = {
  name: string; uuid: string; effects?: Effect[]; effects_omitted?: number;
};

export type VolumeDetails = {
  volume: VolumeStatus; newest_backup: string | null; outdated?: boolean;
};

export type VolumeLoad = {
  name: string; allocated_bytes: number | null; disk_read: number | null; disk_write: number | null;
  iops: number | null; disk_latency: number | null; waits_for: string | null;
};

export type VolumeSetAside = {
  to: string;
};

export type VolumeStatus = {
  name: string; project: string | null; id: string; size: number; grow_to: number | null; epoch: number;
  primary: string | null; exported: boolean; vm: string | null; detaching: boolean; attachment?: Attachment;
  export_node?: string | null; export_placed?: boolean; image: string | null; encrypted: boolean; pool: string;
  filling: boolean; restoring?: Restoring; replicas_wanted: number; nodes_wanted: string[]; replicas: Replica[];
  led: boolean; served: boolean; degraded_since: string | null; problem: string | null; undecided_blocks: number;
  unreadable_blocks: number; repaired_blocks: number; unverified_at: string | null; scrub?: Scrub;
  active?: ActiveExtents; protect?: boolean | null; backup?: boolean | null; 'active-size'?: number | null;
  'small-sectors'?: boolean | null; description?: string | null; labels?: Record<string, string>;
};

export type VolumeStatusList = {
  volumes: VolumeStatus[]; outdated?: boolean;
};

export type VpnStatus = {
  state: 'pending' | 'ready' | 'empty' | 'degraded' | 'down' | 'standby' | 'unknown'; node: string | null;
  error: string | null; detail?: 'address-taken'; up: number; down: number; public_key: string | null;
  tunnels: ServiceTarget[];
};

export type VulnerabilityScanStatus = {
  scanned: string | null; clean: number; vulnerable: number; unknown: number;
};

export type WakeOnLan = {
  macs: string; problem: string; outdated?: boolean;
};

export type WebCertificate = {
  sha256: string; expires: string; own: boolean;
};

export type WebServerStatus = {
  acme_attempted?: string; acme_expires?: string | null; acme_failures?: number; acme_error?: string | null;
};

export type WitnessVersion = {
  name: string; version: string | null;
};

export type ZoneCapacity = {
  name: string; failure: FailureCost;
};

export interface Statuses {
  'backup-policy': BackupPolicyStatus; 'backup-target': BackupTargetStatus; 'budget': BudgetStatus;
  'device': DeviceStatus; 'directory-user': DirectoryUserStatus; 'encryption-policy': EncryptionPolicyStatus;
  'fleet-link': FleetLinkStatus; 'fleet-rollout': FleetRolloutStatus; 'fleet-site': FleetSiteStatus;
  'host-update': HostUpdateStatus; 'identity-provider': IdentityProviderStatus; 'image-source': ImageSourceStatus;
  'key-provider': KeyProviderStatus; 'load-balancer': LoadBalancerStatus;
  'maintenance-window': MaintenanceWindowStatus; 'management-address': ManagementAddressStatus;
  'metrics-target': MetricsTargetStatus; 'network': NetworkStatus; 'node-profile': NodeProfileStatus;
  'notification': NotificationStatus; 'ova-import': OvaImportStatus; 'patch-plan': PatchPlanStatus;
  'policy': PolicyStatus; 'project': ProjectStatus; 'secret': SecretStatus; 'source': SourceStatus;
  'user': UserStatus; 'user-token': UserTokenStatus; 'vm-set': VmSetStatus; 'vm': VmStatus; 'volume': VolumeStatus;
  'vpn': VpnStatus; 'vulnerability-scan': VulnerabilityScanStatus; 'web-server': WebServerStatus;
}

export interface Results {
  'access.list': AccessList; 'advice.list': AdviceList; 'alert.silence': Record<string, never>;
  'alert.unsilence': Record<string, never>; 'api.describe': MethodList; 'apply': Changes; 'audit.list': AuditTrail;
  'audit.verify': AuditVerification; 'availability.report': AvailabilityReport; 'backup-target.copy': JobId;
  'backup-target.reset': JobId; 'backup-target.test': TargetTest; 'backup.adopt': SnapshotAdoption;
  'backup.clone': JobId; 'backup.destroy': JobId; 'backup.drill': JobId; 'backup.export': JobId;
  'backup.export_key': BackupKey; 'backup.fetch': PointFileChunk; 'backup.files': PointFileList;
  'backup.forget': PointJobId; 'backup.list': BackupList; 'backup.pause': BackupPause; 'backup.points': PointList;
  'backup.prune': JobId; 'backup.release': BackupRelease; 'backup.restore': PointJobId; 'backup.resume': BackupPause;
  'backup.rollback': PointJobId; 'backup.run': JobId; 'backup.verify': JobId; 'balance.apply': Record<string, never>;
  'balance.show': BalancePlan; 'capacity.forecast': CapacityForecast; 'capacity.show': Capacity;
  'capacity.simulate': FailureSimulation; 'cert.list': CertificateList; 'cert.pin': Record<string, never>;
  'cert.record': Record<string, never>; 'cert.revoke': CertificateRevoked; 'cert.rotate_ca': CaRotation;
  'compliance.assess': Assessment; 'compliance.fixes': PolicyFixList; 'compliance.results': ComplianceResultList;
  'compliance.scan': JobId; 'compliance.summary': ComplianceSummary; 'compliance.vulnerabilities': ScanReport;
  'delete': Record<string, never>; 'directory-user.reset': DirectoryAccount;
  'directory-user.unlock': DirectoryAccount; 'disk.close': Record<string, never>; 'disk.io': DiskExchange;
  'disk.open': DiskStream; 'disk.status': DiskStreamStatus; 'dry_run.alert.silence': DryRun;
  'dry_run.alert.unsilence': DryRun; 'dry_run.backup-target.copy': DryRun; 'dry_run.backup-target.reset': DryRun;
  'dry_run.backup.adopt': DryRun; 'dry_run.backup.clone': DryRun; 'dry_run.backup.destroy': DryRun;
  'dry_run.backup.drill': DryRun; 'dry_run.backup.export': DryRun; 'dry_run.backup.export_key': DryRun;
  'dry_run.backup.forget': DryRun; 'dry_run.backup.pause': DryRun; 'dry_run.backup.prune': DryRun;
  'dry_run.backup.release': DryRun; 'dry_run.backup.restore': DryRun; 'dry_run.backup.resume': DryRun;
  'dry_run.backup.rollback': DryRun; 'dry_run.backup.run': DryRun; 'dry_run.backup.verify': DryRun;
  'dry_run.cert.pin': DryRun; 'dry_run.cert.record': DryRun; 'dry_run.cert.revoke': DryRun;
  'dry_run.cert.rotate_ca': DryRun; 'dry_run.compliance.scan': DryRun; 'dry_run.delete': DryRun;
  'dry_run.directory-user.reset': DryRun; 'dry_run.directory-user.unlock': DryRun;
  'dry_run.encryption.rewrap': DryRun; 'dry_run.fleet-rollout.approve': DryRun; 'dry_run.fleet-rollout.retry': DryRun;
  'dry_run.fleet-site.resume': DryRun; 'dry_run.fleet-site.token': DryRun; 'dry_run.fleet.cancel_revocation': DryRun;
  'dry_run.fleet.revoke': DryRun; 'dry_run.image.capture': DryRun; 'dry_run.image.convert': DryRun;
  'dry_run.image.download': DryRun; 'dry_run.image.install': DryRun; 'dry_run.image.rm': DryRun;
  'dry_run.incident.annotate': DryRun; 'dry_run.job.cancel': DryRun; 'dry_run.login.revoke': DryRun;
  'dry_run.node.abandon': DryRun; 'dry_run.node.clear_disk_errors': DryRun; 'dry_run.node.create_pool': DryRun;
  'dry_run.node.discard_kept': DryRun; 'dry_run.node.drain': DryRun; 'dry_run.node.evacuate': DryRun;
  'dry_run.node.fence_ack': DryRun; 'dry_run.node.mount_pool': DryRun; 'dry_run.node.reboot': DryRun;
  'dry_run.node.remove': DryRun; 'dry_run.node.set_aside': DryRun; 'dry_run.node.shutdown': DryRun;
  'dry_run.node.sleep': DryRun; 'dry_run.node.take_back': DryRun; 'dry_run.node.wake': DryRun;
  'dry_run.patch-plan.cancel': DryRun; 'dry_run.pool.import': DryRun; 'dry_run.site.cancel_reboot': DryRun;
  'dry_run.site.end_test': DryRun; 'dry_run.site.failover': DryRun; 'dry_run.site.handover': DryRun;
  'dry_run.site.readdress': DryRun; 'dry_run.site.reboot': DryRun; 'dry_run.site.rebuild': DryRun;
  'dry_run.site.resume': DryRun; 'dry_run.site.shutdown': DryRun; 'dry_run.site.sync': DryRun;
  'dry_run.site.test': DryRun; 'dry_run.stack.backup': DryRun; 'dry_run.stack.drill': DryRun;
  'dry_run.stack.remove': DryRun; 'dry_run.stack.rollback': DryRun; 'dry_run.stack.start': DryRun;
  'dry_run.stack.stop': DryRun; 'dry_run.timing.set': DryRun; 'dry_run.token.create': DryRun;
  'dry_run.token.seed': DryRun; 'dry_run.user.reset_totp': DryRun; 'dry_run.user.unlock': DryRun;
  'dry_run.vm-set.drained': DryRun; 'dry_run.vm.boot': DryRun; 'dry_run.vm.cancel_move': DryRun;
  'dry_run.vm.encrypt': DryRun; 'dry_run.vm.erase': DryRun; 'dry_run.vm.isolate': DryRun; 'dry_run.vm.kill': DryRun;
  'dry_run.vm.move': DryRun; 'dry_run.vm.reconnect': DryRun; 'dry_run.vm.rename': DryRun; 'dry_run.vm.repair': DryRun;
  'dry_run.vm.restart': DryRun; 'dry_run.vm.start': DryRun; 'dry_run.vm.stop': DryRun; 'dry_run.vm.undelete': DryRun;
  'dry_run.volume.attach': DryRun; 'dry_run.volume.detach': DryRun; 'dry_run.volume.encrypt': DryRun;
  'dry_run.volume.export': DryRun; 'dry_run.volume.force': DryRun; 'dry_run.volume.set_aside': DryRun;
  'dry_run.volume.unexport': DryRun; 'dry_run.volume.unlock': DryRun; 'dry_run.volume.verify': DryRun;
  'encryption.recovery_key': Record<string, never>; 'encryption.rewrap': Record<string, never>;
  'encryption.status': EncryptionState; 'events': Events; 'failover.list': FailoverList;
  'fleet-link.read': FleetPiece; 'fleet-rollout.approve': Record<string, never>;
  'fleet-rollout.retry': Record<string, never>; 'fleet-site.call': FleetSiteResponse;
  'fleet-site.resume': Record<string, never>; 'fleet-site.token': FleetToken;
  'fleet.cancel_revocation': Record<string, never>; 'fleet.revocations': FleetRevocationList;
  'fleet.revoke': Record<string, never>; 'fleet.status': FleetOverview; 'get': DocumentList; 'image.capture': JobId;
  'image.catalog': Catalog; 'image.convert': JobId; 'image.download': JobId; 'image.have': FileCopies;
  'image.install': JobId; 'image.list': ImageList; 'image.rm': Record<string, never>;
  'incident.annotate': Record<string, never>; 'incident.list': IncidentList; 'incident.show': IncidentReport;
  'job.cancel': JobId; 'job.list': JobList; 'job.show': JobDetails; 'key-provider.test': KeyProviderTest;
  'login.end': Record<string, never>; 'login.list': CliLogins; 'login.revoke': LoginRevocation;
  'metrics': MetricsText; 'metrics.history': MetricsHistory; 'metrics.top': MetricsTop;
  'network.list': NetworkOverviewList; 'node.abandon': Abandonment; 'node.address': Record<string, never>;
  'node.block_devices': BlockDeviceList; 'node.check_updates': Record<string, never>;
  'node.clear_disk_errors': ClearedDiskErrors; 'node.create_pool': DiskChange; 'node.devices': HostDeviceList;
  'node.discard_kept': KeptReplicaList; 'node.disks': NodeDisks; 'node.drain': NodeDrain;
  'node.evacuate': Record<string, never>; 'node.fence_ack': Record<string, never>; 'node.hardware': NodeHardware;
  'node.last_selftest': SelftestReport; 'node.list': NodeList; 'node.logs': NodeLog; 'node.mount_pool': DiskChange;
  'node.packages': NodePackages; 'node.power': NodePower; 'node.reboot': RebootStarted; 'node.removal': NodeRemoval;
  'node.remove': Record<string, never>; 'node.selftest': NodeCheckList; 'node.set_aside': Record<string, never>;
  'node.show': NodeDetails; 'node.shutdown': RebootStarted; 'node.sleep': NodePower;
  'node.start_selftest': SelftestReport; 'node.take_back': Record<string, never>; 'node.undrain': NodeDrain;
  'node.wake': NodePower; 'notification.test': NotificationTest; 'patch-plan.cancel': Record<string, never>;
  'patch-plan.run': PatchRun; 'pool.import': PoolImport; 'pool.list': PoolList; 'pool.show': PoolList;
  'project.list': ProjectOverviewList; 'recovery.plan': QuorumRecoveryPlan; 'recovery.run': RecoveryProgress;
  'recovery.skip': SkippedEntry; 'rehearsal.list': RehearsalList; 'rehearsal.start': RehearsalRound;
  'resource.apply': Changes; 'resource.get': Resource; 'resource.health': HealthList; 'resource.impact': Impact;
  'resource.list': ResourceList; 'site.cancel_reboot': PowerCancelled; 'site.end_test': JobId; 'site.failover': JobId;
  'site.handover': JobId; 'site.readdress': Impact; 'site.reboot': RebootStarted; 'site.rebuild': JobId;
  'site.rebuild_plan': RebuildPlan; 'site.resume': PowerCancelled; 'site.show': SitePower;
  'site.shutdown': SiteShutdown; 'site.sync': JobId; 'site.test': JobId; 'site.versions': SiteVersions;
  'site.vms': SiteMembers; 'source.sync': Record<string, never>; 'stack.backup': StackBackup; 'stack.drill': JobId;
  'stack.inventory': StackInventory; 'stack.list': StackList; 'stack.remove': StackRemoval; 'stack.rollback': JobId;
  'stack.start': StackStart; 'stack.stop': JobId; 'status': ClusterStatus; 'task.list': TaskList;
  'timing.set': Timing; 'timing.show': Timing; 'token.create': JoinToken; 'token.seed': Record<string, never>;
  'usage.report': UsageReport; 'user.activity': Record<string, never>; 'user.change_password': UserCredential;
  'user.enrol_totp': UserCredential; 'user.grant': UserCredential; 'user.new_totp': TotpOffer;
  'user.password': UserCredential; 'user.remove_totp': UserCredential; 'user.reset_totp': UserCredential;
  'user.set_totp': UserCredential; 'user.token': UserCredential; 'user.unlock': Record<string, never>;
  'vm-set.drained': Record<string, never>; 'vm.agent': GuestAgentAnswer; 'vm.boot': VmStarted;
  'vm.cancel_move': Record<string, never>; 'vm.console': ConsoleOutput; 'vm.deleted': DeletedVmList;
  'vm.drops': DroppedPacketList; 'vm.encrypt': EncryptionJobs; 'vm.erase': Impact; 'vm.explain': VmExplanation;
  'vm.files': ContainerFiles; 'vm.inside': VmInside; 'vm.isolate': Record<string, never>;
  'vm.isolation': IsolationDetails; 'vm.kill': Record<string, never>; 'vm.list': VmStatusList; 'vm.move': Migration;
  'vm.password': GuestLogin; 'vm.patch': PatchRun; 'vm.reach': ReachDiagnosis; 'vm.reconnect': Record<string, never>;
  'vm.rename': Record<string, never>; 'vm.repair': Record<string, never>; 'vm.restart': Record<string, never>;
  'vm.screen': ScreenOutput; 'vm.show': VmDetails; 'vm.start': VmStarted; 'vm.stop': Record<string, never>;
  'vm.undelete': VmUndeleted; 'volume.attach': Record<string, never>; 'volume.detach': Record<string, never>;
  'volume.encrypt': EncryptionJobs; 'volume.export': Record<string, never>; 'volume.force': Record<string, never>;
  'volume.list': VolumeStatusList; 'volume.set_aside': VolumeSetAside; 'volume.show': VolumeDetails;
  'volume.unexport': Record<string, never>; 'volume.unlock': Record<string, never>; 'volume.verify': VolumeDetails;
  'web.show': NodeWebServer;
}
