/**
 * Measures what applications lose when leaders die. Writers wait for each answer before they go on, with each
 * store's own client library and its default options, while the process that takes their writes is killed and
 * comes back, again and again. In the end everything is read back.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { TargetSpec } from '../load/target.ts'
import { spreadOf } from '../statistics.ts'
import type { RunningSystem } from '../system.ts'
import type { Library, Witness } from './libraries.ts'
import { countLosses, type Ending, type Losses, longestStall } from './marks.ts'
import type { Store } from './stores.ts'

export interface LossRow extends Losses {
  readonly store: string
  readonly library: string
  readonly kills: number
  /** The longest time without any answer after each kill, in ms. */
  readonly stallsMs: readonly number[]
}

interface LossOptions {
  readonly kills: number
  readonly directory: string
  readonly signal: AbortSignal
  readonly note: (line: string) => void
}

const WRITERS = 16
/** A writer pauses between two writes, so that what is read back stays small. */
const THINK_MS = 5
const MARKS_PER_KEY = 100
const SETTLE_MS = 3000
const DOWN_MS = 6000
/** A write without an answer by then will never get one. */
const LAST_ANSWER_MS = 30_000
const LEADER_MS = 60_000

/** @throws where the store does not start, or nobody leads it for a minute. */
export async function measureLosses(store: Store, library: Library, options: LossOptions): Promise<LossRow> {
  const { directory } = options
  const running = await store.system.start({ directory, durability: store.durability, replicas: 3 })
  try {
    const witness = await library.open(endpointsOf(running.variants[0]?.target))
    const writing = new Writing(witness, library.appends)
    try {
      return await measure(store, library, running, writing, options)
    } finally {
      writing.end()
      await witness.close()
    }
  } finally {
    await running.stop()
  }
}

function endpointsOf(target: TargetSpec | undefined): readonly string[] {
  if (target?.kind === 'catenary') return target.servers
  if (target?.kind === 'redis') return [target.endpoint, ...(target.replicas ?? [])]
  return target !== undefined && 'endpoints' in target ? target.endpoints : []
}

async function measure(
  store: Store,
  library: Library,
  running: RunningSystem,
  writing: Writing,
  { kills, signal, note }: LossOptions,
): Promise<LossRow> {
  await pause(SETTLE_MS, null, { signal })
  const killedAtMs: number[] = []
  const name = `${store.title} ${running.record.version}`
  for (let kill = 1; kill <= kills; kill++) {
    const leader = await leaderOf(running, signal)
    killedAtMs.push(performance.now())
    await running.kill(leader)
    note(`${name}, ${library.name}: kill ${kill} of ${kills}, ${leader}`)
    await pause(DOWN_MS, null, { signal })
    await running.restart(leader)
    await pause(SETTLE_MS + DOWN_MS, null, { signal })
  }
  const endMs = performance.now()
  const endings = await writing.stop()
  const found = await writing.readAll()
  return {
    store: name,
    library: library.name,
    kills,
    ...countLosses(endings, found, library.appends),
    stallsMs: killedAtMs.map((atMs, i) =>
      longestStall(writing.answeredAtMs, atMs, killedAtMs[i + 1] ?? endMs),
    ),
  }
}

async function leaderOf(running: RunningSystem, signal: AbortSignal): Promise<string> {
  for (const endMs = performance.now() + LEADER_MS; performance.now() < endMs; ) {
    const processes = await running.processes()
    const leader = processes.find(({ part }) => part === 'head' || part === 'leader')
    if (leader !== undefined) return leader.name
    await pause(200, null, { signal })
  }
  throw new Error(`nobody leads for ${LEADER_MS / 1000} s`)
}

class Writing {
  readonly answeredAtMs: number[] = []
  readonly #witness: Witness
  readonly #appends: boolean
  readonly #endings = new Map<string, Ending>()
  readonly #keys = new Set<string>()
  readonly #writers: Promise<void>[]
  #isOver = false

  constructor(witness: Witness, appends: boolean) {
    this.#witness = witness
    this.#appends = appends
    this.#writers = Array.from({ length: WRITERS }, (_, writer) => this.#write(writer))
  }

  async #write(writer: number): Promise<void> {
    for (let i = 0; !this.#isOver; i++) {
      const mark = `${writer}.${i}`
      // Where nothing can be added to a value, each mark has a key of its own.
      const key = `${writer}-${this.#appends ? Math.floor(i / MARKS_PER_KEY) : i}`
      this.#keys.add(key)
      this.#endings.set(mark, 'open')
      try {
        await this.#witness.write(key, `${mark} `)
        this.#endings.set(mark, 'answered')
        this.answeredAtMs.push(performance.now())
      } catch {
        this.#endings.set(mark, 'failed')
      }
      await pause(THINK_MS)
    }
  }

  /** No further write begins. */
  end(): void {
    this.#isOver = true
  }

  /** How each write ended, by its mark. */
  async stop(): Promise<ReadonlyMap<string, Ending>> {
    this.end()
    await Promise.race([Promise.all(this.#writers), pause(LAST_ANSWER_MS, null, { ref: false })])
    return new Map(this.#endings)
  }

  async readAll(): Promise<readonly string[]> {
    const keys = [...this.#keys]
    const found: string[] = []
    const reader = async () => {
      for (let key = keys.pop(); key !== undefined; key = keys.pop()) found.push(...(await this.#read(key)))
    }
    await Promise.all(Array.from({ length: WRITERS }, reader))
    return found
  }

  async #read(key: string): Promise<readonly string[]> {
    for (let attempt = 1; ; attempt++)
      try {
        return ((await this.#witness.read(key)) ?? '').split(' ').filter((mark) => mark !== '')
      } catch (error) {
        if (attempt === 20) throw error
        await pause(500)
      }
  }
}

export const LOSSES_HEAD = [
  'store, its client with default options',
  'answered',
  'answered, then lost',
  'done twice',
  'reported as failed (of these done)',
  'stall: median, longest',
] as const

export function lossCells(row: LossRow): readonly string[] {
  const spread = spreadOf(row.stallsMs)
  const seconds = (ms = 0) => (ms / 1000).toFixed(1)
  return [
    `${row.store}: ${row.library}`,
    row.answered.toLocaleString('en'),
    String(row.lost),
    row.doubled === null ? 'does not show' : String(row.doubled),
    `${row.failed} (${row.failedButDone})`,
    `${seconds(spread?.median)}, ${seconds(spread?.max)} s`,
  ]
}
