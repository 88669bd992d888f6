import type { ChangeRecord } from '../../../protocol/commands.ts'
import { asKey, asMillis, type ChainId, type Position } from '../../../protocol/ids.ts'
import type { EventLoop, Timer } from '../../../protocol/timers.ts'
import type { RedisStore } from './store.ts'
import type { Route, Topology } from './topology.ts'

const PAGE = 1000
const WAIT_MS = 1000
const RETRY_MS = 500
const ALL = asKey('')

interface FeedsOptions {
  readonly loop: EventLoop
  readonly store: RedisStore
  readonly topology: Topology
  /** Whether anybody wants the changes of this chain now. */
  isWanted(route: Route, leadsAny: boolean): boolean
  /** Receives committed changes in their order, and the seq up to which it has now been told everything. */
  onChanges(chain: ChainId, changes: readonly ChangeRecord[], upTo: number): void
  /** The replica is gone or has fallen behind, or slots have left the chain: changes are missed. */
  onLost?(chain: ChainId): void
}

/** Reads the changes of this server's chains, as long as somebody wants them. */
export class ChangeFeeds {
  readonly #options: FeedsOptions
  readonly #read = new Set<ChainId>()
  #retry: Timer | null = null
  #closed = false

  constructor(options: FeedsOptions) {
    this.#options = options
  }

  close(): void {
    this.#closed = true
    this.#retry?.cancel()
  }

  /** Begins with the chains that are wanted now, and looks again later, because they may change. */
  begin(): void {
    const { topology } = this.#options
    const wanted = topology.routes.filter((route) => this.#options.isWanted(route, topology.leadsAny))
    if (this.#closed || wanted.length === 0) return
    for (const { chain } of wanted) {
      if (this.#read.has(chain)) continue
      this.#read.add(chain)
      this.#ask(chain, null)
    }
    this.#retry ??= this.#options.loop.timers.after(RETRY_MS, () => {
      this.#retry = null
      this.begin()
    })
  }

  /** Reads the next changes. It must not be called by the store, which allows no calls from inside. */
  #ask(chain: ChainId, after: Position | null): void {
    const { loop, store, topology, isWanted, onChanges, onLost } = this.#options
    const route = topology.routes.find((each) => each.chain === chain)
    const goesOn = !this.#closed && route !== undefined && isWanted(route, topology.leadsAny)
    const end = () => {
      this.#read.delete(chain)
      onLost?.(chain)
    }
    if (!goesOn) return end()
    store.startTurn()
    store.changes(
      chain,
      { type: 'changes', prefix: ALL, after, limit: PAGE, waitMs: asMillis(WAIT_MS), heedsMoves: true },
      (result) => {
        if (result.type === 'failure') return end()
        // Nobody here will hear of the next changes of the slots that leave.
        if (result.move?.upTo === null) onLost?.(chain)
        onChanges(chain, result.changes, result.next.seq)
        loop.nextIteration(() => this.#ask(chain, result.next))
      },
    )
  }
}
