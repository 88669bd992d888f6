/**
 * A process that holds mirrors, each with a client of its own. The parent calls `commands` through IPC.
 *
 * *Light* holders are real clients, and so send all that a mirror sends. But their timers tick twice a
 * second instead of 50, and they share the hash of their password. So one process can hold thousands.
 */
import type { ConnectOptions } from '../../../client/connect.ts'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { connect, type Mirror } from '../../../client/index.ts'
import { ScramCredentials } from '../../../transport/node-scram.ts'
import { nodeTimers } from '../../../transport/node-timers.ts'

export type Commands = typeof commands

const LIGHT_TICK_MS = 500
/** Each mirror reads one of these keys at a time, and the benchmark writes them in turn. */
const KEY_COUNT = Number(process.argv[3])
const READ_EVERY_MS = { light: 1000, real: 20 }
const READ_BATCH_MS = 20
const OPENINGS_MAX = 8
const OPEN_TIMEOUT_MS = 120_000

const kind = process.argv[2] === 'light' ? 'light' : 'real'
const mirrors: Mirror<number>[] = []
const newTally = () => ({ get: { all: 0, local: 0 }, sync: { all: 0, local: 0 }, failed: 0 })
let tally = newTally()

if (kind === 'light') {
  const { every } = nodeTimers
  nodeTimers.every = (ms, run) => every(ms === CLIENT_TICK_MS ? LIGHT_TICK_MS : ms, run)
  const deriveKey = ScramCredentials.prototype.salted
  let sharedKey: Promise<Uint8Array> | null = null
  ScramCredentials.prototype.salted = function (record) {
    sharedKey ??= deriveKey.call(this, record)
    return sharedKey
  }
}

const commands = {
  async open({ store, prefix, count }: { store: ConnectOptions; prefix: string; count: number }) {
    let begunCount = 0
    const openInTurn = async () => {
      while (begunCount++ < count) {
        const client = await connect({ ...store, connectTimeoutMs: OPEN_TIMEOUT_MS })
        mirrors.push(await client.view<number>(prefix).mirror({ timeoutMs: OPEN_TIMEOUT_MS }))
      }
    }
    await Promise.all(Array.from({ length: OPENINGS_MAX }, openInTurn))
  },

  /** Counts the mirrors that show an older value than one which has been acknowledged. */
  async countStale({ key, value }: { key: string; value: number }) {
    const values = await Promise.all(mirrors.map((mirror) => mirror.get(key)))
    return values.filter((shown) => (shown ?? 0) < value).length
  },

  async takeTally(_: null) {
    const taken = tally
    tally = newTally()
    return taken
  },
}

function read(mirror: Mirror<number>, call: 'get' | 'sync'): void {
  const { hits } = mirror.stats
  const reading = call === 'get' ? mirror.get(`${Math.floor(Math.random() * KEY_COUNT)}`) : mirror.sync()
  reading.catch(() => tally.failed++)
  tally[call].all++
  tally[call].local += mirror.stats.hits - hits
}

let [readCount, dueCount, lastMs] = [0, 0, performance.now()]
setInterval(() => {
  const nowMs = performance.now()
  dueCount += mirrors.length * Math.min(1, (nowMs - lastMs) / READ_EVERY_MS[kind])
  lastMs = nowMs
  for (; dueCount >= 1; dueCount--) {
    const mirror = mirrors[readCount++ % mirrors.length] as Mirror<number>
    read(mirror, 'get')
    if (kind === 'real') read(mirror, 'sync')
  }
}, READ_BATCH_MS)

process.on('disconnect', () => process.exit())
process.on('message', ({ id, name, argument }: { id: number; name: keyof Commands; argument: never }) => {
  void commands[name](argument).then((result) => process.send?.({ id, result }))
})
