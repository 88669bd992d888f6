/** Observes what a request causes besides its reply and the state: events, aborts and invalidations. */
import { encodeRequest, RedisWire } from '../../../support/redis-wire.ts'
import { KEYS } from './forms.ts'

/**
 * A write of this key follows each request. Its own event and invalidation show that all others have arrived.
 */
const END = 'end'

export interface SideEffects {
  /**
   * The keyspace events in their order, each as its name and its key. `expired` has no fixed time, and is
   * last.
   */
  readonly events: readonly string[]
  /** The keys whose watchers could not run their transactions. */
  readonly aborted: readonly string[]
  readonly invalidated: readonly string[]
}

export class SideEffectObserver {
  readonly #wires: readonly RedisWire[]

  private constructor(wires: readonly RedisWire[]) {
    this.#wires = wires
  }

  static async open(port: number): Promise<SideEffectObserver> {
    const wires = await Promise.all(Array.from({ length: 3 + KEYS.length }, () => RedisWire.open(port)))
    const [writer, subscriber, tracker] = wires
    await writer?.ask('CONFIG', 'SET', 'notify-keyspace-events', 'AE')
    await subscriber?.ask('PSUBSCRIBE', '__keyevent@0__:*')
    await tracker?.ask('HELLO', '3')
    await tracker?.ask('CLIENT', 'TRACKING', 'ON', 'BCAST')
    return new SideEffectObserver(wires)
  }

  /** Returns what `act` causes. @param keys - the keys to watch meanwhile. */
  async observe(keys: readonly string[], act: () => Promise<unknown>): Promise<SideEffects> {
    const [writer, subscriber, tracker, ...watchers] = this.#wires as [
      RedisWire,
      RedisWire,
      RedisWire,
      ...RedisWire[],
    ]
    const watchKeys = () => Promise.all(keys.map((key, i) => watchers[i]?.ask('WATCH', key)))
    await watchKeys()
    await act()
    // Redis stores a key whose time has passed already, and deletes it when it is next used.
    await writer.ask('EXISTS', ...KEYS)
    await writer.ask('SET', END, '')
    await watchKeys() // a second WATCH must not forget a change
    const isAborted = await Promise.all(keys.map((_, i) => isExecAborted(watchers[i] as RedisWire)))
    const events = await linesUntilEnd(subscriber, (lines) => [`${lines[6]?.replace(/.*:/, '')} ${lines[8]}`])
    const invalidated = await linesUntilEnd(tracker, (lines) => lines.filter((line) => KEYS.includes(line)))
    return {
      events: events.slice(0, -1).sort((a, b) => Number(isExpiry(a)) - Number(isExpiry(b))),
      aborted: keys.filter((_, i) => isAborted[i]),
      invalidated: [...new Set(invalidated)].sort(),
    }
  }

  close(): void {
    for (const wire of this.#wires) wire.close()
  }
}

const isExpiry = (event: string): boolean => event.startsWith('expired ')

async function isExecAborted(watcher: RedisWire): Promise<boolean> {
  watcher.send(Buffer.concat([['MULTI'], ['EXEC']].map(encodeRequest)))
  await watcher.reply()
  return (await watcher.reply()) === '*-1\r\n'
}

async function linesUntilEnd(wire: RedisWire, pick: (lines: string[]) => string[]): Promise<string[]> {
  const picked: string[] = []
  for (let lines: string[] = []; !lines.includes(END) && !wire.closed; picked.push(...pick(lines)))
    lines = (await wire.reply()).split('\r\n')
  return picked
}
