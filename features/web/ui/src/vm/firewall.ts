// SPDX-License-Identifier: Apache-2.0
// The tab Firewall of a VM. A direction without rules is open; with any rule, it admits only what its rules allow.
import { amend, replaced, Subject } from '../amend';
import { itemsOf } from '../document';
import { Child, h } from '../dom';
import { capitalize, count } from '../format';
import { top } from '../query';
import { table } from '../table';
import { Doc } from '../types';
import { card, note, soft } from '../widgets';
import { addButton, rowButtons } from './controls';

interface Direction { key: 'from' | 'to'; name: 'inbound' | 'outbound'; peer: string }

const DIRECTIONS: Direction[] = [{ key: 'from', name: 'inbound', peer: 'Source' }, { key: 'to', name: 'outbound', peer: 'Destination' }];

function rulesOf(spec: Doc, { key }: Direction): Doc[] {
  return itemsOf(spec, 'firewall').filter(rule => rule[key]);
}

function portsOf(rule: Doc | undefined): string {
  return itemsOf(rule, 'ports').map(({ port }) => port).join(', ');
}

export function firewallSummary(spec: Doc): string {
  return DIRECTIONS.filter(direction => rulesOf(spec, direction).length > 0)
    .map(direction => count(rulesOf(spec, direction).length, `${direction.name} rule`)).join(', ') || 'open';
}

function editRule(subject: Subject, direction: Direction, rule?: Doc): void {
  const { key, name, peer } = direction;
  amend(subject, {
    title: `Allow ${name} traffic`, confirm: rule ? 'Save' : 'Add', required: [key], initial: { [key]: rule?.[key] ?? 'any', ports: portsOf(rule) },
    text: () => rulesOf(subject.spec, direction).length === 0 && note('warn', `With this first rule, all other ${name} connections are blocked.`),
    fields: () => ({
      [key]: { title: peer, description: 'an IP address, a subnet such as 192.168.1.0/24, or any' },
      ports: { description: 'TCP unless /udp is added; leave it blank for all traffic', 'x-kedge-example': '22, 443, 8000-8100, 53/udp' },
    }),
    change: values => {
      const ports = String(values.ports ?? '').match(/[^\s,]+/g)?.map(port => ({ port }));
      return { firewall: replaced(itemsOf(subject.spec, 'firewall'), rule, { ...rule, [key]: String(values[key]).trim(), ports }) };
    },
  });
}

function removeRule(subject: Subject, direction: Direction, rule: Doc): void {
  amend(subject, {
    title: `Remove an ${direction.name} rule`, confirm: 'Remove', isDestructive: true,
    text: () => [
      h('p', {}, `It allows ${portsOf(rule) || 'all traffic'} ${direction.key} ${rule[direction.key]}.`),
      rulesOf(subject.spec, direction).length === 1 && note('warn', `Without this last rule, all ${direction.name} connections are allowed.`),
    ],
    change: () => ({ firewall: replaced(itemsOf(subject.spec, 'firewall'), rule) }),
  });
}

function directionCard(subject: Subject, direction: Direction): Child {
  const { key, name, peer } = direction, rules = rulesOf(subject.spec, direction);
  const label = (rule: Doc): string => `${name} rule ${rules.indexOf(rule) + 1}`;
  const dropped = top()?.vms.find(vm => vm.name === subject.name)?.[`dropped_${name}`];
  return card(capitalize(name), addButton(`${name} rule`, () => editRule(subject, direction)),
    rules.length > 0 && h('p.lead', {}, 'Only these connections are allowed.', dropped !== undefined && ` ${count(dropped, 'packet')} dropped.`),
    table({
      id: name, rows: rules, key: label, empty: `All ${name} connections are allowed.`,
      columns: [
        { title: peer, cell: rule => String(rule[key]), class: 'text' },
        { title: 'Ports', cell: rule => portsOf(rule) || soft('all'), class: 'text' },
        {
          title: '', class: 'number',
          cell: rule => rowButtons(label(rule), { Edit: () => editRule(subject, direction, rule), Remove: () => removeRule(subject, direction, rule) }),
        },
      ],
    }));
}

export function firewallTab(subject: Subject): Child {
  const spoofed = top()?.vms.find(vm => vm.name === subject.name)?.spoofed_frames ?? 0;
  return [
    spoofed > 0 && note('warn', `Anti-spoofing has dropped ${count(spoofed, 'frame')} with a foreign address or VLAN. `
      + 'If the guest needs them, as for VRRP, set any-mac or trunk on its NIC in the YAML.'),
    h('div.columns.even', {}, DIRECTIONS.map(direction => directionCard(subject, direction))),
    h('p.soft', {}, `The rules apply to all NICs, and take effect immediately. Replies, ${subject.spec['filter-ping'] ? '' : 'ping, '}ARP and DHCP always pass.`),
  ];
}
