// SPDX-License-Identifier: Apache-2.0
// What a VM has written to its serial console, which for a container is the program's output. Each node keeps that of
// the runs that it hosted.
import { ApiError, rpc } from './api';
import { Child, h } from './dom';
import { isOff } from './health';
import { query } from './query';
import { ClusterNode, ConsoleOutput, Status, Vm } from './types';
import { card, copyButton, empty, loaded, soft } from './widgets';

const POLL_MS = 1000;
const CHARACTERS_MAX = 256 << 10;
const PIECES_MAX = 64; // per poll, so that a guest that never pauses is shown too
const CONTROLS = /\x1b\[[0-?]*[ -/]*[@-~]|[\0-\x08\x0b-\x1f\x7f]/g;

interface Output { node: ClusterNode; after: number; modified: number; text: string; decoder: TextDecoder }
interface Shown { node: string; text: string }

/** Appends what is new. A node that has never run the VM has nothing. */
async function readOn(name: string, output: Output): Promise<void> {
  for (let i = 0; i < PIECES_MAX; i++) {
    let piece: ConsoleOutput;
    try {
      piece = await rpc('vm.console', { name, node: output.node.id, after: output.after, log: true, pinned: true });
    } catch (error) {
      if (error instanceof ApiError && error.status === 404) return;
      throw error;
    }
    const bytes = Uint8Array.from(atob(piece.data), character => character.charCodeAt(0));
    output.text = (output.text + output.decoder.decode(bytes, { stream: true })).slice(-CHARACTERS_MAX);
    output.after = piece.after;
    output.modified = piece.modified_ms;
    if (bytes.length === 0) return;
  }
}

let lastId = 0;

export class Log {
  private readonly key = `log ${++lastId}`;
  private readonly outputs = new Map<number, Output>();
  private chosen = ''; // a node's name, or none for the latest output

  private async read(vm: Vm, nodes: ClusterNode[]): Promise<Shown | undefined> {
    const outputs = nodes.map(node =>
      this.outputs.get(node.id) ?? { node, after: 0, modified: 0, text: '', decoder: new TextDecoder() });
    for (const output of outputs) {
      this.outputs.set(output.node.id, output);
      await readOn(vm.name, output);
    }
    const [newest] = outputs.filter(output => output.text).sort((a, b) => b.modified - a.modified);
    return newest && { node: newest.node.name, text: newest.text.replace(CONTROLS, '') };
  }

  /** A program that fails is often restarted on another node, which has no output yet. */
  private async load(vm: Vm, status: Status): Promise<Shown | null> {
    const nodes = status.nodes.filter(node => !isOff(node) && node.role !== 'witness');
    if (this.chosen) return await this.read(vm, nodes.filter(node => node.name === this.chosen)) ?? null;
    return await this.read(vm, nodes.filter(node => node.name === vm.node)) ?? await this.read(vm, nodes) ?? null;
  }

  private choice(status: Status): Child {
    const nodes = status.nodes.filter(node => node.role !== 'witness');
    return nodes.length > 1 && h('label', {},
      h('select', { name: 'node', 'aria-label': 'Node', onchange: event => this.chosen = event.target.value },
        h('option', { value: '' }, 'Latest output'),
        nodes.map(node => h('option', { key: node.name, value: node.name, selected: node.name === this.chosen },
          isOff(node) ? `${node.name} (offline)` : node.name))));
  }

  private absence(vm: Vm, status: Status): string {
    const node = status.nodes.find(({ name }) => name === this.chosen);
    if (!node) return `No node that is up has output of ${vm.name}.`;
    return isOff(node) ? `Node ${node.name} is offline. Its log can be read when it is back.` : `Node ${node.name} has no output of ${vm.name}.`;
  }

  view(vm: Vm, status: Status): Child {
    const log = query(this.key, POLL_MS, () => this.load(vm, status), `${vm.node} ${this.chosen}`);
    return card('Log', h('div.actions', {}, log.data && [soft(`from ${log.data.node}`), copyButton(log.data.text)], this.choice(status)),
      loaded(log, shown => shown ? h('div.scrolled', { tabindex: 0 }, h('pre.log', {}, shown.text))
        : empty(this.absence(vm, status))));
  }
}
