/**
 * The model of one group of keys, for the linearizability checker. The exact moment at which a key expires is
 * unknown, and no operation marks it. So a state of the model is the set of all contents that the keys may
 * have.
 */
import {
  collectionPartKeyPrefix,
  decodeCollectionPartKey,
  decodeCollectionRoot,
  isChangefeedHintKey,
} from '../../../protocol/collections.ts'
import type { Mutation, VersionedValue } from '../../../protocol/commands.ts'
import { asMillis, asVersion, type Key } from '../../../protocol/ids.ts'
import { absoluteExpiryTime } from '../../../server/redis/programs/program-keyspace.ts'
import { NO_OPERATION } from '../checker/event-list.ts'
import { ILLEGAL_MODEL_TRANSITION, type ModelStateMachine, ModelTransitionCache } from '../checker/machine.ts'
import {
  formatRepliesForComparison,
  REDIS_MODEL_FIXED_CLOCK_MS,
  type RedisModelKeyspace,
  type RedisReferenceModel,
} from './model.ts'
import { type RedisOperation, redisOperationKeys } from './operation.ts'

/** The keys of the group, with their values. */
type Content = ReadonlyMap<Key, VersionedValue>

/**
 * The interval in which a key expires. It cannot expire before `earliestUs`, and every operation that is
 * called after `latestUs` must find it expired.
 */
interface ExpiryWindow {
  readonly earliestUs: number
  readonly latestUs: number
}

export class KeyGroupStateMachine implements ModelStateMachine {
  readonly start: number
  /** The memory of the states is not counted. The search is bounded by the number of its states instead. */
  readonly bytes = 0
  readonly #model: RedisReferenceModel
  readonly #operations: readonly RedisOperation[]
  /** The keys of each operation. */
  readonly #keys: readonly (readonly Key[])[]
  /** For each operation, the index of the one that must take effect before it, or `NO_OPERATION`. */
  readonly #prerequisites: readonly number[]
  /**
   * Maps each expiry time that the model stores with a key to the interval of the run in which the key may
   * expire.
   */
  readonly #windows = new Map<number, ExpiryWindow>()
  readonly #states: (readonly Content[])[] = []
  readonly #stateIds = new Map<string, number>()
  readonly #transitions: ModelTransitionCache

