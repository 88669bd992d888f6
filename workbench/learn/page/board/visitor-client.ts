import type { OperationResult } from '../../../../client/core/events.ts'
import type { ServerToClientMessage } from '../../../../protocol/client-messages.ts'
import type { MessageBatch } from '../../../../protocol/codec/batch.ts'
import type { Consistency, ReadCommand, WriteCommand } from '../../../../protocol/commands.ts'
import { asKey, asMillis, asVersion, type ChainId } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import type { KvInput, KvOutput } from '../../../sim/checker/operations.ts'
import type { HistoryRecorder } from '../../../sim/client/history-recorder.ts'
import { toCheckerOutput } from '../../../sim/client/kv-operations.ts'
import type { SimClient } from '../../../sim/client/sim-client.ts'
import type { SimConnectionEndpoint } from '../../../sim/kernel/connection.ts'
import type { Network } from '../../../sim/kernel/network.ts'
import { DATA_SERVER_LISTENER_NAME } from '../../../sim/server/sim-data-server.ts'
import type { ClientOperation } from './action.ts'
import { describeClientOperation } from './action-text.ts'
import { ANSWER_LENGTH_MAX, bytesToDisplayText, truncateForDisplay } from './value-text.ts'
import type { ClientOperationView } from './view.ts'

/** The timeout of an operation. Until then the client retries whenever that is useful. */
const TIMEOUT_MS = 10_000
/** The estimated size of a request. The visitor's keys and values are short. */
const REQUEST_BYTES = 64
const DEFAULT_STALENESS = { ms: 1000, versions: 1 }
const encoder = new TextEncoder()
const NO_EXPIRY = { type: 'set', atWallMs: asMillis(0) } as const

interface CommandAndInput {
  readonly input: KvInput
  readonly command: ReadCommand | WriteCommand
}

/**
 * A client that the visitor controls. It runs the real client's core. A direct read, which goes to a
 * server that the visitor has chosen, uses a separate connection and is never retried.
 */
export class VisitorClient {
  readonly client: SimClient
  readonly operations: ClientOperationView[] = []
  readonly #network: Network
  readonly #history: HistoryRecorder
  readonly #onAnswer: (hasSucceeded: boolean) => void
  readonly #nowMs: () => number
  readonly #nextWeakReadId: () => number
  #indexById = new Map<number, number>()
  #connections = new Map<string, SimConnectionEndpoint>()
  /** The pending direct reads, by call id. `done` gets null after a timeout or a lost connection. */
  #directReads = new Map<
    number,
    { readonly server: string; done(message: ServerToClientMessage | null): void }
  >()
  #lastCallId = 0
  #openOperationIds = new Set<number>()

  constructor(options: {
    readonly client: SimClient
    readonly network: Network
    readonly history: HistoryRecorder
    readonly nowMs: () => number
    /**
     * Returns the id for a weak read. Weak reads are not part of the checked history, so their ids are
     * negative.
     */
    readonly nextWeakReadId: () => number
    /** Called when an operation ends. */
    readonly onAnswer: (hasSucceeded: boolean) => void
  }) {
    this.client = options.client
    this.#network = options.network
    this.#history = options.history
    this.#onAnswer = options.onAnswer
    this.#nowMs = options.nowMs
    this.#nextWeakReadId = options.nextWeakReadId
  }

