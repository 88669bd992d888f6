import { indexHistory } from '../checker/event-list.ts'
import { SearchBudget } from '../checker/limits.ts'
import { searchLinearization } from '../checker/search.ts'
import { KeyGroupStateMachine } from './group-machine.ts'
import type { RedisReferenceModel } from './model.ts'
import { describeRedisOperation, type RedisOperation } from './operation.ts'

export type KeyGroupVerdict =
  | { readonly outcome: 'linearizable' | 'unknown' }
  | { readonly outcome: 'not-linearizable'; readonly details: string }

/**
 * Greatest number of search states (the checker's "configurations") to visit for one group of keys. Nearly
 * all groups need fewer than two hundred.
 */
const CONFIGURATIONS_MAX = 30_000
const UNEXPLAINED_LISTED_MAX = 12

/**
 * Looks for an order of a group's operations that agrees with real time, with the order of each connection
 * and with the model.
 */
export function checkKeyGroupHistory(
  model: RedisReferenceModel,
  history: readonly RedisOperation[],
  clockErrorUs: number,
): KeyGroupVerdict {
  const isRelevant = ({ outcome, commands }: RedisOperation) =>
    outcome === 'done' || (outcome === 'open' && commands.some(({ writes }) => writes))
  const relevant = history.filter(isRelevant)
  // Each operation gets its own process and input, so that the search treats it as unrelated to the others.
  // The state machine enforces the order of each connection.
  const indexedHistory = indexHistory(
    relevant.map(({ client, callUs, returnUs }, id) => ({
      id,
      process: `${client} ${id}`,
      input: id,
      output: null,
      call: callUs,
      return: returnUs,
    })),
  )
  const operations = indexedHistory.operations.flatMap(({ id }) => relevant[id] ?? [])
  const machine = new KeyGroupStateMachine(model, operations, clockErrorUs)
  const result = searchLinearization(
    indexedHistory,
    machine,
    new SearchBudget({ configurationsMax: CONFIGURATIONS_MAX }),
    'redis',
  )
  if (result.conclusion !== 'not-linearizable') return { outcome: result.conclusion }
  const explained = result.path.flatMap((index) => operations[index] ?? [])
  const unexplained = relevant.filter((operation) => !explained.includes(operation))
  const details = [
    'the longest order that explains the replies:',
    ...explained.map(describeRedisOperation),
    `then the keys hold ${machine.describe(result.stateAfter)}, and none of these can come next:`,
    ...unexplained.slice(0, UNEXPLAINED_LISTED_MAX).map(describeRedisOperation),
  ]
  return { outcome: 'not-linearizable', details: details.join('\n') }
}
