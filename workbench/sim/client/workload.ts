import type { OperationResult } from '../../../client/core/events.ts'
import { READ_POLICIES } from '../../../client/core/read-policy.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { Consistency } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import {
  findUnsupportedFeature,
  REPLICATION_PROTOCOLS,
  type ReplicationProtocolTraits,
  supportsFeature,
} from '../../../protocol/replication.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import type { KvOutput } from '../checker/operations.ts'
import type { SimProcess } from '../kernel/process.ts'
import type { Rng } from '../kernel/rng.ts'
import { padToBoundaryLength, withBoundaryValues } from './boundary-values.ts'
import type { HistoryRecorder } from './history-recorder.ts'
import type { WorkloadKeyGroup, WorkloadKeyGroupPool } from './key-groups.ts'
import {
  buildGetOperation,
  buildPutIfVersion,
  type DrawnKvOperation,
  drawGet,
  drawKvOperation,
  drawWeakConsistency,
  type KvOperationKind,
  supportedKindsRepeatedByWeight,
  toCheckerOutput,
} from './kv-operations.ts'
import { operationToProgram, programResultToOperationResult } from './programs.ts'
import type { OperationCallbacks, SimClient } from './sim-client.ts'
import { type CommittedWritesByKey, WeakReadChecker } from './weak-reads.ts'

/** A client, and the process in which it runs. */
export interface WorkloadClient extends Pick<SimClient, 'boot' | 'submit'> {
  readonly process: Pick<SimProcess, 'name' | 'alive' | 'incarnation' | 'timers' | 'note' | 'onCrash'>
}

interface WorkloadOptions {
  readonly client: WorkloadClient
  readonly rng: Rng
  /** All clients of a run share the history and the groups of keys. */
  readonly history: HistoryRecorder
  readonly groups: WorkloadKeyGroupPool
  /** Range of the pause between an answer and the next operation. */
  readonly thinkMs: readonly [number, number]
  /**
   * An echo is a read of a key that is just being written, meant to hit a dirty version. `share`: the share
   * of writes that get one. `afterMs`: the range of its delay after the write is sent.
   */
  readonly echoes: { readonly share: number; readonly afterMs: readonly [number, number] }
  /** Share of the operations that use a boundary value for a time, a number or a size. */
  readonly boundaryShare: number
  /** Only operations that this protocol supports are drawn. Default: craq. */
  readonly protocol?: ReplicationProtocolTraits
  /** The committed history that weak reads are checked against, or null if it is not available. */
  readonly committed: CommittedWritesByKey | null
  /**
   * Whether the servers can run the simulator's programs (`runKvOperationProgram`), so that operations may be
   * sent as programs.
   */
  readonly programs: boolean
  /** Whether the client has a cache or a mirror. If so, the workload reads some keys repeatedly. */
  readonly caches: boolean
}

const STRONG: Consistency = { type: 'strong' }
/** Share of the operations that are weak reads. */
const WEAK_SHARE = 0.1
/** Share of the weak reads that scan all keys of their group. */
const WEAK_SCAN_SHARE = 0.3
/** Share of the weak reads that are followed by a put with the version that they have returned. */
const PUT_AFTER_WEAK_SHARE = 0.5
/**
 * Among the operations that are not weak reads, the share that is wrapped in a program (a batch that a
 * replica runs atomically).
 */
const PROGRAM_SHARE = 0.1
/**
 * A client with a cache reads some keys repeatedly, to get cache hits. `share`: the share of operations that
 * are followed by repeated reads. `times`: the number of reads. `withinMs`: the longest pause between them.
 */
const REPEATED_READS = { share: 0.4, times: 8, withinMs: 300 } as const
/** Without a leader, this share of the echoes are random operations, so that writes race each other. */
const RIVAL_SHARE = 0.5
/** Range of an operation's timeout, which is drawn on a logarithmic scale. */
const TIMEOUT_RANGE_MS = [2_000, 8_000] as const
/** The size with which a request counts towards the client's limits. */
const REQUEST_BYTES = 64

