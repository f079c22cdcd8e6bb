// SPDX-License-Identifier: Apache-2.0
// The tab Firewall of a VM. The first matching rule decides. With any rule that allows, a direction blocks all else.
import { amend, replaced, Subject } from '../amend';
import { fieldOf } from '../api';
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

const AUTOMATIC = 'Last, unless a wider rule would hide it';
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

function ruleText(rule: Doc, rules: Doc[]): string {
  return `rule ${rules.indexOf(rule) + 1} (${rule.deny ? 'deny' : 'allow'} ${rule.from ?? rule.to})`;
}

/** The index of the wider rule, if the server has refused the list because that rule would hide a later one. */
function widerRule(error: unknown): number | undefined {
  const index = /^firewall\.(\d+)$/.exec(fieldOf(error))?.[1];
  return index === undefined ? undefined : Number(index);
}

/** The server's text counts the rules as the CLI does. */
function explainOrder(error: unknown, { firewall }: Doc): unknown {
  const wider = (firewall as Doc[])[widerRule(error) ?? -1];
  return !wider ? error : new Error(`The rule that ${wider.deny ? 'denies' : 'allows'} ${trafficOf(wider)} ${wider.from ? `from ${wider.from}` : `to ${wider.to}`} `
    + 'would come first, so a narrower rule after it would have no effect. Put the narrower one first.');
}

function editRule(subject: Subject, direction: Direction, rule?: Doc): void {
  const { key, name, peer } = direction, all = itemsOf(subject.spec, 'firewall'), own = rulesOf(subject.spec, direction);
  const positions = own.map(other => `Before ${ruleText(other, own)}`);
  const ruleOf = (values: Doc): Doc => ({
    ...rule, [key]: String(values[key]).trim(), ports: String(values.ports ?? '').match(/[^\s,]+/g)?.map(port => ({ port })),
    protocol: String(values.protocol ?? '').trim() || undefined, deny: values.deny || undefined,
  });
  const inserted = (values: Doc, at: number): Doc => ({ firewall: [...all.slice(0, at), ruleOf(values), ...all.slice(at)] });
  amend(subject, {
    title: rule ? `Edit ${name} rule ${own.indexOf(rule) + 1}` : `Add an ${name} rule`, confirm: rule ? 'Save' : 'Add', required: [key],
    initial: { [key]: rule?.[key] ?? 'any', ports: portsOf(rule), protocol: rule?.protocol, deny: rule?.deny },
    fields: () => ({
      [key]: { title: peer, description: 'an IP address, a subnet such as 192.168.1.0/24, or any' },
      ports: { description: 'TCP unless /udp is added; leave it blank for all traffic', 'x-kedge-example': '22, 443, 8000-8100, 53/udp' },
      protocol: { description: 'such as udp, icmp or esp; leave it blank for any' },
      deny: { type: 'boolean', description: 'block this traffic instead of allowing it' },
      position: !rule && own.length > 0 && { enum: [AUTOMATIC, ...positions], default: AUTOMATIC, description: 'the first matching rule decides' },
    }),
    change: values => {
      const before = own[positions.indexOf(String(values.position))];
      return rule ? { firewall: replaced(all, rule, ruleOf(values)) } : inserted(values, before ? all.indexOf(before) : all.length);
    },
    instead: (error, values) => {
      const wider = widerRule(error);
      return values.position === AUTOMATIC && wider !== undefined && inserted(values, wider);
    },
    explain: explainOrder,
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
    title: 'Move a rule up', confirm: 'Move', text: () => h('p', {}, 'The first matching rule decides.'), explain: explainOrder,
    change: () => ({ firewall: itemsOf(subject.spec, 'firewall').flatMap(other => other === rule ? [] : other === above ? [rule, above] : [other]) }),
  });
}

/** Each direction counts its rules from 1. */
function labelOf(spec: Doc, rule: Doc | undefined): string | undefined {
  const direction = DIRECTIONS.find(({ key }) => rule?.[key]);
  return rule && direction && `${direction.name} rule ${rulesOf(spec, direction).indexOf(rule) + 1}`;
}

function directionCard(subject: Subject, direction: Direction): Child {
  const { key, name, peer } = direction, rules = rulesOf(subject.spec, direction), isOrdered = rules.some(rule => rule.deny);
  const label = (rule: Doc): string => labelOf(subject.spec, rule) ?? '';
  const dropped = top()?.vms.find(vm => vm.name === subject.name)?.[`dropped_${name}`];
  const lead = !isOrdered ? 'Only these connections are allowed.'
    : `The first matching rule decides. All other connections are ${allowing(subject.spec, direction).length > 0 ? 'blocked' : 'allowed'}.`;
  return card(capitalize(name), addButton(`${name} rule`, () => editRule(subject, direction)),
    rules.length > 0 && h('p.lead', {}, lead, dropped !== undefined && ` ${count(dropped, 'packet')} dropped.`),
    table({
      id: name, rows: rules, key: label, empty: `All ${name} connections are allowed.`,
      columns: [
        ...isOrdered ? [{ title: 'Rule', cell: (rule: Doc) => `${rules.indexOf(rule) + 1}: ${rule.deny ? 'deny' : 'allow'}` }] : [],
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
    isRunning && lostTrafficCard(subject.name, index => labelOf(subject.spec, itemsOf(subject.spec, 'firewall')[index])),
    h('p.soft', {}, `The rules apply to all NICs, and take effect immediately. Replies, ${pingPasses ? 'ping, ' : ''}ARP and DHCP always pass.`),
  ];
}
