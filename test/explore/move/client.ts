/** One client in the exhaustive search. It runs the real client code, and increments a key once. */
import type { ClientOutbox, ClientStateMachineEvent, OperationResult } from '../../../client/core/events.ts'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { RequestRouter } from '../../../client/core/routing.ts'
import { type ClientState, createClientState, getChainSession } from '../../../client/core/state.ts'
import { step } from '../../../client/core/step.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import type { Failure, WriteResult } from '../../../protocol/commands.ts'
import {
  asMillis,
  asRequestId,
  asSessionId,
  asSessionRequestNumber,
  type Key,
} from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { FAR_FUTURE_MS } from '../../support/bare-replica.ts'
import { serializePlainData } from '../canonical.ts'
import type { ProcessStateMachine } from '../process-states.ts'
import { MODEL_CHAIN_IDS } from './scope.ts'

export type ModelClientEvent =
  | { readonly type: 'increment'; readonly key: Key }
  | { readonly type: 'answer'; readonly result: WriteResult | Failure }
  /** The connection breaks while the client waits for the reply to its request. */
  | { readonly type: 'lost' }
  /** The client's pause before a retry ends. */
  | { readonly type: 'woken' }

/** An event of the client. Every event also delivers the newest configurations. */
export type ClientEventWithConfigs = ModelClientEvent & { readonly chains: readonly ChainConfig[] }

export interface WriteAttempt {
  readonly to: string
  readonly message: Extract<ClientToServerMessage, { type: 'write' }>
}

/**
 * What the client did in its last step: it sent a request, or it returned a result. If both are null, the
 * client is pausing before a retry.
 */
export interface ClientStepOutput {
  sent: WriteAttempt | null
  result: OperationResult | null
}

export interface ExploredClient {
  state: ClientState
  fault: ClientStepOutput
}

/**
 * The client as a state machine for the search. `create` takes the id of the client's session, which both
 * chains have already opened.
 */
export const CLIENT_STATE_MACHINE: ProcessStateMachine<
  ExploredClient,
  ClientEventWithConfigs,
  null,
  ClientStepOutput
> = {
  create(session) {
    const options = { bootstrap: [], rng: { next: () => 0 }, zone: null, exactlyOnce: true }
    const state = createClientState({ ...options, limits: DEFAULT_CLIENT_LIMITS })
    for (const chain of MODEL_CHAIN_IDS) getChainSession(state, chain).open(asSessionId(session))
    return { state, fault: { sent: null, result: null } }
  },
  apply(node, news) {
    const { sent } = node.fault
    const state = {
      ...node.state,
      routing: new RequestRouter({ zone: null, rng: node.state.rng, clusterId: null }),
    }
    node.state = state
    node.fault = { sent: null, result: null }
    const map = { clusterId: 'explored', chains: news.chains, addresses: {} }
    step(state, heard(state, { type: 'map-reply', call: 0, map }), outboxOf(node.fault))
    step(state, eventOf(state, news, sent), outboxOf(node.fault))
    return null
  },
  // Serializes the client's state. It omits the cluster map, which every event replaces, and the fields that
  // only affect the length of the pause before a retry.
  canonical: ({ state, fault }) =>
    serializePlainData([
      fault.result,
      fault.sent && { to: fault.sent.to, ...fault.sent.message, call: 0 },
      [...state.sessions.values()].map((session) =>
        session.identity(asSessionId(0), asSessionRequestNumber(0), null),
      ),
      [...new Set([...state.calls.values(), ...state.waiting])].map((request) => {
        const { operation, phase, chain, requestNumber, epoch } = request
        const isInDoubt = request.inDoubt || request.unanswered !== null
        return [operation, phase, chain, requestNumber, phase === 'in-flight' && epoch, isInDoubt]
      }),
    ]),
  summarize: ({ fault }) => fault,
}

const heard = ({ nowMs }: ClientState, message: ServerToClientMessage): ClientStateMachineEvent => ({
  type: 'message',
  nowMs,
  from: 'a server',
  message,
})

function eventOf(
  state: ClientState,
  cause: ModelClientEvent,
  sent: WriteAttempt | null,
): ClientStateMachineEvent {
  const { nowMs } = state
  if (cause.type === 'increment') {
    const destination = { type: 'slot', slot: slotOfKey(cause.key) } as const
    const command = { type: 'increment', key: cause.key, by: 1 } as const
    const operation = {
      type: 'write',
      id: asRequestId(1),
      destination,
      command,
      timeoutMs: FAR_FUTURE_MS,
      bytes: 0,
    } as const
    return { type: 'submit', nowMs, operation }
  }
  if (cause.type === 'woken' || sent === null)
    return { type: 'tick', nowMs: asMillis(nowMs + DEFAULT_CLIENT_LIMITS.backoffMaxMs) }
  if (cause.type === 'lost') return { type: 'down', nowMs, peer: sent.to, reason: 'explored' }
  const { call } = sent.message
  const { result } = cause
  if (result.type === 'failure') return heard(state, { type: 'failed', call, failure: result, map: null })
  return heard(state, { type: 'write-reply', call, result })
}

const outboxOf = (fault: ClientStepOutput): ClientOutbox => ({
  send(to, message) {
    if (message.type === 'write') fault.sent = { to, message }
  },
  complete(_, result) {
    fault.result = result
  },
  fail(_, error) {
    throw error
  },
  setAddress() {},
  release() {},
})
