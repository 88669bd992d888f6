/** A process that holds real or light mirrors, and reads them. The parent calls `commands` through IPC. */
import { connect, type Mirror } from '../../../client/index.ts'
import { ScramCredentials } from '../../../transport/node-scram.ts'
import { type LightCluster, LightMirror } from './light-mirror.ts'

export type Commands = typeof commands

/** Each read is for one of these keys, and the benchmark writes them in turn. */
const KEY_COUNT = Number(process.argv[2])
/** A real mirror is read at each tick. A light one is read once a second, which keeps its lease. */
const TICK_MS = 20
const LIGHT_READ_EVERY_MS = 1000
const LOGINS_AT_ONCE = 16

const real: Mirror<number>[] = []
const connected: LightMirror[] = []
const light: LightMirror[] = []
const newTally = () => ({ get: { all: 0, local: 0 }, sync: { all: 0, local: 0 }, failed: 0 })
let tally = newTally()
const randomName = () => `${Math.floor(Math.random() * KEY_COUNT)}`

// Real clients derive the key of their password on their own machines. The servers' work stays the same.
const deriveKey = ScramCredentials.prototype.salted
let sharedKey: Promise<Uint8Array> | null = null
ScramCredentials.prototype.salted = function (record) {
  sharedKey ??= deriveKey.call(this, record)
  return sharedKey
}

const commands = {
  async openReal({ cluster: { store, prefix }, count }: { cluster: LightCluster; count: number }) {
    while (real.length < count) real.push(await (await connect(store)).view<number>(prefix).mirror())
  },

  async connectLight({ cluster, count }: { cluster: LightCluster; count: number }) {
    const connectInTurn = async () => {
      while (connected.length < count) {
        const mirror = new LightMirror(cluster)
        connected.push(mirror)
        await mirror.connect()
      }
    }
    await Promise.all(Array.from({ length: LOGINS_AT_ONCE }, connectInTurn))
  },

  async openLight(_: null) {
    light.push(...connected)
    for (const mirror of light) mirror.open()
  },

  /** Counts the real mirrors that show an older value than one which has been acknowledged. */
  async countStale({ key, value }: { key: string; value: number }) {
    const values = await Promise.all(real.map((mirror) => mirror.get(key)))
    return values.filter((shown) => (shown ?? 0) < value).length
  },

  async takeTally(_: null) {
    const taken = tally
    tally = newTally()
    return taken
  },
}

function readReal(mirror: Mirror<number>, call: 'get' | 'sync'): void {
  const { hits } = mirror.stats
  const reading = call === 'get' ? mirror.get(randomName()) : mirror.sync()
  reading.catch(() => tally.failed++)
  tally[call].all++
  tally[call].local += mirror.stats.hits - hits
}

let [readCount, dueCount, lastMs] = [0, 0, performance.now()]
setInterval(() => {
  for (const mirror of real) for (const call of ['get', 'sync'] as const) readReal(mirror, call)
  const nowMs = performance.now()
  dueCount += light.length * Math.min(1, (nowMs - lastMs) / LIGHT_READ_EVERY_MS)
  lastMs = nowMs
  for (; dueCount >= 1; dueCount--) {
    tally.get.all++
    if (light[readCount++ % light.length]?.get(randomName(), nowMs)) tally.get.local++
  }
}, TICK_MS)

process.on('disconnect', () => process.exit())
process.on('message', ({ id, name, argument }: { id: number; name: keyof Commands; argument: never }) => {
  void commands[name](argument).then((result) => process.send?.({ id, result }))
})
