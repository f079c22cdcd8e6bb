// SPDX-License-Identifier: Apache-2.0
// The tab Firewall of a VM. The first matching rule decides. With any rule that allows, a direction blocks all else.
import { amend, replaced, Subject } from '../amend';
import { itemsOf } from '../document';
import { Child, h } from '../dom';
import { capitalize, count } from '../format';
import { top } from '../query';
import { table } from '../table';
import { Doc } from '../types';
import { card, note, soft } from '../widgets';
import { addButton, rowButtons } from './controls';
import { lostTrafficCard } from './reach';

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

function allowing(spec: Doc, direction: Direction): Doc[] {
  return rulesOf(spec, direction).filter(rule => !rule.deny);
}

function trafficOf(rule: Doc): string {
  return [rule.protocol, portsOf(rule)].filter(Boolean).join(' ') || 'all traffic';
}

/** As `--before` of the CLI. */
function withRule(rules: Doc[], old: Doc | undefined, next: Doc, before: unknown): Doc[] {
  const at = String(before ?? '') === '' ? rules.length : Number(before);
  return old ? replaced(rules, old, next) : [...rules.slice(0, at), next, ...rules.slice(at)];
}

function editRule(subject: Subject, direction: Direction, rule?: Doc): void {
  const { key, name, peer } = direction;
  amend(subject, {
    title: `${rule?.deny ? 'Deny' : 'Allow'} ${name} traffic`, confirm: rule ? 'Save' : 'Add', required: [key],
    initial: { [key]: rule?.[key] ?? 'any', ports: portsOf(rule), protocol: rule?.protocol, deny: rule?.deny },
    fields: () => ({
      [key]: { title: peer, description: 'an IP address, a subnet such as 192.168.1.0/24, or any' },
      ports: { description: 'TCP unless /udp is added; leave it blank for all traffic', 'x-kedge-example': '22, 443, 8000-8100, 53/udp' },
      protocol: { description: 'such as udp, icmp or esp; leave it blank for any' },
      deny: { type: 'boolean', description: 'block this traffic instead of allowing it' },
      before: !rule && itemsOf(subject.spec, 'firewall').length > 0
        && { type: 'integer', minimum: 0, title: 'Before rule', description: 'the first matching rule decides; 0 puts it first, and blank last' },
    }),
    change: values => {
      const ports = String(values.ports ?? '').match(/[^\s,]+/g)?.map(port => ({ port }));
      const protocol = String(values.protocol ?? '').trim() || undefined, deny = values.deny || undefined;
      return { firewall: withRule(itemsOf(subject.spec, 'firewall'), rule, { ...rule, [key]: String(values[key]).trim(), ports, protocol, deny }, values.before) };
    },
  });
}

function removeRule(subject: Subject, direction: Direction, rule: Doc): void {
  amend(subject, {
    title: `Remove an ${direction.name} rule`, confirm: 'Remove', isDestructive: true,
    text: () => h('p', {}, `It ${rule.deny ? 'denies' : 'allows'} ${trafficOf(rule)} ${direction.key} ${rule[direction.key]}.`),
    change: () => ({ firewall: replaced(itemsOf(subject.spec, 'firewall'), rule) }),
  });
}

function moveUp(subject: Subject, rule: Doc, above: Doc): void {
  amend(subject, {
    title: 'Move a rule up', confirm: 'Move', text: () => h('p', {}, 'The first matching rule decides.'),
    change: () => ({ firewall: itemsOf(subject.spec, 'firewall').flatMap(other => other === rule ? [] : other === above ? [rule, above] : [other]) }),
  });
}

function directionCard(subject: Subject, direction: Direction): Child {
  const { key, name, peer } = direction, rules = rulesOf(subject.spec, direction), isOrdered = rules.some(rule => rule.deny);
  const label = (rule: Doc): string => `${name} rule ${rules.indexOf(rule) + 1}`;
  const dropped = top()?.vms.find(vm => vm.name === subject.name)?.[`dropped_${name}`];
  const lead = !isOrdered ? 'Only these connections are allowed.'
    : `The first matching rule decides. All other connections are ${allowing(subject.spec, direction).length > 0 ? 'blocked' : 'allowed'}.`;
  return card(capitalize(name), addButton(`${name} rule`, () => editRule(subject, direction)),
    rules.length > 0 && h('p.lead', {}, lead, dropped !== undefined && ` ${count(dropped, 'packet')} dropped.`),
    table({
      id: name, rows: rules, key: label, empty: `All ${name} connections are allowed.`,
      columns: [
        ...isOrdered ? [{ title: 'Rule', cell: (rule: Doc) => `${itemsOf(subject.spec, 'firewall').indexOf(rule)}: ${rule.deny ? 'deny' : 'allow'}` }] : [],
        { title: peer, cell: rule => String(rule[key]), class: 'text' },
        { title: 'Ports', cell: rule => rule.protocol || portsOf(rule) ? trafficOf(rule) : soft('all'), class: 'text' },
        {
          title: '', class: 'number',
          cell: rule => rowButtons(label(rule), {
            Up: isOrdered && rule !== rules[0] && (() => moveUp(subject, rule, rules[rules.indexOf(rule) - 1] ?? rule)),
            Edit: () => editRule(subject, direction, rule), Remove: () => removeRule(subject, direction, rule),
          }),
        },
      ],
    }));
}

export function firewallTab(subject: Subject, isRunning: boolean): Child {
  const spoofed = top()?.vms.find(vm => vm.name === subject.name)?.spoofed_frames ?? 0;
  const pingPasses = !subject.spec['filter-ping'] && !itemsOf(subject.spec, 'firewall').some(rule => rule.deny);
  return [
    spoofed > 0 && note('warn', `Anti-spoofing has dropped ${count(spoofed, 'frame')} with a foreign address or VLAN. `
      + 'If the guest needs them, as for VRRP, set any-mac or trunk on its NIC in the YAML.'),
    h('div.columns.even', {}, DIRECTIONS.map(direction => directionCard(subject, direction))),
    isRunning && lostTrafficCard(subject.name),
    h('p.soft', {}, `The rules apply to all NICs, and take effect immediately. Replies, ${pingPasses ? 'ping, ' : ''}ARP and DHCP always pass.`),
  ];
}
