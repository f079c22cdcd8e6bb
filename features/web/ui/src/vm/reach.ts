// SPDX-License-Identifier: Apache-2.0
// Why a VM's traffic is lost: the last drops of its NICs, and the test of a connection.
import { canWrite } from '../actions';
import { rpc } from '../api';
import { STAY_OPEN } from '../dialog';
import { fingerprint } from '../document';
import { Child, h } from '../dom';
import { capitalize } from '../format';
import { askFor } from '../prompt';
import { query } from '../query';
import { table } from '../table';
import { Doc, DroppedPacket, ReachDiagnosis, ReachStep } from '../types';
import { badge, button, card, note, soft, Tone, withCode } from '../widgets';

const DROPS_MAX_AGE_MS = 10_000;

const TONES: Record<ReachStep['result'], Tone> = { passed: 'good', unverified: 'warn', failed: 'bad' };

function diagnosisView({ reachable, step, steps }: ReachDiagnosis): Child {
  return h('div.outcome', { role: 'status' },
    reachable === 'yes' ? note('good', 'The traffic passes.')
      : reachable === 'no' ? note('bad', `The traffic fails at the step “${step}”.`) : note('warn', `No step fails, but “${step}” is unverified.`),
    table({
      id: 'steps', rows: steps, key: row => String(steps.indexOf(row)), empty: '',
      columns: [
        { title: 'Step', cell: row => row.step },
        { title: 'Result', cell: row => badge(TONES[row.result], row.result) },
        { title: 'Detail', cell: row => withCode(row.text), class: 'text' },
      ],
    }));
}

function testConnection(name: string): void {
  let shown: ReachDiagnosis | undefined, asked = fingerprint({});
  askFor({
    title: 'Test a connection', confirm: 'Test', required: ['host'],
    text: () => h('p', {}, `Kedge sends real packets to ${name} and in its name, and reports the first step that fails.`),
    fields: (values: Doc) => ({
      direction: { enum: ['outbound', 'inbound'], default: 'outbound', description: 'outbound if the VM opens the connection' },
      host: { description: 'an IP address, a VM or a DNS name' },
      port: { type: 'integer', minimum: 1, maximum: 65535, description: 'the port that is connected to; leave it blank for a ping' },
      protocol: !!values.port && { enum: ['tcp', 'udp'], default: 'tcp' },
    }),
    outcome: values => shown && asked === fingerprint(values) && diagnosisView(shown),
    submit: async values => {
      const { direction, host, port, protocol } = values;
      shown = undefined;
      shown = await rpc('vm.reach', { name, host: String(host).trim(), inbound: direction === 'inbound', ...port ? { port: Number(port), protocol } : {} });
      asked = fingerprint(values);
      return STAY_OPEN;
    },
  });
}

function packetOf({ protocol, source, destination, port }: DroppedPacket): string {
  return destination ? `${protocol} from ${source} to ${destination}${port ? ` port ${port}` : ''}` : `frame from ${source}`;
}

/** An error is no alarm: the VM may be moving. `ruleName` gets a position in the VM's whole firewall. */
export function lostTrafficCard(name: string, ruleName: (index: number) => string | undefined): Child {
  const reason = ({ reason: code, rule, text }: DroppedPacket): string => {
    const denying = code === 'rule' && rule !== null && ruleName(rule);
    return denying ? `denied by ${denying}` : text;
  };
  const { data, error } = query(`drops ${name}`, DROPS_MAX_AGE_MS, () => rpc('vm.drops', { name }));
  return card('Last drops', canWrite('vm') && button('Test a connection', () => testConnection(name), { class: 'small' }),
    !data ? h('p', {}, soft(error ? capitalize(error) : 'Loading…')) : table({
      id: 'drops', rows: data.drops, key: drop => `${drop.nic} ${packetOf(drop)} ${drop.text}`, empty: 'No packet was dropped recently.',
      columns: [
        { title: 'NIC', cell: drop => `${drop.nic + 1} (${drop.network})` },
        { title: 'Last', cell: ({ age_seconds: age }) => age < 120 ? `${age} s ago` : `${Math.floor(age / 60)} min ago` },
        { title: 'Direction', cell: drop => drop.direction },
        { title: 'Packet', cell: packetOf, class: 'text' },
        { title: 'Reason', cell: reason, class: 'text' },
      ],
    }));
}