/**
 * A process in the checker's sense: it runs one operation at a time. After an operation with an unknown
 * outcome it takes a new name, because that operation may still be running.
 */
interface Caller {
  /** The caller's index in its list. It is part of the values that the caller writes. */
  readonly index: number
  name: string
  /** The number of names that the caller has had. */
  nameCount: number
  open: { readonly op: number; readonly isRead: boolean; readonly group: WorkloadKeyGroup } | null
  /**
   * The client's incarnation (number of its run). A timer that was set for the caller's next operation in an
   * earlier incarnation is ignored.
   */
  incarnation: number
}

/**
 * The workload of one client. It draws random operations, runs them with the real client, and records the
 * answers.
 */
export class KvClientWorkload {
  readonly #options: WorkloadOptions
  readonly #client: WorkloadClient
  readonly #rng: Rng
  readonly #history: HistoryRecorder
  /** The caller that runs one operation after the other, until the workload finishes. */
  readonly #mainCaller: Caller
  /** The main caller, followed by the callers of bursts, which run one operation each. */
  readonly #callers: Caller[]
  /** The callers of echoes and of repeated reads. An idle one is reused. */
  readonly #extraCallers: Caller[] = []
  readonly #protocol: ReplicationProtocolTraits
  readonly #kinds: readonly KvOperationKind[]
  readonly #echoRng: Rng
  readonly #boundaryRng: Rng
  readonly #programRng: Rng
  readonly #repeatRng: Rng
  #weakReadChecker: WeakReadChecker | null = null
  #valueCount = 0
  #incarnation = 0
  #isFinishing = false

  constructor(options: WorkloadOptions) {
    this.#options = options
    this.#client = options.client
    this.#rng = options.rng
    this.#protocol = options.protocol ?? REPLICATION_PROTOCOLS.craq
    this.#kinds = supportedKindsRepeatedByWeight(this.#protocol)
    // The labels of the forks must not change: they decide which operations a seed produces.
    this.#echoRng = options.rng.fork('echoes')
    this.#boundaryRng = options.rng.fork('edges')
    this.#programRng = options.rng.fork('procedures')
    this.#repeatRng = options.rng.fork('again')
    this.#history = options.history
    const { name } = options.client.process
    this.#mainCaller = this.#newCaller(0, `${name}/0`)
    this.#callers = [this.#mainCaller]
  }

