// SPDX-License-Identifier: Apache-2.0
// What a node reports about its machine and its network interfaces.
import { rpc } from './api';
import { query, Query } from './query';
import { HostInterface, NodeHardware } from './types';

export function hardwareOf(node: string): Query<NodeHardware> {
  return query(`node.hardware ${node}`, 10e3, () => rpc('node.hardware', { node }), 0);
}

export function speedOf({ speed_mbit: speed }: HostInterface): string {
  return !speed ? '' : speed < 1000 ? `${speed} Mbit/s` : `${speed / 1000} Gbit/s`;
}

export function typeOf({ name, type, vlan, parent, bond_mode }: HostInterface, all: HostInterface[]): string {
  const members = all.filter(other => other.member_of === name).map(other => other.name).join(', ');
  if (vlan) return `VLAN ${vlan}${parent ? ` on ${parent}` : ''}`;
  return type + (members && ` of ${members}`) + (bond_mode ? ` (${bond_mode})` : '');
}