  /**
   * Forgets the old connections, and arranges that a crash ends all open operations as `unknown`. Must be
   * called after each start or restart of the client's process.
   */
  begin(): void {
    this.#connections = new Map()
    this.client.process.onCrash(() => {
      for (const id of this.#openOperationIds) this.#finish(id, 'unknown', 'the client crashed')
      this.#directReads = new Map()
    })
  }

  /**
   * Opens the client's session, so that the visitor's first write does not have to. Any write opens it, so
   * this deletes the key x, which does not exist yet.
   */
  openSession(): void {
    const { command } = toCommandAndCheckerInput({ type: 'delete', key: 'x' })
    const destination = { type: 'slot', slot: slotOfKey(asKey('x')) } as const
    const write = {
      type: 'write',
      destination,
      command: command as WriteCommand,
      bytes: REQUEST_BYTES,
    } as const
    this.client.submit({ ...write, timeoutMs: TIMEOUT_MS }, { done: () => {}, failed: () => {} })
  }

  /** Starts an operation. Returns the reason why it cannot be started, or null. */
  do(operation: ClientOperation): string | null {
    const { process } = this.client
    if (!process.alive) return `${process.name} is down`
    const request = toCommandAndCheckerInput(operation)
    const isChecked = operation.type !== 'get' || (operation.consistency ?? 'strong') === 'strong'
    const id = isChecked ? this.#history.invoke(process.name, request.input) : this.#nextWeakReadId()
    this.#indexById.set(id, this.operations.length)
    this.operations.push({
      id,
      text: describeClientOperation(operation),
      key: operation.key,
      ...(operation.type === 'get' && operation.at !== undefined && { chosenServer: operation.at }),
      calledMs: this.#nowMs(),
      returnedMs: null,
      state: 'open',
      answer: null,
      checked: isChecked,
    })
    this.#openOperationIds.add(id)
    process.note('invoke', () => `${id} ${describeClientOperation(operation)}`)
    if (operation.type === 'get' && operation.at !== undefined) {
      const chain = this.client.chainOf(asKey(operation.key))
      if (chain === null) this.#finish(id, 'failed', 'the client has no map of the cluster yet')
      else
        this.#readDirectly({
          id,
          server: operation.at,
          chain,
          request,
          consistency: consistencyOf(operation),
        })
    } else this.#submit(id, operation, request)
    return null
  }

  #submit(id: number, operation: ClientOperation, { input, command }: CommandAndInput): void {
    const common = {
      destination: { type: 'slot', slot: slotOfKey(asKey(operation.key)) } as const,
      timeoutMs: TIMEOUT_MS,
      bytes: REQUEST_BYTES,
    }
    const callbacks = {
      done: (result: OperationResult) => this.#onResult(id, input, result),
      failed: (error: { readonly code: string; readonly outcome: string }) => {
        // A read has no effect, so its failure is always definite.
        const isDefinite = operation.type === 'get' || error.outcome === 'definite'
        this.#finish(id, isDefinite ? 'failed' : 'unknown', error.code)
      },
    }
    if (operation.type === 'get')
      this.client.submit(
        {
          ...common,
          type: 'read',
          command: command as ReadCommand,
          consistency: consistencyOf(operation),
          policy: 'spread',
        },
        callbacks,
      )
    else this.client.submit({ ...common, type: 'write', command: command as WriteCommand }, callbacks)
  }

  #onResult(id: number, input: KvInput, result: OperationResult): void {
    const output = toCheckerOutput(input, result)
    if (output === null) this.#finish(id, 'failed', result.type === 'refused' ? result.message : result.type)
    else this.#finish(id, 'ok', answerText(result), output)
  }

  /** Ends an open operation in `operations`, and in the checked history unless it is a weak read. */
  #finish(id: number, state: ClientOperationView['state'], answer: string, output: KvOutput = {}): void {
    const index = this.#indexById.get(id)
    const operation = index === undefined ? undefined : this.operations[index]
    if (operation === undefined || index === undefined || !this.#openOperationIds.delete(id)) return
    const { process } = this.client
    const returnedMs = this.#nowMs()
    const shownAnswer = truncateForDisplay(answer, ANSWER_LENGTH_MAX)
    this.operations[index] = { ...operation, state, returnedMs, answer: shownAnswer }
    process.note(state, () => `${id} ${answer}`)
    if (operation.checked) {
      if (state === 'ok') this.#history.ok(id, output)
      else if (state === 'failed') this.#history.fail(id, answer)
      else this.#history.info(id, answer)
    }
    this.#onAnswer(state === 'ok')
  }

  #readDirectly(read: {
    readonly id: number
    readonly server: string
    readonly chain: ChainId
    readonly request: CommandAndInput
    readonly consistency: Consistency
  }): void {
    const { id, server, chain, request, consistency } = read
    const call = ++this.#lastCallId
    const timer = this.client.process.timers.after(TIMEOUT_MS, () => this.#directReads.get(call)?.done(null))
    this.#directReads.set(call, {
      server,
      done: (message) => {
        timer.cancel()
        this.#directReads.delete(call)
        if (message?.type === 'read-reply') this.#onResult(id, request.input, message.result)
        // Remove the chain's name from the error message. The early chapters of the guide have only one
        // chain, and never mention its name.
        else if (message?.type === 'failed')
          this.#finish(id, 'failed', message.failure.message.replace(`tail of ${chain}`, 'tail'))
        else this.#finish(id, 'failed', `no answer from ${server}`)
      },
    })
    const options = { consistency, atLeast: asVersion(0) }
    const message = { type: 'read', call, chain, command: request.command as ReadCommand, options } as const
    this.#connectionTo(server).send({ type: 'client', messages: [message] } satisfies MessageBatch)
  }

  #connectionTo(server: string): SimConnectionEndpoint {
    const existing = this.#connections.get(server)
    if (existing !== undefined) return existing
    const { process } = this.client
    const connection = this.#network.dial(
      process,
      server,
      DATA_SERVER_LISTENER_NAME,
      {
        onReceive: (payload) => {
          const batch = payload as MessageBatch
          if (batch.type !== 'server') return
          for (const message of batch.messages) this.#directReads.get(message.call)?.done(message)
        },
        onDown: () => {
          if (this.#connections.get(server) === connection) this.#connections.delete(server)
          for (const waiting of [...this.#directReads.values()])
            if (waiting.server === server) waiting.done(null)
        },
      },
      // The name under which the server sees this connection. `at` is the field that asks for a direct read.
      `${process.name}.${process.incarnation}-at`,
    )
    this.#connections.set(server, connection)
    return connection
  }
}