  /**
   * @param operations - in the order of `IndexedHistory.operations`.
   * @param clockErrorUs - an upper bound on the error of any server's wall clock.
   */
  constructor(model: RedisReferenceModel, operations: readonly RedisOperation[], clockErrorUs: number) {
    this.#model = model
    this.#operations = operations
    this.#keys = operations.map(redisOperationKeys)
    // An operation must take effect after the previous one on its connection. A write with an unknown outcome
    // is exempt from that.
    this.#prerequisites = operations.map(({ connection, outcome }, i) =>
      outcome === 'open'
        ? NO_OPERATION
        : operations.findLastIndex((other, j) => j < i && other.connection === connection),
    )
    // The clock error counts twice: one server sets the expiry time, and another one may check it.
    for (const { commands, callUs, returnUs } of operations)
      for (const { ms, codeMs } of commands.flatMap(({ timesToLive }) => timesToLive))
        this.#windows.set(REDIS_MODEL_FIXED_CLOCK_MS + codeMs, {
          earliestUs: callUs + ms * 1000 - 2 * clockErrorUs,
          latestUs: returnUs + ms * 1000 + 2 * clockErrorUs,
        })
    this.#transitions = new ModelTransitionCache(operations.length, (state, index) =>
      this.#step(state, index),
    )
    this.start = this.#stateId([new Map()])
  }

  step(state: number, index: number): number {
    return this.#transitions.step(state, index)
  }

  #step(state: number, index: number): number {
    const operation = this.#operations[index]
    if (operation === undefined) return ILLEGAL_MODEL_TRANSITION
    const { commands, outcome } = operation
    const recordedReplies =
      outcome === 'open' ? null : formatRepliesForComparison(commands, operation.replies)
    const next: Content[] = []
    for (const before of this.#states[state] ?? [])
      for (const content of this.#withExpiries(before, operation, this.#keys[index] ?? []))
        for (const variant of possibleVariants(operation)) {
          const { replies, writes } = this.#model.run(variant, asKeyspace(content), index + 1)
          if (recordedReplies === null || recordedReplies === formatRepliesForComparison(commands, replies))
            next.push(applyWrites(content, writes))
        }
    return next.length === 0 ? ILLEGAL_MODEL_TRANSITION : this.#stateId(next)
  }

  /**
   * Returns all contents that an operation may find: `content` without the keys that must have expired, and
   * with or without each key that may have expired.
   */
  #withExpiries(content: Content, { callUs, returnUs }: RedisOperation, keys: readonly Key[]): Content[] {
    let contents = [content]
    for (const key of keys) {
      const window = this.#windows.get(content.get(key)?.expiresAtWallMs ?? 0)
      if (window === undefined || returnUs < window.earliestUs) continue
      const without = contents.map((each) => applyWrites(each, [{ type: 'delete', key }]))
      contents = callUs > window.latestUs ? without : [...contents, ...without]
    }
    return contents
  }

  #stateId(contents: readonly Content[]): number {
    const distinct = new Map(contents.map((content) => [serializeContent(content), content]))
    const text = [...distinct.keys()].sort().join(' or ')
    const knownId = this.#stateIds.get(text)
    if (knownId !== undefined) return knownId
    const id = this.#states.length
    this.#states.push([...distinct.values()])
    this.#stateIds.set(text, id)
    return id
  }

  isRead(index: number): boolean {
    const operation = this.#operations[index]
    return operation?.outcome === 'done' && operation.commands.every(({ writes }) => !writes)
  }

  mayObserve(next: number, open: number): boolean {
    // Normally an operation with an unknown outcome is tried only just before an operation that can observe
    // it. But a multi-key operation may observe several unknown outcomes, so allow several in a row.
    if (this.#operations[next]?.outcome === 'open') return true
    return this.#keys[open]?.some((key) => this.#keys[next]?.includes(key)) ?? false
  }

  prerequisiteOf(index: number): number {
    return this.#prerequisites[index] ?? NO_OPERATION
  }

  describe(state: number): string {
    return (this.#states[state] ?? []).map(serializeContent).join(' or ')
  }
}

/**
 * Lists what an operation may have done. As in Redis, an `EVALSHA` in a transaction can fail with `NOSCRIPT`
 * while the other commands take effect. Without a reply, it is unknown which scripts failed.
 */
function possibleVariants(operation: RedisOperation): RedisOperation[] {
  let variants = [operation]
  if (operation.outcome !== 'open' || operation.commands.length === 1) return variants
  for (const script of operation.commands.filter(({ words }) => words[0] === 'evalsha')) {
    const without = variants.map((each) => ({
      ...each,
      commands: each.commands.filter((one) => one !== script),
    }))
    variants = [...variants, ...without.filter(({ commands }) => commands.length > 0)]
  }
  return variants
}

const sorted = (content: Content) => [...content].sort(([a], [b]) => (a < b ? -1 : 1))

const asKeyspace = (content: Content): RedisModelKeyspace => ({
  newest: (key) => content.get(key) ?? null,
  newestFrom: ({ prefix, after, limit }) =>
    sorted(content)
      .filter(([key]) => key.startsWith(prefix) && (after === null || key > after))
      .slice(0, limit)
      .map(([key, item]) => ({ key, ...item })),
})

const serializeContent = (content: Content): string =>
  JSON.stringify(
    sorted(content).map(([key, { value, expiresAtWallMs }]) => [
      key,
      Buffer.from(value).toString('latin1'),
      expiresAtWallMs,
    ]),
  )

/**
 * Applies writes to the keys. When a collection (a hash, a set and so on) no longer exists, its elements are
 * dropped too.
 */
function applyWrites(before: Content, writes: readonly Mutation[]): Content {
  if (writes.length === 0) return before
  const content = new Map(before)
  for (const write of writes) {
    if (isChangefeedHintKey(write.key)) continue
    if (write.type === 'delete') {
      content.delete(write.key)
      continue
    }
    const { key, value, expiry } = write
    const keptExpiry = content.get(key)?.expiresAtWallMs ?? asMillis(0)
    const expiresAtWallMs =
      expiry.type === 'keep' ? keptExpiry : absoluteExpiryTime(expiry, REDIS_MODEL_FIXED_CLOCK_MS)
    content.set(key, { value: Uint8Array.from(value), version: asVersion(1), expiresAtWallMs })
  }
  for (const key of content.keys()) {
    const part = decodeCollectionPartKey(key)
    if (part === null) continue
    const root = decodeCollectionRoot(content.get(part.key)?.value ?? new Uint8Array())
    if (root === null || collectionPartKeyPrefix(part.key, root.born) !== part.partKeyPrefix)
      content.delete(key)
  }
  return content
}
