/**
 * The rules of the order of writes (PROTOCOL, "The order of writes"), each with the edit that leaves it out.
 */
import type { BrokenRule } from './rule.ts'

export const ORDER_RULES = {
  'write-overtakes': {
    rule: 'the head takes a write only behind the writes that it names',
    source: {
      file: 'chain/sessions/write-order.ts',
      find: '  if (identity?.after === undefined) return null\n',
      replace: '  if (identity?.after === undefined || identity.session > 0) return null\n',
      noticed: { by: 2, within: 40 },
    },
  },
  'order-ends-at-chain': {
    rule: 'a write keeps its position in its lanes when it goes to another chain',
    source: {
      file: 'client/core/tries.ts',
      find: '  request.chain = chain\n',
      replace:
        '  if (request.chain !== null) {\n' +
        '    releaseNext(state, request)\n' +
        '    for (const position of request.positions) state.lanes.leave(position)\n' +
        '    request.positions = []\n' +
        '  }\n' +
        '  request.chain = chain\n',
      noticed: { by: 12, within: 100 },
      faults: 'slot-moves',
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>