export function toCommandAndCheckerInput(operation: ClientOperation): CommandAndInput {
  const key = asKey(operation.key)
  switch (operation.type) {
    case 'get':
      return { input: { f: 'get', key }, command: { type: 'get', keys: [key] } }
    case 'put': {
      const { value } = operation
      return {
        input: { f: 'put', key, value },
        command: { type: 'put', key, value: encoder.encode(value), expiry: NO_EXPIRY, condition: null },
      }
    }
    case 'append': {
      const { value } = operation
      return {
        input: { f: 'append', key, value },
        command: { type: 'append', key, value: encoder.encode(value) },
      }
    }
    case 'increment':
      return {
        input: { f: 'increment', key, by: operation.by },
        command: { type: 'increment', key, by: operation.by },
      }
    case 'delete':
      return { input: { f: 'delete', key }, command: { type: 'delete', key, condition: null } }
    case 'cas': {
      const { expect, value } = operation
      const condition =
        expect === null
          ? ({ type: 'absent' } as const)
          : ({ type: 'value', value: encoder.encode(expect) } as const)
      return {
        input: { f: 'cas', key, expect: { value: expect }, value },
        command: { type: 'put', key, value: encoder.encode(value), expiry: { type: 'keep' }, condition },
      }
    }
  }
}

function consistencyOf({ consistency, bound }: Extract<ClientOperation, { type: 'get' }>): Consistency {
  switch (consistency) {
    case 'eventual':
      return { type: 'eventual' }
    case 'bounded-age':
      return { type: 'bounded-age', maxAgeMs: asMillis(bound ?? DEFAULT_STALENESS.ms) }
    case 'bounded-versions':
      return { type: 'bounded-versions', maxVersions: bound ?? DEFAULT_STALENESS.versions }
    default:
      return { type: 'strong' }
  }
}

function answerText(result: OperationResult): string {
  switch (result.type) {
    case 'values': {
      const [found = null] = result.values
      const value =
        found === null ? 'nothing' : `${bytesToDisplayText(found.value)} (version ${found.version})`
      return result.committed ? value : `${value}, uncommitted`
    }
    case 'written':
      return result.number === null
        ? `version ${result.version}`
        : `${result.number} (version ${result.version})`
    case 'unmatched':
      return `no: it is ${result.current === null ? 'absent' : bytesToDisplayText(result.current.value)}`
    default:
      return result.type
  }
}
