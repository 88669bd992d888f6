import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { FORWARDER_NAME, nameInClientId } from '../../../protocol/client-id.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { ReadCommand, WriteCommand } from '../../../protocol/commands.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { PeerOrigin } from '../../../protocol/transport.ts'
import type { ClientActivity } from './activity.ts'
import type { Caller } from './caller.ts'

/** A request whose latency is being measured. */
export interface BegunRequest {
  readonly caller: Caller
  readonly command: ReadCommand | WriteCommand
  readonly beganMs: number
}

/** Records the requests of native clients, except those that a server forwards for its own callers. */
export class NativeActivity {
  readonly #activity: ClientActivity
  /** The caller of each connected client, by the client's id. */
  readonly #connected = new Map<string, Caller>()
  /** The result of the last lookup. Requests come in batches from one client, so most can reuse it. */
  #lastLookup: { readonly client: string; readonly caller: Caller | null } | null = null
  /** The requests that were answered in this iteration. Their replies leave at its end. */
  #answered: BegunRequest[] = []

  constructor(activity: ClientActivity) {
    this.#activity = activity
  }

  onConnected(client: string, origin: PeerOrigin): void {
    const caller = createCaller(client, origin)
    this.#connected.set(client, caller)
    this.#activity.connections.onOpened(caller)
    this.#lastLookup = null
  }

  onDisconnected(client: string): void {
    const caller = this.#connected.get(client)
    if (caller !== undefined) this.#activity.connections.onClosed(caller)
    this.#connected.delete(client)
  }

  /** Counts a request and its keys, if a window is open. */
  onMessage(client: string, message: ClientToServerMessage): void {
    const { window } = this.#activity
    if (window === null || !('command' in message)) return
    const caller = this.#recordedCallerOf(client)
    const keys = message.type === 'changes' ? [] : keysOfCommand(message.command)
    if (caller !== null) window.countRequest(caller, message.type === 'write' ? 'write' : 'read', keys)
  }

  /** Records reads of one key each on the fast path. */
  onFastReads(client: string, count: number): void {
    if (count > 0 && this.#recordedCallerOf(client) !== null) this.#activity.native.onFastReads(count)
  }

  /**
   * Counts the keys of a read on the fast path. A read of several keys is timed by itself, because it can be
   * slow.
   *
   * @param keys - all keys of the read if a window is open, and otherwise at least the first.
   */
  onFastReadOfKeys(client: string, keys: readonly Key[], keyCount: number): void {
    const caller = this.#recordedCallerOf(client)
    if (caller === null) return
    this.#activity.window?.countRequest(caller, 'read', keys)
    if (keyCount > 1)
      this.onAnswered({ caller, command: { type: 'get', keys }, beganMs: this.#activity.inputBeganMs })
  }

  /** Returns what `onAnswered` needs later, or null if the request is not recorded here. */
  begin(client: string, command: BegunRequest['command']): BegunRequest | null {
    const caller = this.#recordedCallerOf(client)
    return caller && { caller, command, beganMs: this.#activity.inputBeganMs }
  }

  onAnswered(request: BegunRequest): void {
    this.#answered.push(request)
  }

  onError(client: string, code: ErrorCode): void {
    const caller = this.#recordedCallerOf(client)
    if (caller !== null) this.#activity.native.onError(caller, code)
  }

  get hasAnswers(): boolean {
    return this.#answered.length > 0
  }

  /** Records the latencies of the requests that were answered in this iteration. */
  endIteration(nowMs: number): void {
    if (!this.hasAnswers) return
    for (const { caller, command, beganMs } of this.#answered) {
      const key = command.type === 'scan' ? command.prefix : keysOfCommand(command)[0]
      this.#activity.native.onEnded(caller, { operation: command.type, key, durationMs: nowMs - beganMs })
    }
    this.#answered = []
  }

  /** Returns the caller of any client, including a server that forwards requests. */
  callerOf(client: string): Caller {
    // Over NATS, a client has neither an address nor a login.
    return (
      this.#connected.get(client) ??
      createCaller(client, { remote: client, principal: UNRESTRICTED_PRINCIPAL })
    )
  }

  /**
   * Returns a client's caller, or null for a forwarder: a server that forwards its own callers' requests. A
   * user cannot hide by taking the forwarders' name, because a forwarder must be a process of the cluster.
   */
  #recordedCallerOf(client: string): Caller | null {
    if (this.#lastLookup?.client === client) return this.#lastLookup.caller
    const caller = this.callerOf(client)
    const isForwarder = caller.principal?.member && caller.name === FORWARDER_NAME
    this.#lastLookup = { client, caller: isForwarder ? null : caller }
    return this.#lastLookup.caller
  }
}

const createCaller = (client: string, { remote, principal }: PeerOrigin): Caller => ({
  listenerName: 'native',
  remote,
  name: nameInClientId(client),
  principal,
})
