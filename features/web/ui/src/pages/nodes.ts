// SPDX-License-Identifier: Apache-2.0
// The list of nodes.
import { amountsOf, MEASURES, usage } from '../capacity';
import { Child, h } from '../dom';
import { nodeState, stateBadge } from '../health';
import { timingCard } from '../members';
import { capacityCard } from '../placement';
import { Page } from '../route';
import { isMember } from '../state';
import { Column, table } from '../table';
import { taskButton } from '../tasks';
import { ClusterNode, Status } from '../types';
import { heading, link, soft } from '../widgets';

export function roleOf(node: ClusterNode): string {
  return node.leader ? 'leader' : node.role === 'standby' ? 'non-voter' : node.role;
}

/** In the words of cli/output/wording.c. */
export function toleranceOf(status: Status): string {
  if (status.only_voter) return status.may_fail ?? '';
  const survivable = status.failover === 'no' ? status.survives_failure_of ?? [] : [];
  return `${status.may_fail ?? ''}${survivable.length ? ` The cluster survives the failure of ${survivable.join(' or ')}.` : ''}`
    .replace('Any one node may fail', 'The cluster survives the failure of any one node')
    .replace('No node may fail:', 'To survive the failure of a node,')
    .replace('No node may fail', 'The cluster would not survive the failure of a node');
}

function nodeTable(status: Status): Child {
  const loads = MEASURES.map((measure): Column<ClusterNode> => ({
    title: measure, cell: node => usage(measure, node, status), value: node => amountsOf(measure, [node], status).used ?? 0, class: measure === 'Memory' ? '' : 'wide',
  }));
  return table({
    id: 'nodes', rows: status.nodes, key: node => node.name, empty: 'No nodes.',
    columns: [
      { title: 'Name', cell: node => link('node', node.name), value: node => node.name },
      { title: 'State', cell: node => stateBadge(nodeState(node, status)), value: node => node.state },
      { title: 'Role', cell: roleOf, value: roleOf, class: 'wide' },
      { title: 'VMs', cell: node => node.state === 'down' ? soft('–') : node.vms, value: node => node.vms ?? 0, class: 'number' },
      ...isMember() ? [] : loads,
      { title: 'Address', cell: node => node.address, class: 'wide' },
      { title: 'Version', cell: node => node.agent_version, class: 'wide' },
    ],
  });
}

export function nodesPage(): Page {
  return {
    title: 'Nodes',
    view: status => [
      heading({ title: 'Nodes', lead: toleranceOf(status), actions: taskButton('add-node', { class: 'primary' }) }),
      h('section.card', {}, nodeTable(status)),
      !isMember() && capacityCard(),
      !isMember() && timingCard(),
    ],
  };
}
