/** The rules of the order of writes (docs/internals/sessions.md), and how to disable each. */

import type { ClientState, PendingRequest } from '../../../client/core/state.ts'
import { unblockNextWrites } from '../../../client/core/write-order.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_WRITE_ORDER_RULES = {
  'write-overtakes': {
    rule: 'the head accepts a write only if it has all writes that must precede it',
    mutant: { change: () => null, noticed: { profile: 'slots' } },
  },
  'order-ends-at-chain': {
    rule: 'a write keeps its position in its lanes when it goes to another chain',
    mutant: { change: dropLanePositions, noticed: { profile: 'slots' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Removes a write from its lanes when it is routed again, so that later writes can overtake it. */
function dropLanePositions(
  real: (state: ClientState, request: PendingRequest, chain: ChainId) => void,
  state: ClientState,
  request: PendingRequest,
  chain: ChainId,
): void {
  if (request.chain !== null) {
    unblockNextWrites(state, request)
    for (const position of request.positions) state.lanes.leave(position)
    request.positions = []
  }
  real(state, request, chain)
}
