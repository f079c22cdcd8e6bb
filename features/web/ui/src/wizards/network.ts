// SPDX-License-Identifier: Apache-2.0
// Creates a network: on an interface or a bridge that the nodes list, or a managed one.
import { hardwareOf, speedOf, typeOf } from '../hardware';
import { isOff } from '../health';
import { pageOf } from '../route';
import { isMember, state } from '../state';
import { Doc, HostInterface } from '../types';
import { note } from '../widgets';
import { Answers, nameField, Option } from './fields';
import { projectQuestion } from './project';
import { Questions, Wizard } from './wizard';
import { dryRun } from './work';

const TYPES: Option[] = [
  ['physical', 'Physical or VLAN', 'On an interface, bond or bridge of the nodes, with your own DHCP server'],
  ['managed', 'Private', 'Spans the nodes, with DHCP, DNS and outbound NAT by Kedge'],
  ['isolated', 'Behind a router VM', 'Spans the nodes, without a gateway, DHCP or DNS'],
];
/** No interface can have this name. */
const NONE = '/';

/** `interfaces` is undefined if the node is off, has not responded, or does not tell members of projects. */
interface Host { node: string; interfaces?: HostInterface[]; isPending: boolean }

function hosts(): Host[] {
  return (state.status?.nodes ?? []).filter(node => node.role !== 'witness').map(node => {
    const { data, error } = isOff(node) || isMember() ? { data: undefined, error: 'not asked' } : hardwareOf(node.name);
    return { node: node.name, interfaces: data?.interfaces, isPending: !data && !error };
  });
}

/** The members of a bond or a bridge carry no traffic of their own. */
function usable({ interfaces = [] }: Host): HostInterface[] {
  return interfaces.filter(({ member_of }) => !member_of);
}

function interfaceOn(host: Host, name: string | undefined): HostInterface | undefined {
  return usable(host).find(other => other.name === name);
}

function example(name: string | undefined): HostInterface | undefined {
  return hosts().map(host => interfaceOn(host, name)).find(Boolean);
}

/** The nodes that have no such interface, or have it as a bridge where the others do not. */
function lacking(name: string | undefined): Host[] {
  const isBridge = example(name)?.type === 'bridge';
  return hosts().filter(host => {
    const own = interfaceOn(host, name);
    return host.interfaces && (!own || (own.type === 'bridge') !== isBridge);
  });
}

function namesOf(some: Host[]): string {
  return some.map(({ node }) => node).join(', ');
}

function optionOf(one: HostInterface, { interfaces = [] }: Host, remark = ''): Option {
  const details = [typeOf(one, interfaces), speedOf(one), one.addresses[0], one.state !== 'up' && one.state.replace('-', ' '), remark];
  return [one.name, `${one.name}: ${details.filter(Boolean).join(', ')}`];
}

function interfaceOptions(): Option[] {
  const all = new Map<string, Option>();
  for (const host of hosts()) {
    for (const one of usable(host).filter(({ name }) => !all.has(name))) {
      const missing = namesOf(lacking(one.name));
      all.set(one.name, optionOf(one, host, missing && `not on ${missing}`));
    }
  }
  return [...all.values()];
}

function choiceOn(answers: Answers, { node }: Host): string | undefined {
  return answers[`on-${node}`] ?? answers.interface;
}

function warnings(answers: Answers): string[] {
  if (answers.type !== 'physical') return [];
  const without = hosts().filter(host => choiceOn(answers, host) === NONE), unknown = hosts().filter(host => !host.interfaces && !host.isPending);
  const unplugged = hosts().filter(host => (interfaceOn(host, choiceOn(answers, host))?.state ?? 'up') !== 'up');
  return [
    without.length > 0 ? `${answers.interface} is missing on ${namesOf(without)}. VMs in this network cannot run there, also not after a failover.` : '',
    unplugged.length > 0 ? `The interface is down or has no cable on ${namesOf(unplugged)}.` : '',
    unknown.length > 0 ? `The interfaces of ${namesOf(unknown)} could not be checked.` : '',
  ].filter(Boolean);
}

function* physicalQuestions(answers: Answers): Questions {
  const options = interfaceOptions(), isPending = hosts().some(host => host.isPending);
  yield {
    name: 'interface', label: 'Interface', options: options.length > 0 || isPending ? options : undefined, about: /^(uplink|bridge)$/,
    help: isPending ? 'Asking the nodes…' : 'It keeps its own addresses.',
  };
  for (const host of answers.interface ? lacking(answers.interface) : []) {
    yield {
      name: `on-${host.node}`, label: `Interface on ${host.node}`, initial: NONE, isHalf: true,
      options: [[NONE, 'None'], ...usable(host).map(one => optionOf(one, host))],
    };
  }
  for (const text of warnings(answers)) yield note('warn', text);
  yield {
    name: 'vlan', label: 'VLAN ID', type: 'number', isOptional: true, isHalf: true, about: /vlan$/, check: id => Number(id) > 4094 && 'The highest ID is 4094.',
    help: 'The switch ports must carry it tagged. Guests see untagged traffic.',
  };
}

function placeOf(name: string | undefined, one: HostInterface | undefined): Doc {
  return { [one?.type === 'bridge' ? 'bridge' : 'uplink']: name };
}

function documentOf(answers: Answers): Doc {
  const { name, project, description, type, subnet } = answers, vlan = answers.vlan ? Number(answers.vlan) : undefined;
  const common = { kind: 'network', name, project, description };
  if (type === 'managed') return { ...common, managed: true, subnet };
  if (type === 'isolated') return { ...common, managed: true, gateway: false };
  const nodes = hosts().flatMap(host => {
    const own = answers[`on-${host.node}`];
    return own && own !== NONE ? [{ node: host.node, ...placeOf(own, interfaceOn(host, own)) }] : [];
  });
  return { ...common, ...placeOf(answers.interface, example(answers.interface)), vlan, nodes: nodes.length > 0 ? nodes : undefined };
}

export function createNetwork(): Wizard {
  return {
    title: 'Create network', confirm: 'Create network',
    *questions(answers) {
      yield 'Network';
      yield { name: 'type', label: 'Type', type: 'cards', options: TYPES, initial: isMember() ? 'managed' : 'physical' };
      yield nameField('network', { example: 'tills', isHalf: true });
      yield { name: 'description', label: 'Description', isOptional: true, isHalf: true };
      yield* projectQuestion('operator');
      if (answers.type === 'managed') {
        yield { name: 'subnet', label: 'Subnet', example: '10.9.0.0/24', isOptional: true, isHalf: true, about: /^subnet$/, help: 'If blank, Kedge chooses a free one.' };
      } else if (answers.type === 'physical') {
        yield 'Interface';
        yield* physicalQuestions(answers);
      }
    },
    plan: answers => dryRun({ documents: [documentOf(answers)] }),
    review: answers => ({
      summary: [
        ['Name', answers.name], ['Type', TYPES.find(([type]) => type === answers.type)?.[1]], ['Subnet', answers.type === 'managed' && (answers.subnet ?? 'automatic')],
        ['Interface', answers.interface], ['VLAN', answers.vlan],
        ...hosts().map(({ node }): [string, string | undefined] => [`On ${node}`, answers[`on-${node}`]?.replace(NONE, 'none')]),
      ],
      definition: { documents: [documentOf(answers)] }, warnings: warnings(answers),
    }),
    async run(answers, work) {
      const { name = '' } = answers;
      await work.create({ documents: [documentOf(answers)] });
      return { name, message: `Created network ${name}. Connect a VM to it under Hardware.`, page: pageOf('network', name) };
    },
  };
}
