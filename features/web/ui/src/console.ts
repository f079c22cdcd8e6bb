// SPDX-License-Identifier: Apache-2.0
// The serial and the graphical console of a VM. Their libraries are loaded when the first one opens.
import { socketUrl } from './api';
import { ask } from './dialog';
import { Child, h, redraw, VNode } from './dom';
import { actionMenu } from './dropdown';
import { LAYOUTS, strokesOf } from './keymap';
import type RFB from './novnc.js';
import { preference, setPreference } from './preferences';
import { href } from './route';
import { state } from './state';
import { Vm } from './types';
import { button, plainBadge, soft } from './widgets';
import type { Terminal } from './xterm.js';

const RETRY_MS = 1000;
const INPUT_BYTES_MAX = 1024; // per frame
const KEY_INTERVAL_MS = 30; // an emulated keyboard has a small buffer
const FONT = '"DejaVu Sans Mono", Menlo, Consolas, "Liberation Mono", monospace';
const DISCONNECTED = 'The console was disconnected.';
/** Requests for the terminal's status or type. An answer to a replayed one would be typed at the guest's prompt. */
const QUERIES = /\x1b\[[?>]?\d*[nc]/g;
const KEYSYMS: Record<string, number> = { '\n': 0xff0d, '\t': 0xff09 };
/** X keysyms, and the codes by which QEMU finds a key whatever the guest's layout is. */
const KEYS: Record<string, [keysym: number, code: string]> = {
  Ctrl: [0xffe3, 'ControlLeft'], Alt: [0xffe9, 'AltLeft'], AltGr: [0xffea, 'AltRight'], Shift: [0xffe1, 'ShiftLeft'],
  Windows: [0xffeb, 'MetaLeft'],
  Esc: [0xff1b, 'Escape'], Tab: [0xff09, 'Tab'], Enter: [0xff0d, 'Enter'], Backspace: [0xff08, 'Backspace'], Print: [0xff61, 'PrintScreen'],
  Up: [0xff52, 'ArrowUp'], Down: [0xff54, 'ArrowDown'], R: [0x72, 'KeyR'],
  ...Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`F${i + 1}`, [0xffbe + i, `F${i + 1}`]])),
};
/** What the browser or the desktop would take for itself, and what a phone lacks. */
const SCREEN_KEYS = [
  ['Ctrl+Alt+F1', 'Ctrl+Alt+F2', 'Ctrl+Alt+F3', 'Ctrl+Alt+F7', 'Ctrl+Alt+Backspace'],
  ['Windows', 'Windows+R', 'Alt+Tab', 'Alt+F4', 'Ctrl+Shift+Esc', 'Print'],
  ['Esc', 'Tab', 'Enter', 'Up', 'Down', 'F2', 'F8', 'F11', 'F12'],
];
const SERIAL_KEYS: Record<string, string> = {
  'Ctrl+D': '\x04', 'Ctrl+Z': '\x1a', 'Ctrl+W': '\x17', 'Ctrl+N': '\x0e', 'Ctrl+T': '\x14', 'Ctrl+]': '\x1d',
  Esc: '\x1b', Tab: '\t', Enter: '\r', Up: '\x1b[A', Down: '\x1b[B',
};

/** Connects while the VM runs, and again after a failover or a restart. */
export abstract class Console {
  protected isConnected = false;
  protected isDisposed = false;
  private isOpen = false;
  private error = '';
  private refusal = '';
  private retryAt = 0;
  private host?: HTMLElement;
  private isReady = false;

  constructor(protected readonly name: string) {}

  /** The VM's tab that shows it. */
  protected abstract readonly tab: string;
  protected abstract load(host: HTMLElement): Promise<void>;
  protected abstract connect(): void;
  protected abstract controls(): Child;
  protected abstract focus(): void;
  protected abstract type(text: string): Promise<void>;

  dispose(): void {
    this.isDisposed = true;
  }

  /** The server gives the reason for a refusal in the close frame. */
  protected openSocket(stream: 'console' | 'screen'): WebSocket {
    const socket = new WebSocket(socketUrl('vms', this.name, stream));
    socket.binaryType = 'arraybuffer';
    socket.addEventListener('close', ({ code, reason }) => this.refusal = code >= 4000 ? `Retrying: ${reason}` : '');
    return socket;
  }

  protected connected(): void {
    this.isConnected = true;
    if (!document.activeElement?.matches('dialog *, .console *')) this.focus();
    redraw();
  }

  protected closed(): void {
    this.isOpen = this.isConnected = false;
    this.retryAt = performance.now() + RETRY_MS;
    setTimeout(redraw, RETRY_MS + 1);
    redraw();
  }

