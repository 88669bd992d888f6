/** Runs a part of the fleet. The parent process calls `commands` through the IPC channel. */
import { randomInt } from 'node:crypto'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { asError } from '../../../runtime/as-error.ts'
import { ScramCredentials } from '../../../transport/node-scram.ts'
import { type FleetClient, type Kind, type Login, OPEN_CLIENT, TIMEOUT_MS } from './clients.ts'
import { addCount, emptyTally, PROMPT_MS } from './tally.ts'

export type Commands = typeof commands

interface Instance {
  readonly kind: Kind
  readonly id: number
  client: FleetClient
}

/** One in this many requests is a write. These are primes, so that the writes move from client to client. */
const WRITE_EVERY = { usual: 47, 'many-writes': 3 } as const
type Mix = keyof typeof WRITE_EVERY
/** The most new clients that connect at a time. */
const OPENINGS_MAX = 2
/** Requests are made in batches, because waking the process for each would cost more than the request. */
const TICK_MS = 100
/** A process that has stalled for longer does not make up for all the requests that it has missed. */
const CATCH_UP_MS = 3000

const firstId = Number(process.argv[2])
/** The instances are in random order, and make their requests one after the other. */
let instances: Instance[] = []
let tally = emptyTally()
let requestCount = 0
let mix: Mix = 'usual'
let ticker: NodeJS.Timeout | undefined
const stalls = monitorEventLoopDelay({ resolution: 20 })

/**
 * Real clients derive their keys on their own machines. Here that would take the CPU from everything else, so
 * the clients share a key, until `replaceAll` changes the password. The servers' work stays the same.
 */
let sharedKey: Promise<Uint8Array> | null = null
const keys = new WeakMap<ScramCredentials, Promise<Uint8Array>>()
const deriveKey = ScramCredentials.prototype.salted
ScramCredentials.prototype.salted = function (record) {
  const known = keys.get(this)
  if (known !== undefined) return known
  sharedKey ??= deriveKey.call(this, record)
  keys.set(this, sharedKey)
  return sharedKey
}

const commands = {
  /** Opens or closes clients, until there are `count` of this kind. */
  async resize({ kind, count, login }: { kind: Kind; count: number; login: Login }) {
    const present = instances.filter((instance) => instance.kind === kind)
    const surplus = present.filter(({ id }) => id >= firstId + count)
    instances = instances.filter((instance) => !surplus.includes(instance))
    await Promise.all(surplus.map(({ client }) => client.close()))
    await forEachIndex(count - present.length, async (index) => {
      const id = firstId + present.length + index
      const client = await OPEN_CLIENT[kind](login, id)
      await client.write()
      // A native client spreads its reads, and so connects to all nodes.
      if (kind === 'native') await Promise.all(login.hosts.map(() => client.read()))
      instances.splice(randomInt(instances.length + 1), 0, { kind, id, client })
    })
  },

  async setMix(next: Mix) {
    mix = next
  },

  /** Makes requests at this rate from now on, whether or not they are answered (an open loop). */
  async offer(perSecond: number) {
    clearInterval(ticker)
    let [lastMs, due] = [performance.now(), 0]
    ticker = setInterval(() => {
      const nowMs = performance.now()
      due += (Math.min(nowMs - lastMs, CATCH_UP_MS) * perSecond) / 1000
      lastMs = nowMs
      for (; due >= 1; due--) void makeRequest()
    }, TICK_MS)
  },

  /** Keeps further requests in flight for a while (a closed loop). */
  async saturate({ inFlight, seconds }: { inFlight: number; seconds: number }) {
    const endMs = performance.now() + 1000 * seconds
    const repeat = async () => {
      while (performance.now() < endMs) await makeRequest()
    }
    await Promise.all(Array.from({ length: inFlight }, repeat))
  },

  /** Replaces one client after the other, as a rolling deployment does. It takes at least `seconds`. */
  async replaceAll({ login, seconds }: { login: Login; seconds: number }) {
    sharedKey = null
    const closings: Promise<unknown>[] = []
    const beganMs = performance.now()
    await forEachIndex(instances.length, async (index) => {
      const instance = instanceAt(index)
      const dueMs = beganMs + (1000 * seconds * (index + 1)) / instances.length
      await sleep(Math.max(0, dueMs - performance.now()))
      const old = instance.client
      instance.client = await OPEN_CLIENT[instance.kind](login, instance.id)
      await countRequest(instance, 'read')
      // The old client may still have requests in flight.
      closings.push(sleep(TIMEOUT_MS).then(() => old.close()))
    })
    await Promise.all(closings)
  },

  async writeMarker(value: string) {
    await markers()[0]?.write(value)
  },

  /** Counts the mirrors that answer with this marker from their memory. */
  async countMirrorsWith(value: string) {
    const answers = await Promise.all(markers().map((marker) => marker.isInMemory(value).catch(() => false)))
    return answers.filter(Boolean).length
  },

  async takeTally(_: null) {
    const taken = { ...tally, stallMs: stalls.max / 1e6 }
    tally = emptyTally()
    stalls.reset()
    return taken
  },
}

const markers = () => instances.flatMap(({ client }) => client.marker ?? [])

/** Calls `open` with each index below `count`, for a few at a time. */
async function forEachIndex(count: number, open: (index: number) => Promise<void>): Promise<void> {
  let next = 0
  const repeat = async () => {
    while (next < count) await open(next++)
  }
  await Promise.all(Array.from({ length: OPENINGS_MAX }, repeat))
}

function instanceAt(index: number): Instance {
  const instance = instances[index % instances.length]
  if (instance === undefined) throw new Error('there are no clients')
  return instance
}

function makeRequest(): Promise<void> {
  const instance = instanceAt(++requestCount)
  return countRequest(instance, requestCount % WRITE_EVERY[mix] === 0 ? 'write' : 'read')
}

async function countRequest({ kind, client }: Instance, operation: 'read' | 'write'): Promise<void> {
  const groups = operation === 'write' ? ['all', kind, 'writes'] : ['all', kind]
  for (const group of groups) addCount(tally.offered, group)
  const beganMs = performance.now()
  let timer: NodeJS.Timeout | undefined
  try {
    await new Promise((resolve, reject) => {
      client[operation]().then(resolve, reject)
      timer = setTimeout(() => reject(new Error('TIMEOUT')), TIMEOUT_MS)
    })
    for (const group of groups) addCount(tally.served, group)
    if (performance.now() - beganMs <= PROMPT_MS) for (const group of groups) addCount(tally.prompt, group)
  } catch (error) {
    const { code, message }: NodeJS.ErrnoException = asError(error)
    addCount(tally.failed, `${kind} ${code ?? message.split(' ', 4).join(' ')}`)
  } finally {
    clearTimeout(timer)
  }
}

stalls.enable()
process.on('disconnect', () => process.exit())
process.on('message', ({ id, name, argument }: { id: number; name: keyof Commands; argument: never }) => {
  commands[name](argument).then(
    (result) => process.send?.({ id, result }),
    (error) => process.send?.({ id, problem: `${name}: ${asError(error).message}` }),
  )
})
