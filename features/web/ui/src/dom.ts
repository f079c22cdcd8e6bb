// SPDX-License-Identifier: Apache-2.0
// Describes elements with h() and patches the document to match, so that live updates keep focus, selection and
// scroll positions. Strings always become text nodes: nothing in the UI parses HTML.

export type Child = VNode | string | number | false | null | undefined | Child[];

export interface Props {
  /** Identifies an element among its siblings when their order can change. */
  key?: string;
  /** Called once, after the element has entered the document. It may add children that h() does not manage. */
  mount?: (element: HTMLElement) => void;
  onclick?: (event: MouseEvent) => unknown;
  onkeydown?: (event: KeyboardEvent) => unknown;
  onpointermove?: (event: PointerEvent) => unknown;
  oninput?: (event: Event & { target: HTMLInputElement }) => unknown;
  onchange?: (event: Event & { target: HTMLInputElement }) => unknown;
  onsubmit?: (event: Event & { target: HTMLFormElement }) => unknown;
  [attribute: string]: unknown;
}

export class VNode {
  node?: Element | Text;
  constructor(readonly selector: string, readonly props: Props, readonly children: Map<string, VNode>,
              readonly text = '') {}
}

const SVG = 'http://www.w3.org/2000/svg';
const NO_CHILDREN = new Map<string, VNode>();
const handlers = new WeakMap<EventTarget, Props>();
let mounts: (() => void)[] = [];
let draw = (): void => {};
let isScheduled = false;

/** A child without a key is identified by its position, which counts omitted children too. */
function collect(children: Child[], prefix: string, into: Map<string, VNode>): Map<string, VNode> {
  children.forEach((child, i) => {
    if (Array.isArray(child)) collect(child, `${prefix}${i}.`, into);
    else if (child instanceof VNode) into.set(`${prefix}${child.props.key ?? i} ${child.selector}`, child);
    else if (child || child === 0) into.set(prefix + i, new VNode('', {}, NO_CHILDREN, String(child)));
  });
  return into;
}

/** `selector` is a tag with optional classes, such as "button.primary". */
export function h(selector: string, props: Props = {}, ...children: Child[]): VNode {
  return new VNode(selector, props, collect(children, '', new Map()));
}

function dispatch(event: Event): void {
  const handler = handlers.get(event.currentTarget as EventTarget)?.['on' + event.type];
  if (event.type === 'submit') event.preventDefault();
  const result = (handler as ((event: Event) => unknown) | undefined)?.(event);
  if (result instanceof Promise) void result.finally(redraw);
  redraw();
}

function setProp(element: Element, name: string, value: unknown): void {
  if (name.startsWith('on')) element.addEventListener(name.slice(2), dispatch);
  else if (value === false || value === undefined || value === null) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? '' : String(value));
}

function patchProps(element: Element, old: Props, next: VNode): void {
  const { props } = next;
  for (const name of Object.keys({ ...old, ...props })) {
    if (name === 'value' || name === 'checked') {
      const input = element as unknown as Props;
      if (input[name] !== props[name]) input[name] = props[name];
    } else if (name === 'class') {
      if (old.class !== props.class) setProp(element, name, [...next.selector.split('.').slice(1), props.class || ''].join(' '));
    } else if (name !== 'key' && name !== 'mount' && old[name] !== props[name]) {
      setProp(element, name, props[name]);
    }
  }
  handlers.set(element, props);
}

function create(parent: Element, next: VNode): Element {
  const [tag = '', ...classes] = next.selector.split('.');
  const isSvg = tag === 'svg' || parent.namespaceURI === SVG;
  const element = isSvg ? document.createElementNS(SVG, tag) : document.createElement(tag);
  const { mount } = next.props;
  if (classes.length) element.setAttribute('class', classes.join(' '));
  if (mount) mounts.push(() => mount(element as HTMLElement));
  return element;
}

function patch(parent: Element, old: VNode | undefined, next: VNode): Element | Text {
  if (!next.selector) {
    const text = (old?.node ?? document.createTextNode(next.text)) as Text;
    if (old && old.text !== next.text) text.data = next.text;
    return next.node = text;
  }
  const element = (old?.node ?? create(parent, next)) as Element;
  patchChildren(element, old?.children ?? NO_CHILDREN, next.children);
  patchProps(element, old?.props ?? {}, next); // after the children: a select needs its options
  return next.node = element;
}

function patchChildren(parent: Element, old: Map<string, VNode>, next: Map<string, VNode>): void {
  for (const [key, child] of old) if (!next.has(key)) child.node?.remove();
  let cursor = parent.firstChild;
  for (const [key, child] of next) {
    const node = patch(parent, old.get(key), child);
    if (node === cursor) cursor = node.nextSibling;
    else parent.insertBefore(node, cursor);
  }
}

/** Schedules one redraw. Event handlers cause one implicitly. */
export function redraw(): void {
  if (isScheduled) return;
  isScheduled = true;
  queueMicrotask(() => { // not an animation frame: the title of a background tab must stay current
    isScheduled = false;
    draw();
  });
}

export function render(root: Element, view: () => Child, afterwards = (): void => {}): void {
  let shown = NO_CHILDREN;
  draw = () => {
    const next = collect([view()], '', new Map());
    patchChildren(root, shown, next);
    shown = next;
    const due = mounts;
    mounts = [];
    for (const mount of due) mount();
    afterwards();
  };
  redraw();
}
