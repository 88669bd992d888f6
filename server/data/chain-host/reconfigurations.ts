/**
 * Logs one line at the head for each new configuration of a chain: which servers left and joined, why, and
 * for how long no write committed. The line is written when the first write of the new epoch has committed,
 * or after `COMMIT_WAIT_MS` without a write.
 */
import { chainConfigSummary } from '../../../chain/configuration.ts'
import type { Replica } from '../../../chain/state.ts'
import { type ChainConfig, headOf } from '../../../protocol/chain-config.ts'
import { type Epoch, NO_SEQ, type Seq, type ServerId } from '../../../protocol/ids.ts'
import type { Logger } from '../../../runtime/logger.ts'

/** If no write commits within this time, a change is logged without the duration of the stall. */
const COMMIT_WAIT_MS = 5000

export class ReconfigurationLogger {
  /** How many configurations the replica has adopted. */
  configurationCount = 0
  readonly #self: ServerId
  readonly #logger: Logger
  #config: ChainConfig | null = null
  #commit: Seq = NO_SEQ
  /** When the last entry committed, or null if none has since the process started. */
  #lastCommitAtMs: number | null = null
  /** Since when entries have been waiting without any commit, or null if no entry waits. */
  #waitingSinceMs: number | null = null
  /** The configuration change that has not been logged yet. */
  #pendingChange: {
    readonly before: ChainConfig | null
    readonly config: ChainConfig
    readonly sinceMs: number
  } | null = null
  #lastReason: { readonly epoch: Epoch; readonly reason: string } | null = null

  constructor(self: ServerId, logger: Logger) {
    this.#self = self
    this.#logger = logger
  }

  /** Remembers why a configuration was written. The reason comes from its znode at the coordinators. */
  rememberReason({ epoch }: ChainConfig, reason: string | null): void {
    if (reason !== null) this.#lastReason = { epoch, reason }
  }

  /** Updates the measurements after an iteration in which the replica handled events. */
  observe(replica: Replica): void {
    const { config, log, nowMs } = replica
    if (config !== null && config.epoch > (this.#config?.epoch ?? 0)) this.#onConfigAdopted(config, nowMs)
    const { seq } = log.commit
    if (seq !== this.#commit) {
      // Log first: the stall is measured from the two times that the next lines overwrite.
      this.#logPendingChange(nowMs)
      this.#commit = seq
      this.#lastCommitAtMs = nowMs
      this.#waitingSinceMs = log.last > seq ? nowMs : null
    } else if (this.#waitingSinceMs === null && log.last > seq) this.#waitingSinceMs = nowMs
  }

  #onConfigAdopted(config: ChainConfig, nowMs: number): void {
    this.#logPendingChange(null)
    if (headOf(config)?.server === this.#self)
      this.#pendingChange = { before: this.#config, config, sinceMs: nowMs }
    this.#config = config
    this.configurationCount++
  }

  /** Logs the pending change if it has waited too long for a commit. */
  onTick(nowMs: number): void {
    if (this.#pendingChange !== null && nowMs - this.#pendingChange.sinceMs > COMMIT_WAIT_MS)
      this.#logPendingChange(null)
  }

  /**
   * Logs the pending change.
   * @param firstCommitAtMs - when the first write of the epoch committed, or null if none did.
   */
  #logPendingChange(firstCommitAtMs: number | null): void {
    if (this.#pendingChange === null) return
    const { before, config } = this.#pendingChange
    this.#pendingChange = null
    const reason = this.#lastReason?.epoch === config.epoch ? this.#lastReason.reason : null
    const msUntilCommit = (sinceMs: number | null) =>
      firstCommitAtMs === null || sinceMs === null ? null : Math.round(firstCommitAtMs - sinceMs)
    const stalledMs = msUntilCommit(this.#lastCommitAtMs)
    const waitedMs = msUntilCommit(this.#waitingSinceMs)
    const { left, joined } = memberChanges(before, config)
    this.#logger.info(
      {
        event: 'reconfiguration',
        chain: config.chain,
        epoch: config.epoch,
        before: before === null ? null : chainConfigSummary(before),
        after: chainConfigSummary(config),
        left,
        joined,
        why: reason,
        // Operators' tools read the log, so this key keeps the name that it was released with.
        writesStoodStillMs: stalledMs,
        oldestWriteWaitedMs: waitedMs,
      },
      describeReconfiguration({
        before,
        config,
        left,
        joined,
        reason,
        stalledMs,
        waitedMs,
        hasCommitted: firstCommitAtMs !== null,
      }),
    )
  }
}

function memberChanges(before: ChainConfig | null, { members }: ChainConfig) {
  const serversAfter = members.map(({ server }) => server)
  const serversBefore = before?.members.map(({ server }) => server) ?? []
  return {
    left: serversBefore.filter((server) => !serversAfter.includes(server)),
    joined: before === null ? [] : serversAfter.filter((server) => !serversBefore.includes(server)),
  }
}

function describeReconfiguration(facts: {
  readonly before: ChainConfig | null
  readonly config: ChainConfig
  readonly left: readonly ServerId[]
  readonly joined: readonly ServerId[]
  readonly reason: string | null
  readonly stalledMs: number | null
  readonly waitedMs: number | null
  readonly hasCommitted: boolean
}): string {
  const { before, config, left, joined, reason, stalledMs, waitedMs, hasCommitted } = facts
  const parts = [
    before === null
      ? `is ${chainConfigSummary(config)}`
      : `was ${chainConfigSummary(before)}, is ${chainConfigSummary(config)}`,
    ...(left.length > 0 ? [`left: ${left.join(', ')}`] : []),
    ...(joined.length > 0 ? [`joined: ${joined.join(', ')}`] : []),
    ...(reason === null ? [] : [`because ${reason}`]),
    ...(stalledMs === null ? [] : [`no write was committed for ${stalledMs} ms`]),
    ...(waitedMs === null ? [] : [`the oldest pending write waited ${waitedMs} ms`]),
    ...(hasCommitted ? [] : ['no write was committed in this epoch so far']),
  ]
  return `${config.chain}, epoch ${config.epoch}: ${parts.join('; ')}`
}