  private mount(host: HTMLElement): void {
    this.host = host;
    host.addEventListener('keydown', event => { // captured, because the guest gets every other key, including Tab
      if (!event.ctrlKey || (event.key !== ']' && event.code !== 'BracketRight') || event.altKey) return;
      event.preventDefault();
      event.stopPropagation();
      host.closest('.console')?.querySelector<HTMLElement>('button:enabled')?.focus();
    }, true);
    this.load(host).then(() => this.isReady = true, () => this.error = 'The console could not be loaded. Reload the page.')
      .finally(redraw);
  }

  protected typingOptions(): Child {
    return null;
  }

  /** For pasting, and for phones, whose keyboards send no key events. */
  private askForText(): void {
    let text = '';
    ask({
      title: 'Type text', confirm: 'Type',
      body: () => [h('label.field', {}, 'The guest receives this text as keystrokes. A line break is Enter.', h('textarea', {
        name: 'text', rows: 3, spellcheck: 'false', autocapitalize: 'off', oninput: event => text = event.target.value,
      })), this.typingOptions()],
      submit: () => this.type(text),
    });
  }

  private toggleFullScreen(): void {
    const change = document.fullscreenElement ? document.exitFullscreen() : this.host?.closest('.console')?.requestFullscreen();
    change?.then(() => this.focus(), () => {});
  }

  protected keyMenu(groups: string[][], press: (keys: string) => void): Child {
    const item = (keys: string): Child => button(keys, () => {
      press(keys);
      this.focus();
    }, { disabled: !this.isConnected });
    return actionMenu('Keys', ...groups.map(group => group.map(item)));
  }

  /** This page lets go of the console. A second click finds the same window. */
  private openWindow(): void {
    const address = location.pathname + location.search + href('console', this.name, this.tab);
    if (open(address, `${location.search} ${this.name} ${this.tab}`, 'popup,width=1060,height=860')) location.hash = href('vms', this.name);
  }

  view(vm: Vm, isAlone = false): VNode {
    const runs = vm.state === 'running' || vm.state === 'stopping';
    if (this.isReady && !this.isOpen && runs && state.isLive && performance.now() >= this.retryAt) {
      this.isOpen = true;
      this.connect();
    }
    const isUsable = this.isConnected && runs && state.isLive;
    const reason = this.error || (runs ? this.refusal || 'Connecting…' : `The VM is ${vm.state}. The console connects when it runs.`);
    return h('section.console', { 'data-connected': isUsable },
      h('div.toolbar', {},
        isAlone && h('h1', {}, this.name),
        h('span', { role: 'status' }, plainBadge(isUsable ? 'good' : 'off', isUsable ? `Connected to ${vm.node}` : 'Not connected')),
        h('span.wide', {}, soft(h('kbd', {}, 'Ctrl+]'), ' releases the keyboard')),
        h('div.actions', {},
          button('Type text', () => this.askForText(), { disabled: !this.isConnected }), this.controls(),
          !isAlone && button('New window', () => this.openWindow(), { class: 'wide' }),
          document.fullscreenEnabled && button('Full screen', () => this.toggleFullScreen()))),
      h('div.display', {}, h('div.host', { mount: host => this.mount(host) }), !isUsable && h('p.cover', {}, reason)));
  }
}

function loadStyle(href: string): Promise<unknown> {
  return new Promise((onload, onerror) => {
    if (document.querySelector(`link[href="${href}"]`)) onload(undefined);
    else document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload, onerror }));
  });
}

export class SerialConsole extends Console {
  protected readonly tab = 'console';
  private terminal?: Terminal;
  private socket?: WebSocket;
  private observer?: ResizeObserver;

  protected async load(host: HTMLElement): Promise<void> {
    const [library] = await Promise.all([import('./xterm.js'), loadStyle('xterm.css')]);
    if (this.isDisposed) return;
    const terminal = this.terminal = new library.Terminal({
      fontFamily: FONT, fontSize: host.clientWidth < 700 ? 11 : 14, scrollback: 5000,
      rendererType: 'dom', // text that a screen reader can read
    });
    const send = (text: string): void => this.send(text);
    terminal.open(host);
    if (terminal.onData) terminal.onData(send);
    else terminal.on?.('data', send);
    this.fitTo(host, terminal);
  }

  /** A serial line cannot report its size, so guests assume 80 by 24: that is the minimum. */
  private fitTo(host: HTMLElement, terminal: Terminal): void {
    const screen = host.querySelector('.xterm-screen')?.getBoundingClientRect();
    if (!screen?.width || !screen.height) return;
    this.observer = new ResizeObserver(() => terminal.resize(
      Math.max(80, Math.floor((host.offsetWidth - 36) / (screen.width / 80))),
      Math.max(24, Math.floor((host.clientHeight - 18) / (screen.height / 24)))));
    this.observer.observe(host);
  }

