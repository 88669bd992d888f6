/** A raw Redis connection without a client library, for tests of the exact bytes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { findFreePorts } from '../../server/node/process/free-ports.ts'

/** Returns the end of the reply that begins at `start`, or -1 if the reply is incomplete. */
export function replyEnd(text: string, start = 0): number {
  const line = text.indexOf('\r\n', start)
  if (line < 0) return -1
  const type = text[start] ?? ''
  const count = Number(text.slice(start + 1, line))
  if ('$=!'.includes(type)) {
    const end = count < 0 ? line + 2 : line + 2 + count + 2
    return end <= text.length ? end : -1
  }
  if (!'*~>%'.includes(type)) return line + 2
  let end = line + 2
  for (let left = type === '%' ? 2 * count : count; left > 0 && end >= 0; left--) end = replyEnd(text, end)
  return end
}

/** Splits an array reply, such as that of EXEC, into the replies that it contains. */
export function elementsOf(reply: string): string[] {
  const elements: string[] = []
  for (let at = reply.indexOf('\r\n') + 2; at < reply.length; at = replyEnd(reply, at))
    elements.push(reply.slice(at, replyEnd(reply, at)))
  return elements
}

export const encodeRequest = (words: readonly string[]): Buffer =>
  Buffer.from(
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`,
    'latin1',
  )

export class RedisWire {
  readonly #socket: Socket
  #text = ''
  #waiting: (() => void) | null = null
  closed = false

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => {
      this.#text += chunk.toString('latin1')
      this.#waiting?.()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.closed = true
      this.#waiting?.()
    })
  }

  static async open(port: number, host = '127.0.0.1'): Promise<RedisWire> {
    const socket = connect(port, host)
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve)
      socket.once('error', reject)
    })
    return new RedisWire(socket)
  }

  send(bytes: Uint8Array): void {
    this.#socket.write(bytes)
  }

  /**
   * Returns the next raw reply, one character per byte. If the connection has closed, it returns the
   * remaining bytes.
   */
  async reply(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#text)
      if (end >= 0 || this.closed) {
        const reply = this.#text.slice(0, end >= 0 ? end : undefined)
        this.#text = this.#text.slice(reply.length)
        return reply
      }
      await new Promise<void>((resolve) => {
        this.#waiting = resolve
      })
    }
  }

  ask(...words: string[]): Promise<string> {
    this.send(encodeRequest(words))
    return this.reply()
  }

  /** Sends the last bytes, and closes only the sending side. */
  sendLast(bytes: Uint8Array): void {
    this.#socket.end(bytes)
  }

  /** Stops reading from the socket. */
  pause(): void {
    this.#socket.pause()
  }

  async untilClosed(): Promise<void> {
    while (!this.closed) {
      await new Promise<void>((resolve) => {
        this.#waiting = resolve
      })
    }
  }

  close(): void {
    this.#socket.destroy()
  }
}

export interface RealRedis {
  readonly port: number
  stop(): Promise<void>
}

/** Starts Debian's redis-server, by default as a one-node cluster with all slots. */
export async function startRealRedis({ cluster = true } = {}): Promise<RealRedis> {
  const directory = mkdtempSync(join(tmpdir(), 'catenary-redis-'))
  // Redis Cluster also uses the port that is 10,000 higher, for its bus.
  const port = (await findFreePorts(30)).find((free) => free <= 65_535 - 10_000) ?? 0
  const options = ['--port', String(port), '--dir', directory, '--save', '', '--appendonly', 'no']
  const child = spawn('redis-server', [...options, '--cluster-enabled', cluster ? 'yes' : 'no'], {
    stdio: 'ignore',
  })
  const stop = () => stopRedis(child, directory)
  try {
    const wire = await untilUp(port)
    if (cluster) {
      await wire.ask('CLUSTER', 'ADDSLOTSRANGE', '0', '16383')
      while (!(await wire.ask('CLUSTER', 'INFO')).includes('cluster_state:ok')) await sleep(20)
    }
    wire.close()
  } catch (error) {
    await stop()
    throw error
  }
  return { port, stop }
}

async function untilUp(port: number): Promise<RedisWire> {
  for (let tries = 0; ; tries++) {
    try {
      return await RedisWire.open(port)
    } catch (error) {
      if (tries === 250) throw error
      await sleep(20)
    }
  }
}

async function stopRedis(child: ChildProcess, directory: string): Promise<void> {
  const ended = new Promise((resolve) => child.once('exit', resolve))
  if (child.exitCode === null && child.kill('SIGKILL')) await ended
  rmSync(directory, { recursive: true, force: true })
}