  /** Boots the client and starts the workload. It is called again after a crash of the client's process. */
  start(): void {
    this.#client.boot()
    const { process } = this.#client
    process.onCrash(() => this.#abandon())
    const { committed } = this.#options
    this.#weakReadChecker =
      committed === null ? null : new WeakReadChecker(`${process.name}.${process.incarnation}`, committed)
    this.#incarnation++
    for (const caller of this.#callers) caller.incarnation = this.#incarnation
    this.#scheduleNext(this.#mainCaller)
  }

  /** Begins no new operation. */
  finish(): void {
    this.#isFinishing = true
  }

  /** Starts a burst of this many extra operations, all at the same time. */
  burst(operations: number): void {
    if (this.#isFinishing || !this.#client.process.alive) return
    for (let i = 0; i < operations; i++) {
      const index = this.#callers.length
      const caller = this.#newCaller(index, `${this.#client.process.name}/${index}`)
      this.#callers.push(caller)
      const { groups } = this.#options
      const group = groups.of(this.#rng.pick(groups.chains))
      this.#run(caller, group, this.#draw(group, this.#newValue(caller)), () => {})
    }
  }

  /** Number of operations that wait for their answer. */
  get open(): number {
    return [...this.#callers, ...this.#extraCallers].filter(({ open }) => open !== null).length
  }

  /**
   * Reads every key of these groups once more with strong reads, one group after the other, and repeats a
   * read until it is answered.
   */
  readAll(groups: readonly WorkloadKeyGroup[], done: () => void): void {
    const caller = this.#mainCaller
    const reads = groups.flatMap((group) => {
      const keys = [...group.registers, group.counter]
      return supportsFeature(this.#protocol, 'multi-get')
        ? [{ group, keys }]
        : keys.map((key) => ({ group, keys: [key] }))
    })
    const next = (i: number): void => {
      const read = reads[i]
      if (read === undefined) return done()
      this.#run(caller, read.group, buildGetOperation(read.keys), (answered) => next(answered ? i + 1 : i))
    }
    next(0)
  }

  /**
   * Called after a crash of the client's process. Its open operations may still take effect, but get no
   * answer.
   */
  #abandon(): void {
    for (const caller of [...this.#callers, ...this.#extraCallers])
      if (caller.open !== null) this.#endUnknown(caller, 'the client crashed')
    this.#weakReadChecker = null
  }

  #scheduleNext(caller: Caller): void {
    if (this.#isFinishing) return
    const [from, to] = this.#options.thinkMs
    const { incarnation } = caller
    this.#client.process.timers.after(from + this.#rng.fraction() * (to - from), () => {
      if (!this.#isFinishing && caller.incarnation === incarnation && caller.open === null) this.#next(caller)
    })
  }

  /** Runs the caller's next operation, and may schedule an echo and repeated reads of its key. */
  #next(caller: Caller): void {
    const { groups } = this.#options
    const group = groups.of(this.#rng.pick(groups.chains))
    if (this.#rng.chance(WEAK_SHARE)) return this.#readWeakly(caller, group)
    const drawn = this.#draw(group, this.#newValue(caller))
    if (drawn.type === 'write') this.#echo(group, keyOf(drawn))
    if (this.#options.caches && this.#repeatRng.chance(REPEATED_READS.share))
      this.#readAgain(group, keyOf(drawn), REPEATED_READS.times)
    this.#run(caller, group, drawn, () => this.#scheduleNext(caller))
  }

  #draw(group: WorkloadKeyGroup, value: string): DrawnKvOperation {
    const boundaryRng = this.#boundaryRng
    const share = this.#options.boundaryShare
    const drawn = drawKvOperation(
      this.#rng,
      group,
      boundaryRng.chance(share / 2) ? padToBoundaryLength(boundaryRng, value) : value,
      this.#kinds,
    )
    const atBoundary = boundaryRng.chance(share) ? withBoundaryValues(boundaryRng, drawn) : drawn
    const supported = findUnsupportedFeature(this.#protocol, atBoundary.command) === null ? atBoundary : drawn
    const hasPrograms = this.#options.programs && supportsFeature(this.#protocol, 'call')
    const isProgram = hasPrograms && this.#programRng.chance(PROGRAM_SHARE)
    return isProgram && !group.inHashes ? operationToProgram(supported, false) : supported
  }

  /** Schedules an operation, by another caller, on the key that is about to be written. */
  #echo(group: WorkloadKeyGroup, key: Key): void {
    const { share, afterMs } = this.#options.echoes
    if (!this.#echoRng.chance(share)) return
    const [from, to] = afterMs
    this.#client.process.timers.after(from + this.#echoRng.fraction() * (to - from), () => {
      if (this.#isFinishing) return
      const caller = this.#idleExtraCaller()
      const isRival = this.#protocol.writers === 'any' && this.#echoRng.chance(RIVAL_SHARE)
      const registers = key === group.counter ? group.registers : [key]
      const drawn = isRival
        ? this.#draw({ ...group, registers }, this.#newValue(caller))
        : buildGetOperation([key])
      this.#run(caller, group, drawn, () => {})
    })
  }

  /**
   * Reads a key repeatedly, for longer than the client may cache it, so that the reads also test the cache's
   * expiry.
   */
  #readAgain(group: WorkloadKeyGroup, key: Key, times: number): void {
    this.#client.process.timers.after(this.#repeatRng.fraction() * REPEATED_READS.withinMs, () => {
      if (this.#isFinishing || times === 0) return
      this.#run(this.#idleExtraCaller(), group, buildGetOperation([key]), () =>
        this.#readAgain(group, key, times - 1),
      )
    })
  }

  #idleExtraCaller(): Caller {
    const idle = this.#extraCallers.find(({ open }) => open === null)
    if (idle !== undefined) return idle
    const index = this.#extraCallers.length
    const caller = this.#newCaller(index, `${this.#client.process.name}/echo-${index}`)
    this.#extraCallers.push(caller)
    return caller
  }

  #newCaller(index: number, name: string): Caller {
    return { index, name, nameCount: 1, open: null, incarnation: this.#incarnation }
  }

  /** Creates a value that no other write of the run uses. */
  #newValue(caller: Caller): string {
    return `${this.#client.process.name.replace(/\D+/g, '')}.${caller.index}.${++this.#valueCount}`
  }

  #timeoutMs(): number {
    return this.#rng.scale(...TIMEOUT_RANGE_MS)
  }

  /** Submits an operation, records it in the history, and calls `then` when it has ended. */
  #run(
    caller: Caller,
    group: WorkloadKeyGroup,
    wanted: DrawnKvOperation,
    then: (answered: boolean) => void,
  ): void {
    // Only a program can reach a value that is stored in a hash.
    const drawn = group.inHashes ? operationToProgram(wanted, true) : wanted
    const { process } = this.#client
    if (!process.alive) return
    const op = this.#history.invoke(caller.name, drawn.input)
    const isRead = drawn.type === 'read'
    caller.open = { op, isRead, group }
    group.operations++
    group.open++
    process.note('invoke', () => `${op} ${caller.name} ${JSON.stringify(drawn.input)}`)
    const key = keyOf(drawn)
    const common = {
      destination: { type: 'slot', slot: slotOfKey(key) } as const,
      timeoutMs: this.#timeoutMs(),
      bytes: REQUEST_BYTES,
    }
    const callbacks: OperationCallbacks = {
      done: (result) => {
        closeOperation(caller)
        const output = this.#checkerOutput(drawn, result)
        process.note('ok', () => `${op} ${JSON.stringify(output)}`)
        this.#weakReadChecker?.saw(group.chain, result)
        if (output === null) this.#history.fail(op, result.type)
        else {
          this.#history.ok(op, output)
          rememberVersions(group, drawn, output)
        }
        then(true)
      },
      failed: (error) => {
        process.note('failed', () => `${op} ${error.code}`)
        if (isRead || error.outcome === 'definite') {
          closeOperation(caller)
          this.#history.fail(op, error.code)
        } else this.#endUnknown(caller, error.code)
        then(false)
      },
    }
    if (drawn.type === 'write') {
      const policy = this.#protocol.writers === 'any' ? this.#rng.pick(READ_POLICIES) : 'head'
      this.#client.submit({ ...common, type: 'write', command: drawn.command, policy }, callbacks)
      return
    }
    const policy = this.#rng.pick(READ_POLICIES)
    this.#client.submit(
      { ...common, type: 'read', command: drawn.command, consistency: STRONG, policy },
      callbacks,
    )
  }

  #checkerOutput(drawn: DrawnKvOperation, result: OperationResult): KvOutput | null {
    // Without a leader, a delete may store a tombstone even if the key is absent. The checker's model gives
    // such a delete no version.
    const isUnversionedDelete = this.#protocol.writers === 'any' && drawn.input.f === 'delete'
    if (isUnversionedDelete && result.type === 'written') return {}
    return toCheckerOutput(drawn.input, programResultToOperationResult(drawn, result))
  }

  /** Ends a caller's operation that has no known outcome. After a write, the caller takes a new name. */
  #endUnknown(caller: Caller, reason: string): void {
    const { open } = caller
    if (open === null) return
    closeOperation(caller)
    if (open.isRead) return this.#history.fail(open.op, reason)
    this.#history.info(open.op, reason)
    open.group.unknown++
    caller.name = `${caller.name.replace(/\.\d+$/, '')}.${++caller.nameCount}`
  }

  /** Reads one key, or scans its group. It may then write the key, on the condition that it is unchanged. */
  #readWeakly(caller: Caller, group: WorkloadKeyGroup): void {
    const { chain } = group
    const checker = this.#weakReadChecker
    const key = keyOf(drawGet(this.#rng, group))
    // A scan addresses a chain, so it finds the group only if no slots move. The checker needs that, too.
    const mayScan = checker !== null && !group.inHashes && supportsFeature(this.#protocol, 'scan')
    const isScan = mayScan && this.#rng.chance(WEAK_SCAN_SHARE)
    const keys = isScan ? [...group.registers, group.counter] : [key]
    const floor = checker?.floor(chain) ?? 0
    this.#client.submit(
      {
        type: 'read',
        destination: { type: 'slot', slot: slotOfKey(key) },
        timeoutMs: this.#timeoutMs(),
        bytes: REQUEST_BYTES,
        command: isScan
          ? { type: 'scan', prefix: group.prefix, after: null, limit: keys.length }
          : { type: 'get', keys },
        consistency: drawWeakConsistency(this.#rng),
        policy: this.#rng.pick(READ_POLICIES),
      },
      {
        done: (answer) => {
          const result = toValuesOfKeys(answer, keys)
          checker?.check({ chain, keys, floor, result, repeating: group.inHashes ? keys : [group.counter] })
          checker?.saw(chain, result)
          const seen = result.values[keys.indexOf(key)]
          const mayPut =
            key !== group.counter && !group.inHashes && supportsFeature(this.#protocol, 'conditions')
          if (!seen || !mayPut || this.#isFinishing || !this.#rng.chance(PUT_AFTER_WEAK_SHARE))
            return this.#scheduleNext(caller)
          const put = buildPutIfVersion(key, seen, this.#newValue(caller))
          this.#run(caller, group, put, () => this.#scheduleNext(caller))
        },
        failed: () => this.#scheduleNext(caller),
      },
    )
  }
}

/** Gives the answer to a `get` of these keys, or to a scan that covers them, the form of the former. */
function toValuesOfKeys(
  result: OperationResult,
  keys: readonly Key[],
): Extract<OperationResult, { type: 'values' }> {
  if (result.type === 'values') return result
  if (result.type !== 'page') throw new Error(`a read was answered with "${result.type}"`)
  const values = keys.map((key) => result.values[result.keys.indexOf(key)] ?? null)
  return { type: 'values', values, committed: result.committed, at: result.at }
}

function closeOperation(caller: Caller): void {
  if (caller.open !== null) caller.open.group.open--
  caller.open = null
}

/** Returns the key by which an operation is routed. A transaction prefers a key that it writes. */
function keyOf({ command }: DrawnKvOperation): Key {
  if (command.type === 'transaction') return (command.writes[0]?.key ?? command.reads[0]) as Key
  return keysOfCommand(command)[0] as Key
}

/** Remembers the returned values and versions, for the conditions of later writes. */
function rememberVersions(group: WorkloadKeyGroup, { input }: DrawnKvOperation, output: KvOutput): void {
  const remember = (key: string, value: string | null, version: number | undefined) => {
    if (value === null || version === undefined) group.lastSeen.delete(key)
    else group.lastSeen.set(key, { version, value })
  }
  if (input.f === 'get' && 'found' in output)
    remember(input.key, output.found?.value ?? null, output.found?.version)
  else if (input.f === 'put' && 'version' in output) remember(input.key, input.value, output.version)
  else if (input.f === 'cas' && 'matched' in output) {
    if (output.matched) remember(input.key, input.value, output.version)
    else remember(input.key, output.current?.value ?? null, output.current?.version)
  }
}