  private send(text: string): void {
    const data = new TextEncoder().encode(text);
    for (let at = 0; this.isConnected && at < data.length; at += INPUT_BYTES_MAX) {
      this.socket?.send(data.subarray(at, at + INPUT_BYTES_MAX));
    }
  }

  protected async type(text: string): Promise<void> {
    if (!this.isConnected) throw new Error(DISCONNECTED);
    this.send(text.replaceAll('\n', '\r'));
  }

  protected connect(): void {
    const socket = this.socket = this.openSocket('console');
    const decoder = new TextDecoder();
    let isReplay = true;
    socket.onopen = () => {
      this.terminal?.reset(); // a new stream repeats the last lines
      this.connected();
    };
    socket.onmessage = ({ data }: MessageEvent<unknown>) => {
      if (!(data instanceof ArrayBuffer)) return;
      const text = decoder.decode(data, { stream: true });
      this.terminal?.write(isReplay ? text.replace(QUERIES, '') : text);
      isReplay = false;
    };
    socket.onclose = () => this.closed();
  }

  protected controls(): Child {
    return [
      button('Ctrl+C', () => this.send('\x03'), { disabled: !this.isConnected }),
      this.keyMenu([Object.keys(SERIAL_KEYS)], keys => this.send(SERIAL_KEYS[keys] ?? '')),
    ];
  }

  protected focus(): void {
    this.terminal?.focus();
  }

  override dispose(): void {
    super.dispose();
    if (this.socket) this.socket.onopen = this.socket.onmessage = null;
    this.socket?.close();
    this.observer?.disconnect();
    this.terminal?.dispose();
  }
}

export class Screen extends Console {
  protected readonly tab = 'screen';
  private create?: () => RFB;
  private rfb?: RFB;
  private canvas = (): HTMLCanvasElement | null => null;

  protected async load(host: HTMLElement): Promise<void> {
    const library = await import('./novnc.js');
    this.create = () => new library.default(host, this.openSocket('screen'));
    this.canvas = () => host.querySelector('canvas');
  }

  protected connect(): void {
    const rfb = this.rfb = this.create?.();
    if (!rfb) return;
    rfb.scaleViewport = true;
    rfb.background = '#000';
    rfb.addEventListener('connect', () => this.connected());
    rfb.addEventListener('disconnect', () => {
      this.rfb = undefined;
      this.closed();
    });
  }

  private layout(): string {
    return preference(`keyboard.${this.name}`) ?? Object.keys(LAYOUTS)[0] ?? '';
  }

  protected override typingOptions(): Child {
    return h('label.field', {}, 'Keyboard layout of the guest', h('select', {
      name: 'layout', value: this.layout(), onchange: event => setPreference(`keyboard.${this.name}`, event.target.value),
    }, Object.keys(LAYOUTS).map(name => h('option', {}, name))));
  }

  /** QEMU presses the key with the code. It adjusts Caps Lock by the symbol, which must therefore be that of the US layout. */
  protected async type(text: string): Promise<void> {
    for (const { code, us, modifier } of strokesOf(text, this.layout())) {
      const held = modifier && KEYS[modifier];
      if (!this.rfb || !this.isConnected) throw new Error(DISCONNECTED);
      if (held) this.rfb.sendKey(...held, true);
      this.rfb.sendKey(KEYSYMS[us] ?? us.charCodeAt(0), code);
      if (held) this.rfb.sendKey(...held, false);
      await new Promise(resolve => setTimeout(resolve, KEY_INTERVAL_MS));
    }
  }

  private press(combination: string): void {
    const keys = combination.split('+').map((name): [number, string] => KEYS[name] ?? [0, '']);
    for (const [keysym, code] of keys) this.rfb?.sendKey(keysym, code, true);
    for (const [keysym, code] of keys.reverse()) this.rfb?.sendKey(keysym, code, false);
  }

  private save(): void {
    Object.assign(document.createElement('a'), { href: this.canvas()?.toDataURL(), download: `${this.name}.png` }).click();
  }

  protected controls(): Child {
    const props = { disabled: !this.isConnected };
    return [
      button('Ctrl+Alt+Del', () => this.rfb?.sendCtrlAltDel(), props),
      this.keyMenu(SCREEN_KEYS, keys => this.press(keys)),
      button('Screenshot', () => this.save(), props),
    ];
  }

  protected focus(): void {
    this.rfb?.focus();
  }

  override dispose(): void {
    super.dispose();
    this.rfb?.disconnect();
  }
}
