// SPDX-License-Identifier: Apache-2.0
// Which fields of an object apply, given the values of its others. Generated pages and forms leave out the rest.
import { fieldsOf, isDoc } from './document';
import { namesOf } from './query';
import { Doc, Json, Schema } from './types';

/** `own` is the mapping that has the field, and `root` the whole document. */
type Rule = (own: Doc, root: Doc) => unknown;

/** Blank, zero, false and empty are not. */
function isSet(value: Json): boolean {
  if (Array.isArray(value)) return value.length > 0;
  return isDoc(value) ? Object.values(value).some(isSet) : !!value && !/^0[sB]?$/.test(String(value));
}

const has = (...names: string[]): Rule => own => names.some(name => isSet(own[name]));
const lacks = (...names: string[]): Rule => own => !names.some(name => isSet(own[name]));
const ofType = (...types: string[]): Rule => (_, root) => types.includes(String(root.type));
const urlIs = (pattern: RegExp): Rule => (_, root) => pattern.test(String(root.url ?? ''));
const isMail = urlIs(/^smtp/);

/** The keys are paths without list positions. Several fields of one mapping can share a rule. */
const RULES: Record<string, Record<string, Rule>> = {
  vm: {
    'secure-boot tpm find-loader': own => own.firmware !== 'bios', 'filter-ping': has('firewall'),
    nested: own => (own.cpu ?? 'host') === 'host', 'dhcp-by-mac': own => Number(own.hardware) < 4,
    'boot boot-order': lacks('container'), container: lacks('boot'),
    'ha.check.port': own => own.type !== 'agent', 'ha.check.path ha.check.host': own => own.type === 'http',
    'scaling.min-vcpus scaling.min-memory scaling.period': has('automatic'),
  },
  'vm-set': { count: own => !isSet((own.scale as Doc | undefined)?.max) },
  network: {
    'bridge uplink vlan nodes': lacks('managed'), 'subnet number encrypt gateway': has('managed'),
    dhcp: own => own.gateway !== false, 'managed-range': own => own.name === 'lan',
  },
  'load-balancer': { 'check.path check.host': own => own.type === 'http' },
  secret: { value: lacks('vault') },
  'web-server': { 'certificate private-key': lacks('acme'), acme: lacks('certificate') },
  'identity-provider': { oidc: lacks('ldap'), ldap: lacks('oidc') },
  notification: {
    'from to oauth2': isMail, starttls: urlIs(/^smtp:/), format: (own, root) => !isMail(own, root),
    'heartbeat-method heartbeat-interval': has('heartbeat'),
  },
  'backup-target': {
    path: ofType('directory'), url: ofType('s3', 'azure', 'nfs', 'smb'), 'account secret': ofType('s3', 'azure', 'smb'),
    region: ofType('s3'), 'as-of': ofType('s3', 'azure'), rotated: ofType('directory', 'nfs', 'smb'),
  },
  'backup-policy': { 'interval drill.interval': lacks('schedule') },
  device: {
    'nodes.id': ofType('usb', 'pci'), 'nodes.serial nodes.port': ofType('usb'),
    'nodes.address auto-failover': ofType('pci'), 'nodes.path': ofType('serial'),
  },
  'placement-policy': { 'sleep-after': own => own.balancing === 'automatic' && own['balance-strategy'] === 'pack' },
  policy: { 'auto-fix': own => own.effect === 'default' },
  'key-provider': { secret: ofType('pkcs11', 'vault', 'azure-key-vault'), ca: ofType('tang', 'vault', 'azure-key-vault') },
  source: { branch: lacks('tag'), 'host-keys': urlIs(/^(?!http)/), ca: urlIs(/^https|^$/) },
  'audit-target': { ca: urlIs(/^tls|^$/) },
  'metrics-target': { user: lacks('oauth2'), oauth2: lacks('user') },
  'patch-plan': { rollback: own => own.snapshot !== false },
};

/** The types that a description such as "tang, vault: the server; pkcs11: …" names, if it begins with one. */
function typesIn({ description = '' }: Schema, { properties }: Schema): string[] {
  const types = properties?.type?.enum ?? [];
  const named = description.split('; ').flatMap(clause => /^([\w, -]+): /.exec(clause)?.[1]?.split(', ') ?? []).filter(word => types.includes(word));
  return named[0] && description.startsWith(named[0]) ? named : [];
}

/** A document that is shown or edited. A form for something else has no `kind` in its schema, and no rules. */
export interface Context { schema: Schema; root: Doc }

function applies({ schema, root }: Context, path: string, field: Schema, own: Doc): boolean {
  const isTemplate = path.startsWith('template.'), key = path.replace(/^template\.|\.\d+/g, '');
  const rules = RULES[isTemplate ? 'vm' : schema.properties?.kind?.const ?? ''] ?? {};
  const [, rule] = Object.entries(rules).find(([paths]) => paths.split(' ').includes(key)) ?? [];
  const types = typesIn(field, schema);
  if (key === 'project' && schema.properties?.kind) return namesOf('project').some(name => name !== 'default');
  return rule ? !!rule(own, root) : types.length === 0 || types.includes(String(root.type));
}

function isDefault(value: Json, field: Schema): boolean {
  if (!isDoc(value) || !field.properties) return value === undefined || value === field.default || (!isSet(value) && !isSet(field.default));
  return fieldsOf(field).every(([name, inner]) => isDefault(value[name], inner));
}

/** A value that someone has entered stays visible, so that it can be removed. `own` has the field at the end of `path`. */
export function isRelevant(context: Context, path: string, field: Schema, own: Doc): boolean {
  const value = own[path.slice(path.lastIndexOf('.') + 1)];
  return applies(context, path, field, own) || !(isDefault(value, field) || (path === 'project' && value === 'default'));
}
