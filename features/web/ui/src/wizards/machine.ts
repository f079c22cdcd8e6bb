// SPDX-License-Identifier: Apache-2.0
// The questions and fields that the sources of a new VM share.
import { bytes, count } from '../format';
import { networks, resources } from '../query';
import { isMember, kindNamed, state } from '../state';
import { Doc, Resource } from '../types';
import { Answers, Field, nameField, Option, YES } from './fields';
import { projectQuestion } from './project';
import { Review } from './review';
import { Questions, Wizard } from './wizard';

/** The part of "Create VM" that follows the choice of a source. */
export type Source = Required<Pick<Wizard, 'questions' | 'review' | 'run'>> & Pick<Wizard, 'plan'>;

export const NO_NETWORK = 'none';
export const START: Field = { name: 'start', label: 'Start it after creation', type: 'check', initial: YES };
export const ENCRYPTED: Field = {
  name: 'encrypted', label: 'Encrypt the disk', type: 'check', isAdvanced: true, about: /(^|\.)encrypt(ed)?$/,
  help: 'Requires an encryption policy. If that encrypts new volumes, the disk is encrypted in any case.',
};

export function vmNameField(initial?: string): Field {
  return nameField('vm', {
    initial, about: /^(disks\.\d+\.)?name$/,
    check: name => {
      const left = state.status?.volumes.find(volume => !volume.vm && volume.name.startsWith(`${name}.`));
      return left && `The volume ${left.name} still exists. Choose another name, or undelete its VM in the list of VMs.`;
    },
  });
}

export function* sizeQuestions(vcpus: string, memory: string): Questions {
  const free = Math.max(0, ...(state.status?.nodes ?? []).map(node => node.state === 'up' && node.memory_free_bytes || 0));
  yield 'Machine';
  yield vmNameField();
  yield { name: 'vcpus', label: 'vCPUs', type: 'number', initial: vcpus, isHalf: true, about: /^vcpus$/ };
  yield { name: 'memory', label: 'Memory', type: 'size', initial: memory, isHalf: true,
    about: /^memory$/, help: free > 0 && `Up to ${bytes(free)} is free on one node.` };
}

export function networkOptions(): Option[] {
  const options = (networks().data ?? []).map(({ name, subnet, nodes }): Option => {
    const failing = nodes.filter(row => row.problem).map(row => row.node).join(', '), detail = failing ? `unusable on ${failing}` : subnet;
    return [name, detail ? `${name} (${detail})` : name];
  });
  return [...options, [NO_NETWORK, 'No network']];
}

export function networkField(): Field {
  const usable = networks().data?.filter(({ nodes }) => nodes.length === 0 || nodes.some(node => !node.problem)).map(({ name }) => name);
  return {
    name: 'network', label: 'Network', options: networkOptions(), initial: usable && (usable.includes('lan') ? 'lan' : usable[0] ?? NO_NETWORK),
    isHalf: true, about: /^networks(\.\d+(\.network)?)?$/,
  };
}

function policies(): Resource[] {
  const kind = kindNamed('backup-policy');
  return kind && resources(kind).data || [];
}

function selectorOf({ spec }: Resource): [string, unknown][] {
  return Object.entries(spec['match-labels'] ?? {});
}

function labelsOf({ policy }: Answers): Doc | undefined {
  return policies().find(({ name }) => name === policy)?.spec['match-labels'] as Doc | undefined;
}

/** The backup policies that will select the VM. */
function schedulesOf(answers: Answers): string[] {
  return policies().filter(policy => {
    const names = (policy.spec.vms ?? []) as string[], selector = selectorOf(policy);
    if (names.includes(answers.name ?? '')) return true;
    return selector.length > 0 ? selector.every(([key, value]) => labelsOf(answers)?.[key] === value) : names.length === 0;
  }).map(({ name }) => name);
}

/** Only a guest that Kedge configures can be given a static address. */
export function* settingQuestions(answers: Answers, isConfigured: boolean): Questions {
  const schedules = policies().filter(policy => selectorOf(policy).length > 0).map(({ name }): Option => [name, name]);
  const advanced = { isOptional: true, isAdvanced: true, isHalf: true };
  yield networkField();
  yield* projectQuestion('operator');
  if (schedules.length > 0) {
    yield { name: 'policy', label: 'Backup schedule', options: [['', schedulesOf({}).join(', ') || 'None'], ...schedules], isOptional: true, isHalf: true };
  }
  yield START;
  if (isConfigured && answers.network !== NO_NETWORK) {
    yield {
      ...advanced, name: 'address', label: 'Static IP address', example: '192.168.1.50/24', help: 'Without one, the guest uses DHCP.', about: /^networks\.\d+\.address$/,
      check: address => !/\/\d+$/.test(address) && 'Add the prefix length, such as /24.',
    };
  }
  if (answers.address) {
    yield { ...advanced, name: 'gateway', label: 'Gateway', about: /^networks\.\d+\.gateway$/ };
    yield { ...advanced, name: 'dns', label: 'DNS servers', example: '192.168.1.1, 192.168.1.2', about: /^networks\.\d+\.dns(\.|$)/ };
  }
  yield { ...advanced, name: 'description', label: 'Description', about: /^description$/ };
}

export function vmDocument(answers: Answers, rest: Doc): Doc {
  const { name, project, description, memory, network, address, gateway, dns } = answers;
  return {
    kind: 'vm', name, project, description, labels: labelsOf(answers), vcpus: Number(answers.vcpus), memory, ...!answers.start && { run: false },
    networks: network === NO_NETWORK ? [] : [{ network, address, gateway, dns: dns?.split(/[\s,]+/) }], ...rest,
  };
}

export function sizeText(size: string | undefined): string | undefined {
  return size?.replace(/.iB$/, ' $&');
}

export function vmSummary(answers: Answers, ...rest: Review['summary']): Review['summary'] {
  return [
    ['Name', answers.name], ['Project', answers.project],
    ['Size', `${count(Number(answers.vcpus), 'vCPU')}, ${sizeText(answers.memory)} of memory`], ...rest,
    ['Network', [answers.network, answers.address].filter(Boolean).join(', ')],
    ['Backups', !isMember() && (schedulesOf(answers).join(', ') || 'not scheduled')],
  ];
}
