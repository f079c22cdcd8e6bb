// SPDX-License-Identifier: Apache-2.0
// Reboots or shuts down all nodes.
import { messageOf, rpc } from '../api';
import { toast } from '../dialog';
import { Child, h } from '../dom';
import { askFor, confirmationField } from '../prompt';
import { Page } from '../route';
import { hasRole, invalidate } from '../state';
import { Power, Status } from '../types';
import { card, changeButton, heading } from '../widgets';

const OPERATIONS = {
  reboot: {
    title: 'Rolling reboot', label: 'Reboot all nodes', cancel: 'site.cancel_reboot',
    text: 'The nodes reboot one at a time. Their VMs first move to other nodes.',
  },
  shutdown: {
    title: 'Site shutdown', label: 'Shut down the site', cancel: 'site.resume',
    text: 'All VMs shut down, and then the nodes power off. The VMs start again when someone powers the nodes on.',
  },
} as const;

function operationCard(operation: Power['operation'], { cluster, power }: Status): Child {
  const { title, label, cancel, text } = OPERATIONS[operation];
  const begin = (): void => askFor({
    title, confirm: label, isDestructive: true, text: () => h('p', {}, text), fields: () => ({ confirmation: confirmationField(cluster) }),
    confirmation: cluster, request: () => [`site.${operation}`, { confirm: true }],
    submit: async () => {
      const result = await rpc(`site.${operation}`, { confirm: true }), manual = 'manual' in result ? result.manual : [];
      if (manual.length > 0) toast(`Power off ${manual.join(', ')} by hand when the VMs have stopped.`, true);
    },
  });
  const control = power?.active && power.operation === operation
    ? changeButton(`Cancel the ${operation}`, () => rpc(cancel).then(invalidate, error => toast(messageOf(error), true)))
    : changeButton(label, begin, { class: 'caution' });
  return card(title, hasRole('admin') && control, h('p', {}, text));
}

export function powerPage(): Page {
  return {
    title: 'Power',
    view: status => [heading({ title: 'Power', lead: 'To reboot one node, open its page.' }), operationCard('reboot', status), operationCard('shutdown', status)],
  };
}
