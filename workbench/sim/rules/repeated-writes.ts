import type { ClientState } from '../../../client/core/state.ts'
import type { ClientToServerMessage } from '../../../protocol/client-messages.ts'
import { RuleViolation } from './violation.ts'

const RULE = {
  rule: 'a write is not repeated over a connection that still carries it',
  page: 'docs/internals/server.md',
}

/** Checks the writes of one client whose connections lose nothing unless they break. */
export class RepeatedWriteChecker {
  /** The unanswered attempts on each connection: a description of each write, by call id. */
  readonly #unanswered = new Map<string, Map<number, string>>()

  onSend(state: ClientState, to: string, message: ClientToServerMessage): void {
    if (message.type !== 'write' || message.identity === null) return
    const { call, chain, identity, command } = message
    // A write may be repeated in a new epoch, because the head may have changed and changed back meanwhile.
    const epoch = state.routing.route(chain)?.config.epoch
    const write = `${command.type} ${identity.session}/${identity.requestNumber} of ${chain} in epoch ${epoch}`
    const attempts = this.#unanswered.get(to) ?? new Map<number, string>()
    for (const other of attempts.values())
      if (other === write) throw new RuleViolation(RULE, `${write} goes to ${to} again`)
    this.#unanswered.set(to, attempts.set(call, write))
  }

  onAnswer(from: string, call: number): void {
    this.#unanswered.get(from)?.delete(call)
  }

  onDown(peer: string): void {
    this.#unanswered.delete(peer)
  }
}
