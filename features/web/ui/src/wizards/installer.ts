// SPDX-License-Identifier: Apache-2.0
// Answers the Windows installer's prompt, which disappears before a user could open the screen.
import { socketUrl } from '../api';
import { vmNamed } from '../backup/data';
import { pause } from './work';

const PROMPT = 'Press any key to boot from CD';
const START_MS = 30 * 60e3; // the node may have to fetch the ISO first
const PROMPT_MS = 90e3; // shorter than an installation, whose reboot prompts again

/** UEFI mirrors its text screen and its keyboard on the serial console. */
function listen(name: string): WebSocket {
  const socket = new WebSocket(socketUrl('vms', name, 'console'));
  let text = '';
  socket.binaryType = 'arraybuffer';
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer | string>) => {
    if (typeof data === 'string') return;
    text = text.slice(-PROMPT.length) + new TextDecoder().decode(data);
    if (!text.includes(PROMPT)) return;
    text = '';
    socket.send(new TextEncoder().encode('\r'));
  };
  return socket;
}

/** Continues after the first prompt, which may be old output of a deleted VM with the same name. */
export async function answerBootPrompt(name: string): Promise<void> {
  let socket: WebSocket | undefined;
  for (let end = Date.now() + START_MS; Date.now() < end; await pause()) {
    if (vmNamed(name)?.state !== 'running') continue;
    end = Math.min(end, Date.now() + PROMPT_MS);
    if (!socket || socket.readyState === WebSocket.CLOSED) socket = listen(name);
  }
  socket?.close();
}
